"""
network: the `everyday` comparison with 1 ms added to each round trip to PostgreSQL and Redis.

Each system runs 20 jobs a second for `--seconds`, with default and with persistent connections, and drains backlogs of
at most `--jobs` with persistent ones. The figures have the names of `everyday`.
SYSTEM_round_trip_ms is measured before each turn.

`--parts kinds` instead adds 20 ms, and measures the items a second that one worker drains of each kind in BACKLOGS.
Each item inserts one row. `--jobs` replaces the size of every backlog. This part always starts its own server.
"""

from __future__ import annotations

import contextlib
import os
from collections import Counter
from dataclasses import replace
from typing import Final
from unittest import mock

from tools.benchmarks.bench import Bench
from tools.benchmarks.cases.everyday import CONN_MAX_AGE, SECONDS, SLOW, Entrant, compare
from tools.benchmarks.cases.options import RESULT
from tools.benchmarks.drains import wait_for
from tools.benchmarks.everyday.installation import Installation
from tools.benchmarks.everyday.queues import BARE, PGBUS, installed_peers
from tools.benchmarks.figures import rounded
from tools.benchmarks.latency_relay import HOST, LatencyRelay
from tools.benchmarks.report import Report
from tools.benchmarks.server import Server, round_trip_ms, socket_path
from tools.benchmarks.systems import OURS, Worker
from tools.benchmarks.turns import served

LATENCY: Final = 0.001
KINDS_LATENCY: Final = 0.02
# Each backlog lasts a few seconds.
BACKLOGS: Final = {
    "plain": 1500,
    "idempotent_event": 400,
    "limit_1": 60,
    "entry": 200,
    "transactional_entry": 40,
    "transactional_batch": 160,
}
WARM_UP_ITEMS: Final = 10  # one for each thread, so that it connects
PRODUCER: Final = "tools.benchmarks.project.distant.producer"


def run(bench: Bench) -> Report:
    if "kinds" in bench.parts:
        return kinds(bench)
    seconds = bench.seconds or SECONDS
    peers, versions = installed_peers()
    turns = {SLOW: seconds}
    entrants = [Entrant(Installation(BARE.name, BARE, latency=LATENCY), turns, drains=True)]
    for queue in (PGBUS, *peers):
        entrants += [
            Entrant(Installation(queue.name, queue, latency=LATENCY), turns),
            Entrant(Installation(f"{queue.name}_kept", queue, CONN_MAX_AGE, latency=LATENCY), turns, drains=True),
        ]
    return compare(bench, entrants, peers, versions, seconds=seconds, latency_ms=1000 * LATENCY)


def kinds(bench: Bench) -> Report:
    if bench.jobs == 1:
        raise SystemExit("The part `kinds` needs at least 2 items for a rate, got --jobs 1.")
    backlogs = {kind: bench.jobs or items for kind, items in BACKLOGS.items()}
    checks: Counter[str] = Counter()
    runs = []
    with contextlib.ExitStack() as stack:
        enter = stack.enter_context
        enter(mock.patch.dict(os.environ, BENCH_DISTANT="1"))
        server = enter(contextlib.closing(Server.embedded()))
        direct = enter(server.fresh("pgbus", bench.install))
        relay = enter(contextlib.closing(LatencyRelay(socket_path(server.admin), KINDS_LATENCY)))
        distant = replace(direct, url=f"postgresql://postgres@{HOST}:{relay.port}/{direct.name}")
        worker = enter(Worker(OURS, bench.counters, distant))
        producer = enter(served(OURS.python, PRODUCER, OURS.environment(bench.counters, direct)))

        def drain(kind: str, items: int) -> float:
            producer("send", kind, items)
            wait_for(worker, direct, f"SELECT count(DISTINCT number) = {items} FROM options_row")
            with direct.connect() as connection:
                rate, doubled, failed, _ = connection.execute(RESULT).fetchall()[0]
                connection.execute("DELETE FROM options_row")
            checks.update(doubled=doubled, failed=failed)
            return rounded(float(rate), 1)

        for kind in backlogs:
            drain(kind, WARM_UP_ITEMS)
        for _ in bench.each_run(server.process):
            rates = {kind: drain(kind, items) for kind, items in backlogs.items()}
            with distant.connect() as connection:
                runs.append(rates | {"round_trip_ms": rounded(round_trip_ms(connection), 1)})
        settings = bench.settings(parts=["kinds"], backlogs=backlogs, latency_ms=1000 * KINDS_LATENCY)
        settings["postgres"] = server.describe()
    return Report(bench=bench.name, settings=settings, runs=bench.in_calm(runs), checks=dict(checks))
