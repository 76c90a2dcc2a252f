"""
Compare the cost of a trickle of jobs in versions of the package, beside a bare LISTEN loop.

    python3 dev.py run -m tools.benchmarks.compare_everyday OLD [NEW ...] [--rate 20] [--seconds 8] [--kind task]

A version is a git revision or the folder of a checkout. NEW defaults to this checkout, uncommitted changes included. All
versions and the bare loop run at the same time, each with its own PostgreSQL cluster, so that they see the same machine
speed. Every job inserts one row through the ORM. Figures are per job; CPU time covers the worker's processes and PostgreSQL.
"""

from __future__ import annotations

import argparse
import signal
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

from tools.benchmarks.compare import copy_package
from tools.benchmarks.everyday.installation import Installation, Trickle, running
from tools.benchmarks.everyday.queues import BARE, KINDS, PGBUS, TRANSPORT
from tools.benchmarks.systems import ROOT

WARM_UP_SECONDS = 2.0
STAGGER_SECONDS = 0.137  # All get the same arrival times. The offset keeps them from competing for each one.
SMALLEST_MS = 0.01


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("old", help="a git revision, or the folder of a checkout")
    parser.add_argument("new", nargs="*", default=[str(ROOT)], help="the same (default: this checkout)")
    parser.add_argument("--rate", type=float, default=20, help="jobs a second")
    parser.add_argument("--seconds", type=float, default=8)
    parser.add_argument("--conn-max-age", type=int, default=0, help="Django's CONN_MAX_AGE")
    parser.add_argument("--kind", choices=(*KINDS, "celery"), default="task", help="the bare loop always runs a task")
    parser.add_argument("--brief", action="store_true", help="omit the CPU time of each thread and session")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # so that the workers are stopped
    with tempfile.TemporaryDirectory(prefix="pgbus-bench-") as folder:
        ours = TRANSPORT if options.kind == "celery" else replace(PGBUS, kind=options.kind)
        queues = [
            replace(ours, name=name, package=copy_package(name, Path(folder, str(number))))
            for number, name in enumerate([options.old, *options.new])
        ]
        installations = [
            Installation(queue.name, queue, options.conn_max_age, by_thread=not options.brief)
            for queue in [*queues, BARE]
        ]

        def measure(number: int) -> Trickle:
            time.sleep(number * STAGGER_SECONDS)
            return installations[number].trickle(options.rate, options.seconds, WARM_UP_SECONDS)

        with running(installations), ThreadPoolExecutor(len(installations)) as threads:
            results = list(threads.map(measure, range(len(installations))))
    print_results([one.name for one in installations], results)


def print_results(names: list[str], results: list[Trickle]) -> None:
    """Print each system's threads and sessions, then one row per system. The last system is the bare loop."""
    for name, result in zip(names, results, strict=True):
        if result.threads:
            print(f"{name}\n  CPU ms  wake-ups  thread, or session with its last statement")
            for thread, (spent, wakeups) in sorted(result.threads.items(), reverse=True):
                if spent >= SMALLEST_MS:
                    print(f"{spent:8.2f}{wakeups:10.1f}  {thread}")
            print()
    bare = results[-1].figures
    print("".join(f"{column:>14}" for column in [*bare, "cpu/bare", "wait/bare"]))
    for name, result in zip(names, results, strict=True):
        ratios = [result.figures[column] / bare[column] for column in ("cpu_ms", "wait_p50_ms")]
        print("".join(f"{value:14.2f}" for value in [*result.figures.values(), *ratios]), name, sep="  ")


if __name__ == "__main__":
    main()
