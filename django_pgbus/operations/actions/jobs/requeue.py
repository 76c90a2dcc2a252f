"""Requeue: take running jobs from their workers, and put them back in their queues without counting an attempt."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, Final

from django.utils.translation import gettext, ngettext_lazy
from django.utils.translation import gettext_lazy as _

from django_pgbus.operations.actions.jobs.base import Effect, JobAction, Outcome, Terms
from django_pgbus.operations.actions.jobs.cancel import CANCEL
from django_pgbus.operations.reporting.job_status import Text
from django_pgbus.storage.jobs import operations

UNREPEATABLE: Final = _(
    "it is a started Celery task without acks_late, so it may not run again; wait for it or cancel it"
)
REQUEUED: Final = Effect(
    json_field="requeued",
    log_text=_("Taken from its worker while running, and requeued."),
    message=ngettext_lazy(
        "%(number)s job was taken from its worker and requeued.",
        "%(number)s jobs were taken from their workers and requeued.",
        "count",
    ),
)


def _requeue(ids: list[int], state: str, terms: Terms) -> Iterator[Outcome]:
    # A run that began after the confirmation was shown is left alone.
    requeued_ids = frozenset(operations.requeue_running(ids, terms.asked_at))
    yield REQUEUED, requeued_ids

    unchanged_ids = set(ids) - requeued_ids
    unrepeatable_ids = operations.unrepeatable(unchanged_ids)
    yield UNREPEATABLE, unrepeatable_ids
    yield gettext("the run that you saw has ended or is being cancelled"), unchanged_ids - unrepeatable_ids


def _why_not_applicable(job: Any) -> Text:
    """Return why a running job cannot be requeued, or "" if it can."""
    if being_cancelled := CANCEL.why_not_applicable(job):
        return being_cancelled
    return UNREPEATABLE if operations.unrepeatable([job.id]) else ""


REQUEUE: Final = JobAction(
    name="hand_back",
    label=_("Requeue"),
    permissions={"running": "pgbus.hand_back_job"},
    fields=("requeued",),
    question=ngettext_lazy("Requeue %(number)s running job?", "Requeue %(number)s running jobs?", "count"),
    button=ngettext_lazy("Requeue %(number)s job", "Requeue %(number)s jobs", "count"),
    warning=_(
        "The job will be taken from its worker and requeued without counting an attempt. The result of the "
        "current run will be ignored, but that run will not stop immediately. It may overlap with the new run"
        " until the worker's next heartbeat, or longer if it cannot be interrupted, so effects outside the "
        "database may happen twice. If the job finishes before you confirm, nothing will be changed."
    ),
    apply=_requeue,
    why_not_applicable=_why_not_applicable,
    destroys=True,
)
