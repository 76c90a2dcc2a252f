"""
Suspend a workflow until a time has passed or a message arrives.

Such a step is stored as waiting, and each later run checks whether it can end. A receive notes its tenant in its step, so
that another tenant's messages do not wake the job.

In async code, a concurrent step may have been able to end earlier. A step then suspends even if it could end. The
scheduler in `scheduling.py` catches that, and calls the function again when this step is next.
"""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from functools import partial
from typing import Any, Final

from django.db import transaction

from django_pgbus.conf import database
from django_pgbus.exceptions import InvalidPayload, ReceiveTimeout, WorkflowError
from django_pgbus.storage.formats import payload
from django_pgbus.storage.postgres import retrying
from django_pgbus.storage.postgres.idle_transactions import idle_timeout
from django_pgbus.storage.postgres.values import from_microseconds
from django_pgbus.tasks import middleware, tenant_keys
from django_pgbus.utils.durations import as_seconds
from django_pgbus.utils.reprs import short_repr
from django_pgbus.workflows import mailbox
from django_pgbus.workflows.run import (
    MAX_DELAY_SECONDS,
    WorkflowRun,
    current_run,
    decode,
    in_replay_order,
    in_thread,
    require_name,
)
from django_pgbus.workflows.scheduling import current_call
from django_pgbus.workflows.store import DONE, TIMED_OUT, WAITING, Checkpoint


class _NoDefault:
    def __repr__(self) -> str:
        return "<raise ReceiveTimeout>"


_NO_DEFAULT: Final = _NoDefault()


@in_replay_order
def sleep(name: str, duration: float | timedelta | datetime) -> None:
    """
    Suspend the job for `duration` (seconds or a timedelta), or until an aware datetime. It holds no thread meanwhile.

    The end is stored at the first call, so a retry or a deploy does not restart the sleep. If the end has passed, the
    call returns immediately.
    """
    due = checked_time(duration, "duration")
    run = current_run("sleep")
    earlier = run.begin(name, "sleep")
    # The time of the claim stands in for now, because due times follow the database's clock and not this host's.
    has_passed = isinstance(due, datetime) and due <= from_microseconds(run.delivery.claimed_at)
    # In async code, another wait may have to end first, so a sleep is always stored as waiting at first.
    initial_state = DONE if has_passed and current_call.get() is None else WAITING
    with run.halt_on_database_error():
        step = earlier or run.write(name, state=initial_state, due=due)
        if step.state != WAITING:
            return
        if not _is_due(step) or _must_yield_to_other_waits():
            run.raise_suspension(step.remaining, step=name)
        run.write(name, state=DONE)
        if earlier:  # An earlier run may have been suspended here, and have left its wait behind.
            mailbox.end_wait(run.delivery)


@in_replay_order
def receive(
    name: str, /, *, key: str, timeout: float | timedelta | datetime | None = None, default: Any = _NO_DEFAULT
) -> Any:
    """
    Return the value of the oldest message sent to `key`. If there is none, suspend the job until one arrives.

    `timeout` is seconds, a timedelta or an aware datetime. If it passes without a message, return `default`, or raise
    ReceiveTimeout if no default is given. The message or the timeout is stored, and every replay gets the same outcome.
    """
    require_key(key)
    due = None if timeout is None else checked_time(timeout, "timeout")
    run = current_run("receive")
    step = run.begin(name, "receive")
    with run.halt_on_database_error():
        if (step is None or step.state == WAITING) and _must_yield_to_other_waits():
            # Another wait may have to end first, so take no message yet. Only store that the step waits, if it is new or
            # if a deploy has changed its key or added a timeout.
            if step is None or step.key != key or (due is not None and step.due_at is None):
                step = run.write(name, state=WAITING, key=key, due=due)
            mailbox.note_tenant(run.delivery.id, key, _tenant(run))
            run.raise_suspension(step.remaining, key, step=name)
        # If the timeout has passed meanwhile, the next pass looks for a message once more, and then stores the timeout.
        while step is None or step.state == WAITING:
            step = retrying(partial(_take_message, run, name, key, due, step))
            if step.state == WAITING and not _is_due(step):
                run.raise_suspension(step.remaining, key, step=name)
    if step.state != TIMED_OUT:
        return decode(step)
    if default is _NO_DEFAULT:
        raise ReceiveTimeout(
            f"The step {name!r} received no message before its timeout. The timeout is stored, so a retry raises this "
            "error again even if a message has arrived. Enqueue a new job, or catch the error and call receive() "
            "with a new name."
        )
    return default


