"""Show a published event, masked. It is stored only in its copies, the jobs that deliver it to its handlers."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from typing import Any
from uuid import UUID

from django_pgbus.events.stats import Copy
from django_pgbus.operations.reporting import job_sql
from django_pgbus.operations.reporting.masking import (
    MAX_PREVIEWED_BYTES,
    UNREADABLE,
    Codes,
    masked_event,
)
from django_pgbus.storage.formats.document import external_id_in, rerun_in
from django_pgbus.storage.jobs import stats as job_stats
from django_pgbus.tasks.masking import MASK
from django_pgbus.tasks.scrubbing import masked_key


@dataclass(frozen=True, slots=True, kw_only=True)
class ShownEvent:
    """An event's payload and headers, and the string that its publisher gave as its id, all masked."""

    document: Any = field(default=MASK, repr=False)
    external_id: str | None = None


def published_event(copies: Sequence[Copy]) -> ShownEvent:
    """
    Return an event, masking every key that any of the handlers of these jobs declares sensitive.

    Otherwise a value that one handler hides could be read through another handler's job for the same event.
    """
    job = job_stats.job(copies[0].id)
    return ShownEvent() if job is None else _shown_event(job.payload, copies, Codes())


def publishers_ids(events: Iterable[Sequence[Copy]]) -> dict[UUID, str]:
    """
    Return the ids that publishers gave to events, masked as by `published_event()`, using one query.

    Pass all jobs of each event. An event is left out if it has no such id, or if its payload is hidden or very large.
    """
    copies_by_first_id = {copies[0].id: copies for copies in events if copies}
    if not copies_by_first_id:
        return {}

    codes = Codes()
    external_ids = {}
    for job in job_sql.PAYLOADS.rows(ids=list(copies_by_first_id), max_bytes=MAX_PREVIEWED_BYTES):
        if not job.payload:  # It is too large to load.
            continue
        event = _shown_event(job.payload, copies_by_first_id[job.id], codes)
        if event.external_id:
            external_ids[job.event_id] = event.external_id
    return external_ids


def originals_of(copies: Sequence[Copy]) -> dict[int, int]:
    """Return {id of a rerun: id of the job that it repeats} for these jobs. Those with very large payloads are left out."""
    jobs = job_sql.PAYLOADS.rows(ids=[copy.id for copy in copies], max_bytes=MAX_PREVIEWED_BYTES)
    return {job.id: rerun.original for job in jobs if job.payload and (rerun := rerun_in(job.payload))}


def _shown_event(payload: str, copies: Sequence[Copy], codes: Codes) -> ShownEvent:
    """Mask an event. All of it is hidden if it is malformed, or if any handler's sensitive keys are unknown."""
    handler_names = {copy.task for copy in copies}
    handlers = [codes.of(name, copies[0].topic, copies[0].event_id) for name in handler_names]
    if not all(handler.importable for handler in handlers):
        return ShownEvent()

    sensitive_keys = tuple(key for handler in handlers for key in handler.sensitive)
    readable_keys = tuple(key for handler in handlers for key in handler.readable)
    try:
        event = masked_event(payload, sensitive_keys, readable_keys)
    except UNREADABLE:
        return ShownEvent()
    return ShownEvent(document=event.document, external_id=publishers_id(payload, event.secrets))


def publishers_id(payload: str, secrets: list[Any] | None) -> str | None:
    """Return an event's id as it was given. Like a key, it may have been built from a sensitive value."""
    if not (id := external_id_in(payload)):
        return None
    return MASK if secrets is None else masked_key(id, secrets)
