"""
Decide which jobs of a selection are not run again, so that no work is enqueued twice.

Two jobs of a task do the same work if one is a rerun of the other, or both are reruns of a third. They then make the same
call, which is known by the first job's id. Two jobs of handlers do the same work if they have the same pair of an event
and a handler.

A selection is read in batches, and `kept` has the ascending ids that earlier batches will run again. Work is covered if a
kept job does it, or if it has been run again since the confirmation was shown. In the admin, an earlier request may have
done so, or the same request before its page was reloaded.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from itertools import chain
from typing import Any, Final

from django.utils.translation import gettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.events import reruns
from django_pgbus.operations.actions.jobs import HarmlessReason, Outcome, Terms
from django_pgbus.operations.actions.rerun.ancestors import calls_of, descendant_ids, finished_ancestors
from django_pgbus.operations.actions.rerun.one_job import has_run, why_not_repeatable
from django_pgbus.operations.reporting import duplicates
from django_pgbus.operations.reporting.job_status import Text
from django_pgbus.storage.jobs import operations, stats
from django_pgbus.storage.jobs.stats import JobDetails
from django_pgbus.tasks import reruns as task_reruns
from django_pgbus.utils.timezones import aware

NEVER_RAN: Final = HarmlessReason(_("it never ran"))
SUPERSEDED: Final = HarmlessReason(_("a newer call has superseded it"))
SAME_PAIR: Final = HarmlessReason(_("its handler gets the same event from another rerun"))
SAME_CALL: Final = HarmlessReason(_("another rerun makes the same call"))
CREATED_AGAIN: Final = HarmlessReason(_("the rerun of its workflow or of its batch's creator creates it again"))


def leave_out(ids: Sequence[int], kept: Sequence[int], terms: Terms) -> Iterator[Outcome]:
    """Yield each reason for not running jobs again, with the ids of those jobs in this batch of a selection."""
    successor_by_id = operations.successors(ids)  # for the jobs that have called `restart()`
    event_jobs: list[JobDetails] = []
    task_jobs: list[JobDetails] = []
    refused_jobs: list[JobDetails] = []
    refusal_by_id: dict[int, str] = {}
    for job in stats.finished_jobs(ids):
        # A selection may include jobs that never ran, such as cancelled or expired ones, and must not start them. An
        # operator who chose such a job on purpose may run it.
        if terms.bulk and not has_run(job):
            yield NEVER_RAN, [job.id]
        elif terms.bulk and duplicates.was_replaced(job.reason):  # It has failed before, or has inherited errors.
            yield SUPERSEDED, [job.id]
        elif job.ended_at and aware(job.ended_at) > aware(terms.asked_at):
            yield gettext("it finished after the confirmation was shown"), [job.id]
        elif job.id in successor_by_id:
            yield gettext("a later job has continued its work"), [job.id]
        elif objection := why_not_repeatable(job):
            refused_jobs.append(job)
            refusal_by_id[job.id] = as_reason(objection)
        elif job.event_id is not None:
            event_jobs.append(job)
        else:
            task_jobs.append(job)

    # Check the refused jobs too. A child may be refused because its task's parameters have changed, but if its workflow runs
    # again, that creates a new child. No work is then missing, so report this instead of the refusal.
    child_ids = _created_again(
        [*task_jobs, *refused_jobs], repeatable=[*task_jobs, *event_jobs], kept=kept, terms=terms
    )
    yield CREATED_AGAIN, child_ids
    for id, refusal in refusal_by_id.items():
        if id not in child_ids:
            yield refusal, [id]

    if event_jobs:
        covered_pairs = _covered_pairs(event_jobs, kept, terms)
        yield SAME_PAIR, _duplicate_ids(event_jobs, reruns.pair_of, covered_pairs)
    task_jobs = [job for job in task_jobs if job.id not in child_ids]
    if task_jobs:
        covered_calls = _covered_calls(task_jobs, kept, terms)
        yield SAME_CALL, _duplicate_ids(task_jobs, task_reruns.call_of, covered_calls)


def _created_again(
    jobs: Sequence[JobDetails], repeatable: Sequence[JobDetails], kept: Sequence[int], terms: Terms
) -> set[int]:
    """
    Return the ids of those `jobs` that the rerun of an ancestor creates again.

    `repeatable` are the jobs of this batch that nothing keeps from running again. An ancestor runs again if it is one of
    them, if an earlier batch has `kept` it, or if its call is covered.
    """
    ancestors_by_job = finished_ancestors(jobs)
    if not ancestors_by_job:
        return set()

    ancestor_by_id = {ancestor.id: ancestor for ancestor in chain.from_iterable(ancestors_by_job.values())}
    ancestors = list(ancestor_by_id.values())
    kept_ancestors = [ancestor for ancestor in ancestors if _contains(kept, ancestor.id)]
    repeated_calls = calls_of([*repeatable, *kept_ancestors]) | _covered_calls(ancestors, kept, terms)
    return descendant_ids(ancestors_by_job, repeated_calls)


def _duplicate_ids(jobs: Sequence[JobDetails], work_of: Callable[[JobDetails], Any], covered: set[Any]) -> list[int]:
    """
    Return the ids of the jobs whose work is in `covered` already. `work_of` returns a job's call or its pair.

    Each job's work is added to `covered`, so of several jobs with the same work only the first runs again.
    """
    ids = []
    for job in jobs:
        work = work_of(job)
        if work in covered:
            ids.append(job.id)
        covered.add(work)
    return ids


def _covered_pairs(jobs: Sequence[JobDetails], kept: Sequence[int], terms: Terms) -> set[reruns.Pair]:
    """Return the pairs of these jobs' events that were rerun since the confirmation, or that a kept job delivers."""
    events = {job.event_id for job in jobs if job.event_id}
    covered = reruns.pairs_rerun_since(events, aware(terms.asked_at))
    if kept:
        covered |= reruns.finished_pairs(events, is_wanted=partial(_contains, kept))
    return covered


def _covered_calls(jobs: Sequence[JobDetails], kept: Sequence[int], terms: Terms) -> set[int]:
    """Return those calls of the jobs that were rerun since the confirmation, or that a kept job makes too."""
    rerun_calls = task_reruns.calls_rerun_since(jobs, aware(terms.asked_at), terms.last_id)
    return rerun_calls | task_reruns.calls_made_by(kept, jobs)


def _contains(ascending: Sequence[int], id: int) -> bool:
    """Return `id in ascending` by binary search, because a selection can be very long."""
    index = bisect_left(ascending, id)
    return index < len(ascending) and ascending[index] == id


def as_reason(sentence: Text) -> str:
    """Return a refusal without its full stop, because a reason is quoted at the end of another sentence."""
    return str(sentence).removesuffix(".")
