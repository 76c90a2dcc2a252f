"""The handlers. Calls and commit hooks go to the journal, which survives a rollback, and effects go to a table."""

from __future__ import annotations

import asyncio
import contextlib
import os
import time
import uuid
from pathlib import Path

from asgiref.sync import sync_to_async
from django.db import connection, transaction

from django_pgbus import GiveUp, Snooze, TryLater, consume
from tests.guarantees.project import calls as thread_calls
from tests.guarantees.project import journal
from tests.guarantees.streams.table import BATCH_SIZE, ENDINGS, STREAM, TARGET

ALL_POSTPONED = Path("all postponed")
RELEASED = Path("released")
CHECK_SECONDS = 0.05
TABLE = """
    CREATE TABLE contract_effects (name text, position bigint, guard int UNIQUE DEFERRABLE INITIALLY DEFERRED)
"""


def execute(statement, *values):
    with connection.cursor() as cursor:
        cursor.execute(statement, values or None)


def throw(error):
    raise error


ACTS = {
    "succeed": lambda: None,
    "fail": lambda: throw(ValueError("failed")),
    "give_up": lambda: throw(GiveUp("gave up")),
    "snooze": lambda: throw(Snooze(3600)),
    "try_later": lambda: throw(TryLater("down", delay=0.05)),
    "hang_in_hook": lambda: transaction.on_commit(lambda: time.sleep(3600)),
    "conflict": lambda: execute("DO 'BEGIN RAISE deadlock_detected; END'"),
    "break_constraint": lambda: execute(
        "INSERT INTO contract_effects (guard) VALUES (pg_backend_pid()), (pg_backend_pid())"
    ),
}


def events(shape, *kinds):
    """Return a group's events in order. The kinds are "call", "exit" (by a return or an exception), "thread" and "hook"."""
    return journal.read(shape.name, *kinds)


def split_at_target(shape):
    """Return the calls that began before the target call, and the others, of which the target call is the first."""
    calls = events(shape, "call")
    index = next((index for index, call in enumerate(calls) if TARGET in call.positions), len(calls))
    return calls[:index], calls[index:]


class Call:
    """One call of a handler. Those that only turn entries into retries or postponed entries are not recorded."""

    def __init__(self, shape, row, argument):
        entries = argument if shape.size == "batch" else [argument]
        self.shape = shape
        self.row = row
        self.id = uuid.uuid4().hex
        self.positions = [entry.position for entry in entries]
        self.attempt = entries[0].attempt

    def __enter__(self):
        if self.shape.source == "retry" and self.attempt == 1:
            raise ValueError("The first attempt always fails.")
        if self.shape.source == "postponed" and not ALL_POSTPONED.exists():
            raise Snooze(3600)
        self.record("call", attempt=self.attempt, before_release=not RELEASED.exists())
        self.act = self.row.act if self._is_affected() else "succeed"
        return self

    def __exit__(self, *error):
        self.record("exit")

    def _is_affected(self):
        if self.row.dead:
            return TARGET in self.positions
        _, calls = split_at_target(self.shape)
        ids = [call.what for call in calls]
        # Holding the other process's next call too brings the whole group to rest.
        return self.id in (ids if self.row.act == "hold" else ids[:1])

    def record(self, kind, **details):
        journal.write(self.shape.name, kind, self.id, positions=self.positions, pid=os.getpid(), **details)

    def record_in_thread(self, step):
        self.record("thread", step=step)

    def was_repeated(self):
        return any(call.what != self.id and TARGET in call.positions for call in events(self.shape, "call"))

    def must_wait(self):
        return not RELEASED.exists() if self.act == "hold" else self.act not in ACTS

    def shield(self):
        return contextlib.suppress(BaseException) if self.act == "ignore_interrupts" else contextlib.nullcontext()

    def perform(self):
        if self.act in ACTS:
            ACTS[self.act]()

    def write(self):
        execute("INSERT INTO contract_effects SELECT %s, unnest(%s::bigint[])", self.shape.name, self.positions)
        transaction.on_commit(lambda: self.record("hook"))


def declare(shape):
    row = ENDINGS[shape.ending]
    is_transactional = shape.style == "transactional"

    def handle(argument):
        with Call(shape, row, argument) as call:
            if is_transactional:  # The ending must roll this back.
                call.write()
            while call.must_wait():
                with call.shield():
                    time.sleep(CHECK_SECONDS)
            call.perform()
            if not is_transactional:
                call.write()

    async def ahandle(argument):
        with Call(shape, row, argument) as call:
            if call.act == "outlive":
                await thread_calls.outlive(call.record_in_thread, call.was_repeated)
            if call.act == "keep_querying":
                await thread_calls.keep_querying(call.record_in_thread)
            while call.must_wait():
                with call.shield():
                    await asyncio.sleep(CHECK_SECONDS)
            call.perform()
            await sync_to_async(call.write)()

    handler = ahandle if shape.style == "async" else handle
    handler.__name__ = handler.__qualname__ = "_".join(shape)
    globals()[handler.__name__] = handler  # consume() accepts only a function that can be imported.
    consume(
        STREAM,
        group=shape.name,
        batch_size=BATCH_SIZE if shape.size == "batch" else None,
        key=(lambda entry: entry.payload) if shape.order == "keyed" else None,
        on_dead_letter="continue",  # test_halted_keys.py covers the halt, after which no group would reach the end.
        transactional=is_transactional,
        max_attempts=10,
        backoff=0,
        timeout=row.timeout,
    )(handler)
