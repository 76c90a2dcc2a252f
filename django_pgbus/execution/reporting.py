"""Mask the errors that go to the log, and pass a failure to ADMINS and Sentry once. `endings.py` says what is reported."""

from __future__ import annotations

import asyncio
import contextlib
import sys
from collections.abc import Awaitable, Iterator, Mapping
from contextvars import Context
from functools import partial
from typing import Any, Final

from asgiref.sync import sync_to_async

from django_pgbus import signals
from django_pgbus.execution.failures import describe, path_of, rewritten_copy
from django_pgbus.execution.runnable import Call, load
from django_pgbus.log_repeats import mailed_once
from django_pgbus.queues.message import Delivery, current_job
from django_pgbus.signals import call_safely, report_error
from django_pgbus.tasks.masking import MASK, Masked
from django_pgbus.tasks.policy import policy_of


def masked(error: BaseException, delivery: Delivery | None) -> BaseException:
    """Return `error` for the log, or a copy without the job's sensitive values and local variables. This never raises."""
    try:
        if delivery is None or not (runnable := load(delivery)).policy.sensitive:
            return error
        call = Call(delivery, runnable, 0.0)
        runnable.open(call, "")
        return describe(error, scrub=partial(runnable.scrubbed, call=call)).exc_info
    except BaseException:
        return _without_messages(error)


def masked_receiver_error(error: BaseException, named: dict[str, Any]) -> BaseException:
    """Return a receiver's error for the log, masked if the signal's arguments, `named`, hold sensitive values."""
    if (copy := masked(error, named.get("delivery") or current_job.get())) is not error:
        return copy
    task = getattr(named.get("task_result"), "task", None)
    if isinstance(named.get("exc_info"), Masked) or (task is not None and policy_of(task).sensitive):
        return _without_messages(error)
    return error


def _without_messages(error: BaseException) -> BaseException:
    """Return a copy of `error` that is safe to log although the secrets are unknown."""
    try:
        return rewritten_copy(error, lambda _: MASK)
    except BaseException:
        return Masked(path_of(error))


async def asend_safely(sending: Awaitable[None]) -> None:
    """Await a call that sends a signal, like `send_safely`. Cancellation still propagates."""
    try:
        await sending
    except asyncio.CancelledError:
        raise
    except BaseException as error:
        # Use a thread, because receivers may query the database.
        await sync_to_async(report_error)(signals.RECEIVER, await sync_to_async(masked)(error, current_job.get()))


@contextlib.contextmanager
def reported_once(error: BaseException | None, about: Mapping[str, Any]) -> Iterator[None]:
    """Make sure that a final failure causes one mail and one Sentry event, however many lines the block logs about it."""
    with mailed_once(error), _sent_to_sentry_once(error, about):
        yield


# --- Report a final failure to Sentry exactly once, if the project has initialised it -----------------------
# Whether log records become Sentry events depends on the version and options of its SDK: version 2 sends every ERROR,
# version 3 none by default. This module never imports the SDK.

LOGGERS: Final = frozenset({"django_pgbus", "django.tasks", "django_tasks"})


@contextlib.contextmanager
def _sent_to_sentry_once(error: BaseException | None, about: Mapping[str, Any]) -> Iterator[None]:
    """Make sure that Sentry gets exactly one event for `error`, whether or not the block logs it."""
    sdk: Any = sys.modules.get("sentry_sdk")
    if error is None or not hasattr(sdk, "new_scope") or not sdk.get_client().is_active():
        yield
        return
    reported = False

    def first_only(event: Any, hint: Any) -> Any:
        nonlocal reported
        if error is (hint.get("exc_info") or (None, None))[1]:
            is_first, reported = not reported, True
            return event if is_first else None
        record = hint.get("log_record")
        # Drop Sentry events made from pgbus log records that carry no exception, because they repeat this failure.
        return None if record is not None and record.name in LOGGERS and not record.exc_info else event

    with sdk.new_scope() as scope:
        scope.add_event_processor(first_only)
        yield
        if not reported:
            scope.set_extra("pgbus", dict(about))
            sdk.capture_exception(error)


@contextlib.contextmanager
def separate_sentry_scopes(context: Context) -> Iterator[None]:
    """Fork Sentry's scopes in `context` for the block. They are mutable, so all copies of a context share their tags."""
    sdk: Any = sys.modules.get("sentry_sdk")
    if not hasattr(sdk, "isolation_scope"):
        yield
        return
    forked = contextlib.ExitStack()
    call_safely("forking of Sentry's scopes", context.run, forked.enter_context, sdk.isolation_scope())
    try:
        yield
    finally:
        call_safely("restoring of Sentry's scopes", context.run, forked.close)


def flush(seconds: float) -> None:
    """Wait until queued events are sent. The SDK does this at exit, which os._exit() skips."""
    sdk: Any = sys.modules.get("sentry_sdk")
    if hasattr(sdk, "flush"):
        sdk.flush(seconds)
