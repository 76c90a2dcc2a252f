"""Decode a job's arguments, result and errors in full, with sensitive values masked by the same rules as in the admin."""

from __future__ import annotations

import json
from collections.abc import Callable
from datetime import datetime
from typing import Any

from django_pgbus.management.cli.base import Document
from django_pgbus.search.masking import UNREADABLE, code_at, masked_payload
from django_pgbus.tasks.chaining.links import hides_result
from django_pgbus.tasks.masking import MASK, value_without
from django_pgbus.tasks.redaction.scrubbing import Scrubber
from django_pgbus.tasks.stats import JobDetails

Scrub = Callable[[str], str]


def read(job: JobDetails) -> tuple[Document, Scrub]:
    """Return the `arguments`, `result` and `errors` fields, and a function that masks the job's secrets in other text."""
    arguments, scrub = _arguments(job)
    result = None
    if job.result is not None:
        try:
            result = (
                MASK if arguments == MASK or hides_result(job.payload) else value_without(json.loads(job.result), scrub)
            )
        except UNREADABLE:
            result = MASK
    return {"arguments": arguments, "result": result, "errors": _errors(job.errors, scrub)}, scrub


def _arguments(job: JobDetails) -> tuple[Any, Scrub]:
    code = code_at(job.task, job.topic, job.event_id)
    if (payload := masked_payload(code, job.payload)) is not None:
        return payload.document, Scrubber(payload.secrets)
    # The payload is malformed or the code is missing. Without the code, the tracebacks are shown as stored, as in the
    # admin: the worker masked them when it stored them.
    return MASK, (lambda text: MASK) if code.sensitive else str


def _errors(stored: str | None, scrub: Scrub) -> list[Document]:
    try:
        entries = json.loads(stored or "[]")
    except UNREADABLE:
        return []
    return [
        {
            "attempt": entry["attempt"] if isinstance(entry.get("attempt"), int) else None,
            "exception": str(entry.get("exception") or ""),
            "failed_at": _time(entry.get("failed_at")),
            "traceback": scrub(str(entry.get("traceback") or "")),
        }
        for entry in reversed(entries if isinstance(entries, list) else [])
        if isinstance(entry, dict)
    ]


def _time(stored: Any) -> datetime | None:
    try:
        return datetime.fromisoformat(str(stored))
    except ValueError:
        return None
