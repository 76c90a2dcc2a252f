"""
network: the `everyday` comparison with 1 ms added to each round trip to PostgreSQL and Redis.

Each system runs 20 jobs a second for `--seconds`, with default and with persistent connections, and drains a backlog of
`--jobs` with persistent ones. The figures have the names of `everyday`. SYSTEM_round_trip_ms is measured before each turn.
"""

from __future__ import annotations

from typing import Final

from tools.benchmarks.bench import Bench
from tools.benchmarks.cases.everyday import CONN_MAX_AGE, DRAIN_SECONDS, SECONDS, SLOW, Entrant, compare
from tools.benchmarks.everyday.installation import Installation
from tools.benchmarks.everyday.queues import BARE, PGBUS, installed_peers
from tools.benchmarks.report import Report

LATENCY: Final = 0.001


def run(bench: Bench) -> Report:
    seconds = bench.seconds or SECONDS
    peers, versions = installed_peers()
    turns = {SLOW: seconds}
    entrants = [Entrant(Installation(BARE.name, BARE, latency=LATENCY), turns, DRAIN_SECONDS)]
    for queue in (PGBUS, *peers):
        entrants += [
            Entrant(Installation(queue.name, queue, latency=LATENCY), turns),
            Entrant(Installation(f"{queue.name}_kept", queue, CONN_MAX_AGE, latency=LATENCY), turns, DRAIN_SECONDS),
        ]
    return compare(bench, entrants, peers, versions, seconds=seconds, latency_ms=1000 * LATENCY)
