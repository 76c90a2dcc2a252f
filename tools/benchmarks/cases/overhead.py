"""
overhead: the queue's own cost, and that of what a project adds to each job.

The parts, for `--parts` (both run by default):

    empty       jobs that do nothing, plain and unique, compared with PgQueuer
    additions   jobs that insert one row, with a `task_finished` receiver or with monitoring, compared with neither

A turn lasts about `--seconds`, and has at most `--jobs` (`everyday/drains.py`). Figures count jobs a second.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from tools.benchmarks.bench import Bench
from tools.benchmarks.cases.everyday import CONN_MAX_AGE
from tools.benchmarks.everyday.drains import drain_each_part
from tools.benchmarks.everyday.installation import POSTGRES, Installation
from tools.benchmarks.everyday.queues import PGBUS, PGQUEUER, Queue, Rules, installed_peers
from tools.benchmarks.everyday.variants import Empty, Monitored, Receiving
from tools.benchmarks.figures import median_ratio
from tools.benchmarks.report import Report

# The pairs that each part compares.
PARTS: Final = {
    "empty": {"pgbus_empty": "pgqueuer_empty", "pgbus_empty_unique": "pgqueuer_empty_unique"},
    "additions": {"receiver": "plain", "monitoring": "plain"},
}


def run(bench: Bench) -> Report:
    parts = bench.parts or tuple(PARTS)
    if unknown := set(parts) - set(PARTS):
        raise SystemExit(f"Unknown part of `overhead`: {', '.join(sorted(unknown))}. The parts are {', '.join(PARTS)}.")
    peers, versions = installed_peers([PGQUEUER])
    runs, drains, checks = drain_each_part(bench, {part: list(choose(part, peers)) for part in parts})
    return Report(
        bench=bench.name,
        settings=bench.settings(parts=parts, drains=drains) | {"versions": versions, "postgres": POSTGRES},
        runs=runs,
        ratios={
            f"{ours}_vs_{theirs}": median_ratio(runs, ours, theirs)
            for part in parts
            for ours, theirs in PARTS[part].items()
        },
        checks=checks,
    )


def choose(part: str, peers: list[Queue]) -> Iterator[Installation]:
    """Yield the part's installations. Those that are compared with each other are adjacent."""
    if part == "empty":
        for name, unique in (("empty", False), ("empty_unique", True)):
            for queue in (PGBUS, *peers):
                yield Empty(
                    f"{queue.name}_{name}", replace(queue, empty=True, rules=Rules(unique=unique)), CONN_MAX_AGE
                )
    else:
        yield Receiving("receiver", replace(PGBUS, addition="receiver"), CONN_MAX_AGE)
        yield Installation("plain", PGBUS, CONN_MAX_AGE)
        yield Monitored("monitoring", replace(PGBUS, addition="monitoring"), CONN_MAX_AGE)
