"""
Run now: make delayed jobs, and parked jobs that are scheduled for later, due at once.

Two kinds of job get a warning. A workflow that sleeps or waits is only woken, and then waits again. A job at its last
attempt becomes a dead letter if it fails.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from django.utils.translation import gettext, ngettext_lazy
from django.utils.translation import gettext_lazy as _

from django_pgbus.operations.actions.jobs.base import Effect, JobAction, Outcome, Terms
from django_pgbus.operations.reporting import external, job_sql
from django_pgbus.operations.reporting.formatting import counted
from django_pgbus.operations.reporting.masking import Codes
from django_pgbus.storage.formats.document import options_in
from django_pgbus.storage.jobs import operations
from django_pgbus.storage.queues.stats import MAX_COUNT
from django_pgbus.workflows import stats as workflow_stats

MAX_EXAMINED_ATTEMPTS: Final = 200  # A job's limit on attempts can be in its payload, which is slow to read.

STILL_WAITING: Final = ngettext_lazy(
    "%(number)s job is a workflow that sleeps or waits. It will only check whether its wait is over; this does not "
    "shorten a sleep or replace a message.",
    "%(number)s jobs are workflows that sleep or wait. They will only check whether their waits are over; this does "
    "not shorten a sleep or replace a message.",
    "count",
)
LAST_ATTEMPT: Final = ngettext_lazy(
    "%(number)s job has only its last attempt left. If that attempt fails, the job becomes a dead letter.",
    "%(number)s jobs have only their last attempts left. Each job whose attempt fails becomes a dead letter.",
    "count",
)
NOT_DELAYED: Final = _("it is already due")
MADE_READY: Final = Effect(
    json_field="made_due",
    log_text=_("Run now."),
    message=ngettext_lazy("%(number)s job is now ready to run.", "%(number)s jobs are now ready to run.", "count"),
)
MADE_DUE: Final = Effect(
    json_field="made_due",
    log_text=_("Run now."),
    message=ngettext_lazy(
        "%(number)s job is now due. It will run when its concurrency slot or uniqueness key is free.",
        "%(number)s jobs are now due. Each will run when its concurrency slot or uniqueness key is free.",
        "count",
    ),
    level="info",
)
RECHECKED: Final = Effect(
    json_field="rechecked",
    log_text=_("Woken to check whether its wait is over."),
    message=STILL_WAITING,
    level="warning",
)
USES_LAST_ATTEMPT: Final = Effect(json_field="", log_text="", message=LAST_ATTEMPT, level="warning")


def run_now(ids: list[int], state: str, terms: Terms) -> Iterator[Outcome]:
    """Make the jobs due. Yield each effect, or reason for no change, with the ids of its jobs."""
    waiting_workflows = frozenset(workflow_stats.waiting_kinds(ids))
    # For many jobs, the confirmation has already warned of last attempts. The command asks no question about a single job,
    # so that job's warning must be in the result.
    on_last_attempt = set() if terms.bulk else _on_last_attempt(_attempts_left(ids))

    moved = operations.run_now(ids)
    yield MADE_READY, moved.in_line - waiting_workflows
    yield MADE_DUE, moved.parked - waiting_workflows
    yield RECHECKED, waiting_workflows - moved.left
    yield USES_LAST_ATTEMPT, on_last_attempt - waiting_workflows - moved.left
    yield NOT_DELAYED, moved.left


def run_now_notes(ids: Sequence[int], *, partial: bool = False) -> list[str]:
    """
    Return the confirmation's sentences on the jobs that will only wait again, and on those at their last attempt.

    `partial` means that the selection has more jobs than `ids`.
    """
    sentences = []
    waiting_workflows = workflow_stats.waiting_kinds(ids[:MAX_COUNT])
    if waiting_workflows:
        sentences.append(counted(STILL_WAITING)(len(waiting_workflows)))

    runnable_ids = [id for id in ids if id not in waiting_workflows]
    attempts_left = _attempts_left(runnable_ids)
    if on_last_attempt := _on_last_attempt(attempts_left):
        sentences.append(counted(LAST_ATTEMPT)(len(on_last_attempt)))

    has_unexamined_jobs = partial or len(runnable_ids) > MAX_EXAMINED_ATTEMPTS
    has_unknown_limit = None in attempts_left.values()
    if attempts_left and (has_unexamined_jobs or has_unknown_limit):
        sentences.append(
            gettext("Not every job's attempts could be checked. A job whose last attempt fails becomes a dead letter.")
        )
    return sentences


def _attempts_left(ids: Sequence[int]) -> dict[int, int | None]:
    """
    Return {job id: attempts left}, with None for a job whose limit on attempts is unknown.

    Only the first `MAX_EXAMINED_ATTEMPTS` jobs are read, and only those that are delayed or parked are listed.
    """
    codes = Codes()
    attempts_left: dict[int, int | None] = {}
    for job in job_sql.ATTEMPTS.rows(ids=list(ids[:MAX_EXAMINED_ATTEMPTS])):
        # The limit of a job that Celery has sent is unknown, because each call of Celery's `retry()` can name its own.
        if external.is_sent(job.constraints):
            attempts_left[job.id] = None
            continue

        code = codes.of(job.task, job.topic, job.event_id)
        # A limit that was stored with a task's job overrides the one that its code declares.
        stored_limit = options_in(job.payload_start).max_attempts if code.kind == "task" else None
        limit = stored_limit or code.max_attempts
        attempts_left[job.id] = None if limit is None else limit - job.attempts
    return attempts_left


def _on_last_attempt(attempts_left: Mapping[int, int | None]) -> set[int]:
    return {id for id, left in attempts_left.items() if left is not None and left <= 1}


RUN_NOW: Final = JobAction(
    name="run_now",
    label=_("Run now"),
    permissions=dict.fromkeys(("delayed", "parked"), "pgbus.run_job_now"),
    fields=("made_due", "rechecked"),
    question=ngettext_lazy("Run %(number)s job now?", "Run %(number)s jobs now?", "count"),
    button=ngettext_lazy("Run %(number)s job now", "Run %(number)s jobs now", "count"),
    warning=_(
        "The job will become due now and join the end of its queue. Its attempt count and history are kept. "
        "Concurrency limits still apply, so the job may have to wait for a free slot. If its queue is paused,"
        " it will wait until the queue is resumed."
    ),
    apply=run_now,
    why_not_applicable=lambda job: "" if getattr(job, "due_at", None) else NOT_DELAYED,
    notes=run_now_notes,
)
