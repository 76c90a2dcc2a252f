"""
keys: unique jobs, concurrency limits and idempotent events, compared with the peers that have them.

The parts, for `--parts` (all run by default):

    unique             each job has its own uniqueness key
    duplicate          enqueue calls that are refused, because a waiting job has their key
    limit_1, limit_4   a concurrency limit of 1 or 4, with one key
    key_per_job        a concurrency limit of 1, and each job has its own key
    unique_limit_4     both `unique` and `limit_4`
    event              an event with its own id, and one idempotent handler

Each job inserts one row through the ORM. Every system drains a backlog of `--jobs`, and is stopped `--seconds` after its
first job. Duplicates are sent for a third of that time. Figures are named SYSTEM_PART, and count jobs or calls a second.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from dataclasses import replace
from typing import Any, Final

from tools.benchmarks.bench import Bench
from tools.benchmarks.cases.drain import describe, take_turns
from tools.benchmarks.cases.everyday import BACKLOG, CONN_MAX_AGE, SECONDS
from tools.benchmarks.everyday.backlogs import Backlog, Duplicates
from tools.benchmarks.everyday.installation import running
from tools.benchmarks.everyday.queues import PEERS, PGBUS, PGQUEUER, Queue, Rules, installed_peers
from tools.benchmarks.figures import median_ratio
from tools.benchmarks.report import Report

PARTS: Final = {
    "unique": Rules(unique=True),
    "duplicate": Rules(unique=True),
    "limit_1": Rules(limit=1),
    "key_per_job": Rules(limit=1, key_per_job=True),
    "limit_4": Rules(limit=4),
    "unique_limit_4": Rules(unique=True, limit=4),
    "event": Rules(unique=True),
}
SUPPORTED: Final = {
    "pgbus": tuple(PARTS),
    "procrastinate": ("unique", "duplicate", "limit_1", "key_per_job"),
    "djqueue": ("unique", "duplicate", "limit_1", "key_per_job", "limit_4"),
    "pgqueuer": ("unique", "duplicate", "limit_1", "limit_4", "unique_limit_4"),
}
OVERRIDES: Final[dict[str, dict[str, Any]]] = {
    "pgbus_event": {"kind": "event"},
    # With an idle thread, each job of a lock waits for Procrastinate's poll of five seconds.
    "procrastinate_limit_1": {"worker": "django procrastinate worker --concurrency 1"},
}


def run(bench: Bench) -> Report:
    parts = bench.parts or tuple(PARTS)
    if unknown := set(parts) - set(PARTS):
        raise SystemExit(f"Unknown part of `keys`: {', '.join(sorted(unknown))}. The parts are {', '.join(PARTS)}.")
    backlog = bench.jobs or BACKLOG
    seconds = bench.seconds or SECONDS
    peers, versions = installed_peers([peer for peer in (*PEERS, PGQUEUER) if peer.name in SUPPORTED])
    installations = [one for part in parts for one in choose(part, [PGBUS, *peers])]
    checks: Counter[str] = Counter()
    with running(installations, prepare=lambda one: one.prepare(backlog)):
        runs = take_turns(bench, installations, lambda one: one.measure(seconds, checks))
    return Report(
        bench=bench.name,
        settings=describe(bench, versions, parts=parts, backlog=backlog, seconds=seconds),
        runs=runs,
        ratios={
            f"{part}_vs_{peer.name}": median_ratio(runs, f"pgbus_{part}", f"{peer.name}_{part}")
            for part in parts
            for peer in peers
            if part in SUPPORTED[peer.name]
        },
        checks=dict(checks),
    )


def choose(part: str, queues: list[Queue]) -> Iterator[Backlog | Duplicates]:
    """Yield an installation for each queue that supports the part."""
    installation = Duplicates if part == "duplicate" else Backlog
    for queue in queues:
        if part in SUPPORTED[queue.name]:
            name = f"{queue.name}_{part}"
            yield installation(name, replace(queue, rules=PARTS[part], **OVERRIDES.get(name, {})), CONN_MAX_AGE)
