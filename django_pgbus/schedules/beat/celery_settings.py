"""Read the settings of Celery that decide when and how beat runs a task."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from fnmatch import fnmatchcase
from typing import Any, Final

from django.conf import settings

from django_pgbus.schedules.beat.entries import CELERY_DEFAULT_QUEUE, BeatEntry, SourceError
from django_pgbus.schedules.missed import ON_TIME

# Settings that apply to the jobs of beat, each with what replaces it.
NOT_IMPORTED: Final = {
    "task_always_eager": "Workers run the jobs of schedules.",
    "task_annotations": "Set these options on each task.",
    "task_default_priority": "Set @task(priority=...), where a higher number runs first.",
    "task_default_rate_limit": "Use @limits_rate.",
    "task_soft_time_limit": "Set @task(timeout=...).",
    "task_time_limit": "Set @task(timeout=...).",
}


@dataclass(frozen=True, slots=True)
class CelerySettings:
    """The objects that hold Celery's settings, such as `app.conf` or Django's settings. The first to have a value wins."""

    holders: tuple[Any, ...] = (settings,)
    namespace: str | None = "CELERY_"  # None for settings in lower case
    given_timezone: str | None = None  # the command's --timezone

    def get(self, name: str, default: Any = None) -> Any:
        """Return a setting by its current name, which may be written with a namespace or as before Celery 4."""
        spellings = self._spellings(name)
        values = (getattr(holder, spelling, None) for holder in self.holders for spelling in spellings)
        return next((value for value in values if value is not None), default)

    def _spellings(self, name: str) -> tuple[str, ...]:
        if self.namespace is None:
            return (name,)
        upper_name = name.upper()
        old_name = f"CELERY{upper_name}" if name.startswith("beat_") else f"CELERY_{upper_name.removeprefix('TASK_')}"
        return f"{self.namespace}{upper_name}", old_name, f"CELERYD_{upper_name}"

    def timezone(self) -> Any:
        """Return Celery's time zone. An app that reads Django's settings falls back to TIME_ZONE. Raises SourceError."""
        if zone := self.given_timezone or self.get("timezone"):
            return zone
        for name in (f"{self.namespace or ''}TIME_ZONE", "TIME_ZONE"):  # Celery tries its namespace on this name too.
            for holder in self.holders:
                if zone := getattr(holder, name, None):
                    return zone
        if not self.get("enable_utc", default=True):
            raise SourceError(
                "Celery uses the local time of its host, because enable_utc is off. Name it with --timezone."
            )
        return "UTC"

    def apply(self, entry: BeatEntry) -> None:
        """Translate the starting deadline into the entry's `missed`, and note a deadline or route that is not imported."""
        deadline = self.get("beat_cron_starting_deadline")
        if deadline is not None and entry.timing and entry.timing.cron:
            if isinstance(deadline, (int, float)) and deadline <= ON_TIME.total_seconds():
                entry.missed = "skip"
                entry.notes.append(
                    'beat_cron_starting_deadline becomes missed="skip", which allows a delay of a minute.'
                )
            else:
                entry.notes.append(
                    f"beat_cron_starting_deadline ({deadline!r}) is not imported: the latest missed slot runs however late "
                    'it is. Use missed="skip" to allow a minute, or let the task check current_slot().'
                )
        if not entry.names_queue and (route := self._describe_route(entry.task)):
            entry.notes.append(
                f"{route}. The schedule uses the task's own queue; set @task(queue_name=...) to change it."
            )

    def notes(self, *, from_tables: bool) -> Iterator[str]:
        """
        Yield notes about the settings in NOT_IMPORTED, and about where else beat gets its entries.

        `from_tables` means that the entries come from django-celery-beat's tables, and not from a `beat_schedule` dict.
        """
        for name, advice in NOT_IMPORTED.items():
            value = self.get(name)
            if value not in (None, {}, [], ()) and value is not False:  # 0 counts as set, as for a priority.
                yield f"The setting {name} is not imported. {advice}"
        scheduler = str(self.get("beat_scheduler", ""))
        if "DatabaseScheduler" in scheduler:
            if not from_tables:
                yield (
                    "Beat also runs the rows of django-celery-beat, where an entry may have been disabled or added. To "
                    "import those, run this command without --from."
                )
        elif scheduler and "celery.beat" not in scheduler:
            yield f"Beat uses the scheduler {scheduler}. Entries that only this scheduler stores are not imported."
        elif scheduler and from_tables:
            yield f"Beat uses the scheduler {scheduler}, which does not run the rows of django-celery-beat."
        if from_tables and self.get("beat_schedule"):
            yield "Beat also runs the entries of beat_schedule. To import those, run this command with --from settings."

    def _describe_route(self, task: str) -> str:
        """Describe where the settings send a task, or return an empty string for Celery's default queue."""
        routers = self.get("task_routes") or ()
        for router in routers if isinstance(routers, (list, tuple)) else [routers]:
            try:
                routes = dict(router)
            except (TypeError, ValueError):  # The router is a function, a class or a dotted path.
                return "A router in task_routes may choose its queue"
            pattern_routes = (route for pattern, route in routes.items() if _matches(pattern, task))
            route = routes.get(task) or next(pattern_routes, None)
            if route:
                queue = route.get("queue") if isinstance(route, Mapping) else route
                if queue is None:
                    return "task_routes has options for it that are not imported"
                return f"task_routes sends it to the queue {getattr(queue, 'name', queue)!r}"
        queue = self.get("task_default_queue", CELERY_DEFAULT_QUEUE)
        return "" if queue == CELERY_DEFAULT_QUEUE else f"task_default_queue sends it to the queue {queue!r}"


def _matches(pattern: Any, task: str) -> bool:
    if isinstance(pattern, re.Pattern):
        return bool(pattern.match(task))
    return isinstance(pattern, str) and "*" in pattern and fnmatchcase(task, pattern)
