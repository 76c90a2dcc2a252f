"""Calls that reach each branch of the database functions which enqueue one job."""

from __future__ import annotations

from collections import Counter
from itertools import count

from django.db import connection, transaction

from django_pgbus.limits import admission_sql as sql
from tests.support.constrained import enqueue, one, one_or_none, unique_and_one, unique_or_none
from tests.support.queueing import state
from tests.support.sessions import execute

EVERY_WAY = {
    "unique": "ready",
    "duplicate": "ready",
    "with a slot": "ready",
    "on a full key": "parked",
    "promoted": "ready",
    "dropped": "FAILED",
}


def enqueue_in_every_way(key: str) -> dict[str, str]:
    """Enqueue a job through each function, and return what became of them. That should equal `EVERY_WAY`."""
    ids = {
        "unique": enqueue(unique_or_none, f"{key}-unique"),
        "duplicate": enqueue(unique_or_none, f"{key}-unique"),
        "with a slot": enqueue(one, key),
        "on a full key": enqueue(one, key),
    }
    assert ids["duplicate"] == ids["unique"]
    with transaction.atomic():
        ids["promoted"] = enqueue(unique_and_one, key)
    return {way: state(id) for way, id in ids.items()} | {"dropped": one_or_none.enqueue(key).status}


MAX_PAGES = 15  # of one table or index, in one call
JOB = {"queue": "default", "priority": 0, "task": "t", "backend": "default", "payload": "{}", "constraints": None}
LIMIT = {"name": "", "to": 2, "highest": 2, "duration": 60, "ordered": False, "lock_timeout": "20s"}
DEFAULTS = JOB | LIMIT | {"batch": None, "unique_key": None, "unique_name": "", "expires": None, "may_park": True}
PAGES = """
    SELECT relname, pg_stat_get_xact_blocks_fetched(oid)
    FROM pg_class
    WHERE relnamespace = current_schema()::regnamespace
"""


def overread_by_functions(known_key: str) -> dict[str, int]:
    """
    Return the pages that a call has read of each table or index, if they are too many. Nothing that it does is kept.

    EXPLAIN does not show the plans inside a function, so this counts what they read. Call it on copies of the tables.
    """
    overread = {}
    calls = count(1)

    def call(statement, **params):
        before = Counter(dict(execute(PAGES)))
        answer = statement.tuples(**DEFAULTS | params)[0]
        pages = Counter(dict(execute(PAGES))) - before
        number = next(calls)
        overread.update({f"{name} in call {number}": read for name, read in pages.items() if read > MAX_PAGES})
        return answer

    with connection.connection.transaction(force_rollback=True):
        execute("CREATE SEQUENCE pgbus_task_id START 1000000000000")  # The copies' rows have ids of their own.
        for key in ("new", "new", known_key):
            call(sql.SEND_UNIQUE, unique_key=key)
        for key in ("new", known_key):
            call(sql.SEND_WITH_SLOT, key=key, unique_key=f"with a slot of {key}")
            id, *_ = call(sql.SEND_PARKED, key=key, unique_key=f"parked for {key}")
            call(sql.PROMOTE_NEW, key=key, id=id)
            call(sql.SEND_WITH_SLOT, key=key, may_park=False)
            call(sql.SEND_WITH_SLOT, key=key)
            call(sql.SEND_WITH_SLOT, key=key, unique_key="new")
            call(sql.SEND_PARKED, key=key, unique_key="new")
        for key in ("new with shares", known_key):
            id, *_ = call(sql.SEND_PARKED, key=key)
            call(sql.PROMOTE_NEW_IN_SHARE, key=key, id=id, share="a", each=1)
            call(sql.SEND_WITH_SLOT_IN_SHARE, key=key, share="b", each=1)
    return overread
