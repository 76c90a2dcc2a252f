"""
live: 1,000 clients of `live.stream_response()` on one uvicorn process, compared with 10 clients.

A producer commits 100 entries a second, one per transaction, and each client wants a tenth of them. The lifetime of a
response is shortened so that every client reconnects during the turn. `--jobs` is the larger number of clients, and
`--seconds` the length of a turn. Figures are named few_FIGURE and many_FIGURE.
"""

from __future__ import annotations

import asyncio
import json
import resource
import time
from collections import Counter
from collections.abc import Callable
from dataclasses import replace
from importlib import metadata
from itertools import pairwise
from typing import Any, Final

from tools.benchmarks import machine, turns
from tools.benchmarks.bench import Bench
from tools.benchmarks.event_source import EventSource
from tools.benchmarks.figures import median_ratio, milliseconds, rounded
from tools.benchmarks.report import Report
from tools.benchmarks.server import Database
from tools.benchmarks.systems import OURS, Worker

Call = Callable[..., Any]

FEW, MANY = 10, 1000
RATE: Final = 100  # entries a second
SHOPS: Final = 10  # Each client follows one.
SECONDS: Final = 12.0
LIFETIME_SHARE: Final = 5 / 6  # of a turn
CONNECTS_A_SECOND: Final = 500
TIMEOUT_SECONDS: Final = 30.0
MOST_GROWTH: Final = 1.1  # of statements and buffers, because the number of reads varies with timing
LIVE: Final = replace(OURS, name="uvicorn", module="tools.benchmarks.project.live")
# These keep the producer out of the counts of statements and connections.
PRODUCER: Final = {"PGOPTIONS": "-c pg_stat_statements.track=none", "PGAPPNAME": "producer"}
COST: Final = """
    SELECT coalesce(sum(calls), 0)::float8, coalesce(sum(shared_blks_hit + shared_blks_read), 0)::float8
    FROM pg_stat_statements
    WHERE dbid = (SELECT oid FROM pg_database WHERE datname = %s)
"""
CONNECTIONS: Final = """
    SELECT count(*) FROM pg_stat_activity
    WHERE datname = %s AND backend_type = 'client backend' AND application_name <> 'producer'
"""


def run(bench: Bench) -> Report:
    seconds, clients = bench.seconds or SECONDS, {"few": FEW, "many": bench.jobs or MANY}
    if clients["many"] <= FEW:
        raise SystemExit(f"`live` needs more than {FEW} clients, got --jobs {bench.jobs}.")
    _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))  # The usual limit is 1,024.
    checks: Counter[str] = Counter()
    runs: list[dict[str, Any]] = []
    for number in bench.each_run():
        found: dict[str, Any] = {}
        for name in reversed(clients) if number % 2 else clients:
            figures = turn(bench, clients[name], seconds, checks)
            found |= {f"{name}_{figure}": rounded(value, 2) for figure, value in figures.items()}
        added_kb = (found["many_memory_mb"] - found["few_memory_mb"]) * 1024
        runs.append(found | {"client_kb": rounded(added_kb / (clients["many"] - FEW), 1)})
    runs = bench.in_calm(runs)
    ratios = {
        f"{figure}_many_vs_few": median_ratio(runs, f"many_{figure}_s", f"few_{figure}_s")
        for figure in ("statements", "buffers")
    }
    more_connections = any(one["many_connections"] > one["few_connections"] for one in runs)
    more_reads = sum(ratio is None or ratio > MOST_GROWTH for ratio in ratios.values())
    checks["more_database_work"] = more_connections + more_reads
    bench.versions["uvicorn"] = metadata.version("uvicorn")
    return Report(
        bench=bench.name,
        settings=bench.settings(clients=clients, rate=RATE, seconds=seconds, lifetime=seconds * LIFETIME_SHARE),
        runs=runs,
        ratios=ratios,
        checks=dict(checks),
    )


def turn(bench: Bench, clients: int, seconds: float, checks: Counter[str]) -> dict[str, Any]:
    """Measure a new server on a new database, and add any faults to `checks`."""
    bench.counters.clear()
    with (
        bench.fresh() as database,
        Worker(LIVE, bench.counters, database, str(seconds * LIFETIME_SHARE)) as server,
        turns.served(LIVE.python, LIVE.module, LIVE.environment(bench.counters, database) | PRODUCER) as producer,
    ):
        return asyncio.run(measure(bench, database, server, producer, clients, int(seconds * RATE), checks))


