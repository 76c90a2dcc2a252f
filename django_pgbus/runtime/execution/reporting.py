"""
Mask the errors that go to the log, and pass a failure to ADMINS and Sentry once. `endings.py` says what is reported.

This module never imports Sentry's SDK. It looks in `sys.modules`, and does nothing unless the project has imported it.
"""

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
from django_pgbus.runtime.execution.failures import describe, path_of, rewritten_copy, without_credentials
from django_pgbus.runtime.execution.runnable import Invocation, load
from django_pgbus.signals import call_safely, report_error
from django_pgbus.storage.queues.message import Delivery, current_job
from django_pgbus.tasks.masking import MASK, Masked, secrets_of
from django_pgbus.tasks.policy import sensitive_of
from django_pgbus.utils.log_repeats import mailed_once


def masked(error: BaseException, delivery: Delivery | None) -> BaseException:
    """Return `error` for the log, or a copy without sensitive values and local variables. This never raises."""
    masked_error = _without_job_secrets(error, delivery)
    return without_credentials(error) if masked_error is error else masked_error


def _without_job_secrets(error: BaseException, delivery: Delivery | None) -> BaseException:
    try:
        if delivery is None:  # The error belongs to no job, so there are no secrets to hide.
            return error
        runnable = load(delivery)
        if not runnable.has_secrets(delivery):
            return error

        # Only the arguments say which values to hide. This invocation never runs, so it needs no time or worker.
        invocation = Invocation(delivery, runnable, began=0.0)
        runnable.open(invocation, worker="")
        scrub = partial(runnable.scrubbed, invocation=invocation)
        return describe(error, scrub=scrub, readable=runnable.policy.readable).exc_info
    except BaseException:
        return without_messages(error)  # The task or its arguments cannot be loaded, so any text may be a secret.


def masked_receiver_error(error: BaseException, signal_arguments: dict[str, Any]) -> BaseException:
    """Return a receiver's error for the log, masked if the signal's arguments hold sensitive values."""
    delivery = signal_arguments.get("delivery") or current_job.get()
    masked_error = _without_job_secrets(error, delivery)
    if masked_error is not error:  # It is the error itself if the job has nothing to hide.
        return masked_error

    # The signal may still be about a sensitive task: it carries a masked failure, or that task's TaskResult. Without a job
    # to read the secrets from, hide every message.
    result: Any = signal_arguments.get("task_result")
    task = getattr(result, "task", None)
    if isinstance(signal_arguments.get("exc_info"), Masked):
        return without_messages(error)
    if task is not None and (sensitive_of(task) or secrets_of(task, result.args, result.kwargs)):
        return without_messages(error)
    return without_credentials(error)


def without_messages(error: BaseException) -> BaseException:
    """Return a copy of `error` that is safe to log although the secrets are unknown."""
    try:
        return rewritten_copy(error, lambda _message: MASK)
    except BaseException:  # Copying runs the exception's own code. Keep only the name of its class.
        return Masked(path_of(error))


async def asend_safely(sending: Awaitable[None]) -> None:
    """
    Await the sending of a signal, and log an error instead of raising it.

    Unlike `signals.send_safely()`, this lets CancelledError through, because that is how a job is stopped.
    """
    try:
        await sending
    except asyncio.CancelledError:
        raise
    except BaseException as error:
        # Neither step may block the event loop. Masking may have to import the job's task, and `report_error()` sends a
        # signal whose receivers may query the database.
        masked_error = await sync_to_async(masked)(error, current_job.get())
        await sync_to_async(report_error)(signals.RECEIVER, masked_error)


@contextlib.contextmanager
def reported_once(error: BaseException | None, sentry_details: Mapping[str, Any]) -> Iterator[None]:
    """
    Make sure that a final failure causes one mail and one Sentry event, however many lines the block logs about it.

    Pass None as `error` if there is nothing to report.
    """
    with mailed_once(error), _sent_to_sentry_once(error, sentry_details):
        yield


# --- Report a final failure to Sentry exactly once, if the project has initialised it -----------------------
# Whether log records become Sentry events depends on the version and options of its SDK: version 2 sends every ERROR,
# version 3 none by default.

JOB_FAILURE_LOGGERS: Final = frozenset({"django_pgbus", "django.tasks", "django_tasks"})


@contextlib.contextmanager
def _sent_to_sentry_once(error: BaseException | None, sentry_details: Mapping[str, Any]) -> Iterator[None]:
    """Sentry gets the event whether or not the block logs `error`."""
    sdk: Any = sys.modules.get("sentry_sdk")
    # Version 1 of the SDK lacks `new_scope()`, and is left alone.
    if error is None or not hasattr(sdk, "new_scope") or not sdk.get_client().is_active():
        yield
        return

    is_reported = _is_ignored_copy(error, sdk.get_client().options)  # Every event for such an error is dropped.

    def drop_repeats(event: Any, hint: Any) -> Any:
        """Return `event` to let Sentry send it, or None to drop it. `hint` says what the event was made from."""
        nonlocal is_reported

        exc_info = hint.get("exc_info")  # as from sys.exc_info(): the class, the exception and the traceback
        if exc_info and exc_info[1] is error:
            if is_reported:
                return None
            is_reported = True
            return event

        # Records of these loggers that carry no exception only repeat this failure.
        record = hint.get("log_record")
        if record is not None and record.name in JOB_FAILURE_LOGGERS and not record.exc_info:
            return None
        return event

    with sdk.new_scope() as sentry_scope:
        sentry_scope.add_event_processor(drop_repeats)
        yield

        # No log line has become an event, as with version 3 of the SDK, so send one.
        if not is_reported:
            sentry_scope.set_extra("pgbus", dict(sentry_details))
            sdk.capture_exception(error)


def _is_ignored_copy(error: BaseException, sentry_options: Mapping[str, Any]) -> bool:
    """Sentry itself matches a masked copy with the names in `ignore_errors`, but cannot match it with the classes."""
    ignored_classes = tuple(entry for entry in sentry_options.get("ignore_errors") or () if not isinstance(entry, str))
    return isinstance(error, Masked) and issubclass(error.original_class, ignored_classes)


@contextlib.contextmanager
def separate_sentry_scopes(context: Context) -> Iterator[None]:
    """
    Give `context` its own copy of Sentry's scopes during the block, so that one job's tags do not reach the next.

    Each job runs in a copy of `context`. That is not enough, because the scopes are mutable and all copies share them.
    """
    sdk: Any = sys.modules.get("sentry_sdk")
    if not hasattr(sdk, "isolation_scope"):  # The project has not imported the SDK, or has version 1.
        yield
        return

    # Sentry keeps its scopes in context variables, so entering and leaving must both run inside `context`.
    forked_scopes = contextlib.ExitStack()
    call_safely("forking of Sentry's scopes", context.run, forked_scopes.enter_context, sdk.isolation_scope())
    try:
        yield
    finally:
        call_safely("restoring of Sentry's scopes", context.run, forked_scopes.close)


def flush(seconds: float) -> None:
    """Wait up to `seconds` until Sentry's queued events are sent. Its SDK does this at exit, which os._exit() skips."""
    sdk: Any = sys.modules.get("sentry_sdk")
    if hasattr(sdk, "flush"):  # `sdk` is None unless the project has imported it.
        sdk.flush(seconds)
