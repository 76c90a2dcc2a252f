"""What operators read: commands, admin pages, metrics and MCP tools. The figures are those of one call."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from django_pgbus import schedule
from django_pgbus.tasks import lifecycle
from tools.benchmarks.calls import jobs, table, tasks
from tools.benchmarks.calls.interfaces import command, mcp_tool, page
from tools.benchmarks.calls.meter import Meter

QUEUE = "reports"
SCHEDULE = "nightly"


def fill(items: int) -> None:
    """Store this many jobs of each kind. All reads of one size share them."""
    jobs.make_dead_letters(tasks.plain, items)
    lifecycle.discard(jobs.enqueue(tasks.plain, items))
    jobs.enqueue_delayed(tasks.plain, items)
    for task in (tasks.one_key, tasks.many_keys, tasks.unique):
        jobs.enqueue(task.using(queue_name=QUEUE), items + 1)  # A key parks jobs from its second on.
    schedule(SCHEDULE, tasks.plain, every=86400, args=[0])
    jobs.analyze()


def read(call: Callable[[], str], text: str, meter: Meter, items: int) -> None:
    with meter.measuring():
        output = call()
    if text not in output:
        raise AssertionError(f"Expected {text!r} in the output, found: {output[:500]}")


def add_read(name: str, call: Callable[[], str], text: str) -> None:
    table.ROWS[name] = table.Row(partial(read, call, text), None, table.all_items, is_read=True)


for name, text in {
    "status": QUEUE,
    "jobs": QUEUE,
    "errors": "plain",
    "locks": tasks.ONE_KEY,
    "schedules": SCHEDULE,
}.items():
    add_read(f"pgbus {name}", partial(command, name), text)

for name, text in {
    "": QUEUE,
    "message/": QUEUE,
    "delayed/": "plain",
    "blockedexecution/": tasks.ONE_KEY,
    "deadletter/": "plain",
    "semaphore/": tasks.ONE_KEY,
}.items():
    add_read(f"admin /{name}", partial(page, f"/admin/pgbus/{name}"), text)

for name, text in {
    "health": "STALLED",
    "queues": QUEUE,
    "jobs": QUEUE,
    "errors": "plain",
    "locks": "key-",
    "concurrency": tasks.ONE_KEY,
    "schedules": SCHEDULE,
    "streams": tasks.appended.name,
}.items():
    add_read(f"MCP {name}", partial(mcp_tool, f"pgbus_{name}"), text)

add_read("metrics", partial(page, "/pgbus/api/metrics"), QUEUE)
