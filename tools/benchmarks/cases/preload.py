"""
Preload: the memory of a worker with four processes, with and without `--preload`.

Memory is the PSS of the supervisor and its descendants. It is read again after a drain, because work copies shared pages.
"""

from __future__ import annotations

import time

from tools.benchmarks import machine
from tools.benchmarks.bench import Bench
from tools.benchmarks.drains import watch
from tools.benchmarks.figures import median_ratio, rounded
from tools.benchmarks.report import Report
from tools.benchmarks.systems import OURS, Worker

JOBS = 10_000
PROCESSES = 4
START_SECONDS = 60
OPTIONS = {"spawned": "--no-preload", "preloaded": "--preload"}


def run(bench: Bench) -> Report:
    jobs = bench.jobs or JOBS
    runs = [measure(bench, "spawned", jobs) | measure(bench, "preloaded", jobs) for _ in bench.each_run()]
    ratios = {when: median_ratio(runs, f"preloaded_{when}_mb", f"spawned_{when}_mb") for when in ("started", "worked")}
    return Report(
        bench=bench.name,
        settings=bench.settings(jobs=jobs, processes=PROCESSES),
        runs=runs,
        ratios=ratios,
    )


def measure(bench: Bench, name: str, jobs: int) -> dict[str, float]:
    bench.counters.clear()
    with (
        bench.fresh() as database,
        Worker(OURS, bench.counters, database, f"--processes={PROCESSES}", OPTIONS[name]) as worker,
    ):
        deadline = time.monotonic() + START_SECONDS
        while database.value("SELECT count(*) FROM pgbus_workers") < PROCESSES:
            if time.monotonic() > deadline:
                raise worker.failed("has not started all its processes")
            time.sleep(0.2)
        started = megabytes(worker)
        OURS.run(bench.counters, database, "send_many", jobs)
        watch(worker, bench.counters, jobs)
        return {f"{name}_started_mb": started, f"{name}_worked_mb": megabytes(worker)}


def megabytes(worker: Worker) -> float:
    return rounded(sum(map(machine.proportional_size, machine.family(worker.pid))), 1)
