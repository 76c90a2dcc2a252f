"""Store the copy of a finished Celery job for "Run again". It gets a new Celery id, so the first result is kept."""

from __future__ import annotations

import json
from uuid import uuid4

from django_pgbus.contrib.celery import payloads, storing
from django_pgbus.storage.jobs.outcomes import AdmissionResult, NewJob
from django_pgbus.tasks import create


def can_repeat(payload: str) -> bool:
    """Return whether a payload is a Celery message that leads to no other task. An opaque body may hide a canvas."""
    envelope = payloads.envelope(payload)
    if "embed" not in envelope or any((envelope["embed"] or {}).values()):
        return False
    # A member of a group may end a chord, and Celery's built-in tasks, such as "celery.chord_unlock", run other tasks.
    return not (envelope["headers"].get("group") or envelope["headers"]["task"].startswith("celery."))


def store(job: NewJob) -> AdmissionResult:
    """Create the job as a new call that is due at once and has all its retries."""
    document = json.loads(job.payload)
    id = str(uuid4())
    document["celery"]["headers"].update(id=id, root_id=id, parent_id=None, retries=0, eta=None, expires=None)
    document["celery"]["properties"]["correlation_id"] = id
    document["celery"]["properties"].pop("expiration", None)
    job.payload = json.dumps(document, ensure_ascii=False, separators=(",", ":"))
    return storing.store(job, id, create.RERUN)