async def asleep(name: str, duration: float | timedelta | datetime) -> None:
    """See sleep()."""
    await in_thread(sleep, name, duration)


async def areceive(
    name: str,
    /,
    *,
    key: str,
    timeout: float | timedelta | datetime | None = None,  # noqa: ASYNC109  (It outlasts the run, unlike asyncio's.)
    default: Any = _NO_DEFAULT,
) -> Any:
    """See receive()."""
    return await in_thread(receive, name, key=key, timeout=timeout, default=default)


def _take_message(
    run: WorkflowRun, name: str, key: str, due: float | datetime | None, earlier: Checkpoint | None
) -> Checkpoint:
    """
    Move the key's oldest message into the step, or store that the step is waiting or has timed out.

    Locks: messages, workflow_messages, steps, workflow_waits.
    """
    # Read the clock before the mailbox, so that a message that was committed before the timeout is never missed.
    is_late = earlier is not None and _is_due(earlier)
    tenant = _tenant(run)
    with transaction.atomic(using=database()), idle_timeout():
        run.lock_job_or_raise()
        if (value := mailbox.take(key, tenant, job=run.delivery.id)) is not None:
            _require_room(run, name, value)
            step = run.write(name, value=value, key=key, due=due)
        elif is_late:
            step = run.write(name, state=TIMED_OUT, key=key)
        else:
            step = run.write(name, state=WAITING, key=key, due=due)
            mailbox.note_tenant(run.delivery.id, key, tenant)
            return step
        if earlier:  # The job may have been suspended here, and its wait is left unless a message has woken it.
            mailbox.end_wait(run.delivery)
        return step


def _tenant(run: WorkflowRun) -> middleware.Tenant | None:
    """Return the tenant that a receive is for: the selected one, or else the job's. None stands for any."""
    return middleware.identified_tenant() or tenant_keys.owner_of(run.delivery.payload)


def _require_room(run: WorkflowRun, name: str, value: str) -> None:
    """End the run with WorkflowError if the job cannot store this message. The rollback leaves the message unread."""
    try:
        run.encode(name, payload.decode_result(value))
    except InvalidPayload as error:
        run.halt_and_raise(WorkflowError(f"The step {name!r} cannot store its message. {error}"))


def _must_yield_to_other_waits() -> bool:
    return (call := current_call.get()) is not None and call.must_yield


def _is_due(step: Checkpoint) -> bool:
    return (remaining := step.remaining) is not None and remaining <= 0


def require_key(key: str) -> None:
    """Raise TypeError or ValueError unless applications may use this message key. The error omits the key itself."""
    require_name(key, "A message key")
    if key.startswith(mailbox.RESERVED_PREFIX):
        raise ValueError(f"Message keys that start with {mailbox.RESERVED_PREFIX!r} are reserved. Use another prefix.")


def checked_time(value: object, argument: str) -> float | datetime:
    """Return an aware datetime, or a duration in seconds. Raises TypeError or ValueError, which name `argument`."""
    if isinstance(value, datetime):
        if value.utcoffset() is None:
            raise ValueError(f"{argument} must be an aware datetime, got a naive one. Use timezone.make_aware().")
        seconds: float | None = (value - datetime.now(UTC)).total_seconds()
    else:
        seconds = as_seconds(value)
    if seconds is None:
        raise TypeError(
            f"{argument} must be a number of seconds, a timedelta or an aware datetime, got {type(value).__name__}."
        )
    if not abs(seconds) <= MAX_DELAY_SECONDS:  # This form also refuses NaN.
        raise ValueError(
            f"{argument} must be within {MAX_DELAY_SECONDS:,.0f} seconds (31 years) of now, got {short_repr(value)}."
        )
    return value if isinstance(value, datetime) else float(seconds)
