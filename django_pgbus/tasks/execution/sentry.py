"""
Report a final failure to Sentry exactly once, if the project has initialised it.

Whether log records become Sentry events depends on the version and options of its SDK: version 2 sends every ERROR,
version 3 none by default. This module never imports the SDK.
"""

from __future__ import annotations

import contextlib
import sys
from collections.abc import Iterator, Mapping
from typing import Any, Final

from django_pgbus.queues.message import Delivery

LOGGERS: Final = frozenset({"django_pgbus", "django.tasks", "django_tasks"})


@contextlib.contextmanager
def reported_once(error: BaseException | None, about: Mapping[str, Any]) -> Iterator[None]:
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


def about_job(delivery: Delivery) -> dict[str, Any]:
    """Return the details of a job that are attached to its Sentry event."""
    return {"task": delivery.task, "id": delivery.id, "queue": delivery.queue, "attempt": delivery.attempts}


def flush(seconds: float) -> None:
    """Wait until queued events are sent. The SDK does this at exit, which os._exit() skips."""
    sdk: Any = sys.modules.get("sentry_sdk")
    if hasattr(sdk, "flush"):
        sdk.flush(seconds)
