"""
load: how long stream entries and jobs wait on four processes, from light to nearly full load.

Each process has one thread and each call sleeps for 100 ms, so the fleet can make 40 calls a second. Items arrive at
random times for `--seconds` at each rate. Within a run, all kinds get the same times.

    KIND_RATE_p50_ms, KIND_RATE_p95_ms   the time from the start of the append or enqueue to the start of the call

KIND is `entry`, `keyed` (a group with 50 keys) or `job`.
"""

from __future__ import annotations

import itertools
import os
import time
from typing import Final
from unittest import mock

from tools.benchmarks import sites
from tools.benchmarks.bench import Bench
from tools.benchmarks.figures import percentile, rounded
from tools.benchmarks.report import Report
from tools.benchmarks.systems import OURS

PROCESSES: Final = 4
KINDS: Final = ("entry", "keyed", "job")
RATES: Final = (2, 12, 30)
SECONDS: Final = 8.0
PAUSE_SECONDS: Final = 0.3


def run(bench: Bench) -> Report:
    seconds = bench.seconds or SECONDS
    with mock.patch.dict(os.environ, BENCH_LOAD="1"):
        runs = [measure(bench, seconds, seed=number) for number in bench.each_run()]
    settings = bench.settings(processes=PROCESSES, threads=1, seconds=seconds)
    return Report(bench=bench.name, settings=settings, runs=bench.in_calm(runs))


def measure(bench: Bench, seconds: float, seed: int) -> dict[str, float | None]:
    figures = {}
    with (
        bench.fresh() as database,
        sites.running(OURS, bench.counters, database, PROCESSES, "--threads=1") as site,
    ):
        for kind in KINDS:
            waits_in_ms(site, kind, [0])  # The first call connects and imports.
        for kind, rate in itertools.product(KINDS, RATES):
            waits = waits_in_ms(site, kind, sites.random_offsets(rate, seconds, seed))
            for share in (50, 95):
                figures[f"{kind}_{rate}_p{share}_ms"] = rounded(percentile(waits, share), 1)
    return figures


def waits_in_ms(site: sites.Site, kind: str, offsets: list[float]) -> list[float]:
    times = site.run("slow", offsets) if kind == "job" else site.append(kind, offsets)
    time.sleep(PAUSE_SECONDS)  # The last calls would delay the next measurement.
    return [1000 * (started - called) for called, started in times]
