"""The calls that follow, cancel or retry stored jobs, from Python, the command line and the admin."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any

from django_pgbus import acancel, cancel, concurrency, get_progress, testing
from django_pgbus.tasks import lifecycle
from tools.benchmarks.calls import jobs, table, tasks
from tools.benchmarks.calls.interfaces import act_on_all, command
from tools.benchmarks.calls.jobs import ARCHIVED, PARKED, READY
from tools.benchmarks.calls.meter import Meter
from tools.benchmarks.calls.table import add, numbers

Change = Callable[[list[int]], Any]
KINDS = {
    "plain": tasks.plain,
    "unique": tasks.unique,
    "limit one key": tasks.one_key,
    "limit many keys": tasks.many_keys,
}


def change_all(prepare: Callable[[int], list[int]], change: Change, after: str, meter: Meter, items: int) -> None:
    ids = prepare(items)
    jobs.analyze()
    with meter.measuring():
        change(ids)
    jobs.expect_rows(items, after)


def retry_all(task: Any, retry: Change, meter: Meter, items: int) -> None:
    # A job with a limit can be parked.
    waiting = f"(SELECT id FROM {READY} UNION SELECT id FROM {PARKED}) AS waiting"
    change_all(partial(jobs.make_dead_letters, task), retry, waiting, meter, items)
    jobs.expect_rows(0, jobs.DEAD)


def cancel_each(loop: table.Loop, call: Callable[[int], Any], task: Any, meter: Meter, items: int) -> None:
    ids = jobs.enqueue(task, len(numbers(items)))
    loop(meter, call, ids)
    jobs.expect_rows(len(ids), ARCHIVED)


def release_each(meter: Meter, items: int) -> None:
    """Release keys that each have one job with the slot and one parked job."""
    keys = [tasks.own_key(number) for number in numbers(items)]
    for key_number in [*numbers(items), *numbers(items)]:
        tasks.many_keys.enqueue(key_number)
    jobs.expect("the freed slots", [1] * len(keys), table.one_by_one(meter, concurrency.release, keys))


def park(items: int) -> list[int]:
    return jobs.enqueue(tasks.one_key, items + 1)


def read_results(meter: Meter, items: int) -> None:
    ids = [str(job) for job in jobs.enqueue(tasks.plain, len(numbers(items)))]
    jobs.expect("the ids", ids, [result.id for result in table.one_by_one(meter, tasks.plain.get_result, ids)])


def read_progress(meter: Meter, items: int) -> None:
    result = tasks.reporting.enqueue(7)
    testing.run_enqueued()
    reports = table.one_by_one(meter, lambda _: get_progress(result.id), numbers(items))
    jobs.expect("the progress", {7}, {report.done for report in reports})


def add_change(name: str, prepare: Callable[[int], list[int]], change: Change, after: str = ARCHIVED) -> None:
    add(name, "move many", partial(change_all, prepare, change, after))


def add_retry(name: str, task: Any, retry: Change) -> None:
    add(name, "move many", partial(retry_all, task, retry))


for kind, task in KINDS.items():
    add(f"cancel() {kind}", "move one", partial(cancel_each, table.one_by_one, cancel, task))
    add_change(f"discard() {kind}", partial(jobs.enqueue, task), lifecycle.discard)
    add_change(f"pgbus cancel {kind}", partial(jobs.enqueue, task), lambda _: command("cancel", "--all", "--yes"))
    add_retry(f"redrive() {kind}", task, lifecycle.redrive)
    add_retry(f"pgbus retry {kind}", task, lambda _: command("retry", "--all", "--yes"))

delayed = partial(jobs.enqueue_delayed, tasks.plain)
add_retry("admin retry all", tasks.plain, lambda _: act_on_all("/admin/pgbus/deadletter/", "redrive"))
add_change("admin cancel all", delayed, lambda _: act_on_all("/admin/pgbus/delayed/", "discard"))
add_change("run_now()", delayed, lifecycle.run_now, READY)
add_change("discard_dead()", partial(jobs.make_dead_letters, tasks.plain), lifecycle.discard_dead)
add_change("discard_parked()", park, lambda _: concurrency.discard_parked(tasks.ONE_KEY))
add("acancel() plain", "move one", partial(cancel_each, table.awaited, acancel, tasks.plain))
add("release()", "move one", release_each)
add("get_result()", "get()", read_results)
add("get_progress()", "get()", read_progress)
