"""Describe a workflow's steps in MCP responses."""

from __future__ import annotations

import json
from dataclasses import dataclass, field
from datetime import datetime

from django_pgbus.observability.mcp import formatting
from django_pgbus.observability.mcp.payloads import REDACTED
from django_pgbus.search.steps import ShownStep


@dataclass(frozen=True, slots=True, kw_only=True)
class StepInfo:
    """
    One step of a workflow. `kind` is step, sleep, receive or gather. `state` is waiting, done, timed_out or failed.

    `value` is a JSON string, or null if the step has none. It is redacted whenever payloads are, and so is `key`, the
    message key of a receive. `due_at` is the end of a sleep or the timeout of a receive. `batch` holds the children of
    a gather, whose results are in their own jobs.
    """

    number: int
    name: str
    kind: str
    state: str
    atomic: bool
    key: str
    value: str | None = field(repr=False)
    started_at: datetime
    finished_at: datetime | None
    due_at: datetime | None
    batch: int | None
    children: int | None
    children_ended: int | None


def step_info(step: ShownStep, *, show_payload: bool) -> StepInfo:
    """Convert a masked step, and redact its key and value unless `show_payload` is true."""
    batch = step.children
    return StepInfo(
        number=step.number,
        name=formatting.name(step.name),
        kind=step.kind,
        state=step.state,
        atomic=step.atomic,
        key=formatting.name(step.key) if show_payload or not step.key else REDACTED,
        value=None if step.size is None else _value(step) if show_payload else REDACTED,
        started_at=formatting.known_utc(step.started_at),
        finished_at=formatting.utc(step.finished_at),
        due_at=formatting.utc(step.due_at),
        batch=None if batch is None else batch.id,
        children=None if batch is None else batch.total.number,
        children_ended=None if batch is None else batch.done.number,
    )


def _value(step: ShownStep) -> str:
    if step.too_large:
        return f"[omitted] {step.size:,} bytes; pass step={step.number}"
    return formatting.safe_text(json.dumps(step.value, ensure_ascii=False))
