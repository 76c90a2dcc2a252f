"""
fleet: what ten consumer groups cost under light load, on 1, 4 and 16 worker processes or the numbers in `--parts`.

`--jobs` entries are appended, at most five a second. Each handler runs one query. For N processes:

    commits_N       the workers' transactions per call of a handler, less those of idle workers
    connections_N   the workers' most connections, sampled after each entry
    lag_ms_N        the median time from the start of an append to the end of a handler's query

The benchmark always starts its own server. Clients reach it through the relay that counts, which adds to the lag.
"""

from __future__ import annotations

import contextlib
import os
import time
from statistics import median
from typing import Final
from unittest import mock

from tools.benchmarks import machine, sites
from tools.benchmarks.bench import Bench
from tools.benchmarks.report import Report
from tools.benchmarks.server import Server
from tools.benchmarks.systems import OURS
from tools.benchmarks.trip_counter import Trip, counted

PROCESSES: Final = (1, 4, 16)
GROUPS: Final = 10
ENTRIES: Final = 25
WARM_UP_ENTRIES: Final = 5
INTERVAL_SECONDS: Final = 0.2
CONNECTIONS: Final = """
    SELECT count(*) FROM pg_stat_activity WHERE datname = %s AND application_name <> %s AND backend_type = 'client backend'
"""


def run(bench: Bench) -> Report:
    if not all(part.isdecimal() and int(part) for part in bench.parts):
        raise SystemExit(f"The parts of `fleet` must be numbers of processes, got {', '.join(bench.parts)}.")
    sizes = tuple(map(int, bench.parts)) or PROCESSES
    entries = bench.jobs or ENTRIES
    with (
        mock.patch.dict(os.environ, BENCH_GROUPS=str(GROUPS)),
        contextlib.closing(Server.embedded(max_connections="500")) as server,
    ):
        runs = [
            {f"{name}_{size}": value for size in sizes for name, value in measure(bench, server, size, entries).items()}
            for _ in bench.each_run(server.process)
        ]
    settings = {
        "groups": GROUPS,
        "entries": entries,
        "runs": bench.runs,
        **machine.describe(),
        "others_used": bench.noise,
    }
    return Report(bench=bench.name, settings=settings, runs=bench.in_calm(runs))


def measure(bench: Bench, server: Server, processes: int, entries: int) -> dict[str, float]:
    lags: list[float] = []
    connections = []
    with (
        server.fresh("pgbus", bench.install) as direct,
        counted(server, direct) as (database, trips),
        sites.running(OURS, bench.counters, database, processes) as site,
    ):
        for _ in range(WARM_UP_ENTRIES):
            handle_entry(site)
        began = time.time()
        for _ in range(entries):
            lags += handle_entry(site)
            connections.append(server.admin.execute(CONNECTIONS, [direct.name, sites.PRODUCER]).fetchall()[0][0])
        seconds = time.time() - began
        busy = transactions_since(began, trips)
        time.sleep(1.0)  # The workers return to their idle polling.
        began = time.time()
        time.sleep(seconds)
        idle = transactions_since(began, trips)
    return {
        "commits": round((busy - idle) / len(lags), 1),
        "connections": max(connections),
        "lag_ms": round(1000 * median(lags), 1),
    }


def handle_entry(site: sites.Site) -> list[float]:
    """Append an entry, wait for all groups and the rest of the interval, and return each group's lag."""
    number, called = site.call("append", "fleet")
    site.wait(lambda: len(site.counters.stamps().get(number, ())) >= GROUPS)
    time.sleep(max(0.0, called + INTERVAL_SECONDS - time.time()))
    return [handled - called for handled in site.counters.stamps()[number]]


def transactions_since(began: float, trips: list[Trip]) -> int:
    return sum(trip.transactions for trip in trips if trip.began >= began and trip.application != sites.PRODUCER)