async def measure(
    bench: Bench, database: Database, server: Worker, producer: Call, clients: int, entries: int, checks: Counter[str]
) -> dict[str, Any]:
    """Connect the clients, append the entries, and return the figures of the turn."""
    position = producer("create")
    database.settle()
    port_file = bench.counters.folder / "port"
    if not await wait_until(server, lambda: port_file.exists() and bool(port_file.read_text())):
        raise server.failed("did not start in time")
    port = int(port_file.read_text())
    sources = [EventSource(port, f"/events/{number % SHOPS}/?after={position}") for number in range(clients)]
    wanted = {source: range(number % SHOPS, entries, SHOPS) for number, source in enumerate(sources)}
    async with asyncio.TaskGroup() as group:
        followers = []
        for source in sources:
            followers.append(group.create_task(source.follow()))
            await asyncio.sleep(1 / CONNECTS_A_SECOND)
        if not await wait_until(server, lambda: all(source.responses for source in sources)):
            raise server.failed("did not answer every client in time")
        commits, figures = await produce(bench, database, server, producer, entries)
        # Entries count as missing only once no more arrive, so that a slow server is not taken for a faulty one.
        received = -1
        while received < (received := sum(len(source.events) for source in sources)):
            await wait_until(server, lambda: all(s.responses > 1 and len(s.events) >= len(wanted[s]) for s in sources))
        for follower in followers:
            follower.cancel()
    return figures | deliveries(wanted, commits, checks)


async def produce(
    bench: Bench, database: Database, server: Worker, producer: Call, entries: int
) -> tuple[list[float], dict[str, Any]]:
    """Append the entries. Return the times of their commits, and what the server used meanwhile."""
    connections, memory, memory_due = 0, 0.0, 0.0
    before, began, clients_cpu = cost(bench, database, server), time.monotonic(), time.process_time()
    appending = asyncio.create_task(asyncio.to_thread(producer, "append", entries, RATE, SHOPS))
    while not appending.done():
        connections = max(connections, bench.server.admin.execute(CONNECTIONS, [database.name]).fetchall()[0][0])
        if time.monotonic() >= memory_due:  # Reading the PSS walks the server's page tables, so do it rarely.
            memory, memory_due = max(memory, machine.proportional_size(server.pid)), time.monotonic() + 1
        await asyncio.wait([appending], timeout=0.1)
    commits, took = appending.result(), time.monotonic() - began
    return commits, {
        "entries_s": (len(commits) - 1) / (commits[-1] - commits[0]),
        **{figure: (value - before[figure]) / took for figure, value in cost(bench, database, server).items()},
        "connections": connections,
        "memory_mb": memory,
        "clients_processor_percent": (time.process_time() - clients_cpu) / took * 100,
    }


def cost(bench: Bench, database: Database, server: Worker) -> dict[str, float]:
    """Return the totals so far, under the names of their rates."""
    server.check()
    statements, buffers = bench.server.admin.execute(COST, [database.name]).fetchall()[0]
    processor = machine.processor_seconds(server.pid) * 100
    return {"statements_s": statements, "buffers_s": buffers, "processor_percent": processor}


def deliveries(wanted: dict[EventSource, range], commits: list[float], checks: Counter[str]) -> dict[str, Any]:
    """Compare each client's events with the entries that it wanted, and return the delays."""
    delays: dict[str, list[float]] = {"delay": [], "steady": [], "resumed": []}
    openings = {event.opened for source in wanted for event in source.events}
    first_reconnect = min((opened for opened in openings if opened > commits[0]), default=0.0)
    for source, expected in wanted.items():
        events = [event for event in source.events if not event.name]
        numbers = [json.loads(event.data)["number"] for event in events]
        checks.update(
            missing=len(set(expected) - set(numbers)),
            doubled=len(numbers) - len(set(numbers)),
            out_of_order=sum(earlier > later for earlier, later in pairwise(numbers)),
            unwanted=len(set(numbers) - set(expected)) + len(source.events) - len(events),
            never_reconnected=int(source.responses < 2),
        )
        for number, event in zip(numbers, events, strict=True):
            delay = event.arrived - commits[number]
            delays["delay" if commits[number] >= event.opened else "resumed"].append(delay)
            if event.opened < commits[number] < first_reconnect:
                delays["steady"].append(delay)
    return {
        **milliseconds("delay", delays["delay"]),
        **milliseconds("steady", delays["steady"]),
        **milliseconds("resumed", delays["resumed"]),
        "events": sum(len(source.events) for source in wanted),
        "reconnects": sum(source.responses - 1 for source in wanted),
    }


async def wait_until(server: Worker, condition: Callable[[], bool]) -> bool:
    """Return whether the condition became true before the timeout."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not condition() and time.monotonic() < deadline:
        server.check()
        await asyncio.sleep(0.05)
    return condition()
