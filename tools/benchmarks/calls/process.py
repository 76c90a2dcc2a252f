"""The process that measures the rows on one checkout, whenever `cases/calls.py` gives it a turn."""

from __future__ import annotations

import gc
import os
import traceback
from typing import Any

import django
import psycopg

os.environ["DJANGO_SETTINGS_MODULE"] = "tools.benchmarks.calls.settings"
django.setup()

from django.core.management import call_command  # noqa: E402

import django_pgbus  # noqa: E402
from django_pgbus import testing  # noqa: E402
from tools.benchmarks import turns  # noqa: E402
from tools.benchmarks.calls import jobs, tasks  # noqa: E402
from tools.benchmarks.calls.meter import Meter  # noqa: E402
from tools.benchmarks.calls.rows import floors, helpers, operating, reading, sending  # noqa: E402, F401
from tools.benchmarks.calls.table import ROWS, count_items  # noqa: E402


class Turns:
    """The functions that the benchmark calls."""

    def __init__(self, observer: psycopg.Connection[Any]) -> None:
        self._observer = observer
        self._filled_for: int | None = None

    def install(self) -> str:
        """Create the tables, and return the folder of the imported package."""
        self._observer.execute("CREATE EXTENSION pg_stat_statements")
        call_command("migrate", run_syncdb=True, verbosity=0)
        testing.declare_subscriptions()
        tasks.appended.ensure()
        tasks.consumed.ensure()
        return django_pgbus.__path__[0]

    def rows(self, sizes: list[int]) -> dict[str, Any]:
        return {
            name: {"floor": row.floor, "is_read": row.is_read, "items": [count_items(name, size) for size in sizes]}
            for name, row in ROWS.items()
        }

    def measure(self, name: str, items: int) -> dict[str, Any]:
        """Return the figures of one row, or its error."""
        row, meter = ROWS[name], Meter(self._observer)
        try:
            self._prepare(items if row.is_read else None)
            row.run(meter, items)
        except Exception:
            return {"error": traceback.format_exc(limit=-3)}
        return meter.per_item(1 if row.is_read else items)

    def _prepare(self, items_to_read: int | None) -> None:
        if items_to_read is None or items_to_read != self._filled_for:
            jobs.clear()
            if items_to_read:
                reading.fill(items_to_read)
        self._filled_for = items_to_read
        gc.collect()
        gc.freeze()  # Otherwise the collection of all older objects would land on one row by chance.


def serve() -> None:
    untracked = "-c pg_stat_statements.track=none"
    with psycopg.connect(os.environ["BENCH_DSN"], autocommit=True, options=untracked) as observer:
        served = Turns(observer)
        turns.serve(served.install, served.rows, served.measure)
