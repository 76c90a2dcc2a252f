"""Show Celery jobs to operators, and find them by their Celery id."""

from __future__ import annotations

from django_pgbus.conf import get_settings
from django_pgbus.contrib.celery import canvases, payloads, results, sql
from django_pgbus.jobs.document import options_in
from django_pgbus.reporting.external import External

follow = results.follow
canvas_jobs = canvases.jobs_of


def describe(payload: str) -> External | None:
    """Return a job's Celery id. Celery's reprs replace arguments that are opaque, or that the sender has hidden."""
    if ',"celery":{"' not in payload:
        return None
    try:
        kept = payloads.envelope(payload)
        id = payloads.id_text(kept["headers"]["id"])
        reprs = {name: kept["headers"].get(name) for name in ("argsrepr", "kwargsrepr")}
    except (LookupError, TypeError, ValueError, RecursionError):
        return None
    return External(id, reprs if "body" in kept or options_in(payload).sensitive else None, canvases.ids_in(payload))


def find_jobs(id: str, limit: int) -> list[int]:
    """Return the ids of the jobs with this Celery id, newest first."""
    return [row.job_id for row in sql.JOBS.rows(task_ids=[id], limit=limit)] if get_settings().CELERY_APP else []
