"""
Compare the no-op drain and the median wait of two versions of the package, with one and with ten worker processes.

    python3 dev.py run -m tools.benchmarks.compare_speed OLD [NEW] [--rounds 6] [--jobs 40000] [--seconds 4]

A version is a git revision or the folder of a checkout. NEW defaults to this checkout, uncommitted changes included. The
versions take turns on one server, in reverse order in every second round, so the machine must be idle. The wait runs from
the enqueue call to the start, at 10 jobs a second; both versions get the same random arrival times. One process drains
as in `bench jobs`. Ten take too long to start, so they are already running when their backlog commits.
"""

from __future__ import annotations

import argparse
import contextlib
import signal
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from statistics import median
from typing import TypeVar

from tools.benchmarks import drains, sites
from tools.benchmarks.compare import Version, copy_package
from tools.benchmarks.counters import Counters
from tools.benchmarks.noise import Noise
from tools.benchmarks.server import Server
from tools.benchmarks.systems import OURS, ROOT

T = TypeVar("T")
Series = list[list[float]]  # for each version, a figure for each round


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("old", help="a git revision, or the folder of a checkout")
    parser.add_argument("new", nargs="?", help="the same (default: this checkout)")
    parser.add_argument("--rounds", type=int, default=6)
    parser.add_argument("--jobs", type=int, default=40_000, help="the backlog of a drain")
    parser.add_argument("--seconds", type=float, default=4, help="the length of a turn that measures the wait")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # so that the workers are stopped
    with tempfile.TemporaryDirectory(prefix="pgbus-bench-") as folder, contextlib.closing(Server.open()) as server:
        versions = [
            Version(
                replace(OURS, name=name, package=copy_package(source, Path(folder, name))),
                Counters(Path(folder, f"{name}_run")),
            )
            for name, source in (("old", options.old), ("new", options.new or str(ROOT)))
        ]
        print(f"| Measurement | `{options.old}` | {options.new or 'This version'} | Ratio |\n| --- | --- | --- | --- |")
        with Noise(server.process) as noise:
            for title, (old, new) in measure(server, versions, options.rounds, options.jobs, options.seconds):
                ratios = [after / before for before, after in zip(old, new, strict=True)]
                print(f"| {title} | {summary(old)} | {summary(new)} | {summary(ratios)} |", flush=True)
    print(f"Others used {noise.share:.1%} of the processors.", file=sys.stderr)


def measure(
    server: Server, versions: list[Version], rounds: int, jobs: int, seconds: float
) -> Iterator[tuple[str, Series]]:
    """Yield each measurement with its title."""

    def alternate(sides: Sequence[T], turn: Callable[[T, int], float]) -> Series:
        series: Series = [[], []]
        for number in range(rounds):
            for index in (1, 0) if number % 2 else (0, 1):
                series[index].append(turn(sides[index], number))
        return series

    def wait(site: sites.Site, number: int) -> float:
        return 1000 * median(site.trickle(seconds, seed=number))

    yield "Jobs drained a second, one process", alternate(versions, lambda one, _: drain_new(server, one, jobs))
    with warm_sites(server, versions, 1, seconds / 2) as both:
        yield "Median wait, one process, ms", alternate(both, wait)
    with warm_sites(server, versions, 10, seconds) as both:
        yield "Median wait, ten processes, ms", alternate(both, wait)
        yield "Jobs drained a second, ten processes", alternate(both, lambda site, _: drain_running(site, jobs))


@contextlib.contextmanager
def warm_sites(server: Server, versions: list[Version], processes: int, seconds: float) -> Iterator[list[sites.Site]]:
    with contextlib.ExitStack() as stack:
        started = []
        for one in versions:
            database = stack.enter_context(server.fresh(one.system.name, one.install))
            started.append(stack.enter_context(sites.running(one.system, one.counters, database, processes)))
        for site in started:
            site.trickle(seconds)
        yield started


def drain_new(server: Server, version: Version, jobs: int) -> float:
    with server.fresh(version.system.name, version.install) as database:
        version.fill(database, jobs)
        return drains.drain(version.system, version.counters, database, jobs).rate


def drain_running(site: sites.Site, jobs: int) -> float:
    expected = site.counters.starts().count + jobs
    with site.database.asking(OURS.pending) as pending:
        began = site.call("send_backlog", jobs)
        site.wait(lambda: site.counters.starts().count >= expected and not pending())
        took = time.time() - began
    site.database.settle()  # Autovacuum would otherwise run in the other version's turn.
    return jobs / took


def summary(values: list[float]) -> str:
    form = ",.0f" if median(values) >= 100 else ".2f"
    return f"{median(values):{form}} ({min(values):{form}} to {max(values):{form}})"


if __name__ == "__main__":
    main()
