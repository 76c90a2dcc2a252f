"""The workflow steps in the output of `pgbus show`."""

from __future__ import annotations

import json
from typing import Final

from django_pgbus.management.cli import text
from django_pgbus.management.cli.base import Document
from django_pgbus.management.cli.console import Terminal
from django_pgbus.search.steps import JobSteps, ShownStep

MAX_CELL_COLUMNS: Final = 100


def document(found: JobSteps) -> Document:
    """Return the `step_count`, `steps` and `waiting_in` fields of a job."""
    return {
        "step_count": found.total,
        "steps": [_step(step) for step in found.steps],
        "waiting_in": found.waiting and _step(found.waiting),
    }


def _step(step: ShownStep) -> Document:
    fields = ("number", "name", "kind", "state", "atomic", "value", "too_large", "started_at", "finished_at", "due_at")
    batch = step.children
    return {
        **{name: getattr(step, name) for name in fields},
        "key": step.key or None,
        "children": batch
        and {"batch": batch.id, "total": batch.total.number, "ended": batch.done.number, "failed": batch.failed.number},
    }


def waiting_line(step: Document | None) -> str:
    """Return the step that a job is suspended in and what it waits for, or "" for None."""
    return "" if step is None else f"step {step['number']}, {step['name']}: {_detail(step)}"


def render(terminal: Terminal, job: Document, start: int | None) -> None:
    """Print the table of steps, and the whole value of step `start`."""
    if not (steps := job["steps"]):
        return
    terminal.line()
    terminal.table(
        (">step", "~name", "kind", "state", "started", ">took", "~value", "~details"),
        (
            (
                *(step[field] for field in ("number", "name", "kind", "state")),
                text.timestamp(step["started_at"]),
                text.duration(step["finished_at"] and (step["finished_at"] - step["started_at"]).total_seconds()),
                _value(step),
                _detail(step),
            )
            for step in steps
        ),
    )
    first, last = steps[0], steps[-1]
    if first["number"] == start and first["value"] is not None:
        terminal.line()
        terminal.line(f"Value of step {start}:")
        terminal.block(json.dumps(first["value"], indent=2, ensure_ascii=False))
    if len(steps) < job["step_count"]:
        terminal.note(
            f"Steps {first['number']:,} to {last['number']:,} of {job['step_count']:,}. Pass --step N to list others."
        )


def _value(step: Document) -> str:
    if step["too_large"]:
        return f"(pass --step {step['number']})"
    shown = "" if step["value"] is None else json.dumps(step["value"], ensure_ascii=False)
    return text.clipped(shown, MAX_CELL_COLUMNS)


def _detail(step: Document) -> str:
    due = text.timestamp(step["due_at"])
    if step["kind"] == "receive":
        return f"message key {step['key']}, {f'timeout at {due}' if due else 'no timeout'}"
    if batch := step["children"]:
        failed = f", {batch['failed']:,} failed" if batch["failed"] else ""
        return f"{batch['ended']:,} of {batch['total']:,} children ended{failed} (batch {batch['batch']})"
    return f"until {due}" if due else ""
