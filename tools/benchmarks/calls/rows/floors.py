"""The floors: the least that Django and PostgreSQL spend on similar work, without a queue."""

from __future__ import annotations

from functools import partial

from tools.benchmarks.calls import jobs, table, tasks
from tools.benchmarks.calls.meter import Meter
from tools.benchmarks.calls.models import Row
from tools.benchmarks.calls.table import add_floor, numbers

REFUSED_INSERT = "INSERT INTO calls_row (id, number) VALUES (0, %s) ON CONFLICT DO NOTHING"
MOVE = f"""
    WITH moved AS (DELETE FROM {jobs.READY} WHERE id = ANY (%s::bigint[]) RETURNING *)
    INSERT INTO {jobs.ARCHIVED} ({jobs.JOB_COLUMNS}, delivery, attempts, outcome)
    SELECT {jobs.JOB_COLUMNS}, delivery, attempts, 'discarded' FROM moved
"""


def create(loop: table.Loop, meter: Meter, items: int) -> None:
    method = Row.objects.acreate if loop is table.awaited else Row.objects.create
    created = loop(meter, lambda number: method(number=number), numbers(items))
    jobs.expect_rows(len(created), "calls_row")


def bulk_create(meter: Meter, items: int) -> None:
    with meter.measuring():
        Row.objects.bulk_create(Row(number=number) for number in range(items))
    jobs.expect_rows(items, "calls_row")


def refused_insert(meter: Meter, items: int) -> None:
    table.one_by_one(meter, partial(jobs.execute, REFUSED_INSERT), numbers(items))
    jobs.expect_rows(1, "calls_row")


def get(meter: Meter, items: int) -> None:
    rows = Row.objects.bulk_create(Row(number=number) for number in numbers(items))
    jobs.expect("the rows", rows, table.one_by_one(meter, lambda row: Row.objects.get(pk=row.pk), rows))


def move_one(meter: Meter, items: int) -> None:
    ids = jobs.enqueue(tasks.plain, len(numbers(items)))
    table.one_by_one(meter, lambda job: jobs.execute(MOVE, [job]), ids)
    jobs.expect_rows(len(ids), jobs.ARCHIVED)


def move_many(meter: Meter, items: int) -> None:
    ids = jobs.enqueue(tasks.plain, items)
    jobs.analyze()
    with meter.measuring():
        jobs.execute(MOVE, ids)
    jobs.expect_rows(items, jobs.ARCHIVED)


add_floor("create()", partial(create, table.one_by_one))
add_floor("create() in atomic", partial(create, table.each_in_atomic))
add_floor("acreate()", partial(create, table.awaited))
add_floor("first create()", partial(create, table.on_new_connections), table.few_items)
add_floor("bulk_create()", bulk_create, table.all_items)
add_floor("refused insert", refused_insert)
add_floor("get()", get)
add_floor("move one", move_one)
add_floor("move many", move_many, table.all_items)
