"""
Decide what `pgbus_import_beat` does with each entry of Celery beat, do it, and report it.

The import creates or updates a schedule, leaves one unchanged, skips an entry that is not needed, or refuses one that
cannot be imported. It never replaces a schedule in code: one that @recurring declares, or that workers fire from
`beat_schedule` under CELERY_BEAT.
"""

from __future__ import annotations

import json
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final, Literal

from django.db import transaction

from django_pgbus.compat import AnyTask, InvalidTask, Task
from django_pgbus.conf import database
from django_pgbus.exceptions import PgbusError
from django_pgbus.schedules import registry, stats, store
from django_pgbus.schedules.beat.entries import BeatEntry, UntranslatableError, schedule_name
from django_pgbus.schedules.definition import DEFAULT_MAX_MISSED, Definition, Target, check_name, encode_arguments
from django_pgbus.schedules.jobs import checked_backend
from django_pgbus.schedules.operations import pause_schedule, schedule
from django_pgbus.storage.formats import payload
from django_pgbus.storage.postgres.idle_transactions import idle_timeout
from django_pgbus.tasks.lookup import imported
from django_pgbus.tasks.masking import shown_call
from django_pgbus.utils.signatures import read_signature

Action = Literal["create", "update", "leave", "skip", "refuse"]

