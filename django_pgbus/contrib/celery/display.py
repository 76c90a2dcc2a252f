"""
Show Celery jobs to operators, and find them by their Celery id.

A job's envelope is its stored Celery message, without the arguments. It has either "embed", with the tasks that follow in
its canvas, or an opaque "body", such as a pickle, which only a worker may decode.
"""

from __future__ import annotations

import json
from typing import Any

from celery import states
from django.db import Error, transaction
from django.utils.translation import gettext

from django_pgbus.conf import database, get_settings
from django_pgbus.contrib.celery import FEATURE, canvases, payloads, results, sql
from django_pgbus.contrib.celery.lookup import configured_app
from django_pgbus.operations.reporting.external import External, Result
from django_pgbus.operations.reporting.masking import code_at
from django_pgbus.storage.formats.document import options_in
from django_pgbus.storage.jobs.constraints import parse_or_empty
from django_pgbus.tasks.masking import MASK

follow = results.follow
canvas_jobs = canvases.jobs_of


def describe(payload: str) -> External | None:
    """Return a job's Celery id. Celery's reprs replace arguments that are opaque, or that the sender has hidden."""
    if ',"celery":{"' not in payload:  # This spares the jobs of other kinds the parsing.
        return None
    try:
        envelope = payloads.envelope(payload)
        id = payloads.id_text(envelope["headers"]["id"])
        reprs = {name: envelope["headers"].get(name) for name in ("argsrepr", "kwargsrepr")}
    except (LookupError, TypeError, ValueError, RecursionError):
        return None
    shows_reprs = "body" in envelope or options_in(payload).sensitive
    return External(id, reprs if shows_reprs else None, canvases.ids_in(payload))


def is_sent(constraints: str | None) -> bool:
    """Return whether the job with these stored constraints is a Celery task's."""
    return FEATURE in parse_or_empty(constraints).requires


def find_jobs(id: str, limit: int) -> list[int]:
    """Return the ids of the jobs with this Celery id, newest first."""
    return [row.job_id for row in sql.JOBS.rows(task_ids=[id], limit=limit)] if get_settings().CELERY_APP else []


def result_of(job: Any) -> Result | None:
    """Return a finished Celery job's result from the backend, or None if the job has its own."""
    # A Celery job stores one of these two placeholders. A converted task's job stores its real result.
    if job.result not in {"null", sql.REPLACED} or (external := describe(job.payload)) is None:
        return None
    # The backend keeps one result for each Celery id. If a newer job has reused the id, the result may contain that job's
    # secrets, which this job cannot mask.
    if newer_job_ids := [id for id in find_jobs(external.id, 1) if id > job.id]:
        return Result(
            None, gettext("Job %(id)s has taken over this job's Celery ID and result.") % {"id": newer_job_ids[0]}
        )
    if (state_and_value := _read_backend(external.id)) is None:
        return Result(None, gettext("Celery's result backend is unavailable."))
    state, value = state_and_value
    if state != states.SUCCESS:
        return Result(None, gettext("Celery has no result for this job: it was not stored, or it has expired."))
    try:
        return Result(json.dumps(MASK if _hides_result(job) else value, default=str))
    except canvases.MALFORMED:  # An unreadable canvas may have secrets.
        return Result(json.dumps(MASK))


def _read_backend(id: str) -> tuple[str, Any] | None:
    if not get_settings().CELERY_APP:
        return None
    try:
        with transaction.atomic(using=database()):  # A query of the backend that fails must not break the page.
            state_and_value = results.Source(configured_app()).stored(id)
            # `stored()` catches the backend's errors and returns None, so `atomic()` would not roll back by itself.
            transaction.set_rollback(state_and_value is None, using=database())
    except Error:
        return None
    return state_and_value


def _hides_result(job: Any) -> bool:
    """Return whether the job has secrets that only a worker can decode, or passes its result to a task that has secrets."""
    envelope = payloads.envelope(job.payload)
    if "body" in envelope:
        # "canvas" is set if the job is part of one. The body hides which tasks follow, so assume that they have secrets.
        return bool(
            options_in(job.payload).sensitive or code_at(job.task, None, None).sensitive or envelope.get("canvas")
        )
    embed = envelope["embed"]
    next_link = (embed.get("chain") or [])[-1:]  # A chain is stored reversed.
    return _gives_result_to_secret_task([next_link, embed.get("chord"), embed.get("callbacks")])


def _gives_result_to_secret_task(part: Any) -> bool:
    """
    Return whether a task in this part of a canvas gets the result as an argument, and has arguments that must be hidden.

    `part` is None, a list of parts, or a signature: the dict that describes one task, chain, group or chord.
    """
    if not isinstance(part, dict):
        return any(map(_gives_result_to_secret_task, part or ()))
    if part.get("subtask_type"):  # A chain or a group has its members in "tasks", and a chord in "header".
        return _gives_result_to_secret_task([part["kwargs"].get(name) for name in ("tasks", "header")])
    # A sender hides arguments with `argsrepr`, and a task with its option `sensitive`.
    hides_arguments = part["options"].get("argsrepr") or code_at(part["task"], None, None).sensitive
    return bool(hides_arguments) and not part.get("immutable")  # An immutable signature is not given the result.
