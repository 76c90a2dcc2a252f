"""
Helpers for testing code that uses tasks, events, streams, schedules and remote jobs.

A project imports these in its own tests. The tests of django-pgbus are outside the package.

    run_enqueued()                       run the enqueued jobs in the test's thread and transaction
    assert_enqueued(task, args=[42])     assert that a job is waiting (or assert_not_enqueued)
    enqueued(task)                       list the waiting jobs
    run_workflow(task.enqueue(42))       run a workflow or a chain, and skip its sleeps
    deliver_published()                  run the handlers of the published events
    assert_published("orders.*", {...})  assert that an event was published (or assert_not_published)
    published("orders.#")                list the published events
    consume_stream("ledger")             run a stream's consumer groups on its new entries
    fire_schedules(at=monday)            enqueue the scheduled jobs that are due at that time
    assert_enqueued_remotely(task)       assert that a remote job is waiting (or assert_not_enqueued_remotely)
    enqueued_remotely(task)              list the waiting remote jobs
    run_relays()                         run the relays, and return the messages that they sent
    deliver_relayed()                    run the relays, and pass their messages to an inbox
    receive_message({"task": path})      pass one message to an inbox

PgbusTestMixin offers these functions as TestCase methods. The pytest fixtures are pgbus_run_enqueued, pgbus_enqueued,
pgbus_run_workflow, pgbus_deliver_published, pgbus_consume_stream, pgbus_fire_schedules, pgbus_enqueued_remotely and
pgbus_deliver_relayed.

The helpers work in a `TestCase`, in a `TransactionTestCase` and with pytest-django. They claim, run and finish jobs with the
worker's code, but use the test's connections and never close or reset them. The test's transaction stays usable after a
task's SQL fails. Timeouts, leases and concurrent jobs need a real worker.

The names are imported lazily, because pytest loads the plugin before Django is set up.
"""

from __future__ import annotations

from importlib import import_module
from typing import TYPE_CHECKING, Any, Final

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
    from django_pgbus.testing.brokers import (
        aassert_enqueued_remotely,
        aassert_not_enqueued_remotely,
        adeliver_relayed,
        aenqueued_remotely,
        areceive_message,
        arun_relays,
        assert_enqueued_remotely,
        assert_not_enqueued_remotely,
        declare_remotes,
        deliver_relayed,
        enqueued_remotely,
        receive_message,
        run_relays,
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
    "aassert_enqueued_remotely",
    "aassert_not_enqueued",
    "aassert_not_enqueued_remotely",
    "aassert_not_published",
    "aassert_published",
    "aconsume_stream",
    "adeliver_published",
    "adeliver_relayed",
    "aenqueued",
    "aenqueued_remotely",
    "afire_schedules",
    "apublished",
    "areceive_message",
    "arun_enqueued",
    "arun_relays",
    "arun_workflow",
    "assert_enqueued",
    "assert_enqueued_remotely",
    "assert_not_enqueued",
    "assert_not_enqueued_remotely",
    "assert_not_published",
    "assert_published",
    "consume_stream",
    "declare_remotes",
    "declare_subscriptions",
    "deliver_published",
    "deliver_relayed",
    "enqueued",
    "enqueued_remotely",
    "fire_schedules",
    "published",
    "receive_message",
    "run_enqueued",
    "run_relays",
    "run_workflow",
    "subscribed",
]


# A name is looked up by its ending, so that "enqueued" also covers assert_enqueued() and its async variant. The first
# match counts: run_enqueued() is in `inline`. All other names are in `events`.
_NAME_ENDINGS_BY_MODULE: Final = {
    "brokers": ("remotely", "remotes", "run_relays", "deliver_relayed", "receive_message"),
    "inline": ("run_enqueued",),
    "workflows": ("run_workflow",),
    "schedules": ("fire_schedules",),
    "streams": ("consume_stream",),
    "assertions": ("PgbusTestMixin", "enqueued"),
}


def __getattr__(name: str) -> Any:
    if name not in __all__:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    module = import_module(f"{__name__}.{_module_of(name)}")
    return getattr(module, name)


def _module_of(name: str) -> str:
    for module, endings in _NAME_ENDINGS_BY_MODULE.items():
        if name.endswith(endings):
            return module
    return "events"


def __dir__() -> list[str]:
    return sorted({*globals(), *__all__})
