"""Copies of the tables with a backlog in them, and parameters that aim any statement at a part of that backlog."""

from __future__ import annotations

import re
from typing import Any, NamedTuple
from uuid import UUID

from django_pgbus.storage.postgres import Statement
from tests.support.sessions import execute

ROWS = 6000  # in each table
READY = 10**9  # The ids of the jobs in each table follow these numbers.
DELAYED = READY + ROWS
PARKED = DELAYED + ROWS
NOWHERE = PARKED + 2 * ROWS


class Shape(NamedTuple):
    """
    What the parked jobs wait for, and the batch of each third of a table.

    Batches 1 to 3 have the key and queue "first", "second" and "later". The parked jobs of "later" are not due.
    """

    waits_for: str
    batches: tuple[int, int, int]


_BATCH = f"(%(batches)s::int[])[(n - 1) * 3 / {ROWS} + 1]"
_NAME = f"(ARRAY['first', 'second', 'later'])[{_BATCH}]"
_ID = f"{READY} + n"
_OWN_KEY = "CASE n WHEN 3001 THEN 'second' ELSE 'k' || n END"
_EVENT = f"lpad(to_hex({_ID}), 32, '0')::uuid"
_JOB = {"queue": _NAME, "task": "'t'", "payload": "'{}'", "batch_id": _BATCH}
_TOMORROW = "now() + interval '1 day' + n * interval '1 s'"
_IS_RUNNING = "mod(n, 1000) BETWEEN 1 AND 3"

# The expression for each column of row number `n`.
BACKLOG = {
    "pgbus_messages": {
        **_JOB,
        "id": _ID,
        "event_id": _EVENT,
        "topic": "'topic'",
        "delivery": f"({_IS_RUNNING})::int",
        "claimed_at": f"CASE WHEN {_IS_RUNNING} THEN to_timestamp(0) END",
        "leased_until": f"CASE WHEN {_IS_RUNNING} THEN {_TOMORROW} END",
    },
    "pgbus_delayed": {**_JOB, "id": f"{DELAYED} + n", "due_at": _TOMORROW},
    "pgbus_blocked_executions": {
        **_JOB,
        "id": f"{PARKED} + n",
        "waits_for": "%(waits_for)s",
        "key": _NAME,
        "semaphore": _NAME,
        "due_at": f"CASE WHEN {_NAME} = 'later' THEN {_TOMORROW} END",
    },
    "pgbus_uniqueness_keys": {
        "key": _OWN_KEY,
        "message_id": _ID,
        "strategy": "'until_executed'",
        "queue": _NAME,
        "created_at": "clock_timestamp()",
    },
    "pgbus_processed_events": {
        "event_id": _EVENT,
        "handler": "'t'",
        "message_id": _ID,
        "delivery": "1",
        "completed_at": f"CASE WHEN NOT {_IS_RUNNING} THEN now() END",
    },
    # A ready job with a concurrency key of its own holds a slot.
    "pgbus_semaphores": {"key": _OWN_KEY, "capacity": "1"},
    "pgbus_semaphore_slots": {
        "key": _OWN_KEY,
        "ordinal": "1",
        "message_id": _ID,
        "duration": "60",
    },
}


def copy_tables(schema: str) -> None:
    """Make this session use empty copies of the tables, which have never been analyzed. Stream logs are left out."""
    tables = execute("SELECT tablename FROM pg_tables WHERE schemaname = 'public' AND tablename ~ '^pgbus_[a-z_]+$'")
    execute(f"CREATE SCHEMA {schema}")
    execute(f"SET search_path = {schema}, public")
    for (table,) in tables:
        execute(f"CREATE TABLE {table} (LIKE public.{table} INCLUDING ALL) WITH (autovacuum_enabled = false)")
    execute("SELECT nextval('pgbus_task_id')")  # Some statements call currval().


def fill(table: str, shape: Shape) -> None:
    """Replace the rows of a table with its backlog, and analyze it as autovacuum would. Its comment records the shape."""
    label = f"{shape.waits_for} {shape.batches}"
    if execute("SELECT obj_description(%s::regclass, 'pg_class')", [table]) == [(label,)]:
        return
    columns = BACKLOG[table]
    rows = f"SELECT {', '.join(columns.values())} FROM generate_series(1, {ROWS}) AS n"
    params = {"waits_for": shape.waits_for, "batches": list(shape.batches)}
    execute(f"TRUNCATE {table}")
    execute(f"INSERT INTO {table} ({', '.join(columns)}) {rows}", params)
    execute(f"ANALYZE {table}")
    execute(f"COMMENT ON TABLE {table} IS '{label}'")


class Target(NamedTuple):
    """What a statement is asked about. `name` serves as the key and the queue."""

    name: str
    job: int
    batch: int


TARGETS = [
    Target("second", job=READY + 3001, batch=2),
    Target("second", job=PARKED + 2001, batch=2),
    Target("later", job=DELAYED + 5001, batch=3),
    Target("k5001", job=READY + 5001, batch=3),
    Target("unused", job=NOWHERE, batch=4),
]

_BY_TYPE = {
    "bigint": 0,
    "bool": True,
    "boolean": True,
    "float8": 0,
    "int": 1,
    "interval": "1 hour",
    "json": "{}",
    "jsonb": "{}",
    "name": "t",
    "numeric": 0,
    "smallint": 0,
    "text": "t",
    "timestamptz": "2100-01-01",
}


def parameters(statement: Statement, target: Target, waits_for: str) -> dict[str, Any]:
    """Return a value for each parameter, chosen by its name or else by its type. An array gets one element."""
    job = NOWHERE if "nextval(" in statement.sql else target.job  # A new job needs an unused id.
    by_name = {
        **dict.fromkeys(["key", "keys", "full", "paced_by", "semaphores", "unique_key", "unique_keys"], target.name),
        **dict.fromkeys(["queue", "queues", "level_queues"], target.name),
        **dict.fromkeys(["id", "ids", "job", "jobs", "parents", "waiting"], job),
        **dict.fromkeys(["batch", "batches"], target.batch),
        **dict.fromkeys(["below", "before", "up_to", "last_id"], NOWHERE),
        **dict.fromkeys(["constraints", "errors", "lost", "results", "texts"], None),
        **dict.fromkeys(["limit", "limits", "max_queues", "max_rows", "most", "to"], 2),
        "lock_timeout": "1s",
        "only_share": None,  # To discard one share, an operator goes through the jobs of its key.
        "frames": "[]",
        "payloads": "{}",
        "value": "1",
        "states": f'[{{"key": "{target.name}"}}]',
        "suspects": False,
        "waits_for": waits_for,
    }
    values = {}
    for name, cast, is_array in re.findall(r"%\((\w+)\)s::(\w+)(\[\])?", statement.sql):
        value = UUID(int=job) if cast == "uuid" else by_name.get(name, _BY_TYPE[cast])
        values[name] = [value] if is_array else value
    return values
