"""Store a Celery task message as a job."""

from __future__ import annotations

import re
from collections.abc import Callable
from contextvars import ContextVar
from datetime import datetime, timedelta
from typing import Any, Final

from celery.utils.time import maybe_make_aware

from django_pgbus.conf import get_settings
from django_pgbus.contrib.celery import FEATURE, payloads, sql
from django_pgbus.jobs import create
from django_pgbus.jobs.constraints import Constraints
from django_pgbus.jobs.document import with_job_options
from django_pgbus.jobs.outcomes import AdmissionResult, NewJob
from django_pgbus.tasks.compat import TASK_MAX_PRIORITY
from django_pgbus.tasks.policy import checked_queue

REQUIRED: Final = Constraints(requires=frozenset({FEATURE}))
# A function that is offered each job and its Celery headers before the job is stored. It returns True to take the job.
intercept: Final[ContextVar[Callable[[NewJob, dict[str, Any]], bool] | None]] = ContextVar("pgbus_celery", default=None)


def queue_name(name: str) -> str:
    """Return the pgbus queue of a Celery queue. Reserved characters are escaped as in a URL: "a:b" becomes "a%3Ab"."""
    return checked_queue(re.sub(r"[*,;:!%]|^[@ ]| $", lambda found: f"%{ord(found[0]):02X}", name))


def new_job(queue: str, message: dict[str, Any]) -> NewJob:
    """Describe the job of a message for a Celery queue. Runs no SQL."""
    headers = message["headers"]
    return NewJob(
        task=headers["task"],
        payload=_expiring(payloads.encode(message), headers.get("expires")),
        queue=queue_name(queue),
        priority=min(max(int(message["properties"].get("priority") or 0), 0), TASK_MAX_PRIORITY),
        due=create.stored_due(datetime.fromisoformat(headers["eta"])) if headers.get("eta") else None,
        constraints=REQUIRED,
    )


def _expiring(payload: str, expires: str | None) -> str:
    """Return a payload whose job expires at this time. The options count from `due_at`, so a retry keeps the deadline."""
    if not expires:
        return payload
    return with_job_options(payload, due_at=maybe_make_aware(datetime.fromisoformat(expires)).timestamp(), expires=1e-6)


def send(queue: str, message: dict[str, Any]) -> None:
    """Store a message as a job in the caller's transaction."""
    job, headers = new_job(queue, message), message["headers"]
    if (take := intercept.get()) is None or not take(job, headers):
        store(job, str(headers["id"]))


def store(job: NewJob, task_id: str, source: create.Source = create.ENQUEUE) -> AdmissionResult:
    """Create a job from `new_job()` under its Celery id, and set `job.id`."""
    keep = timedelta(seconds=get_settings().ARCHIVE_RETENTION, hours=1)
    [(job.id,)] = sql.REGISTER.tuples(task_id=task_id, keep=keep)
    return create.create([job], source)[0]
