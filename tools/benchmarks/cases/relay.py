"""
A relay compared with a bare nats-py publisher, and an inbox compared with a bare nats-py consumer that inserts rows.

Each of the four turns of a run starts a process that works through a backlog. All are timed from outside in the same way:
from the first tenth of the backlog to its end, which leaves out their startup. The goal for both ratios is 0.7.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import replace
from typing import Any
from unittest import mock

from tools.benchmarks.bench import Bench
from tools.benchmarks.figures import median_ratio, rounded
from tools.benchmarks.report import Goal, Report
from tools.benchmarks.server import Database
from tools.benchmarks.systems import OURS, Worker
from tools.brokers.cluster import NatsCluster

MESSAGES = 20_000
GOAL = 0.7
POLL_SECONDS = 0.01
RELAYING = replace(OURS, module="tools.benchmarks.project.relaying")
BARE = replace(OURS, name="bare", module="tools.benchmarks.peers.bare_nats")
# The options of each turn's process. Neither worker serves the queue of the jobs, so they stay there.
SENDERS = {"relay": (RELAYING, "--streams", "*", "--inboxes", ""), "bare_publisher": (BARE, "publish")}
RECEIVERS = {"inbox": (RELAYING, "--queues", "unused"), "bare_consumer": (BARE, "consume")}
TABLES = {"inbox": "pgbus_messages", "bare_consumer": "bare_messages"}
SEQUENCES = {"inbox": "pgbus_position", "bare_consumer": "bare_messages_position_seq"}


def run(bench: Bench) -> Report:
    count, nodes = bench.jobs or MESSAGES, 3 if "cluster" in bench.parts else 1
    runs: list[dict[str, Any]] = []
    checks = {"lost": 0, "doubled": 0}
    with NatsCluster(nodes, bench.counters.folder.with_name("nats")) as cluster:
        environment = {"BENCH_NATS": ",".join(cluster.urls)}
        for number in bench.each_run():
            # Its own template, because migrate creates the stream of remote jobs only if a broker is configured.
            with (
                mock.patch.dict("os.environ", environment),
                bench.server.fresh("pgbus_relay", bench.install_ours) as database,
            ):
                runs.append(one_run(bench, cluster, database, count, checks, bare_first=bool(number % 2)))
    runs = bench.in_calm(runs)
    ratios = {
        "relay_vs_bare": median_ratio(runs, "relay", "bare_publisher"),
        "inbox_vs_bare": median_ratio(runs, "inbox", "bare_consumer"),
    }
    return Report(
        bench=bench.name,
        settings=bench.settings(messages=count, nats_nodes=nodes),
        runs=runs,
        ratios=ratios,
        goals={"relay": Goal(ratios["relay_vs_bare"], GOAL), "inbox": Goal(ratios["inbox_vs_bare"], GOAL)},
        checks=checks,
    )


def one_run(
    bench: Bench, cluster: NatsCluster, database: Database, count: int, checks: dict[str, int], *, bare_first: bool
) -> dict[str, Any]:
    rates: dict[str, Any] = {}
    order = -1 if bare_first else 1

    def check(found: int) -> None:
        checks["lost"] += max(0, count - found)
        checks["doubled"] += max(0, found - count)

    RELAYING.run(bench.counters, database, "fill", count)
    database.settle()
    for name, (system, *options) in list(SENDERS.items())[::order]:
        cluster.request("$JS.API.STREAM.DELETE.pgbus")  # Otherwise the second sender's ids would be duplicates.
        with Worker(system, bench.counters, database, *options) as worker:
            rates[name] = rate(worker, cluster.message_count, count)
        check(cluster.message_count())
    for name, (system, *options) in list(RECEIVERS.items())[::order]:
        # Reading a sequence costs the same however large the table is.
        query = f"SELECT coalesce(pg_sequence_last_value('{SEQUENCES[name]}'), 0)"
        with database.asking(query) as progress, Worker(system, bench.counters, database, *options) as worker:
            rates[name] = rate(worker, progress, count)
        check(database.value(f"SELECT count(*) FROM {TABLES[name]}"))
    return rates


def rate(worker: Worker, progress: Callable[[], int], count: int) -> float | None:
    """Wait until `progress()` reaches `count`, and return the messages a second after the first tenth."""
    deadline = time.monotonic() + 120
    first, began = 0, 0.0
    while (done := progress()) < count:
        now = time.monotonic()
        if not first and done >= count / 10:
            first, began = done, now
        worker.check()
        if now > deadline:
            raise worker.failed(f"handled only {done} of {count} messages")
        time.sleep(POLL_SECONDS)
    return rounded((count - first) / (time.monotonic() - began), 0) if first else None
