"""Find out which app sends a message, and with which options."""

from __future__ import annotations

import inspect
from collections.abc import Iterator, Mapping
from itertools import count, islice
from typing import Any, NamedTuple

from celery import Celery, current_app
from django.db import connections
from kombu import Queue

from django_pgbus.conf import database_alias, get_settings
from django_pgbus.contrib.celery.compatibility import unsupported


class Caller(NamedTuple):
    """A call of `Celery.send_task()`, through which every task is sent."""

    app: Any
    task: Any
    options: Mapping[str, Any]

    def at_once(self, name: str) -> bool:
        """Return whether the message is committed at once. The call overrides the task, and the task the project."""
        if (chosen := self.options.get("send_at_once")) is not None:
            return _flag(chosen)
        return sends_at_once(self.task or (self.app.tasks.get(name) if self.app.finalized else None))

    def pauses(self) -> Iterator[float]:
        """Yield the seconds to wait before each retry, as `retry`, `retry_policy` and their settings ask."""
        conf, retry = self.app.conf, self.options.get("retry")
        if conf.task_publish_retry if retry is None else retry:
            policy = {**conf.task_publish_retry_policy, **(self.options.get("retry_policy") or {})}
            start, step, most = (policy.get(f"interval_{name}", 1) for name in ("start", "step", "max"))
            pauses = (start + step * number for number in count())
            yield from islice((min(pause, most) if most else pause for pause in pauses), policy.get("max_retries"))


def find() -> Caller:
    """
    Return the call that is sending a message in this thread. A message that is published directly has the current app.

    Neither kombu nor Celery's signals name the app, and apps with the same broker URL share their connections. Only the
    stack tells them apart.
    """
    frame = inspect.currentframe()
    while frame := frame and frame.f_back:
        if frame.f_code.co_name == "send_task" and (found := _read_call(frame.f_locals)):
            return found
    # With AUTOCOMMIT off, nothing would commit a message that `celery migrate` has taken from another broker.
    is_manual = not connections.settings.get(database_alias(), {}).get("AUTOCOMMIT", True)
    return Caller(current_app, None, {"send_at_once": True} if is_manual else {})


def is_setting_up_queue() -> bool:
    """
    Return whether this thread is in `Queue.declare()`, which kombu calls for a send, and which returns no length.

    The channel gets the same arguments as from `Queue.queue_declare()`, which returns the length.
    """
    frame = inspect.currentframe()
    while frame := frame and frame.f_back:
        if frame.f_code.co_name == "declare" and isinstance(frame.f_locals.get("self"), Queue):
            return True
    return False


def _read_call(names: Mapping[str, Any]) -> Caller | None:
    """Return the call from the variables of a function named `send_task`, or None if it is not a method of a Celery app."""
    app: Any = names.get("self")
    is_method = isinstance(app, Celery)
    missing = [name for name in ("self", "task_type", "options") if name not in names]
    # A project's override, or its own function of that name, may have any variables.
    is_celerys = type(app).send_task is Celery.send_task if is_method else missing == ["self"]
    if missing and is_celerys:  # Defaults would ignore `send_at_once`, and a rollback would then drop the task.
        raise unsupported(f"send_task() lacks the variables {missing}, so the task was not sent")
    return Caller(app, names.get("task_type"), names.get("options") or {}) if is_method else None


def sends_at_once(task: Any) -> bool:
    """Return whether a Celery task is sent outside the caller's transaction, unless a call says otherwise."""
    own = getattr(task, "send_at_once", None)
    return get_settings().CELERY_SEND_AT_ONCE if own is None else _flag(own)


def _flag(value: Any) -> bool:
    if not isinstance(value, bool):
        raise TypeError(f"send_at_once must be True, False or None, got {value!r}.")
    return value
