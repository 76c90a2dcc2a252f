"""Describe what an import from Celery beat does, as a text report or as @recurring lines."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final

from django_pgbus.schedules.beat.plan import Action, Step
from django_pgbus.schedules.definition import Definition
from django_pgbus.schedules.registry import MODULES
from django_pgbus.tasks import payload
from django_pgbus.tasks.masking import masked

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
        yield "This was a dry run. Stop Celery beat, then repeat the command with --apply."


def as_code(steps: Sequence[Step], notes: Sequence[str]) -> Iterator[str]:
    """Yield a @recurring line for each Celery beat entry that can be translated, and a comment for each other one."""
    yield from (_printable(f"# {note}") for note in notes)
    for step in steps:
        entry = step.entry
        if (definition := step.definition) is None:
            yield _printable(f"# {LABELS[step.action][0]} {entry.name!r}: {step.reason}")
        else:
            yield f"# Above the @task of {definition.target.path}:"
            if not set(MODULES) & set(definition.target.path.split(".")[:-1]):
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
