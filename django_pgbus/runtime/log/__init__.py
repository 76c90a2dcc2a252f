"""
Write one log line for each signal in `signals.py`. Task arguments are never logged.

These are the lines of django-pgbus itself. The lines that a job writes are stored by `runtime/joblogs/`.

This module has the logger and the decorator that connects a log line to its signal. The lines are in `engine.py` and in
each feature's `log` module. `django.setup()` imports them all, so they import other code only when a line needs it.

Each record has a `pgbus` attribute for JSON formatters. It is a dict with the signal's name and details such as the task,
job id, queue and attempt.
"""

from __future__ import annotations

import logging
import re
from collections.abc import Callable, MutableMapping
from contextlib import suppress
from contextvars import ContextVar
from functools import partial
from typing import Any, Final
from uuid import UUID

from django.conf import settings
from django.dispatch import Signal
from django.utils.log import RequireDebugFalse

from django_pgbus import signals
from django_pgbus.compat import task_signals
from django_pgbus.runtime.log.isolation import handlers_of, isolate
from django_pgbus.tasks.listeners import requires_debug
from django_pgbus.utils.log_repeats import destination_of, mailed_once
from django_pgbus.utils.reprs import for_log

# The signal arguments that become log fields. Uniqueness and limit keys are left out because they can contain user data.
FIELDS: Final = (
    *("age", "by", "claimed", "code", "committed", "count", "delay", "ending", "entries", "failed", "group", "handler"),
    *("handlers", "hard", "held", "high", "holder", "limit", "low", "module", "name", "part", "paused", "pid"),
    *("policy", "position", "positions", "queue", "reason", "reclaims", "restart", "seconds", "section", "stream"),
    *("succeeded", "task", "topic", "total", "worker", "inbox", "message_id"),
)
FIELD_NAMES: Final = {"event_id": "event", "id": "batch"}
DELIVERY_FIELDS: Final = ("task", "id", "queue", "delivery", "attempts", "batch", "event", "topic")

_current_signal: ContextVar[tuple[str, dict[str, Any]]] = ContextVar("pgbus_current_signal", default=("", {}))


class _WithFields(logging.LoggerAdapter[logging.Logger]):
    def process(self, msg: Any, kwargs: MutableMapping[str, Any]) -> tuple[Any, MutableMapping[str, Any]]:
        return msg, {**kwargs, "extra": {**kwargs.get("extra", {}), "pgbus": _fields(*_current_signal.get())}}


logger = _WithFields(logging.getLogger("django_pgbus"), {})

RECEIVERS: Final[dict[Signal, Callable[..., None]]] = {}


def _fields(signal: str, named: dict[str, Any]) -> dict[str, Any]:
    """Return the log fields for a signal's arguments, as strings and numbers."""
    values = {name: named.get(name) for name in FIELDS} | {new: named.get(old) for old, new in FIELD_NAMES.items()}
    delivery, exception = named.get("delivery"), named.get("exception")
    if delivery is not None:
        values |= {name: getattr(delivery, name, None) for name in DELIVERY_FIELDS}
        attempts = values.pop("attempts")
        values["attempt"] = attempts_run(delivery, exception) if signal == "task_dead_lettered" else attempts
    if exception is not None:
        from django_pgbus.runtime.execution.failures import path_of

        values["exception"] = path_of(exception) if isinstance(exception, BaseException) else exception
    return {"signal": signal} | {name: plain for name, value in values.items() if (plain := _plain(value)) is not None}


def _plain(value: Any) -> Any:
    return str(value) if isinstance(value, UUID) else value if isinstance(value, (str, int, float)) else None


def attempts_run(delivery: Any, exception: BaseException | None) -> int:
    """
    Return how many times a dead-lettered job ran.

    The attempt counter goes up when a worker claims the job. A job that was dead-lettered without an exception never
    started its last attempt, so that attempt is not included.
    """
    attempts: int = delivery.attempts
    return attempts - (exception is None)


def job_label(delivery: Any, attempts: int | None = None) -> str:
    """Return the label that identifies a job in log lines."""
    about = "" if delivery.topic is None else f" on {delivery.topic}"
    if about and delivery.event is not None:  # A routed stream entry has no event id.
        about += f" ({delivery.event})"
    attempt = delivery.attempts if attempts is None else attempts
    return f"{delivery.task} #{delivery.id}{about} (delivery {delivery.delivery}, attempt {attempt})"


def loggable(exception: BaseException) -> BaseException:
    """Return an error of the worker's own work without credentials, and without the values that PostgreSQL has quoted."""
    from django_pgbus.runtime.execution.failures import without_credentials
    from django_pgbus.runtime.log.database_errors import without_values

    return without_credentials(without_values(exception))


def error_label(exception: BaseException) -> str:
    """Return the name of an exception's class. Its message may quote a secret, so only the masked traceback shows it."""
    return type(exception).__name__


def logs_signal(signal: Signal) -> Callable[[Callable[..., None]], Callable[..., None]]:
    """Connect the decorated function to `signal`. Its records get the signal's arguments as fields."""
    name = _SIGNAL_NAMES[signal]

    def connect(function: Callable[..., None]) -> Callable[..., None]:
        def write(**named: Any) -> None:
            token = _current_signal.set((name, named))
            try:
                function(**named)
            finally:
                _current_signal.reset(token)

        write.__qualname__ = f"_{name}"  # The report of a failed receiver shows this name.
        RECEIVERS[signal] = function
        signal.connect(write, weak=False, dispatch_uid=f"pgbus.log._{name}")
        return function

    return connect


