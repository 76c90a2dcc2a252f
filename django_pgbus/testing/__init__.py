"""
Helpers for testing code that uses tasks, events, streams and schedules.

    run_enqueued()                       run the enqueued jobs in the test's thread and transaction
    assert_enqueued(task, args=[42])     assert that a job is waiting (or assert_not_enqueued)
    enqueued(task)                       list the waiting jobs
    run_workflow(task.enqueue(42))       run a workflow or a chain, and skip its sleeps
    deliver_published()                  run the handlers of the published events
    assert_published("orders.*", {...})  assert that an event was published (or assert_not_published)
    published("orders.#")                list the published events
    consume_stream("ledger")             run a stream's consumer groups on its new entries
    fire_schedules(at=monday)            enqueue the scheduled jobs that are due at that time

PgbusTestMixin offers these functions as TestCase methods. The pytest fixtures are pgbus_run_enqueued, pgbus_enqueued,
pgbus_run_workflow, pgbus_deliver_published, pgbus_consume_stream and pgbus_fire_schedules.

The helpers work in a `TestCase`, in a `TransactionTestCase` and with pytest-django. They claim, run and finish jobs with the
worker's code, but use the test's connections and never close or reset them. The test's transaction stays usable after a
task's SQL fails. Timeouts, leases and concurrent jobs need a real worker.

The names are imported lazily, because pytest loads the plugin before Django is set up.
"""

from __future__ import annotations

from importlib import import_module
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from django_pgbus.testing.assertions import (
        PgbusTestMixin,
        aassert_enqueued,
        aassert_not_enqueued,
        aenqueued,
        assert_enqueued,
        assert_not_enqueued,
        enqueued,
    )
    from django_pgbus.testing.events import (
        Delivered,
        aassert_not_published,
        aassert_published,
        adeliver_published,
        apublished,
        assert_not_published,
        assert_published,
        declare_subscriptions,
        deliver_published,
        published,
        subscribed,
    )
    from django_pgbus.testing.inline import arun_enqueued, run_enqueued
    from django_pgbus.testing.schedules import afire_schedules, fire_schedules
    from django_pgbus.testing.streams import aconsume_stream, consume_stream
    from django_pgbus.testing.workflows import arun_workflow, run_workflow

__all__ = [
    "Delivered",
    "PgbusTestMixin",
    "aassert_enqueued",
    "aassert_not_enqueued",
    "aassert_not_published",
    "aassert_published",
    "aconsume_stream",
    "adeliver_published",
    "aenqueued",
    "afire_schedules",
    "apublished",
    "arun_enqueued",
    "arun_workflow",
    "assert_enqueued",
    "assert_not_enqueued",
    "assert_not_published",
    "assert_published",
    "consume_stream",
    "declare_subscriptions",
    "deliver_published",
    "enqueued",
    "fire_schedules",
    "published",
    "run_enqueued",
    "run_workflow",
    "subscribed",
]


def _module_of(name: str) -> str:
    if name.endswith("run_enqueued"):
        return "inline"
    if name.endswith("run_workflow"):
        return "workflows"
    if name.endswith("fire_schedules"):
        return "schedules"
    if name.endswith("consume_stream"):
        return "streams"
    return "assertions" if name == "PgbusTestMixin" or name.endswith("enqueued") else "events"


def __getattr__(name: str) -> Any:
    if name not in __all__:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    value = getattr(import_module(f"{__name__}.{_module_of(name)}"), name)
    globals()[name] = value
    return value


def __dir__() -> list[str]:
    return sorted({*globals(), *__all__})
