"""Create schedules beside a running worker and measure what it does with them. `cases/schedules.py` lists the figures."""

from __future__ import annotations

import math
import time
from collections import Counter
from datetime import datetime, timedelta
from typing import Any, Final

from tools.benchmarks.project import driver  # isort: skip

from django.db import connection, transaction

from django_pgbus import schedule
from tools.benchmarks.figures import milliseconds, rounded
from tools.benchmarks.project import tasks

assert driver  # Importing it sets Django up.
PATIENCE: Final = 120.0
NOT_DUE: Final = "0 0 29 2 *"
# schedule() makes the first row. Copying it takes a fraction of the time of 10,000 more calls.
COPY: Final = """
    INSERT INTO pgbus_schedules (name, task, payload, cron, timezone, next_slot, due_at)
    SELECT 'schedule-' || number, task, json_build_object('args', ARRAY[number], 'kwargs', '{}'::json)::text, cron,
           timezone, next_slot, due_at
    FROM pgbus_schedules, generate_series(1, %s) AS number
    WHERE name = 'schedule-0'
"""
LOAD: Final = """
    SELECT sum(calls)::float8,
           sum(calls) FILTER (WHERE is_lookup)::float8,
           sum(shared_blks_hit + shared_blks_read) FILTER (WHERE is_lookup)::float8,
           sum(rows) FILTER (WHERE is_lookup)::float8,
           sum(total_exec_time) FILTER (WHERE is_lookup)::float8,
           sum(shared_blks_hit + shared_blks_read)::float8
    FROM pg_stat_statements, strpos(query, 'pgbus_schedules AS schedule') AS found, CAST(found AS boolean) AS is_lookup
    WHERE dbid = (SELECT oid FROM pg_database WHERE datname = current_database())
      AND strpos(query, 'pg_stat_statements') = 0
"""
JOBS_OF_TICK: Final = """
    SELECT slot, extract(epoch FROM enqueued_at - slot)::float8, extract(epoch FROM started_at - slot)::float8
    FROM pgbus_archive, CAST(payload::jsonb ->> 'slot' AS timestamptz) AS slot
    WHERE task = %s
    ORDER BY slot
"""


def measure(schedules: int, seconds: float) -> dict[str, Any]:
    """Run all phases and return their figures and checks."""
    checks = Counter(lost=0, doubled=0)
    _execute("CREATE EXTENSION IF NOT EXISTS pg_stat_statements")
    schedule("schedule-0", tasks.of_schedule, cron=NOT_DUE, args=[0])
    _wait_for("EXISTS (SELECT FROM pg_stat_activity WHERE application_name = 'pgbus scheduler')")
    time.sleep(seconds / 5)  # The first sweeps of a new worker are not idle work.
    figures = _idle("one", seconds)
    _execute(COPY, schedules - 1)
    _execute("ANALYZE pgbus_schedules")
    figures |= _idle("many", seconds)
    for name, task in (("plain", tasks.of_schedule), ("unique", tasks.unique_of_schedule)):
        figures[f"{name}_s"] = _all_due(task, schedules, checks)
    figures |= _lateness(math.ceil(2 * seconds), checks)
    return {"figures": figures, "checks": checks}


def _idle(name: str, seconds: float) -> dict[str, float | None]:
    _execute("SELECT pg_stat_statements_reset()")
    time.sleep(seconds)
    ((statements, lookups, buffers, rows, took_ms, all_buffers),) = _execute(LOAD)
    figures = {"statements_s": (statements or 0) / seconds, "buffers_s": (all_buffers or 0) / seconds}
    if lookups:
        figures |= {"lookups_s": lookups / seconds, "lookup_buffers": buffers / lookups, "lookup_rows": rows / lookups}
        figures["lookup_us"] = took_ms * 1000 / lookups
    return {f"{name}_{figure}": rounded(value, 2) for figure, value in figures.items()}


def _all_due(task: Any, schedules: int, checks: Counter[str]) -> float:
    """Make every schedule due at one moment, and return the seconds from then until none is due."""
    with transaction.atomic():
        schedule("schedule-0", task, cron=NOT_DUE, args=[0], missed="all")  # This change notifies the worker.
        slot = _now() + timedelta(seconds=0.05 + schedules / 10_000)  # Leaves time for the update and its commit.
        _execute("UPDATE pgbus_schedules SET task = %s, next_slot = %s, due_at = %s", task.module_path, slot, slot)
    _wait_for("(SELECT min(due_at) FROM pgbus_schedules WHERE paused_at IS NULL AND removed_at IS NULL) > %s", slot)
    took = (_now() - slot).total_seconds()
    _wait_for("NOT EXISTS (SELECT FROM pgbus_messages)")
    ((jobs, distinct),) = _execute(
        "SELECT count(*), count(DISTINCT payload::text) FROM pgbus_archive WHERE task = %s", task.module_path
    )
    checks.update(lost=schedules - distinct, doubled=jobs - distinct)
    return rounded(took, 3)


def _lateness(samples: int, checks: Counter[str]) -> dict[str, float | None]:
    first = schedule("tick", tasks.noop, every=1, missed="all").next_slot
    expected = [first + timedelta(seconds=number) for number in range(samples)]
    time.sleep(max(0.0, (expected[-1] - _now()).total_seconds()) + 0.05)
    _wait_for("(SELECT count(*) FROM pgbus_archive WHERE task = %s) >= %s", tasks.noop.module_path, samples)
    slots, enqueued, started = zip(*_execute(JOBS_OF_TICK, tasks.noop.module_path), strict=True)
    checks.update(lost=len(set(expected) - set(slots)), doubled=len(slots) - len(set(slots)))
    return milliseconds("enqueue", enqueued) | milliseconds("start", started)


def _execute(sql: str, *params: Any) -> list[Any]:
    with connection.cursor() as cursor:
        cursor.execute(sql, params or None)
        return cursor.fetchall() if cursor.description else []


def _now() -> datetime:
    return _execute("SELECT clock_timestamp()")[0][0]


def _wait_for(condition: str, *params: Any) -> None:
    deadline = time.monotonic() + PATIENCE
    while not _execute(f"SELECT {condition}", *params)[0][0]:
        if time.monotonic() > deadline:
            raise TimeoutError(f"Still false after {PATIENCE:.0f} s: {condition}")
        time.sleep(0.02)
