"""A periodic task of Celery beat, in one form whether it was read from django-celery-beat or a `beat_schedule` dict."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from django.conf import settings

from django_pgbus.schedules.timing import Timing

SOLAR: Final = "Solar schedules are not supported. Schedule a daily task that enqueues the job with run_after."
CELERY_DEFAULT_QUEUE: Final = "celery"
DROPPED_OPTIONS: Final = {
    "priority": "The priority is not imported, because its meaning depends on Celery's broker (0 is highest on Redis and "
    "lowest on RabbitMQ). Set @task(priority=...), where a higher number runs first.",
    "expires": 'The expiry of jobs is not imported. To keep jobs from piling up, use overlap="skip".',
    "headers": "The headers are not imported. Pass their values as arguments.",
    "exchange": "The exchange is not imported. Only the queue name routes a job.",
    "routing_key": "The routing key is not imported. Only the queue name routes a job.",
}


class SourceError(Exception):
    """The django-celery-beat tables or the `beat_schedule` dict cannot be read at all."""


class UntranslatableError(Exception):
    """One periodic task of Celery beat cannot be expressed as a schedule. The message gives the reason and what to do."""


@dataclass(slots=True, kw_only=True)
class BeatEntry:
    """One periodic task. It has either a `timing` or a `problem`. `notes` lists what will differ from Celery."""

    name: str
    task: str
    timing: Timing | None = None
    problem: str = ""
    args: Any = field(default=(), repr=False)
    kwargs: Any = field(default=None, repr=False)
    queue: str | None = None
    paused: bool = False
    notes: list[str] = field(default_factory=list)

    def read_options(self, options: Mapping[str, Any]) -> None:
        """
        Set the entry's queue from Celery's apply_async() options, and add a note for the report about each other option.

        Raises UntranslatableError.
        """
        for name, value in options.items():
            if value in (None, "", {}):
                continue
            if name == "queue":
                queue = getattr(value, "name", value)  # Celery also accepts a kombu.Queue.
                self.queue = None if queue == CELERY_DEFAULT_QUEUE else queue
            elif name in ("countdown", "eta"):
                raise UntranslatableError(
                    f"The option {name} delays each job. Remove it and add the delay to the schedule's time."
                )
            else:
                self.notes.append(
                    DROPPED_OPTIONS.get(name, f"The option {name!r} is not imported. Set it on the task.")
                )


def settings_timezone() -> str:
    """Return the time zone of a Celery app that reads Django's settings. Such an app falls back to TIME_ZONE, not to UTC."""
    return getattr(settings, "CELERY_TIMEZONE", None) or settings.TIME_ZONE or "UTC"
