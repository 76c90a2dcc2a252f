"""Replace the outcome of a finished run when it cannot be stored, so that the job's work is not repeated."""

from __future__ import annotations

import contextlib
import json
from dataclasses import replace
from typing import Any, Final

from django_pgbus.exceptions import InvalidPayload
from django_pgbus.postgres.retrying import is_conflict, is_connection_loss, is_server_trouble, sqlstate
from django_pgbus.tasks.execution.failures import describe, path_of
from django_pgbus.tasks.outcomes import DeadLettered, Rescheduled, Success

NOT_RETRIED: Final = "The function has already returned, so the job is not retried."


def is_temporary(error: BaseException) -> bool:
    """Return whether writing the same outcome again may succeed."""
    return is_connection_loss(error) or is_conflict(error) or is_server_trouble(error)


def is_refusal(error: BaseException) -> bool:
    """Return whether the database rejected the values of a statement."""
    # SQLSTATE classes: 22 invalid data, 23 constraint violation, 54 size limit, P0 raised by a trigger.
    return (sqlstate(error) or "").startswith(("22", "23", "54", "P0"))


def bad_result(error: BaseException) -> InvalidPayload:
    """Return the error to record for a return value that could not be encoded."""
    if isinstance(error, InvalidPayload):
        error.args = (f"{error} {NOT_RETRIED}",)
        return error
    wrapped = InvalidPayload(f"Encoding the return value raised {type(error).__name__}. {NOT_RETRIED}", path="result")
    wrapped.__cause__ = error
    return wrapped


def refused_result(error: BaseException) -> InvalidPayload:
    """Return the error to record for a result that the database refused."""
    return InvalidPayload(f"The database refused to store the result ({_reason(error)}). {NOT_RETRIED}", path="result")


def substitute(outcome: Success | Rescheduled | DeadLettered, error: BaseException) -> Rescheduled | DeadLettered:
    """
    Return the outcome to write after the database rejected `outcome` with `error`.

    A success becomes a dead letter. A retry or a dead letter is kept, but without its traceback.
    """
    delivery = outcome.delivery
    if isinstance(outcome, Success):
        described = describe(refused_result(error))
        refused = {"exception": described.path, "traceback": described.traceback, "attempt": delivery.attempts}
        return DeadLettered(
            delivery=delivery, reason="gave_up", error=json.dumps(refused), ran_for=outcome.ran_for, ended=outcome.ended
        )
    if outcome.error is None:
        return outcome
    entry: dict[str, Any] = {"exception": "", "attempt": delivery.attempts}
    with contextlib.suppress(ValueError):
        entry |= json.loads(outcome.error)
    entry["exception"] = _ascii(str(entry["exception"]))
    entry["traceback"] = _ascii(f"The database refused to store the traceback ({_reason(error)}); see the worker log.")
    return replace(outcome, error=json.dumps(entry))


def _reason(error: BaseException) -> str:
    """Return only the database's primary message, because DETAIL and CONTEXT can quote the job's arguments."""
    primary = getattr(getattr(error.__cause__ or error, "diag", None), "message_primary", None)
    return f"{sqlstate(error)}: {primary[:300]}" if primary else path_of(error)


def _ascii(text: str) -> str:
    return text.encode("ascii", "backslashreplace").decode()
