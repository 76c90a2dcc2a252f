"""The errors of a failed send. Each is kombu's `OperationalError`, as on any broker, and also the error of Django."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from django import db
from django.db import transaction
from kombu import exceptions


class SendError(exceptions.OperationalError, db.Error):  # type: ignore[misc]
    """The database did not take a message."""


# fmt: off
class InterfaceError(SendError, db.InterfaceError): ...  # noqa: D101
class DatabaseError(SendError, db.DatabaseError): ...  # noqa: D101
class DataError(SendError, db.DataError): ...  # noqa: D101
class OperationalError(SendError, db.OperationalError): ...  # noqa: D101
class IntegrityError(SendError, db.IntegrityError): ...  # noqa: D101
class InternalError(SendError, db.InternalError): ...  # noqa: D101
class ProgrammingError(SendError, db.ProgrammingError): ...  # noqa: D101
class NotSupportedError(SendError, db.NotSupportedError): ...  # noqa: D101
class TransactionManagementError(SendError, transaction.TransactionManagementError): ...  # noqa: D101
# fmt: on


_BY_DJANGO_CLASS = {error_class.__bases__[1]: error_class for error_class in (SendError, *SendError.__subclasses__())}


@contextmanager
def as_send_errors() -> Iterator[None]:
    """Raise the block's database errors as `SendError`. Their cause stays psycopg's error, which has the SQLSTATE."""
    try:
        yield
    except SendError:
        raise
    except db.Error as error:
        error_class = next(_BY_DJANGO_CLASS[base] for base in type(error).__mro__ if base in _BY_DJANGO_CLASS)
        send_error = error_class(*error.args).with_traceback(error.__traceback__)
        if error_class in {InternalError, TransactionManagementError}:
            send_error.add_note("To send a task from a transaction that has failed, pass send_at_once=True.")
        raise send_error from error.__cause__
