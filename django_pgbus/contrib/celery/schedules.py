"""
Fire Celery's `beat_schedule` as schedules in code, or support a `celery beat` process that does so itself.

An entry is one item of `beat_schedule`. With `CELERY_BEAT`, the workers fire it.
"""

from __future__ import annotations

import copy
import sys
from collections.abc import Iterator
from dataclasses import replace
from datetime import datetime
from typing import Any, Final

from celery import beat, signals
from django.apps import apps
from django.core.checks import CheckMessage, Error, Warning

from django_pgbus.conf import get_settings
from django_pgbus.contrib.celery import sending
from django_pgbus.contrib.celery.lookup import celery_app, checks_load_tasks
from django_pgbus.exceptions import InvalidSchedule
from django_pgbus.schedules import registry, store
from django_pgbus.schedules.beat import declaring
from django_pgbus.schedules.definition import Definition
from django_pgbus.storage.formats.document import Document
from django_pgbus.storage.jobs.outcomes import NewJob
from django_pgbus.tasks import create
from django_pgbus.tasks.lookup import is_worker

BACKEND: Final = "Celery beat"
SOURCE: Final = create.SCHEDULE._replace(signal="never")  # Celery sends its own signals.
_entries: Final[dict[str, Any]] = {}  # Celery's entry for each declared schedule


def declare() -> dict[str, str]:
    """Declare a schedule for each entry. Return the reason for each entry that cannot fire, by name."""
    if not get_settings().CELERY_BEAT:
        return {}
    try:
        app = celery_app()
        # A lazy scheduler reads no entries, so it has only Celery's own, such as `celery.backend_cleanup`.
        # Test: test_beat.py::test_the_cleanup_entry_and_long_names_are_declared
        scheduler = beat.Scheduler(app, lazy=True)
        scheduler.install_default_entries({})
    except Exception as error:  # Loading the app and its result backend runs the project's code.
        return {"beat_schedule": f"The Celery app cannot be loaded: {error}"}
    problems = {}
    for key, fields in {**scheduler.schedule, **app.conf.beat_schedule}.items():
        try:
            entry = beat.ScheduleEntry(**dict(fields, name=key, app=app))
            definition = declaring.declare(entry, app.timezone, app.conf.beat_cron_starting_deadline, BACKEND)
            _entries[definition.name] = entry
        except Exception as error:  # Celery raises errors of several classes for a malformed entry.
            problems[key] = str(error)
    return problems


def enqueue_slot(definition: Definition, slot: datetime) -> create.ResultOrError | None:
    """Send an entry's task as beat does, in the caller's transaction. Return the result of its job, if one was stored."""
    if definition.name not in _entries:
        declare()
    if (entry := _entries.get(definition.name)) is None:
        raise InvalidSchedule(f"This process has no beat_schedule entry {definition.name!r}. Check CELERY_BEAT.")
    app = entry.app
    results = []
    # Beat drops a crontab's slot that is later than this deadline, so do the same. A deadline of up to a minute has
    # become `missed="skip"`, under which a late slot does not get here.
    deadline = app.conf.beat_cron_starting_deadline if definition.timing.cron and definition.missed != "skip" else None
    if deadline is not None and (store.database_now() - slot).total_seconds() > deadline:
        return None

    def store_job(job: NewJob, headers: dict[str, Any]) -> bool:
        job = replace(job, payload=Document(slot=slot.isoformat()).around(job.payload))
        results.append(create.result_of(job, sending.store(job, str(headers["id"]), SOURCE), SOURCE))
        return True

    scheduler = _Scheduler(app, lazy=True)
    entry = copy.copy(entry)  # Sentry writes its check-in into the entry.
    entry.options = {**entry.options, "headers": {**(entry.options.get("headers") or {}), "celery_beat_task": True}}
    reset_token = sending.intercept.set(store_job)
    try:
        scheduler.apply_entry(entry)
    finally:
        sending.intercept.reset(reset_token)
    if scheduler.error is not None:
        raise scheduler.error
    return results[0] if results else None


class _Scheduler(beat.Scheduler):  # type: ignore[misc]
    """
    Sends one entry through `apply_entry()`, which monitoring libraries wrap, and which calls `apply_async()`.

    Test: test_beat.py::test_a_wrapper_of_apply_entry_sees_each_slot
    """

    error: Exception | None = None

    def apply_async(self, entry: Any, **kwargs: Any) -> Any:
        """Send the entry's task. Keep an error for the caller, because `apply_entry()` would only log it."""
        try:
            args = [_evaluated(value) for value in entry.args or ()]
            kwargs = {name: _evaluated(value) for name, value in entry.kwargs.items()}
            # An eager task would run in the scheduler's transaction, and hold up the other schedules.
            if entry.task in self.app.tasks and not self.app.conf.task_always_eager:
                return self.app.tasks[entry.task].apply_async(args, kwargs, **entry.options)
            return self.app.send_task(entry.task, args, kwargs, **entry.options)
        except Exception as error:
            self.error = error
            return None


def _evaluated(value: Any) -> Any:
    return value() if isinstance(value, beat.BeatLazyFunc) else value


def check_beat() -> Iterator[CheckMessage]:
    """Report the periodic tasks that beat would run, but workers would not."""
    if not (get_settings().CELERY_BEAT and checks_load_tasks()):
        return
    registry.autodiscover(send_signal=False)  # Declare the @recurring schedules first, to find names that are taken.
    hint = "Or remove PGBUS['CELERY_BEAT'] and run `celery beat`."
    problems = declare()
    for name, reason in problems.items():
        if name == "beat_schedule" and not is_worker():  # E020 reports that the app cannot be loaded.
            continue
        yield Error(f"Workers cannot fire the beat entry {name!r}: {reason}", hint=hint, id="pgbus.E040")
    # "beat_schedule" is the name under which `declare()` reports an app that cannot be loaded. Assume the default then.
    scheduler = "celery.beat" if "beat_schedule" in problems else str(celery_app().conf.beat_scheduler)
    if "celery.beat" not in scheduler:
        yield Error(
            f"With CELERY_BEAT, workers fire only beat_schedule, not the entries that {scheduler} stores. Move those "
            "to beat_schedule or import them with pgbus_import_beat, then remove the setting beat_scheduler.",
            hint=hint,
            id="pgbus.E041",
        )
    elif apps.is_installed("django_celery_beat"):
        yield Warning(
            "With CELERY_BEAT, nothing fires the periodic tasks in the tables of django-celery-beat. Move them to "
            "beat_schedule or import them with pgbus_import_beat, then uninstall that app.",
            hint=hint,
            id="pgbus.W040",
        )
    # That package's scheduler is usually named on the command line of beat, where no check sees it.
    if "tenant_schemas_celery" in sys.modules and "beat_schedule" not in problems and celery_app().conf.beat_schedule:
        yield Error(
            "With CELERY_BEAT, workers fire each entry once, in the public schema, but the scheduler of "
            "tenant-schemas-celery sends it to every tenant. Let such an entry call a task that sends one for each "
            "tenant, then add pgbus.E041 to SILENCED_SYSTEM_CHECKS.",
            hint=hint,
            id="pgbus.E041",
        )


def start_beat() -> None:
    """Prepare a `celery beat` process, or end it if workers fire the same entries."""
    if get_settings().CELERY_BEAT:
        # Celery logs and ignores any other exception of a signal receiver.
        raise SystemExit("PGBUS['CELERY_BEAT'] is set, so beat would send every job a second time. Remove one of them.")
    # Beat has no request cycle, and does not repeat a send that failed.
    signals.before_task_publish.connect(sending.close_broken_connections)
