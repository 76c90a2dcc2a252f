"""
Async jobs that end while their calls in threads go on, for `test_thread_call_matrix.py`.

The calls report through files in the worker's folder, because a stopped job's queries are refused.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import queue
import time
from pathlib import Path
from typing import NamedTuple

from asgiref.sync import sync_to_async

from django_pgbus import limits_concurrency, task
from tests.processes.support.tasks import arecord

LEASE_SECONDS = 3
TIMEOUT_SECONDS = 2
FOREVER = 1000
ROUNDS = 20  # of "many" calls
# A long call, and the many calls together, last more than one lease and much less than four.
CALL_SECONDS = {"many": 0.25, "long": 5, "hung": FOREVER, "hung_later": FOREVER}
# How many calls run at once. The second number is the size of asyncio's default executor.
THREADS = {"sync_to_async": 1, "to_thread": min(32, getattr(os, "process_cpu_count", os.cpu_count)() + 4)}


class Row(NamedTuple):
    """One situation. Its name is the job's argument, its concurrency key and its queue."""

    form: str  # how the job awaits its calls
    kind: str  # "sync_to_async" or "to_thread"
    length: str  # a key of CALL_SECONDS
    ending: str  # "return", "raise", "timeout" or "cancel"

    @classmethod
    def named(cls, name):
        return cls(*name.split("-"))

    @property
    def name(self):
        return "-".join(self)

    def mark(self, event, folder=Path()):
        """Return the file that exists once the event has happened."""
        return folder / f"{self.name}.{event}"


def in_thread(row, function, *args):
    if row.kind == "sync_to_async":
        return sync_to_async(function)(*args)
    return asyncio.to_thread(function, *args)


def work(row, seconds):
    """Do what the key protects, and note it if the next holder has begun."""
    row.mark("called").touch()
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        if row.mark("next holder").exists():
            row.mark("overlap").touch()
        time.sleep(0.05)


def call(row):
    return in_thread(row, work, row, CALL_SECONDS[row.length])


def calls_at_once(row):
    number = ROUNDS * THREADS[row.kind] if row.length == "many" else 1
    return [call(row) for _ in range(number)]


async def calls_in_turn(row):
    if row.length == "hung_later":  # The call that hangs begins after the job has ended.
        await in_thread(row, work, row, TIMEOUT_SECONDS + 0.5)
    for _ in range(ROUNDS if row.length == "many" else 1):
        await call(row)


class Client:
    """A client that all jobs of a process share. Its reader inherits the context of the first job that uses it."""

    def __init__(self, row):
        self.row = row
        self.requests = queue.SimpleQueue()
        self.reader = asyncio.create_task(self.read())

    async def read(self):
        while True:
            if answer := await in_thread(self.row, self.receive):
                answer.set_result(None)

    def receive(self):
        self.row.mark("called").touch()
        with contextlib.suppress(queue.Empty):
            return self.requests.get(timeout=CALL_SECONDS[self.row.length])

    async def ask(self):
        """Return once the reader has answered, and raise if it has ended instead."""
        answer = asyncio.get_running_loop().create_future()
        self.requests.put(answer)
        await asyncio.wait([answer, self.reader], return_when=asyncio.FIRST_COMPLETED)
        assert answer.done(), "The reader of the shared client has ended."


clients = {}
background_tasks = set()  # The event loop keeps only weak references to tasks.


def client_of(row):
    if row not in clients:
        clients[row] = Client(row)
    return clients[row]


async def give_up_after(seconds):
    await asyncio.sleep(seconds)
    raise TimeoutError


async def await_calls(row, patience):
    """Await the row's calls in its form, and give up after `patience` seconds if the form can."""
    match row.form:
        case "direct":
            await calls_in_turn(row)
        case "gather":
            await asyncio.gather(*calls_at_once(row))
        case "gather_fails":
            await asyncio.gather(*calls_at_once(row), give_up_after(patience))
        case "as_completed":
            for answer in asyncio.as_completed(calls_at_once(row), timeout=patience):
                await answer
        case "wait":
            await asyncio.wait([asyncio.create_task(one) for one in calls_at_once(row)], timeout=patience)
        case "shield":
            await asyncio.wait_for(asyncio.shield(calls_in_turn(row)), patience)
        case "wait_for":
            await asyncio.wait_for(calls_in_turn(row), patience)
        case "task_group":
            async with asyncio.TaskGroup() as group:
                for child in (*calls_at_once(row), give_up_after(patience)):
                    group.create_task(child)
        case "create_task":
            background_tasks.add(asyncio.create_task(calls_in_turn(row)))
            await give_up_after(patience)
        case "client":
            client_of(row)
            await give_up_after(patience)


async def play(row):
    patience = 0.5 if row.ending in {"return", "raise"} else FOREVER
    with contextlib.suppress(TimeoutError, ExceptionGroup):
        await await_calls(row, patience)
    if row.ending == "raise":
        raise ValueError("The job's own error.")


one_at_a_time = limits_concurrency(to=1, key=lambda name: name)


@one_at_a_time
@task(max_attempts=1)
async def untimed(name):
    await play(Row.named(name))


@one_at_a_time
@task(max_attempts=1, timeout=TIMEOUT_SECONDS)
async def timed(name):
    await play(Row.named(name))


@task(max_attempts=1)
async def bystander(name):
    """Use both kinds of thread, without the key."""
    await arecord(name, "ran")
    await asyncio.to_thread(int)


@one_at_a_time
@task(max_attempts=1)
async def next_holder(name):
    """Use both kinds of thread and the shared client, and return the id of the process."""
    row = Row.named(name)
    row.mark("next holder").touch()
    await asyncio.sleep(0.4)  # A call that is still running, or is about to begin, sees the mark meanwhile.
    if row.form == "client":
        await client_of(row).ask()
    await bystander.acall(name)
    return os.getpid()
