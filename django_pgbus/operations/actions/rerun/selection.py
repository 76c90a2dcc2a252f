"""Run a selection of finished jobs again, each as a new job with the same arguments."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from functools import partial
from typing import Final

from django.db import transaction
from django.utils.translation import gettext, ngettext_lazy
from django.utils.translation import gettext_lazy as _

from django_pgbus.conf import database
from django_pgbus.exceptions import ConcurrencyLimitExceeded, JobNotUnique
from django_pgbus.operations.actions.base import RefusedError
from django_pgbus.operations.actions.enqueue import errors_as_refusals
from django_pgbus.operations.actions.jobs import Effect, JobAction, Outcome, Record, Tally, Terms
from django_pgbus.operations.actions.rerun import one_job
from django_pgbus.operations.actions.rerun.ancestors import calls_of, descendant_ids, finished_ancestors
from django_pgbus.operations.actions.rerun.leaving_out import CREATED_AGAIN, as_reason, leave_out
from django_pgbus.storage.jobs import stats
from django_pgbus.storage.jobs.stats import JobDetails
from django_pgbus.storage.queues import wake
from django_pgbus.storage.queues.stats import MAX_COUNT
from django_pgbus.tasks import create
from django_pgbus.workflows import children

BATCH_MEMBERS: Final = _(
    "Some of these jobs belong to a batch. Their copies join no batch, so they do not trigger its callbacks."
)
ENQUEUED: Final = Effect(
    json_field="enqueued",
    log_text=_("Enqueued again."),
    message=ngettext_lazy("%(number)s job was enqueued again.", "%(number)s jobs were enqueued again.", "count"),
)


def _enqueue_selected(original: JobDetails) -> one_job.Copy:
    """
    Enqueue a copy, or raise RefusedError with a reason about this job.

    `errors_as_refusals()` would say "No job was enqueued", which is wrong when the selection's other jobs are enqueued.
    """
    try:
        return one_job.enqueue_again(original)
    except JobNotUnique:
        raise RefusedError(_("another job holds its uniqueness key")) from None
    except ConcurrencyLimitExceeded:
        raise RefusedError(_("its concurrency limit is reached")) from None


def _rerun(ids: list[int], state: str, terms: Terms) -> Iterator[Outcome]:
    """Enqueue a copy of one job, and yield the effect or the reason for its refusal."""
    [id] = ids  # The action is `one_job_per_transaction`.
    jobs = stats.finished_jobs(ids)
    if not jobs:  # It was purged a moment ago.
        yield gettext("it was not found"), ids
        return
    try:
        with errors_as_refusals(f"run job {id} again"), transaction.atomic(using=database()):
            copy = _enqueue_selected(jobs[0])
    except RefusedError as refusal:
        yield as_reason(str(refusal)), ids
    else:
        wake.once_committed(partial(create.announce, copy.to_announce))
        yield ENQUEUED, ids


def _batch_notes(ids: Sequence[int], *, partial: bool = False) -> list[str]:
    """
    Return a warning for the confirmation if some of the jobs are in a batch that no workflow has created.

    `partial` is unused, but every action's `notes` function is called with it.
    """
    parent_by_member = children.parents_of_ended(ids[:MAX_COUNT])
    has_ordinary_batch = None in parent_by_member.values()
    return [str(BATCH_MEMBERS)] if has_ordinary_batch else []


def take_back_children(tally: Tally) -> list[int]:
    """
    Remove from a preview's tally the children that were left out because their workflow runs again. Return their ids.

    The preview cannot know whether a uniqueness key or a limit will refuse that workflow. So the caller passes these ids to
    `carry_out()` too, which decides again, and enqueues a child itself if its workflow is refused.
    """
    ids = [id for id, reason in tally.unchanged.items() if reason == str(CREATED_AGAIN)]
    for id in ids:
        del tally.unchanged[id]
    tally.harmless_count -= len(ids)  # They were counted among the unchanged jobs that are no failure.
    return ids


class RerunSelection(JobAction):
    """Enqueue copies of the selected finished jobs."""

    def carry_out(self, ids: Collection[int], terms: Terms, tally: Tally, record: Record | None = None) -> None:
        """Enqueue parents before deciding on their children, because a key or a limit may still refuse a parent."""
        jobs = stats.finished_jobs(list(ids))
        ancestors_by_job = finished_ancestors(jobs)
        # Each round takes the jobs that have no ancestor among the remaining ones. A later round then leaves out the
        # children whose workflow was enqueued, and enqueues the others.
        remaining_ids = set(ids)
        while remaining_ids:
            remaining_calls = calls_of([job for job in jobs if job.id in remaining_ids])
            child_ids = descendant_ids(ancestors_by_job, remaining_calls) & remaining_ids
            super().carry_out(remaining_ids - child_ids, terms, tally, record)
            remaining_ids = child_ids


RERUN_SELECTION: Final = RerunSelection(
    name=one_job.RERUN.name,
    label=one_job.RERUN.label,
    permissions=dict.fromkeys(("succeeded", "discarded", "skipped"), "pgbus.rerun_job"),
    fields=("enqueued",),
    question=ngettext_lazy("Run %(number)s job again?", "Run %(number)s jobs again?", "count"),
    button=ngettext_lazy("Run %(number)s job again", "Run %(number)s jobs again", "count"),
    warning=_(
        "Each job is enqueued as a new job with the same arguments, so its effects will happen again. A workflow repeats "
        "all its steps. A handler gets each event once, even if several of its jobs are selected. Jobs that never ran "
        "are left out."
    ),
    apply=_rerun,
    notes=_batch_notes,
    leave_out=leave_out,
    oldest_first=True,
    # A rerun locks an event claim or a key. Holding those of many jobs, in the order of their ids, could deadlock a worker.
    one_job_per_transaction=True,
)
