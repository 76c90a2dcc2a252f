"""Decide whether to create, update or skip a schedule for each periodic task of Celery beat, and apply those steps."""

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
from django_pgbus.formats import payload
from django_pgbus.postgres.idle_transactions import bounded
from django_pgbus.schedules import registry, stats, store
from django_pgbus.schedules.beat.entries import BeatEntry, UntranslatableError, schedule_name
from django_pgbus.schedules.definition import DEFAULT_MAX_MISSED, Definition, Target, check_name, encode_arguments
from django_pgbus.schedules.jobs import backend_of
from django_pgbus.schedules.operations import pause_schedule, schedule
from django_pgbus.signatures import read_signature
from django_pgbus.tasks.lookup import imported
from django_pgbus.tasks.masking import masked

Action = Literal["create", "update", "leave", "skip", "refuse"]

BACKEND_CLEANUP: Final = "celery.backend_cleanup"
CLEANUP: Final = (
    "It purges Celery's results, and workers purge their own archive. While Celery tasks still store results, keep beat "
    "running or set PGBUS['CELERY_BEAT']."
)
FIRED: Final = (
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
    in_code = registry.registry.definitions()
    fired = {definition.name: definition.target.path for definition in in_code if definition.target.sender()}
    if for_code:
        in_code = [definition for definition in in_code if definition.name not in fired]
    steps = []
    for entry in sorted(entries, key=lambda entry: entry.name):
        is_fired = fired.get(schedule_name(entry.name)) == entry.task
        if is_fired and not for_code:
            steps.append(Step(entry=entry, action="skip", reason=FIRED))
            continue
        if is_fired:
            entry.notes.append("Remove the entry from beat_schedule in the same deploy.")
        steps.append(_step(entry, task_paths, in_code))
    return steps


def compare(steps: Sequence[Step]) -> list[Step]:
    """Return the import steps, adjusted to the schedules that are already stored. Locks: none."""
    stored = store.find(step.entry.name for step in steps if step.definition)
    # Beat runs two equal entries twice, so they are not duplicates of each other.
    known = {step.entry.name for step in steps} | registry.registry.declarations.keys()
    others = defaultdict(list)
    for stored_schedule in stats.newest(limit=stats.MAX_ROWS):
        if stored_schedule.state != "removed" and stored_schedule.definition.name not in known:
            others[stored_schedule.definition.target.path].append(stored_schedule.definition)
    return [
        _compared(step, stored[step.entry.name])
        if step.entry.name in stored
        else _beside(step, others[step.definition.target.path] if step.definition else ())
        for step in steps
    ]


def apply(steps: Sequence[Step]) -> None:
    """Create and update the schedules in one transaction. Locks: schedules."""
    with transaction.atomic(using=database()), bounded():
        for step in steps:
            if (definition := step.definition) is None or step.action == "leave":
                continue
            scheduled = schedule(
                definition.name,
                definition.target.load(),
                cron=definition.timing.cron,
                every=definition.timing.every,
                timezone=definition.timing.timezone,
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


def _step(entry: BeatEntry, task_paths: Mapping[str, str], in_code: Sequence[Definition]) -> Step:
    if entry.task == BACKEND_CLEANUP:
        return Step(entry=entry, action="skip", reason=CLEANUP)
    if entry.timing is None:
        return Step(entry=entry, action="refuse", reason=entry.problem)
    try:
        task = _task(entry, task_paths.get(entry.task, entry.task))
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
    step = _beside(Step(entry=entry, action="create", definition=definition), in_code)
    if step.definition and any(declared.name == definition.name for declared in in_code):
        return _name_in_code(entry)
    return step


def _beside(step: Step, others: Iterable[Definition]) -> Step:
    """Skip the step if another schedule makes the same call at the same times. Add a note if only the times differ."""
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
        bound = signature.bind(*[None] * bool(task.takes_context), *args, **kwargs)
        bound.apply_defaults()
        return bound.arguments

    try:
        return first.payload == other.payload or values(first) == values(other)
    except (TypeError, ValueError):  # The stored arguments no longer fit the task.
        return False


def _task(entry: BeatEntry, path: str) -> AnyTask:
    advice = f"pass --map {entry.task}=PATH with the path of the task that replaces it."
    try:
        found = imported(path, "task")
    except Exception as error:  # Importing runs the project's code.
        cause = str(error).rstrip(".")
        raise UntranslatableError(f"No task was found: {cause}. If the name is not a path, {advice}") from error
    if not isinstance(found, Task):
        kind = "still a Celery task" if hasattr(found, "apply_async") else f"a {type(found).__name__}, not a task"
        raise UntranslatableError(f"{path} is {kind}. Decorate it with django_pgbus.task, or {advice}")
    backend_of(found)
    return found if entry.queue is None else found.using(queue_name=entry.queue)


def _compared(step: Step, stored: store.StoredSchedule) -> Step:
    if step.definition is None:
        return step
    if stored.is_in_code:
        return _name_in_code(step.entry)
    old = stored.definition
    if old.target.path != step.definition.target.path and stored.declared_by is None:
        reason = f"A schedule of this name already runs {old.target.path}. Rename the entry, or delete that schedule."
        return Step(entry=step.entry, action="refuse", reason=reason)
    # Keep the policies that were set on the schedule after an earlier import.
    new = replace(step.definition, missed=old.missed, max_missed=old.max_missed, overlap=old.overlap)
    if _is_same_timing(new, old):
        new = replace(new, timing=old.timing)
    if old.missed != step.entry.missed != "latest":
        step.entry.notes.append(f"The schedule exists, and keeps missed={old.missed!r}.")
    unchanged = replace(new, payload=old.payload) == old and _is_same_call(new, old) and stored.declared_by is None
    return replace(step, definition=new, action="leave" if unchanged else "update")


def _name_in_code(entry: BeatEntry) -> Step:
    return Step(entry=entry, action="refuse", reason="The code declares a schedule of this name. Rename one of them.")


# --- Describe what an import from Celery beat does, as a text report or as @recurring lines -----------------

# The label of each action in a dry run, and after --apply.
LABELS: Final[dict[Action, tuple[str, str]]] = {
    "create": ("Would create", "Created"),
    "update": ("Would update", "Updated"),
    "leave": ("Unchanged", "Unchanged"),
    "skip": ("Not needed", "Not needed"),
    "refuse": ("Cannot import", "Cannot import"),
}
INTERVALS: Final = (
    "Intervals count from 1970-01-01 00:00 UTC, not from the last run: a daily interval runs at midnight UTC."
)


def describe(steps: Sequence[Step], notes: Sequence[str], *, applied: bool) -> Iterator[str]:
    """Yield the lines of the report. It shows no arguments, because they may be sensitive."""
    for step in steps:
        head = f"{LABELS[step.action][applied]} {step.entry.name!r}:"
        if (definition := step.definition) is None:
            yield _printable(f"{head} {step.reason}")
            continue
        timing, target = definition.timing, definition.target
        parts = [target.path, f'"{timing}" in {timing.timezone}' if timing.cron else str(timing)]
        if target.queue:
            parts.append(f"queue {target.queue!r}")
        if step.action == "create" and step.entry.paused:
            parts.append("paused")
        yield f"{head} {', '.join(parts)}"
        yield from (_printable(f"    {note}") for note in step.entry.notes)
    counts = Counter(step.action for step in steps)
    yield ""
    yield " ".join(f"{labels[applied]}: {counts[action]}." for action, labels in LABELS.items())
    if any(step.definition and step.definition.timing.every for step in steps):
        yield INTERVALS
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
            yield _printable(f"# {LABELS[step.action][0]} {entry.name!r}: {step.reason}")
        else:
            yield f"# Above the @task of {definition.target.path}:"
            if not set(registry.MODULES) & set(definition.target.path.split(".")[:-1]):
                yield "# Workers only discover it if an installed app's tasks.py or schedules.py imports that module."
            yield from (_printable(f"# {note}") for note in entry.notes)
            if definition.target.queue:
                yield f"# Beat used the queue {definition.target.queue!r}. Set @task(queue_name=...) to keep it."
            if definition.timing.every:
                yield f"# {INTERVALS}"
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
    given = payload.decode(definition.payload)
    args, kwargs = masked(definition.target.load(), *given)
    parts += [f"{name}={value!r}" for name, value in (("args", args), ("kwargs", kwargs)) if value]
    if (args, kwargs) != (list(given[0]), given[1]):
        yield "# Sensitive arguments are masked. Fill them in."
    if paused:
        yield "# Beat does not run it at present, so it is commented out."
    yield f"{'# ' if paused else ''}@recurring({', '.join(parts)})"


def _printable(text: str) -> str:
    """Keep stored text from adding lines to the output."""
    return "".join(char if char.isprintable() else " " for char in text)
