"""
streams: a log of entries of a hundred bytes, and a group that follows it in one worker process.

    paced         32,000 entries a second for a minute, appended by the thousand by one process
    flat_out      as fast as one process appends; the rate is that of the handled ones, up to the last
    transactional entries a second of a transactional handler that updates one row for each entry, on one and two processes

Lags are those of the oldest entry of each batch, counted for each of its entries, from the start of the statement that
appended it to the call of the handler: more than any entry waited. Missing and doubled are told by count and sum.
"""

from __future__ import annotations

import contextlib
import os
import time
from collections.abc import Iterator
from typing import Any, Final

from tools.benchmarks.bench import Bench
from tools.benchmarks.figures import median_ratio, rounded
from tools.benchmarks.project.followed.records import Followed
from tools.benchmarks.report import Report
from tools.benchmarks.server import Database
from tools.benchmarks.systems import OURS, Worker

MODULE: Final = "tools.benchmarks.project.streaming"
PARTS: Final = ("paced", "flat_out", "transactional")
SECONDS: Final = 60.0
RATE: Final = 32_000
BATCH: Final = 1000
SHORT: Final = 12.0  # seconds of `flat_out`
TRANSACTIONAL_ENTRIES: Final = 5000
PATIENCE: Final = 60.0
OPTIONS: Final = ("--streams", "bench")


def run(bench: Bench) -> Report:
    seconds = bench.seconds or SECONDS
    entries = bench.jobs or TRANSACTIONAL_ENTRIES
    parts = bench.parts or PARTS
    if unknown := set(parts) - set(PARTS):
        raise SystemExit(f"Unknown part: {', '.join(sorted(unknown))}. Expected some of {', '.join(PARTS)}.")
    runs: list[dict[str, Any]] = []
    checks = {"missing": 0, "doubled": 0, "out_of_order": 0}
    with environment(BENCH_STREAMS="1"):
        for _ in bench.each_run():
            found: dict[str, Any] = {}
            if "paced" in parts:
                found |= _paced(bench, seconds, checks)
            if "flat_out" in parts:
                found |= _flat_out(bench, min(seconds, SHORT), checks)
            if "transactional" in parts:
                for processes in (1, 2):
                    found |= _transactional(bench, processes, entries, checks)
            runs.append(found)
    runs = bench.in_calm(runs)
    return Report(
        bench=bench.name,
        settings=bench.settings(seconds=seconds, rate=RATE, batch=BATCH, entries=entries),
        runs=runs,
        ratios={"transactional_2_vs_1": median_ratio(runs, "transactional_2", "transactional_1")},
        checks=checks,
    )


@contextlib.contextmanager
def environment(**variables: str) -> Iterator[None]:
    before = {name: os.environ.get(name) for name in variables}
    os.environ.update(variables)
    try:
        yield
    finally:
        for name, value in before.items():
            if value is None:
                os.environ.pop(name, None)
            else:
                os.environ[name] = value


@contextlib.contextmanager
def _followed(bench: Bench) -> Iterator[tuple[Database, Followed, Worker]]:
    """Run a worker that follows the stream, in a database of its own."""
    with bench.fresh() as database:
        OURS.run(bench.counters, database, "declare", module=MODULE)
        database.settle()
        bench.counters.clear()
        with Worker(OURS, bench.counters, database, *OPTIONS) as worker:
            followed = Followed(bench.counters.folder)
            # One entry through all of it: from then on the worker is ready.
            OURS.run(bench.counters, database, "append_each", 0.001, 0.0, module=MODULE)
            _await(worker, followed, database)
            time.sleep(0.5)
            followed.skip()
            yield database, followed, worker


def _await(worker: Worker, followed: Followed, database: Database) -> None:
    """Wait until all is handled that the log has."""
    deadline = time.monotonic() + PATIENCE
    while followed.read().entries < database.value("SELECT count(*) FROM pgbus_stream_1"):
        worker.check()
        if time.monotonic() > deadline:
            break
        time.sleep(0.02)


def _check(followed: Followed, database: Database, checks: dict[str, int]) -> None:
    books = followed.read()
    with database.connect() as connection:
        row = connection.execute("SELECT count(*), coalesce(sum(position), 0)::bigint FROM pgbus_stream_1").fetchone()
    assert row is not None
    count, total = row
    checks["missing"] += max(0, count - books.entries)
    checks["doubled"] += max(0, books.entries - count)
    checks["out_of_order"] += books.wrong
    if books.entries == count and books.total != total:
        checks["missing"] += 1
        checks["doubled"] += 1


def _paced(bench: Bench, seconds: float, checks: dict[str, int]) -> dict[str, Any]:
    with _followed(bench) as (database, followed, worker):
        sent = OURS.run(bench.counters, database, "append", seconds, RATE, BATCH, module=MODULE)
        _await(worker, followed, database)
        _check(followed, database, checks)
        return {
            "paced_rate": rounded(sent["count"] / sent["seconds"], 0),
            "paced_producer_late_ms": rounded(sent["late"] * 1000, 1),
            **followed.lags("paced"),
        }


def _flat_out(bench: Bench, seconds: float, checks: dict[str, int]) -> dict[str, Any]:
    with _followed(bench) as (database, followed, worker):
        began = time.time()
        sent = OURS.run(bench.counters, database, "append", seconds, 0, BATCH, module=MODULE)
        behind = database.value("SELECT count(*) FROM pgbus_stream_1") - followed.read().entries
        _await(worker, followed, database)
        ended = time.time()
        _check(followed, database, checks)
        took = ended - began - (ended - began - sent["seconds"] if behind <= BATCH * 4 else 0)
        return {
            "flat_out": rounded(sent["count"] / took, 0),
            "flat_out_appended": rounded(sent["count"] / sent["seconds"], 0),
            "flat_out_behind": behind,
        }


def _transactional(bench: Bench, processes: int, entries: int, checks: dict[str, int]) -> dict[str, Any]:
    options = ("--streams", "bench/accounts", "--processes", str(processes))
    with bench.fresh() as database, environment(BENCH_TRANSACTIONAL="1"):
        OURS.run(bench.counters, database, "declare", module=MODULE)
        database.settle()
        with Worker(OURS, bench.counters, database, *options) as worker:
            deadline = time.monotonic() + PATIENCE
            while database.value("SELECT count(*) FROM pgbus_workers WHERE streams <> ''") < processes:
                worker.check()
                if time.monotonic() > deadline:
                    raise worker.failed(f"did not start {processes} processes")
                time.sleep(0.1)
            found = OURS.run(bench.counters, database, "update_accounts", entries, PATIENCE, module=MODULE)
            worker.check()
    checks["missing"] += found["missing"]
    checks["doubled"] += found["doubled"]
    return {f"transactional_{processes}": rounded(found["rate"], 0)}
