"""An entry of Celery beat, in the form that both sources produce."""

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
    """The source as a whole cannot be read."""


class UntranslatableError(Exception):
    """One entry has no equivalent. The message gives the reason and what to do."""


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
        """Take the queue from the options of apply_async(), and note each other option. Raises UntranslatableError."""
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
    """Return the zone of a Celery app that reads Django's settings. Such an app falls back to TIME_ZONE, not to UTC."""
    return getattr(settings, "CELERY_TIMEZONE", None) or settings.TIME_ZONE or "UTC"
