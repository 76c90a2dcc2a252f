"""
idle: what a worker costs that has nothing to do.

Statements are counted by pg_stat_statements and transactions by pg_stat_database, both of this database alone; memory is
the PSS of each process after the warm-up, during which it has run some jobs. Connections are looked at four
times a second. One worker process, its supervisor beside it.
"""

from __future__ import annotations

import time
from typing import Any

from tools.benchmarks import machine
from tools.benchmarks.bench import Bench
from tools.benchmarks.drains import wait_for
from tools.benchmarks.figures import rounded
from tools.benchmarks.report import Report
from tools.benchmarks.server import Database, Server
from tools.benchmarks.systems import OURS, Worker

SECONDS = 60.0  # most sweeps come once a minute
WARM_UP = 12.0  # more than the ten seconds within which PostgreSQL tells what an idle session did before
JOBS = 2000
STATEMENTS = """
    SELECT coalesce(sum(calls), 0)::bigint FROM pg_stat_statements
    WHERE dbid = (SELECT oid FROM pg_database WHERE datname = %s)
"""
BUSIEST = """
    SELECT calls, left(regexp_replace(query, '\\s+', ' ', 'g'), 100) FROM pg_stat_statements
    WHERE dbid = (SELECT oid FROM pg_database WHERE datname = %s) ORDER BY calls DESC LIMIT 6
"""
TRANSACTIONS = "SELECT xact_commit + xact_rollback FROM pg_stat_database WHERE datname = %s"
CONNECTIONS = "SELECT count(*) FROM pg_stat_activity WHERE datname = %s"


def run(bench: Bench) -> Report:
    seconds = bench.seconds or SECONDS
    runs: list[dict[str, Any]] = []
    busiest: list[Any] = []
    for _ in bench.each_run():
        bench.counters.clear()
        with bench.fresh() as database, Worker(OURS, bench.counters, database) as worker:
            OURS.run(bench.counters, database, "send_many", JOBS)
            wait_for(worker, database, "SELECT count(*) = 0 FROM pgbus_messages")
            time.sleep(WARM_UP)
            runs.append(measure(bench.server, database, worker, seconds))
            busiest = rows_of(bench.server, BUSIEST, database)
    return Report(
        bench=bench.name,
        settings=bench.settings(seconds=seconds, statements=[f"{calls} x {query}" for calls, query in busiest]),
        runs=bench.in_calm(runs),
    )


def measure(server: Server, database: Database, worker: Worker, seconds: float) -> dict[str, Any]:
    server.admin.execute("SELECT pg_stat_statements_reset()")
    before, began = totals(server, database, worker), time.monotonic()
    connections = []
    while time.monotonic() < began + seconds:
        connections.append(rows_of(server, CONNECTIONS, database)[0][0])
        time.sleep(0.25)
    worker.check()
    after, took = totals(server, database, worker), time.monotonic() - began
    sizes = [memory for pid in machine.family(worker.pid) if (memory := machine.proportional_size(pid))]
    figures = {
        **{name: rounded((after[name] - before[name]) / took, 2) for name in after},
        "processes": len(sizes),
        "largest_mb": rounded(max(sizes), 1),
        "all_mb": rounded(sum(sizes), 1),
        "connections": max(connections),
        "connections_vary": max(connections) - min(connections),
    }
    return {f"pgbus_{name}": value for name, value in figures.items()}


def totals(server: Server, database: Database, worker: Worker) -> dict[str, float]:
    """Return the totals so far, under the names of their rates."""
    return {
        "statements_s": rows_of(server, STATEMENTS, database)[0][0],
        "transactions_s": rows_of(server, TRANSACTIONS, database)[0][0],
        "processor_percent": machine.processor_seconds(worker.pid) * 100,
    }


def rows_of(server: Server, sql: str, database: Database) -> list[Any]:
    """Return what the server knows of a database, asked from another one."""
    return server.admin.execute(sql, [database.name]).fetchall()
