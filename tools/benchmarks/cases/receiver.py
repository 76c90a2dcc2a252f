"""
receiver: what a `task_finished` receiver adds to an empty job.

One worker process drains `--jobs` jobs without a receiver (`plain`) and with one (`receiver`). The two take turns, each
in a new database. The figures are jobs a second, and the worker's CPU time per job without PostgreSQL's.
"""

from __future__ import annotations

import os
from typing import Final
from unittest import mock

from tools.benchmarks.bench import Bench
from tools.benchmarks.drains import Drained, drain
from tools.benchmarks.figures import median_ratio, rounded
from tools.benchmarks.report import Report
from tools.benchmarks.systems import OURS

JOBS: Final = 20_000
ENVIRONMENTS: Final = {"plain": {}, "receiver": {"BENCH_RECEIVER": "1"}}


def run(bench: Bench) -> Report:
    jobs = bench.jobs or JOBS
    runs = []
    checks = {"lost": 0, "doubled": 0, "wrong_receiver_calls": 0}
    for number in bench.each_run():
        found = {}
        for name in sorted(ENVIRONMENTS, reverse=bool(number % 2)):
            drained = measure(bench, name, jobs)
            found[name] = rounded(drained.rate, 0)
            found[f"{name}_worker_us"] = rounded(drained.worker_us, 1)
            # A job marks its number, and the receiver marks it again.
            unmarked, marked_again = bench.counters.marks()
            checks["lost"] += unmarked
            checks["doubled"] += max(0, drained.started - jobs)
            checks["wrong_receiver_calls"] += abs(marked_again - (jobs if name == "receiver" else 0))
        runs.append(found)
    runs = bench.in_calm(runs)
    ratios = {
        "drain": median_ratio(runs, "receiver", "plain"),
        "worker_cpu": median_ratio(runs, "receiver_worker_us", "plain_worker_us"),
    }
    return Report(bench=bench.name, settings=bench.settings(jobs=jobs), runs=runs, ratios=ratios, checks=checks)


def measure(bench: Bench, name: str, jobs: int) -> Drained:
    with mock.patch.dict(os.environ, ENVIRONMENTS[name]), bench.fresh() as database:
        bench.counters.clear(numbered=jobs)
        OURS.run(bench.counters, database, "send_numbered", jobs)
        database.settle()
        return drain(OURS, bench.counters, database, jobs)
