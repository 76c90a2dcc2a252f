"""
disk: the space that finished work keeps until its retention ends, in bytes per item and so in MB per million.

    job                a finished job, in the archive
    event              an event with one handler, in the archive
    idempotent_event   the same with its claim
    entry              an entry in a stream

Each item has about a hundred bytes of JSON, and no result or log. Sizes include indexes. The table of ready jobs does not
count, because later jobs reuse its space.
"""

from __future__ import annotations

from typing import Final

from tools.benchmarks.bench import Bench
from tools.benchmarks.cases import streams
from tools.benchmarks.drains import drain
from tools.benchmarks.report import Report
from tools.benchmarks.server import Database
from tools.benchmarks.systems import OURS

KINDS: Final = ("job", "event", "idempotent_event", "entry")
PUBLISHING: Final = "tools.benchmarks.project.publishing"
ITEMS: Final = 30_000
KEPT_BYTES: Final = """
    SELECT sum(pg_total_relation_size(oid))::bigint
    FROM pg_class
    WHERE relkind = 'r' AND relname ~ '^pgbus_' AND relname <> 'pgbus_messages'
"""


def run(bench: Bench) -> Report:
    items = bench.jobs or ITEMS
    with streams.environment(BENCH_STREAMS="1"):
        runs = [{kind: bytes_per_item(bench, kind, items) for kind in KINDS} for _ in bench.each_run()]
    return Report(bench=bench.name, settings=bench.settings(items=items), runs=runs)


def bytes_per_item(bench: Bench, kind: str, items: int) -> int:
    with bench.fresh() as database:
        before = database.value(KEPT_BYTES)
        finish(bench, database, kind, items)
        database.settle()
        return round((database.value(KEPT_BYTES) - before) / items)


def finish(bench: Bench, database: Database, kind: str, items: int) -> None:
    """Store the items, and run those that are jobs."""
    bench.counters.clear()
    if kind == "entry":
        OURS.run(bench.counters, database, "fill", items, module=streams.MODULE)
        return
    if kind == "job":
        OURS.run(bench.counters, database, "send_many", items)
    else:
        OURS.run(bench.counters, database, "fill", items, int(kind == "idempotent_event"), module=PUBLISHING)
    drain(OURS, bench.counters, database, items)
