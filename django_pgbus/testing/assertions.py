"""List the jobs that are waiting to run, and make assertions about them."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from asgiref.sync import sync_to_async

from django_pgbus.compat import DEFAULT_TASK_BACKEND_ALIAS, AnyTask, AnyTaskResult
from django_pgbus.limits.newest.merging import CallSweep
from django_pgbus.tasks import results
from django_pgbus.tasks.masking import shown_call
from django_pgbus.testing import brokers, sql
from django_pgbus.testing.events import assert_not_published, assert_published, deliver_published, published
from django_pgbus.testing.failure_messages import MAX_LISTED, check_count, described, listed, path_of
from django_pgbus.testing.inline import run_enqueued
from django_pgbus.testing.matching import ExpectedCall
from django_pgbus.testing.schedules import fire_schedules
from django_pgbus.testing.streams import consume_stream
from django_pgbus.testing.workflows import run_workflow


def enqueued(task: AnyTask | str | None = None) -> list[AnyTaskResult]:
    """
    Return the task results of all waiting jobs, oldest first.

    This includes delayed jobs, retries, and jobs that wait for a concurrency slot or a uniqueness key.

    Pass a task or its dotted path to list only the jobs of that task.
    """
    path = None if task is None else path_of(task)
    rows = sql.WAITING.rows(task=path)
    sweep = CallSweep()
    while any(row.note == "debounced" for row in rows) and sweep.sweep():  # A worker would have merged these by now.
        rows = sql.WAITING.rows(task=path)
    return [results.stored(row, DEFAULT_TASK_BACKEND_ALIAS) for row in rows]


def assert_enqueued(
    task: AnyTask | str,
    *,
    args: Sequence[Any] | None = None,
    kwargs: Mapping[str, Any] | None = None,
    queue: str | None = None,
    count: int | None = None,
) -> list[AnyTaskResult]:
    """
    Assert that a job of `task` is waiting to run, and return the task results of the matching jobs.

    `args` and `kwargs` are compared as the task receives them, so tuples equal lists. It does not matter whether an
    argument was passed by position or by name, and `mock.ANY` matches any value. A filter that is None matches every
    job. `count` is the exact number of matches to expect. By default, at least one job must match.

    A match issues a UserWarning if `args` omits an argument that was passed by position, or `kwargs` one passed by name.
    """
    expected_call = ExpectedCall.of(args, kwargs)
    jobs_in_queue = [job for job in enqueued(task) if queue in (None, job.task.queue_name)]
    matching_jobs = [job for job in jobs_in_queue if expected_call.matches(job.task, job.args, job.kwargs)]

    what = f"{described(task, args=args, kwargs=kwargs, queue=queue)} is enqueued"
    check_count(what, len(matching_jobs), count, details=_describe_waiting_jobs)
    for job in matching_jobs:
        expected_call.warn_if_partial(job.task, job.args, job.kwargs)
    return matching_jobs


def assert_not_enqueued(
    task: AnyTask | str,
    *,
    args: Sequence[Any] | None = None,
    kwargs: Mapping[str, Any] | None = None,
    queue: str | None = None,
) -> None:
    """Assert that no matching job is waiting to run. The arguments are those of assert_enqueued()."""
    assert_enqueued(task, args=args, kwargs=kwargs, queue=queue, count=0)


class PgbusTestMixin:
    """
    A mixin that offers the test helpers as methods of a TestCase or TransactionTestCase.

    These keep their names: run_enqueued(), enqueued(), run_workflow(), fire_schedules(), deliver_published(),
    published(), consume_stream(), enqueued_remotely(), run_relays(), deliver_relayed() and receive_message().

    The assertions are assertEnqueued(), assertNotEnqueued(), assertPublished(), assertNotPublished(),
    assertEnqueuedRemotely() and assertNotEnqueuedRemotely().
    """

    run_enqueued = staticmethod(run_enqueued)
    run_workflow = staticmethod(run_workflow)
    enqueued = staticmethod(enqueued)
    assertEnqueued = staticmethod(assert_enqueued)  # noqa: N815  (as unittest spells it)
    assertNotEnqueued = staticmethod(assert_not_enqueued)  # noqa: N815
    deliver_published = staticmethod(deliver_published)
    published = staticmethod(published)
    assertPublished = staticmethod(assert_published)  # noqa: N815
    assertNotPublished = staticmethod(assert_not_published)  # noqa: N815
    consume_stream = staticmethod(consume_stream)
    fire_schedules = staticmethod(fire_schedules)
    enqueued_remotely = staticmethod(brokers.enqueued_remotely)
    assertEnqueuedRemotely = staticmethod(brokers.assert_enqueued_remotely)  # noqa: N815
    assertNotEnqueuedRemotely = staticmethod(brokers.assert_not_enqueued_remotely)  # noqa: N815
    run_relays = staticmethod(brokers.run_relays)
    deliver_relayed = staticmethod(brokers.deliver_relayed)
    receive_message = staticmethod(brokers.receive_message)


aenqueued = sync_to_async(enqueued, thread_sensitive=True)
aassert_enqueued = sync_to_async(assert_enqueued, thread_sensitive=True)
aassert_not_enqueued = sync_to_async(assert_not_enqueued, thread_sensitive=True)


def _describe_waiting_jobs() -> str:
    """List the waiting jobs and handlers for a failure message, with sensitive arguments masked."""
    handlers = [
        f"the handler {row.task} on {row.topic}, which deliver_published() runs"
        for row in sql.WAITING_HANDLERS.rows(limit=MAX_LISTED)
    ]
    jobs = [_format_job(result) for result in enqueued()]
    return listed("Waiting:", jobs, if_empty="No jobs are waiting.", notes=handlers)


def _format_job(result: AnyTaskResult) -> str:
    args, kwargs = shown_call(result.task, result.args, result.kwargs)
    arguments = [*map(repr, args), *(f"{name}={value!r}" for name, value in kwargs.items())]
    return f"{result.task.module_path}({', '.join(arguments)}) in queue {result.task.queue_name!r}"
