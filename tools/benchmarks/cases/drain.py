"""
drain: jobs a second from a backlog of jobs that each insert one row, for the systems of `everyday` and PgQueuer.

Every system has persistent connections. A turn lasts about `--seconds`, and has at most `--jobs` (`everyday/drains.py`).
"""

from __future__ import annotations

from tools.benchmarks.bench import Bench
from tools.benchmarks.cases.everyday import CONN_MAX_AGE
from tools.benchmarks.everyday.drains import Drains
from tools.benchmarks.everyday.installation import POSTGRES, Installation, running
from tools.benchmarks.everyday.queues import BARE, PEERS, PGBUS, PGQUEUER, installed_peers
from tools.benchmarks.figures import median_ratio
from tools.benchmarks.report import Report


def run(bench: Bench) -> Report:
    peers, versions = installed_peers([PGQUEUER, *PEERS])
    # django-pgbus is in the middle, so that its turn is close to those of all others.
    queues = [BARE, *peers]
    queues.insert(len(queues) // 2, PGBUS)
    installations = [Installation(queue.name, queue, CONN_MAX_AGE) for queue in queues]
    drains = Drains(bench, installations, bench.seconds)
    with running(installations):
        runs = drains.measure()
        checks = drains.faults()
    return Report(
        bench=bench.name,
        settings=bench.settings() | drains.describe() | {"versions": versions, "postgres": POSTGRES},
        runs=runs,
        ratios={f"vs_{queue.name}": median_ratio(runs, PGBUS.name, queue.name) for queue in (BARE, *peers)},
        checks=dict(checks),
    )
