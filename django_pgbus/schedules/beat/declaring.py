"""Declare an entry of Celery beat as a schedule in code, for `contrib/celery/schedules.py`, which sends its jobs."""

from __future__ import annotations

import hashlib
import json
from typing import Any

from django_pgbus.exceptions import InvalidPayload
from django_pgbus.schedules.beat.entries import UntranslatableError, schedule_name
from django_pgbus.schedules.beat.sources import rounded, timing_of
from django_pgbus.schedules.definition import DEFAULT_MAX_MISSED, Definition, Target, check_name
from django_pgbus.schedules.missed import ON_TIME
from django_pgbus.schedules.registry import Declaration, registry
from django_pgbus.storage.formats import payload


def declare(entry: Any, timezone: Any, deadline: float | None, backend: str) -> Definition:
    """
    Register the schedule of a `ScheduleEntry`, and return it. Raises UntranslatableError or InvalidSchedule.

    `deadline` is Celery's `beat_cron_starting_deadline`: the seconds by which a crontab may be late and still run.
    `backend` is the name that marks the schedule's jobs as sent through Celery.
    """
    if not isinstance(entry.task, str) or not entry.task or entry.schedule is None:
        raise UntranslatableError("Expected a task name and a schedule. Correct the entry.")
    timing = timing_of(entry.schedule, timezone)
    # missed="skip" drops a slot that is more than ON_TIME late, which is too strict for a longer deadline. Such an entry
    # gets "latest", and its deadline is checked when the job is sent.
    skips_late_slots = timing.cron and deadline is not None and deadline <= ON_TIME.total_seconds()
    definition = Definition(
        name=check_name(schedule_name(entry.name)),
        target=Target(path=entry.task, backend=backend),
        payload=_shown_arguments(entry),
        timing=rounded(timing) if timing.every and entry.schedule.relative else timing,
        missed="skip" if skips_late_slots else "latest",
        max_missed=DEFAULT_MAX_MISSED,
        overlap="allow",
    )
    if not registry.add(Declaration(definition)):
        raise UntranslatableError("@recurring declares a schedule of this name. Remove or rename one of them.")
    return definition


def _shown_arguments(entry: Any) -> str:
    """
    Return the payload of the schedule's row. Jobs get their arguments from the entry, so this is only for operators.

    It ends with a hash of the whole call, so that a deploy sees a change in the options or in hidden arguments.
    """
    options = entry.options
    call = json.dumps([entry.args, entry.kwargs, options], default=_placeholder, skipkeys=True)
    # `argsrepr` and `kwargsrepr` are the texts that Celery shows in place of sensitive arguments.
    args = [options["argsrepr"]] if options.get("argsrepr") else map(_storable, entry.args or ())
    kwargs = {"kwargs": options["kwargsrepr"]} if options.get("kwargsrepr") else entry.kwargs
    json_object = payload.encode(list(args), {name: _storable(value) for name, value in kwargs.items()})
    digest = hashlib.sha256(call.encode()).hexdigest()[:8]
    without_closing_brace = json_object[:-1]
    return f'{without_closing_brace},"digest":"{digest}"}}'


def _storable(value: Any) -> Any:
    try:
        payload.encode([value], {})
    except InvalidPayload:
        return _placeholder(value)
    return value


def _placeholder(value: Any) -> str:
    """Describe a value by its class, because its repr may differ between processes."""
    return f"<{type(value).__name__}>"