BACKEND_CLEANUP: Final = "celery.backend_cleanup"
CLEANUP_NOT_NEEDED: Final = (
    "It purges Celery's results, and workers purge their own archive. While Celery tasks still store results, keep beat "
    "running or set PGBUS['CELERY_BEAT']."
)
ALREADY_FIRED: Final = (
    "Workers already fire the beat_schedule entry of this name, because PGBUS['CELERY_BEAT'] is set. To move it to "
    "@recurring, use --print-code."
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Step:
    """
    What the import does with one Celery beat entry.

    The actions "skip" and "refuse" have a `reason`. The others have the `definition` of a schedule.
    """

    entry: BeatEntry
    action: Action
    definition: Definition | None = None
    reason: str = ""


def translate(entries: Sequence[BeatEntry], task_paths: Mapping[str, str], *, for_code: bool = False) -> list[Step]:
    """
    Return the import step for each Celery beat entry, as if no schedule were stored yet. This runs no SQL.

    `task_paths` maps Celery's task names to dotted paths. An entry that workers already fire from `beat_schedule` is
    skipped, unless the steps are `for_code` that will replace it.
    """
    registry.autodiscover()
    schedules_in_code = registry.registry.definitions()
    # A schedule has a sender only if it is an entry of `beat_schedule`, which workers fire by sending it through Celery.
    fired_tasks = {other.name: other.target.path for other in schedules_in_code if other.target.sender()}
    if for_code:
        schedules_in_code = [other for other in schedules_in_code if other.name not in fired_tasks]
    steps = []
    for entry in sorted(entries, key=lambda entry: entry.name):
        if fired_tasks.get(schedule_name(entry.name)) == entry.task:
            if not for_code:
                steps.append(Step(entry=entry, action="skip", reason=ALREADY_FIRED))
                continue
            entry.notes.append("Remove the entry from beat_schedule in the same deploy.")
        steps.append(_step(entry, task_paths, schedules_in_code))
    return steps


def compare(steps: Sequence[Step]) -> list[Step]:
    """Return the import steps, adjusted to the schedules that are already stored. Locks: none."""
    rows = store.find(step.entry.name for step in steps if step.definition)
    # Look for stored schedules that duplicate an entry. Leave out those of other entries, because beat too runs two equal
    # entries twice, and the schedules in code, which translate() has checked.
    ignored_names = {step.entry.name for step in steps} | registry.registry.declarations.keys()
    others_by_task = defaultdict(list)
    for other in stats.newest(limit=stats.MAX_ROWS):
        if other.state != "removed" and other.definition.name not in ignored_names:
            others_by_task[other.definition.target.path].append(other.definition)

    adjusted_steps = []
    for step in steps:
        if step.definition is None:
            adjusted_steps.append(step)
        elif step.entry.name in rows:
            adjusted_steps.append(_adjust_to_row(step, step.definition, rows[step.entry.name]))
        else:
            adjusted_steps.append(_skip_if_duplicate(step, others_by_task[step.definition.target.path]))
    return adjusted_steps


def apply(steps: Sequence[Step]) -> None:
    """Create and update the schedules in one transaction. Locks: schedules."""
    with transaction.atomic(using=database()), idle_timeout():
        for step in steps:
            if (definition := step.definition) is None or step.action == "leave":
                continue
            scheduled = schedule(
                definition.name,
                definition.target.load(),
                cron=definition.timing.cron,
                every=definition.timing.every,
                timezone=definition.timing.timezone if definition.timing.cron else None,
                args=step.entry.args,
                kwargs=step.entry.kwargs,
                missed=definition.missed,
                max_missed=definition.max_missed,
                overlap=definition.overlap,
            )
            # Pause only a newly created schedule. Users disable their Celery beat entries after switching to pgbus, and
            # importing again must not pause the schedules that replaced them.
            if scheduled.created and step.entry.paused:
                pause_schedule(definition.name, by="pgbus_import_beat")


def _step(entry: BeatEntry, task_paths: Mapping[str, str], schedules_in_code: Sequence[Definition]) -> Step:
    if entry.task == BACKEND_CLEANUP:
        return Step(entry=entry, action="skip", reason=CLEANUP_NOT_NEEDED)
    if entry.timing is None:
        return Step(entry=entry, action="refuse", reason=entry.problem)
    try:
        task = _load_task(entry, task_paths.get(entry.task, entry.task))
        definition = Definition(
            name=check_name(entry.name),
            target=Target.of(task),
            payload=encode_arguments(task, entry.args, entry.kwargs),
            timing=entry.timing,
            missed=entry.missed,
            max_missed=DEFAULT_MAX_MISSED,
            overlap="allow",
        )
    except (UntranslatableError, PgbusError, InvalidTask) as error:
        return Step(entry=entry, action="refuse", reason=str(error))
    step = _skip_if_duplicate(Step(entry=entry, action="create", definition=definition), schedules_in_code)
    # A duplicate is skipped even if it has the name of the schedule in code, because it needs no import.
    if step.definition and any(other.name == definition.name for other in schedules_in_code):
        return _refuse_name_in_code(entry)
    return step


def _skip_if_duplicate(step: Step, others: Iterable[Definition]) -> Step:
    if (definition := step.definition) is None:
        return step
    for other in others:
        if _is_same_call(definition, other):
            if _is_same_timing(definition, other):
                return Step(entry=step.entry, action="skip", reason=f"The schedule {other.name!r} already runs it.")
            step.entry.notes.append(
                f'The schedule {other.name!r} makes the same call at other times ("{other.timing}" in '
                f"{other.timing.timezone}). Both will run."
            )
    return step


def _is_same_timing(definition: Definition, stored: Definition) -> bool:
    try:
        return definition.timing.means_the_same(stored.timing)
    except Exception:  # The row was edited by hand, or this host lacks its time zone.
        return False


def _is_same_call(first: Definition, other: Definition) -> bool:
    """Return whether the task receives the same values, whether by position, by keyword or as defaults."""
    if first.target.path != other.target.path:
        return False
    task = first.target.load()
    signature = read_signature(task.func, follow_wrapped=False)

    def values(definition: Definition) -> Mapping[str, object]:
        args, kwargs = payload.decode(definition.payload)
        context_placeholder = [None] if task.takes_context else []
        bound = signature.bind(*context_placeholder, *args, **kwargs)
        bound.apply_defaults()
        return bound.arguments

    try:
        return first.payload == other.payload or values(first) == values(other)
    except (TypeError, ValueError):  # The stored arguments no longer fit the task.
        return False


def _load_task(entry: BeatEntry, path: str) -> AnyTask:
    advice = f"pass --map {entry.task}=PATH with the path of the task that replaces it."
    try:
        task = imported(path, "task")
    except Exception as error:  # Importing runs the project's code.
        cause = str(error).rstrip(".")
        raise UntranslatableError(f"No task was found: {cause}. If the name is not a path, {advice}") from error
    if not isinstance(task, Task):
        kind = "still a Celery task" if hasattr(task, "apply_async") else f"a {type(task).__name__}, not a task"
        raise UntranslatableError(f"{path} is {kind}. Decorate it with django_pgbus.task, or {advice}")
    checked_backend(task)
    return task if entry.queue is None else task.using(queue_name=entry.queue)


def _adjust_to_row(step: Step, definition: Definition, row: store.StoredSchedule) -> Step:
    if row.is_in_code:
        return _refuse_name_in_code(step.entry)
    # If `declared_by` is set here, the schedule has been removed from the code, and the import always takes its row over.
    is_run_time_row = row.declared_by is None
    old = row.definition
    if is_run_time_row and old.target.path != definition.target.path:
        reason = f"A schedule of this name already runs {old.target.path}. Rename the entry, or delete that schedule."
        return Step(entry=step.entry, action="refuse", reason=reason)
    # Keep the policies that were set on the schedule after an earlier import.
    new = replace(definition, missed=old.missed, max_missed=old.max_missed, overlap=old.overlap)
    if _is_same_timing(new, old):  # A timing that is only written differently is no change.
        new = replace(new, timing=old.timing)
    if step.entry.missed not in ("latest", old.missed):  # "latest" is only the default, so losing it needs no note.
        step.entry.notes.append(f"The schedule exists, and keeps missed={old.missed!r}.")
    is_unchanged = replace(new, payload=old.payload) == old and _is_same_call(new, old) and is_run_time_row
    return replace(step, definition=new, action="leave" if is_unchanged else "update")


def _refuse_name_in_code(entry: BeatEntry) -> Step:
    return Step(entry=entry, action="refuse", reason="The code declares a schedule of this name. Rename one of them.")


DRY_RUN_LABELS: Final[dict[Action, str]] = {
    "create": "Would create",
    "update": "Would update",
    "leave": "Unchanged",
    "skip": "Not needed",
    "refuse": "Cannot import",
}
APPLIED_LABELS: Final[dict[Action, str]] = {**DRY_RUN_LABELS, "create": "Created", "update": "Updated"}
INTERVALS_NOTE: Final = (
    "Intervals count from 1970-01-01 00:00 UTC, not from the last run: a daily interval runs at midnight UTC."
)


def describe(steps: Sequence[Step], notes: Sequence[str], *, applied: bool) -> Iterator[str]:
    """Yield the lines of the report. It shows no arguments, because they may be sensitive."""
    labels = APPLIED_LABELS if applied else DRY_RUN_LABELS
    for step in steps:
        head = f"{labels[step.action]} {step.entry.name!r}:"
        if (definition := step.definition) is None:
            yield _printable(f"{head} {step.reason}")
            continue
        timing = definition.timing
        target = definition.target
        parts = [target.path, f'"{timing}" in {timing.timezone}' if timing.cron else str(timing)]
        if target.queue:
            parts.append(f"queue {target.queue!r}")
        if step.action == "create" and step.entry.paused:
            parts.append("paused")
        yield f"{head} {', '.join(parts)}"
        yield from (_printable(f"    {note}") for note in step.entry.notes)
    counts = Counter(step.action for step in steps)
    yield ""
    yield " ".join(f"{label}: {counts[action]}." for action, label in labels.items())
    if any(step.definition and step.definition.timing.every for step in steps):
        yield INTERVALS_NOTE
    yield from map(_printable, notes)
    if not applied:
        yield (
            "This was a dry run. Stop Celery beat, then repeat the command with --apply. If you start beat again for the "
            "other entries, first remove or disable the imported ones, or they run twice."
        )


def as_code(steps: Sequence[Step], notes: Sequence[str]) -> Iterator[str]:
    """Yield a @recurring line for each Celery beat entry that can be translated, and a comment for each other one."""
    yield from (_printable(f"# {note}") for note in notes)
    for step in steps:
        entry = step.entry
        if (definition := step.definition) is None:
            yield _printable(f"# {DRY_RUN_LABELS[step.action]} {entry.name!r}: {step.reason}")
        else:
            yield f"# Above the @task of {definition.target.path}:"
            if not set(registry.MODULES) & set(definition.target.path.split(".")[:-1]):
                yield "# Workers only discover it if an installed app's tasks.py or schedules.py imports that module."
            yield from (_printable(f"# {note}") for note in entry.notes)
            if definition.target.queue:
                yield f"# Beat used the queue {definition.target.queue!r}. Set @task(queue_name=...) to keep it."
            if definition.timing.every:
                yield f"# {INTERVALS_NOTE}"
            yield from _decorator(definition, paused=entry.paused)
        yield ""


def _decorator(definition: Definition, *, paused: bool) -> Iterator[str]:
    timing = definition.timing
    if timing.every is None:
        parts = [json.dumps(timing.cron), f"timezone={json.dumps(timing.timezone)}"]
    else:
        parts = [f"every={str(timing.every.total_seconds()).removesuffix('.0')}"]
    parts.append(f"name={json.dumps(definition.name, ensure_ascii=False)}")
    if definition.missed != "latest":
        parts.append(f"missed={json.dumps(definition.missed)}")
    real_args, real_kwargs = payload.decode(definition.payload)
    args, kwargs = shown_call(definition.target.load(), real_args, real_kwargs)
    parts += [f"{name}={value!r}" for name, value in (("args", args), ("kwargs", kwargs)) if value]
    if (args, kwargs) != (list(real_args), real_kwargs):
        yield "# Sensitive arguments are masked. Fill them in."
    if paused:
        yield "# Beat does not run it at present, so it is commented out."
    yield f"{'# ' if paused else ''}@recurring({', '.join(parts)})"


def _printable(text: str) -> str:
    """Keep stored text from adding lines to the output."""
    return "".join(char if char.isprintable() else " " for char in text)
