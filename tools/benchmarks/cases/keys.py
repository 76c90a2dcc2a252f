"""
keys: unique jobs, concurrency limits and idempotent events, compared with the peers that have them.

The parts, for `--parts` (all run by default):

    unique             each job has its own uniqueness key
    duplicate          enqueue calls that are refused, because a waiting job has their key
    limit_1, limit_4   a concurrency limit of 1 or 4, with one key
    key_per_job        a concurrency limit of 1, and each job has its own key
    unique_limit_4     both `unique` and `limit_4`
    event              an event with its own id, and one idempotent handler
    event_limit_4      both `event` and `limit_4`

Each job inserts one row through the ORM. The parts run one after another. A turn lasts about `--seconds`, and has at most
`--jobs` (`everyday/drains.py`). Figures are named SYSTEM_PART, and count jobs or calls a second.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import Any, Final

from tools.benchmarks.bench import Bench
from tools.benchmarks.cases.everyday import CONN_MAX_AGE
from tools.benchmarks.everyday.drains import drain_each_part
from tools.benchmarks.everyday.duplicates import Duplicates
from tools.benchmarks.everyday.installation import POSTGRES, Installation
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
    "event_limit_4": Rules(unique=True, limit=4),
}
# A transaction promotes the jobs of at most 1,000 keys. With more, a turn of `key_per_job` would time the wait for a sweep.
LARGEST_BACKLOG: Final = 1000
SUPPORTED: Final = {
    "pgbus": tuple(PARTS),
    "procrastinate": ("unique", "duplicate", "limit_1", "key_per_job"),
    "djqueue": ("unique", "duplicate", "limit_1", "key_per_job", "limit_4"),
    "pgqueuer": ("unique", "duplicate", "limit_1", "limit_4", "unique_limit_4"),
}
OVERRIDES: Final[dict[str, dict[str, Any]]] = {
    "pgbus_event": {"kind": "event"},
    "pgbus_event_limit_4": {"kind": "event"},
    # With an idle thread, each job of a lock waits for Procrastinate's poll of five seconds.
    "procrastinate_limit_1": {"worker": "django procrastinate worker --concurrency 1"},
}


def run(bench: Bench) -> Report:
    parts = bench.parts or tuple(PARTS)
    if unknown := set(parts) - set(PARTS):
        raise SystemExit(f"Unknown part of `keys`: {', '.join(sorted(unknown))}. The parts are {', '.join(PARTS)}.")
    peers, versions = installed_peers([peer for peer in (*PEERS, PGQUEUER) if peer.name in SUPPORTED])
    installations = {part: list(choose(part, [PGBUS, *peers])) for part in parts}
    runs, drains, checks = drain_each_part(replace(bench, jobs=bench.jobs or LARGEST_BACKLOG), installations)
    return Report(
        bench=bench.name,
        settings=bench.settings(parts=parts, drains=drains) | {"versions": versions, "postgres": POSTGRES},
        runs=runs,
        ratios={
            f"{part}_vs_{peer.name}": median_ratio(runs, f"pgbus_{part}", f"{peer.name}_{part}")
            for part in parts
            for peer in peers
            if part in SUPPORTED[peer.name]
        },
        checks=checks,
    )


def choose(part: str, queues: list[Queue]) -> Iterator[Installation]:
    """Yield an installation for each queue that supports the part."""
    installation = Duplicates if part == "duplicate" else Installation
    for queue in queues:
        if part in SUPPORTED[queue.name]:
            name = f"{queue.name}_{part}"
            yield installation(name, replace(queue, rules=PARTS[part], **OVERRIDES.get(name, {})), CONN_MAX_AGE)
