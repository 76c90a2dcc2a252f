"""Find out which Celery app sends a message, and with which options. The transport is told neither, so read the stack."""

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

    def sends_at_once(self, name: str) -> bool:
        """Return whether to send outside the caller's transaction, as the call says, or else the task or the project."""
        if (option := self.options.get("send_at_once")) is not None:
            return _checked_flag(option)
        # Reading `app.tasks` would finalize the app.
        task = self.task or (self.app.tasks.get(name) if self.app.finalized else None)
        return sends_at_once(task)

    def retry_pauses(self) -> Iterator[float]:
        """Yield the seconds to wait before each retry of the send, as `retry`, `retry_policy` and their settings ask."""
        conf = self.app.conf
        retry = self.options.get("retry")
        if retry is None:
            retry = conf.task_publish_retry
        if not retry:
            return
        policy = {**conf.task_publish_retry_policy, **(self.options.get("retry_policy") or {})}
        start = policy.get("interval_start", 1)
        step = policy.get("interval_step", 1)
        longest = policy.get("interval_max", 1)
        for number in islice(count(), policy.get("max_retries")):
            pause = start + step * number
            yield min(pause, longest) if longest else pause


def find() -> Caller:
    """
    Return the call that is sending a message in this thread. A message that is published directly has the current app.

    Neither kombu nor Celery's signals name the app, and apps with the same broker URL share their connections. Only the
    stack tells them apart. This relies on the local variables `self`, `task_type` and `options` of `Celery.send_task()`.
    Test: test_changed_internals.py::test_a_send_is_refused_if_send_task_has_renamed_a_variable
    """
    frame = inspect.currentframe()
    while frame := frame and frame.f_back:
        if frame.f_code.co_name == "send_task" and (call := _read_call(frame.f_locals)):
            return call
    # The message is published directly, as by `celery migrate`, which moves messages from another broker. With AUTOCOMMIT
    # off, such a caller would never commit it, so it is sent at once.
    has_autocommit = connections.settings.get(database_alias(), {}).get("AUTOCOMMIT", True)
    return Caller(current_app, task=None, options={} if has_autocommit else {"send_at_once": True})


def is_setting_up_queue() -> bool:
    """
    Return whether this thread is in `Queue.declare()`, which kombu calls for a send, and which returns no length.

    The channel gets the same arguments as from `Queue.queue_declare()`, which returns the length.
    Test: test_control.py::test_a_send_does_not_count_the_queue_length
    """
    frame = inspect.currentframe()
    while frame := frame and frame.f_back:
        if frame.f_code.co_name == "declare" and isinstance(frame.f_locals.get("self"), Queue):
            return True
    return False


def _read_call(variables: Mapping[str, Any]) -> Caller | None:
    """Return the call from the variables of a function named `send_task`, or None if it is not a method of a Celery app."""
    app: Any = variables.get("self")
    is_app_method = isinstance(app, Celery)
    missing_names = [name for name in ("self", "task_type", "options") if name not in variables]
    # A project's override, or its own function of that name, may have any variables. A function that lacks only `self`
    # is taken for Celery's own, with that variable renamed.
    is_celerys_own = type(app).send_task is Celery.send_task if is_app_method else missing_names == ["self"]
    # Defaults would ignore `send_at_once`, and a rollback would then drop the task.
    if missing_names and is_celerys_own:
        raise unsupported(f"send_task() lacks the variables {missing_names}, so the task was not sent")
    if not is_app_method:
        return None
    return Caller(app, task=variables.get("task_type"), options=variables.get("options") or {})


def sends_at_once(task: Any) -> bool:
    """Return whether a Celery task is sent outside the caller's transaction, unless a call says otherwise."""
    task_option = getattr(task, "send_at_once", None)
    return get_settings().CELERY_SEND_AT_ONCE if task_option is None else _checked_flag(task_option)


def _checked_flag(value: Any) -> bool:
    if not isinstance(value, bool):
        raise TypeError(f"send_at_once must be True, False or None, got {value!r}.")
    return value
