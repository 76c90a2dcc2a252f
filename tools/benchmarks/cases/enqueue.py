"""
enqueue: the CPU time of one call, in the caller and its PostgreSQL session.

KIND_persistent_ms and KIND_new_ms are medians of `--jobs` calls. A new connection has already run one query, and
`connect_ms` covers both.
"""

from __future__ import annotations

from tools.benchmarks.bench import Bench
from tools.benchmarks.figures import rounded
from tools.benchmarks.report import Report
from tools.benchmarks.systems import OURS

ROUNDS = 50  # calls of each kind
PROJECT = "tools.benchmarks.project"


def run(bench: Bench) -> Report:
    if not bench.server.process:
        raise SystemExit("`enqueue` needs a local PostgreSQL server on a Unix socket. Unset DATABASE_URL.")
    rounds = bench.jobs or ROUNDS
    runs = []
    wrongly_parked = 0
    for _ in bench.each_run():
        with bench.fresh() as database:
            database.settle()
            found = OURS.run(bench.counters, database, "measure", rounds, module=f"{PROJECT}.enqueue_costs")
            # Only `limited_full` parks a job: one in each round, with each kind of connection.
            wrongly_parked += abs(database.value("SELECT count(*) FROM pgbus_blocked_executions") - 2 * rounds)
        runs.append({name: rounded(value, 2) for name, value in found.items()})
    return Report(
        bench=bench.name,
        settings=bench.settings(rounds=rounds),
        runs=bench.in_calm(runs),
        checks={"wrongly_parked": wrongly_parked},
    )
