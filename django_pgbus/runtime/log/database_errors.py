"""
Remove the values from a database error that goes to the log.

PostgreSQL quotes the failing row, the statement or a parameter in an error. For a statement of the worker, these hold
the keys and payloads of any number of jobs, so nothing tells which parts are secret.
"""

from __future__ import annotations

from typing import Final

import psycopg

from django_pgbus.runtime.execution.failures import rewritten_copy

# In these classes of SQLSTATE, even the primary message may quote a value: data exceptions, and what a trigger raises.
_QUOTING_CLASSES: Final = ("22", "P0")


def without_values(error: BaseException) -> BaseException:
    """Return `error` or, if PostgreSQL has caused it, a copy without quoted values and local variables."""
    summaries = {str(cause): _summary(cause) for cause in _server_errors(error)}
    if not summaries:
        return error

    def rewrite(message: str) -> str:
        # Django's exception, and any that wraps it, repeats the text. One text may begin with another.
        for text in sorted(summaries, key=len, reverse=True):
            message = message.replace(text, summaries[text])
        return message

    return rewritten_copy(error, rewrite)


def _server_errors(error: BaseException) -> list[psycopg.Error]:
    """Return the errors that the server has sent, among `error`, its causes and its sub-exceptions."""
    found = [error]
    for current in found:  # The list grows meanwhile.
        members = current.exceptions if isinstance(current, BaseExceptionGroup) else ()
        for linked in (current.__cause__, current.__context__, *members):
            if linked is not None and not any(linked is other for other in found):
                found.append(linked)
    return [current for current in found if isinstance(current, psycopg.Error) and current.diag.sqlstate]


def _summary(error: psycopg.Error) -> str:
    code = f"SQLSTATE {error.diag.sqlstate}"
    if str(error.diag.sqlstate).startswith(_QUOTING_CLASSES):
        return f"{type(error).__name__} ({code}). PostgreSQL's log has the message, which may quote a secret."
    return f"{error.diag.message_primary} ({code})"
