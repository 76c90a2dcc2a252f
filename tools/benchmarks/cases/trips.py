"""
P17, trips: the round trips and durable commits of one job on an idle worker, outside a transaction.

    KIND_enqueue_*   those of the enqueue call
    KIND_start_*     those, and the worker's from the call to the job's first line

A poll can fall into a job's time, so each figure is the most frequent one among `--jobs` jobs. The benchmark always starts
its own server.
"""

from __future__ import annotations

import contextlib
import time
from statistics import mode
from typing import Final

from tools.benchmarks import machine, sites
from tools.benchmarks.bench import Bench
from tools.benchmarks.figures import medians
from tools.benchmarks.goals import reached
from tools.benchmarks.report import Report
from tools.benchmarks.server import Server
from tools.benchmarks.systems import OURS
from tools.benchmarks.trip_counter import ABSENT_STANDBY, Trip, counted

KINDS: Final = ("plain", "unique", "limited", "rated")
JOBS: Final = 9
PAUSE_SECONDS: Final = 0.23  # The worker becomes idle again, and the jobs do not keep step with its poll.
# The sessions that take no part in starting a job.
BACKGROUND: Final = {f"pgbus {name}" for name in ("heart", "dispatcher", "listen", "scheduler", "supervisor")}


def run(bench: Bench) -> Report:
    jobs = bench.jobs or JOBS
    with (
        contextlib.closing(Server.embedded(**ABSENT_STANDBY)) as server,
        server.fresh("pgbus", bench.install_ours) as direct,
        counted(server, direct) as (database, trips),
        sites.running(OURS, bench.counters, database) as site,
    ):
        runs = [
            {name: value for kind in KINDS for name, value in count(site, trips, kind, jobs).items()}
            for _ in bench.each_run(server.process)
        ]
    middle = medians(runs)
    return Report(
        bench=bench.name,
        settings={"jobs": jobs, "runs": bench.runs, **machine.describe()},
        runs=runs,
        goals=reached(
            "trips",
            P17__enqueue_trips=max(middle[f"{kind}_enqueue_trips"] for kind in KINDS),
            P17__enqueue_commits=max(middle[f"{kind}_enqueue_commits"] for kind in KINDS),
            P17__rated_trips=middle["rated_start_trips"],
            P17__rated_commits=middle["rated_start_commits"],
        ),
    )


def count(site: sites.Site, trips: list[Trip], kind: str, jobs: int) -> dict[str, int]:
    """Run single jobs of one kind, and return their usual counts."""
    site.run(kind)  # The first job also connects, and registers its queue and key.
    samples: dict[str, list[list[Trip]]] = {"enqueue": [], "start": []}
    for _ in range(jobs):
        time.sleep(PAUSE_SECONDS)
        [(called, started)] = site.run(kind)
        recent = [trip for trip in trips if trip.began >= called and trip.application not in BACKGROUND]
        samples["enqueue"].append([trip for trip in recent if trip.application == sites.PRODUCER])
        samples["start"].append([trip for trip in recent if trip.application == sites.PRODUCER or trip.began < started])
    figures = {}
    for span, each in samples.items():
        usual = mode((len(sample), sum(trip.commits for trip in sample)) for sample in each)
        figures[f"{kind}_{span}_trips"], figures[f"{kind}_{span}_commits"] = usual
    return figures
