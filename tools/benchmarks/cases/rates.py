"""
rates: how closely workers follow a rate limit, and what waiting jobs cost.

Pace: four processes work on a backlog under a limit of 200 a second with `burst=1`. Each job records its own start time.
`share_of_limit` is the rate of starts after the warm-up, divided by the limit (goal: 0.95). `most_in_a_second` is the most
starts in any sliding second, warm-up included (goal: at most 200).

Waiting: one idle worker with 10 jobs waiting on a limit of one a day, and one with 100,000, measured at the same time.
Statements and buffers come from pg_stat_statements.
"""

from __future__ import annotations

import contextlib
import time
from bisect import bisect_left
from typing import Any, Final

from tools.benchmarks import machine
from tools.benchmarks.bench import Bench
from tools.benchmarks.figures import median_ratio, rounded
from tools.benchmarks.report import Report
from tools.benchmarks.server import Database
from tools.benchmarks.systems import OURS, Worker

LIMIT: Final = 200  # as declared on `tasks.paced`
PROCESSES: Final = 4
SECONDS: Final = 20.0
WARM_UP_SHARE: Final = 0.25  # of the measured time, and before it
FEW, MANY = 10, 100_000
START_TIMEOUT_SECONDS: Final = 120.0
MODULE: Final = "tools.benchmarks.project.rates"
COST: Final = """
    SELECT coalesce(sum(calls), 0)::float8, coalesce(sum(shared_blks_hit + shared_blks_read), 0)::float8
    FROM pg_stat_statements
    WHERE dbid = (SELECT oid FROM pg_database WHERE datname = %s)
"""


def run(bench: Bench) -> Report:
    seconds, many = bench.seconds or SECONDS, bench.jobs or MANY
    runs = [pace(bench, seconds) | waiting(bench, seconds, many) for _ in bench.each_run()]
    checks = {
        "over_the_limit": sum(max(0, one["most_in_a_second"] - LIMIT) for one in runs),
        "doubled": sum(one.pop("doubled") for one in runs),
    }
    runs = bench.in_calm(runs)
    return Report(
        bench=bench.name,
        settings=bench.settings(limit=LIMIT, processes=PROCESSES, seconds=seconds, waiting=many),
        runs=runs,
        ratios={
            f"{figure}_many_vs_few": median_ratio(runs, f"many_{figure}_s", f"few_{figure}_s")
            for figure in ("statements", "buffers")
        },
        checks=checks,
    )


def pace(bench: Bench, seconds: float) -> dict[str, Any]:
    """Run a backlog under the limit, and return how fast its jobs started."""
    warm_up = seconds * WARM_UP_SHARE
    bench.counters.clear()
    with (
        bench.server.fresh("pgbus", bench.install_ours) as database,
        Worker(OURS, bench.counters, database, "--processes", str(PROCESSES)) as worker,
    ):
        wait_for(worker, database, f"SELECT count(*) >= {PROCESSES} FROM pgbus_workers")
        OURS.run(bench.counters, database, "send_paced", int(LIMIT * (warm_up + seconds + 5)), module=MODULE)
        wait_for(worker, database, "SELECT EXISTS (SELECT FROM pgbus_archive)")
        time.sleep(warm_up)
        began = time.time()
        time.sleep(seconds)
        ended = time.time()
        worker.check()
    stamps = bench.counters.stamps()
    starts = sorted(moment for moments in stamps.values() for moment in moments)
    rate = (bisect_left(starts, ended) - bisect_left(starts, began)) / (ended - began)
    return {
        "starts_s": rounded(rate, 1),
        "share_of_limit": rounded(rate / LIMIT, 3),
        "most_in_a_second": max(bisect_left(starts, moment + 1.0) - index for index, moment in enumerate(starts)),
        "doubled": len(starts) - len(stamps),
    }


def waiting(bench: Bench, seconds: float, many: int) -> dict[str, Any]:
    """Return what an idle worker costs with few and with many waiting jobs."""
    with contextlib.ExitStack() as stack:
        idlers = {}
        for name, count in (("few", FEW), ("many", many)):
            database = stack.enter_context(bench.server.fresh(f"pgbus_{name}", bench.install_ours))
            OURS.run(bench.counters, database, "send_daily", count + 1, module=MODULE)  # The first job runs.
            database.settle()
            idlers[name] = database
        workers = {name: stack.enter_context(Worker(OURS, bench.counters, one)) for name, one in idlers.items()}
        for name, database in idlers.items():
            wait_for(workers[name], database, "SELECT EXISTS (SELECT FROM pgbus_archive)")
        time.sleep(seconds * WARM_UP_SHARE)
        before = {name: cost(bench, idlers[name], workers[name]) for name in idlers}
        time.sleep(seconds)
        return {
            f"{name}_{figure}": rounded((value - before[name][figure]) / seconds, 2)
            for name in idlers
            for figure, value in cost(bench, idlers[name], workers[name]).items()
        }


def cost(bench: Bench, database: Database, worker: Worker) -> dict[str, float]:
    """Return the totals so far, under the names of their rates."""
    worker.check()
    statements, buffers = bench.server.admin.execute(COST, [database.name]).fetchall()[0]
    processor = machine.processor_seconds(worker.pid) * 100
    return {"statements_s": statements, "buffers_s": buffers, "processor_percent": processor}


def wait_for(worker: Worker, database: Database, condition: str) -> None:
    """Wait until a query returns true."""
    deadline = time.monotonic() + START_TIMEOUT_SECONDS
    while not database.value(condition):
        worker.check()
        if time.monotonic() > deadline:
            raise worker.failed("did not start in time")
        time.sleep(0.1)