def log_without_signal(name: str, level: int, message: str, **named: Any) -> None:
    """Write a line as `log_line()` would for a signal called `name`. Use it where sending one would slow every job down."""
    token = _current_signal.set((name, named))
    try:
        _write_line(level, _PLACEHOLDER.sub("%", message), _PLACEHOLDER.findall(message), False, "count", **named)
    finally:
        _current_signal.reset(token)


def log_line(signal: Signal, level: int, message: str, *, exc_info: bool = False, counts: str = "count") -> None:
    """
    Log `message` for each `signal`. Its placeholders, such as `%(count)d`, name the signal's arguments.

    `delivery` is shown as the job's label, and an empty `by` as "code". `exc_info` adds the traceback of `exception`.
    `counts` names the argument that chooses between forms such as `{job|jobs}`.
    """
    logs_signal(signal)(
        partial(_write_line, level, _PLACEHOLDER.sub("%", message), _PLACEHOLDER.findall(message), exc_info, counts)
    )


def inflect(message: str, count: int | None) -> str:
    """Replace each `{singular|plural}` in a message with the form for `count`."""
    return _FORMS.sub(r"\1" if count == 1 else r"\2", message)


def _write_line(level: int, message: str, arguments: list[str], exc_info: bool, counts: str, /, **named: Any) -> None:  # noqa: FBT001
    values = (_SHOWN_AS[name](named[name]) if name in _SHOWN_AS else named[name] for name in arguments)
    message = inflect(message, named.get(counts))
    logger.log(level, message, *values, exc_info=loggable(named["exception"]) if exc_info else None)


_PLACEHOLDER: Final = re.compile(r"%\((\w+)\)")
_FORMS: Final = re.compile(r"\{([^{|}]*)\|([^{|}]*)\}")
_SHOWN_AS: Final[dict[str, Callable[[Any], str]]] = {"delivery": job_label, "by": lambda by: by or "code"}
_SIGNAL_NAMES: Final = {value: name for name, value in vars(signals).items() if isinstance(value, Signal)}


# --- Make sure that a failure's traceback is logged exactly once --------------------------------------------


def with_traceback(traceback: str = "", exc_info: BaseException | None = None, **kwargs: Any) -> dict[str, Any]:
    """Return the keyword arguments that make a log call show the traceback that was sent with a pgbus signal."""
    return {"exc_info": exc_info, "extra": {"pgbus_traceback": traceback}}


def django_reaches_our_handlers(
    django_logger: logging.Logger = task_signals.logger, level: int = logging.ERROR
) -> bool:
    """Return whether a line that Django logs, by default about a task, reaches every destination of the pgbus logger."""
    ours = _destinations(logging.getLogger("django_pgbus"), level)
    return bool(ours) and ours <= _destinations(django_logger, level)


def _destinations(logger: logging.Logger, level: int) -> set[object]:
    """Return where the logger's lines at `level` go, as values of `destination_of()`."""
    if not logger.isEnabledFor(level):
        return set()
    handlers = handlers_of(logger) or filter(None, [logging.lastResort])
    return {destination_of(handler) for handler in handlers if _writes_at(handler, level)}


def _writes_at(handler: logging.Handler, level: int) -> bool:
    """Return whether the handler writes a line at `level`, as far as its level and Django's filters for DEBUG tell."""
    if handler.level > level or isinstance(handler, logging.NullHandler):
        return False
    if settings.DEBUG:
        return not any(type(log_filter) is RequireDebugFalse for log_filter in handler.filters)
    return not requires_debug(handler)


def _use_stored_traceback(record: logging.LogRecord) -> bool:
    """Make formatters print the stored traceback, with secrets masked and limited length, instead of `exc_info`."""
    if text := record.__dict__.pop("pgbus_traceback", None):
        record.exc_text = text.rstrip()
    return True


def escape_record(record: logging.LogRecord) -> bool:
    """
    Escape the control characters in a record's message and traceback, which may quote a job's arguments.

    A record without any stays as it is, so that error trackers group it by its template and formatters render its traceback.
    """
    with suppress(TypeError, ValueError):  # The arguments do not fit the message, which the handler will report.
        if (safe := for_log(message := record.getMessage())) != message:
            record.msg, record.args = safe, ()
    text = record.exc_text or (logging.Formatter().formatException(record.exc_info) if record.exc_info else "")
    if (safe := for_log(text)) != text:
        record.exc_text = safe
    return True


def _masked_receiver_error(error: BaseException, named: dict[str, Any]) -> BaseException:
    from django_pgbus.runtime.execution.reporting import masked_receiver_error

    return masked_receiver_error(error, named)


def _receiver_failed(name: str, error: BaseException) -> None:
    """Log a receiver's error as Django does. Without DEBUG, Django only mails it, so repeat it in the pgbus log."""
    django_logger = logging.getLogger("django.dispatch")
    with mailed_once(error):
        django_logger.error("Error calling %s in Signal.send_robust() (%s)", name, error, exc_info=error)
        if not django_reaches_our_handlers(django_logger):
            own_logger = logging.getLogger("django_pgbus")
            own_logger.error("The signal receiver %s failed; continuing.", name, exc_info=error)


logging.getLogger("django_pgbus").addFilter(_use_stored_traceback)
signals.receiver_error_masks.append(_masked_receiver_error)
signals.on_receiver_error.append(_receiver_failed)
for _name in ("django_pgbus", "django.dispatch", task_signals.logger.name):
    isolate(logging.getLogger(_name), escape_record)
