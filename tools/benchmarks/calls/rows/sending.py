"""The calls that store work: jobs, batches, events, stream entries and schedules."""

from __future__ import annotations

import contextlib
import uuid
from collections.abc import Callable
from functools import partial
from typing import Any

from asgiref.sync import async_to_sync
from django.utils.functional import lazy
from django.utils.text import format_lazy

from django_pgbus import Batch, aenqueue_many, apublish, enqueue_many, publish, publish_many, schedule, testing
from django_pgbus.exceptions import JobNotUnique
from tools.benchmarks.calls import jobs, table, tasks
from tools.benchmarks.calls.interfaces import command
from tools.benchmarks.calls.jobs import DELAYED, PARKED, READY
from tools.benchmarks.calls.meter import Meter
from tools.benchmarks.calls.table import add, numbers

Call = Callable[[int], Any]
WAITING = (READY, DELAYED, PARKED)
# Lazy, because the stream does not exist when this module is imported.
ENTRIES = (format_lazy("pgbus_stream_{}", lazy(tasks.appended.id, int)()),)


def store_each(loop: table.Loop, call: Call, tables: tuple[str, ...], meter: Meter, items: int) -> None:
    before = jobs.count(*tables)
    stored = loop(meter, call, numbers(items))
    jobs.expect_rows(before + len(stored), *tables)


def store_all(call: Call, tables: tuple[str, ...], meter: Meter, items: int) -> None:
    before = jobs.count(*tables)
    with meter.measuring():
        call(items)
    jobs.expect_rows(before + items, *tables)


def repeat_one(loop: table.Loop, task: Any, meter: Meter, items: int) -> None:
    def enqueue(_: int) -> None:
        with contextlib.suppress(JobNotUnique):
            task.enqueue(0)

    loop(meter, enqueue, numbers(items))
    jobs.expect_rows(1, *WAITING)


def repeat_all(task: Any, meter: Meter, items: int) -> None:
    jobs.enqueue(task, items)
    jobs.analyze()
    with meter.measuring():
        results = enqueue_many(task, jobs.arguments(items))
    jobs.expect("the number of results", items, len(results))
    jobs.expect_rows(items, *WAITING)


def debounce_one_key(meter: Meter, items: int) -> None:
    table.one_by_one(meter, lambda _: tasks.debounced.enqueue(0), numbers(items))
    jobs.expect("the number of runs", 1, len(testing.run_enqueued(include_delayed=True)))


def in_batch(call: Call, number: int) -> None:
    with Batch():
        call(number)


def enqueue_by_command(number: int) -> None:
    command("enqueue", tasks.plain.module_path, f"--args=[{number}]")


def enqueue_all(task: Any, items: int) -> None:
    enqueue_many(task, jobs.arguments(items))


def add_calls(name: str, call: Call, tables: tuple[str, ...] = WAITING) -> None:
    add(name, "create()", partial(store_each, table.one_by_one, call, tables))


def add_awaited_calls(name: str, call: Call, tables: tuple[str, ...] = WAITING) -> None:
    add(name, "acreate()", partial(store_each, table.awaited, call, tables))


def add_bulk_call(name: str, call: Call, tables: tuple[str, ...] = WAITING) -> None:
    add(name, "bulk_create()", partial(store_all, call, tables))


for kind, task in {
    "plain": tasks.plain,
    "unique": tasks.unique,
    "limit one key": tasks.one_key,
    "limit many keys": tasks.many_keys,
    "discarding limit": tasks.limited_or_dropped,
}.items():
    add_calls(f"enqueue() {kind}", task.enqueue)
    add_bulk_call(f"enqueue_many() {kind}", partial(enqueue_all, task))
    for name, floor, loop in (
        (f"enqueue() {kind} each in atomic", "create() in atomic", table.each_in_atomic),
        (f"enqueue() {kind} all in atomic", "create()", table.in_one_atomic),
        (f"first enqueue() {kind}", "first create()", table.on_new_connections),
    ):
        add(name, floor, partial(store_each, loop, task.enqueue, WAITING))

for kind, task in {
    "duplicate rejected": tasks.unique,
    "duplicate discarded": tasks.unique_or_dropped,
    "dropped by a limit": tasks.limited_or_dropped,
}.items():
    add(f"enqueue() {kind}", "refused insert", partial(repeat_one, table.one_by_one, task))
    add(f"enqueue_many() {kind}", "bulk_create()", partial(repeat_all, task))

add("first enqueue() duplicate rejected", "first create()", partial(repeat_one, table.on_new_connections, tasks.unique))
add("enqueue() debounced", "create()", debounce_one_key)
add_calls("enqueue() delayed", jobs.tomorrow(tasks.plain).enqueue, (DELAYED,))
add_calls("enqueue() rate limit", tasks.rated.enqueue)
add_calls("pgbus enqueue", enqueue_by_command)
add_calls("publish()", partial(publish, tasks.TOPIC))
add_calls("publish() with event_id", lambda number: publish(tasks.TOPIC, number, event_id=uuid.uuid4()))
add_calls("append()", tasks.appended.append, ENTRIES)
add_calls("schedule()", lambda n: schedule(f"schedule-{n}", tasks.plain, every=60, args=[n]), ("pgbus_schedules",))

MEMBERS = (f"{READY} WHERE batch_id IS NOT NULL",)
add(
    "Batch of one",
    "create() in atomic",
    partial(store_each, table.one_by_one, partial(in_batch, tasks.plain.enqueue), MEMBERS),
)
add_bulk_call("Batch with enqueue_many()", partial(in_batch, partial(enqueue_all, tasks.plain)), MEMBERS)
add_bulk_call("enqueue_many() rate limit", partial(enqueue_all, tasks.rated))
add_bulk_call("publish_many()", lambda items: publish_many([(tasks.TOPIC, number) for number in range(items)]))
add_bulk_call("append_many()", lambda items: tasks.appended.append_many(list(range(items))), ENTRIES)

add_awaited_calls("aenqueue() plain", tasks.plain.aenqueue)
add_awaited_calls("aenqueue() unique", tasks.unique.aenqueue)
add_awaited_calls("aenqueue() limit many keys", tasks.many_keys.aenqueue)
add_awaited_calls("apublish()", partial(apublish, tasks.TOPIC))
add_awaited_calls("aappend()", tasks.appended.aappend, ENTRIES)
add_bulk_call("aenqueue_many() plain", lambda items: async_to_sync(aenqueue_many)(tasks.plain, jobs.arguments(items)))
