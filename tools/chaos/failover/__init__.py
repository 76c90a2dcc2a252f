"""
Kill the primary of a Patroni cluster under load, and check what survives.

By default there are four runs: synchronous and asynchronous replication, each directly and through PgBouncer.
The exit status is 1 if a check fails, and 2 if a run could not be made. See tools/chaos/failover/README.md.
"""

from __future__ import annotations

import argparse
import json
import multiprocessing
import sys
import time
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path

from tools.chaos.failover.checks import Report
from tools.chaos.failover.programs import SetupError, find_programs
from tools.chaos.failover.trial import LEASE_SECONDS, Plan, run_trial
from tools.chaos.run import as_json, tell

REPLICATION = ("synchronous", "asynchronous")
ROUTES = ("direct", "pgbouncer")


def main(argv: list[str] | None = None) -> int:
    """Make the selected runs, print the report and return the exit status."""
    parser = argparse.ArgumentParser(
        prog="chaos --scenario failover", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--replication", choices=REPLICATION, help="default: both")
    parser.add_argument("--route", choices=ROUTES, help="how clients reach the primary; default: both")
    parser.add_argument("--load", type=float, default=6.0, help="seconds of load before, and again after, the failover")
    parser.add_argument("--lag", type=float, default=3.0, help="seconds without replication before the kill")
    parser.add_argument("--settle", type=float, default=180.0, help="seconds to wait for the remaining work")
    parser.add_argument("--parallel", type=int, choices=range(1, 5), default=2, help="runs at a time")
    parser.add_argument("--logs", type=Path, help="keep the logs in this folder")
    parser.add_argument("--json", action="store_true", help="the last line is one JSON object")
    options = parser.parse_args(argv)
    timing = {name: getattr(options, name) for name in ("load", "lag", "settle")}
    for name, seconds in timing.items():
        if not 0 <= seconds <= 3600:
            parser.error(f"--{name} must be between 0 and 3600 seconds, got {seconds}")

    plans = [
        Plan(replication=replication, route=route, logs=options.logs, **timing)
        for replication in REPLICATION
        for route in ROUTES
        if options.replication in {None, replication} and options.route in {None, route}
    ]
    report = Report(settings={**timing, "lease": LEASE_SECONDS, "runs": [plan.name for plan in plans]})
    try:
        programs = find_programs(pgbouncer=any(plan.route == "pgbouncer" for plan in plans))
        began = time.monotonic()
        # Each run needs a new process, because Django's settings hold the ports of its cluster.
        spawn = multiprocessing.get_context("spawn")
        with ProcessPoolExecutor(options.parallel, spawn, max_tasks_per_child=1) as pool:
            for plan, records in zip(plans, pool.map(run_trial, plans, [programs] * len(plans)), strict=True):
                report.add(plan.name, records)
    except SetupError as error:
        print(error, file=sys.stderr)
        return 2
    report.seconds = time.monotonic() - began
    tell(report)
    if options.json:
        print(json.dumps(as_json(report)))
    return int(bool(report.red))
