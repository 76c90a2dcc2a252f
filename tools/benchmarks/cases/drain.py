"""
drain: jobs a second from a backlog of jobs that each insert one row, for the systems of `everyday` and PgQueuer.

Every system has persistent connections and a backlog of `--jobs`, and is stopped `--seconds` after its first job.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from typing import Any

from tools.benchmarks.bench import Bench
from tools.benchmarks.cases.everyday import BACKLOG, CONN_MAX_AGE, DRAIN_SECONDS, recording_failure
from tools.benchmarks.everyday.backlogs import Backlog, RedisBacklog
from tools.benchmarks.everyday.installation import POSTGRES, AnyInstallation, running
from tools.benchmarks.everyday.queues import BARE, PEERS, PGBUS, PGQUEUER, installed_peers
from tools.benchmarks.figures import median_ratio, rounded
from tools.benchmarks.report import Report


def run(bench: Bench) -> Report:
    backlog = bench.jobs or BACKLOG
    seconds = bench.seconds or DRAIN_SECONDS
    peers, versions = installed_peers([PGQUEUER, *PEERS])
    installations = []
    for queue in (BARE, PGBUS, *peers):
        installation = RedisBacklog if queue.kind == "celery" else Backlog
        installations.append(installation(queue.name, queue, CONN_MAX_AGE))
    checks: Counter[str] = Counter()
    with running(installations, prepare=lambda one: one.prepare(backlog)):
        runs = take_turns(bench, installations, lambda one: one.measure(seconds, checks))
    return Report(
        bench=bench.name,
        settings=describe(bench, versions, backlog=backlog, seconds=seconds),
        runs=runs,
        ratios={f"vs_{queue.name}": median_ratio(runs, PGBUS.name, queue.name) for queue in (BARE, *peers)},
        checks=dict(checks),
    )


def take_turns(
    bench: Bench, installations: Sequence[AnyInstallation], measure: Callable[[AnyInstallation], float]
) -> list[dict[str, float]]:
    """Return each run's rates by installation. Every second run is in reverse order."""
    runs: list[dict[str, float]] = []
    for number in bench.each_run(*(pid for one in installations for pid in one.servers)):
        runs.append({})
        for one in reversed(installations) if number % 2 else installations:
            if one.name not in bench.failed:
                with recording_failure(one, bench.failed):
                    runs[-1][one.name] = rounded(measure(one), 0)
    return bench.in_calm(runs)


def describe(bench: Bench, versions: dict[str, str], **settings: Any) -> dict[str, Any]:
    """Return the report's settings, with those of the installations' own clusters."""
    return bench.settings(**settings) | {"versions": versions, "postgres": POSTGRES}
