"""
startup: what the app adds to the start of a process, in an empty project with the admin.

    PROJECT_setup_s, PROJECT_setup_mb     CPU time and resident memory, from Python's start to the end of `django.setup()`
    PROJECT_checks_s, PROJECT_checks_mb   the same to the end of the system checks, which include the URLconf

PROJECT is `bare` or `pgbus`. Their processes alternate, and a run's figure is the median of `--jobs` starts.
"""

from __future__ import annotations

import os
from typing import Final
from unittest import mock

from tools.benchmarks.bench import Bench
from tools.benchmarks.figures import medians
from tools.benchmarks.report import Report
from tools.benchmarks.server import Database
from tools.benchmarks.systems import OURS

STARTS: Final = 3
MODULE: Final = "tools.benchmarks.project.starting"


def run(bench: Bench) -> Report:
    starts = bench.jobs or STARTS
    with (
        mock.patch.dict(os.environ, PYTHONDONTWRITEBYTECODE=""),
        bench.fresh() as database,
    ):
        start_both(bench, database)  # This writes the .pyc files.
        runs = [medians([start_both(bench, database) for _ in range(starts)]) for _ in bench.each_run()]
    return Report(bench=bench.name, settings=bench.settings(starts=starts), runs=bench.in_calm(runs))


def start_both(bench: Bench, database: Database) -> dict[str, float]:
    figures: dict[str, float] = {}
    for project in ("bare", "pgbus"):
        used = OURS.run(bench.counters, database, "start", int(project == "pgbus"), module=MODULE)
        figures |= {f"{project}_{name}": value for name, value in used.items()}
    return figures
