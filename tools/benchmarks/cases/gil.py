"""
GIL: CPU-bound jobs on the threads of one worker process, with and without the GIL.

Run it with `dev.py bench gil --free-threaded`. Both sides use that interpreter, and PYTHON_GIL switches the GIL. On any
other Python, only the rate with the GIL is measured.
"""

from __future__ import annotations

import os
import sysconfig
from typing import Any
from unittest import mock

from tools.benchmarks.bench import Bench
from tools.benchmarks.drains import drain
from tools.benchmarks.figures import median_ratio, rounded
from tools.benchmarks.report import Report
from tools.benchmarks.systems import OURS

JOBS = 100
THREADS = 4
SIDES = {"with_gil": 1, "without_gil": 0} if sysconfig.get_config_var("Py_GIL_DISABLED") else {"with_gil": 1}


def run(bench: Bench) -> Report:
    jobs = bench.jobs or JOBS
    runs: list[dict[str, Any]] = []
    doubled = 0
    for number in bench.each_run():
        found = {}
        for name, gil in sorted(SIDES.items(), reverse=bool(number % 2)):
            with bench.server.fresh("pgbus", bench.install_ours) as database:
                bench.counters.clear()
                OURS.run(bench.counters, database, "send", jobs, gil, module="tools.benchmarks.project.computing")
                with mock.patch.dict(os.environ, PYTHON_GIL=str(gil)):
                    drained = drain(OURS, bench.counters, database, jobs, f"--threads={THREADS}")
                found |= {name: rounded(drained.rate, 1), f"{name}_cpu_ms": rounded(drained.worker_us / 1000, 1)}
                doubled += drained.started - jobs
        runs.append(found)
    runs = bench.in_calm(runs)
    return Report(
        bench=bench.name,
        settings=bench.settings(jobs=jobs, threads=THREADS),
        runs=runs,
        ratios={"without_vs_with_gil": median_ratio(runs, "without_gil", "with_gil") if len(SIDES) > 1 else None},
        checks={"doubled": doubled},
    )
