"""
Run again: enqueue a new job with a finished job's arguments.

`RERUN` is the action on one job, and `RERUN_SELECTION` the action on many. Both call `_enqueue_again()`.

The stored payload and keys are copied instead of being computed again. They may depend on the first caller's tenant or
other context, which the operator does not have. A feature whose library has its own ids defines `can_repeat(payload)` and
`store(job)` in its `rerunning` module. For the job of an event handler, see `events/reruns.py`.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import replace
from functools import partial
from typing import Any, Final, NamedTuple

from django.apps import apps
from django.db import transaction
from django.utils.translation import gettext, ngettext_lazy
from django.utils.translation import gettext_lazy as _

from django_pgbus import features
from django_pgbus.actions.base import Action, Confirmation, Data, Operator, RefusedError, Result
from django_pgbus.actions.enqueue import masking_errors
from django_pgbus.actions.jobs import Effect, HarmlessReason, JobAction, Outcome, Record, Tally, Terms
from django_pgbus.conf import database
from django_pgbus.events import reruns
from django_pgbus.events.handlers import Handler
from django_pgbus.exceptions import ConcurrencyLimitExceeded, InvalidPayload, JobNotUnique
from django_pgbus.formats import document
from django_pgbus.formats.payload import decode
from django_pgbus.jobs import operations, stats
from django_pgbus.jobs.outcomes import EXPIRED, Enqueued, NewJob
from django_pgbus.jobs.stats import JobDetails
from django_pgbus.queues import wake
from django_pgbus.queues.stats import MAX_COUNT
from django_pgbus.reporting import duplicates, external
from django_pgbus.reporting.formatting import aware
from django_pgbus.reporting.job import JobView
from django_pgbus.reporting.job_status import Text
from django_pgbus.reprs import escaped
from django_pgbus.tasks import create, redriving
from django_pgbus.tasks import reruns as task_reruns
from django_pgbus.tasks.calls import check_arguments
from django_pgbus.tasks.lookup import task_at
from django_pgbus.workflows import children

_COMPLETED_BEFORE: Final = _("The handler has completed this event before, so its effects will happen again.")
_NOT_COMPLETED: Final = _(
    "This job did not complete the event. An idempotent handler skips the new job if another job handles the event first."
)


class Rerun(Action):
    """Enqueue a copy of the finished job whose id is the query's `job`."""

    name = "rerun"
    label = _("Run again")
    permissions = ("pgbus.view_archived", "pgbus.rerun_job")
    gone = _("There is no finished job with this ID. To run a dead letter again, retry it.")

    def find(self, query: Data) -> JobDetails | None:
        """Return the finished job, or refuse one that cannot run on its own."""
        job = stats.job(query["job"]) if query["job"] else None
        if job is None or job.place != stats.DONE:
            return None
        if objection := _objection(job):
            raise RefusedError(objection)
        if latest := operations.successors([job.id]).get(job.id):
            text = gettext("This job cannot run again, because job %(id)s has continued its work.")
            raise RefusedError(text % {"id": latest})
        return job

    def is_offered(self, job: Any) -> bool:
        """Return whether a finished job's page gets the button. Following its restarts could take too long."""
        return not _objection(job) and not (job.result or "").startswith('{"restarted_as":')

    def ask(self, found: JobDetails) -> Confirmation:
        """Return the confirmation."""
        title = gettext("Run job %(id)s again?") % {"id": found.id}
        if found.event_id is not None:
            return self._ask_for_handler(found, title)
        return Confirmation(
            title=title,
            stands=f"{escaped(found.task)}({JobView(found).preview})",
            warning=_(
                "This enqueues a new job with the same arguments, so its effects will happen again. A workflow repeats "
                "all its steps. The new job belongs to no batch or parent job."
            ),
            button=self.label,
        )

    def _ask_for_handler(self, found: JobDetails, title: str) -> Confirmation:
        """Return the confirmation for the job of an event handler."""
        handler = _handler(found)
        named = {"handler": handler.stored_name, "event": found.event_id, "topic": escaped(found.topic or "")}
        is_repeat = reruns.was_completed(found, handler)
        return Confirmation(
            title=title,
            stands=gettext("Only the handler %(handler)s gets the event %(event)s on %(topic)s again.") % named,
            warning=_COMPLETED_BEFORE if is_repeat else _NOT_COMPLETED,
            button=self.label,
            # If a duplicate completes the event meanwhile, the operator has not agreed to repeat it.
            hidden=[] if is_repeat else [("not_completed", "yes")],
        )

    def carry_out(self, found: JobDetails, data: Data, log: Operator) -> Result:
        """Enqueue the new job, unless its uniqueness key or concurrency limit refuses it."""
        with masking_errors(f"run job {found.id} again"), transaction.atomic(using=database()):
            new = _enqueue_again(found, may_repeat=not data.get("not_completed"))
            named = {"id": new.id, "original": found.id, "task": new.task, "queue": new.queue}
            text = gettext("Job %(original)s was enqueued again as job %(id)s.") % named
            log(apps.get_model("pgbus", "Archived")(id=found.id, task=found.task), text)
        create.announce(new.to_announce)
        return Result(text, notes=[_COMPLETED_BEFORE] if new.repeats_event else [], document=named)


class _Copy(NamedTuple):
    """
    The job that a rerun has enqueued.

    repeats_event: whether its handler has completed the event before.
    to_announce: what the caller passes to `create.announce()` after its transaction.
    """

    id: int
    task: str
    queue: str
    repeats_event: bool = False
    to_announce: Sequence[tuple[NewJob, Enqueued]] = ()


def _enqueue_again(original: JobDetails, *, may_repeat: bool = True) -> _Copy:
    """Enqueue a copy of a finished job in the caller's transaction, or raise the error that refuses it."""
    mark = document.StoredRerun(original.id, aware(original.now).timestamp(), task_reruns.call_of(original))
    marked = replace(original, payload=document.as_rerun(original.payload, mark))
    return _call_again(marked) if original.event_id is None else _handle_again(marked, may_repeat=may_repeat)


def _call_again(original: JobDetails) -> _Copy:
    """Enqueue a finished job's task with its arguments."""
    job, library = redriving.copy_of(original), _library(original)
    outcome = library.store(job) if library else create.create([job], create.RERUN)[0]
    if not isinstance(outcome, Enqueued):
        raise outcome.error(job.task)
    return _Copy(outcome.id, job.task, job.queue, to_announce=[] if library else [(job, outcome)])


def _handle_again(original: JobDetails, *, may_repeat: bool) -> _Copy:
    """Enqueue a finished job's event for its handler."""
    handler = _handler(original)
    is_repeat = may_repeat and reruns.was_completed(original, handler)
    outcome = reruns.enqueue(original, handler, is_repeat=is_repeat)
    if outcome is None:
        raise RefusedError(_("The handler is handling this event in another job. Try again when that job has ended."))
    return _Copy(outcome.id, handler.stored_name, handler.queue, repeats_event=is_repeat)


def _handler(job: JobDetails) -> Handler:
    """Return the handler of a job that `find()` has accepted."""
    handler = reruns.handler_of(job)
    assert handler is not None
    return handler


def _library(job: JobDetails) -> Any:
    """Return the `rerunning` module of the library that sent the job, or None for a job of pgbus's own."""
    return next((module for module in features.modules("rerunning") if module.can_repeat(job.payload)), None)


def _objection(job: JobDetails) -> Text:
    """Return why the job's kind, task or arguments keep it from running again, or "" if they do not."""
    is_external = external.describe(job.payload) is not None
    if job.event_id is not None:
        return (
            ""
            if reruns.handler_of(job)
            else _("This job cannot run again, because its handler cannot be imported here.")
        )
    if job.topic is not None:
        return _("The job of a stream entry cannot run again. Append the entry again instead.")
    if document.has_chain(job.payload) or job.task.startswith("django_pgbus.") or (is_external and not _library(job)):
        return _(
            "This job cannot run again on its own, because it is or may be part of a chain, a canvas or another "
            "operation. Enqueue that work again from your code."
        )
    if (task := task_at(job.task)) is None:
        return _("This job cannot run again, because its task cannot be imported here.")
    try:
        if not is_external:
            check_arguments(task, *decode(job.payload))
    except InvalidPayload:
        return _("This job cannot run again, because its task no longer accepts its arguments.")
    return ""


RERUN: Final = Rerun()

# --- A selection of jobs ------------------------------------------------------------------------------------

NEVER_RAN: Final = HarmlessReason(_("it never ran"))
SAME_PAIR: Final = HarmlessReason(_("its handler gets the same event from another rerun"))
SAME_CALL: Final = HarmlessReason(_("another rerun makes the same call"))
CREATED_AGAIN: Final = HarmlessReason(_("the rerun of its workflow creates it again"))
BATCH_MEMBERS: Final = _(
    "Some of these jobs belong to a batch. Their copies join no batch, so they do not trigger its callbacks. If you "
    "also selected the job that created the batch, it will create a new one, and the selected members and callbacks will "
    "run twice."
)
ENQUEUED: Final = Effect(
    "enqueued",
    _("Enqueued again."),
    ngettext_lazy("%(number)s job was enqueued again.", "%(number)s jobs were enqueued again.", "count"),
)


def _leave_out(ids: Sequence[int], kept: Sequence[int], terms: Terms) -> Iterator[Outcome]:
    """Yield the finished jobs that a selection does not run again, and why."""
    restarted = operations.successors(ids)
    event_jobs: list[JobDetails] = []
    task_jobs: list[JobDetails] = []
    refusals: list[tuple[JobDetails, str]] = []
    for job in stats.finished_jobs(ids):
        if terms.bulk and not _has_run(job):
            yield NEVER_RAN, [job.id]
        elif job.ended_at and aware(job.ended_at) > aware(terms.seen):
            yield gettext("it finished after the confirmation was shown"), [job.id]
        elif job.id in restarted:
            yield gettext("a later job has continued its work"), [job.id]
        elif objection := _objection(job):
            refusals.append((job, _as_reason(objection)))
        elif job.event_id is not None:
            event_jobs.append(job)
        else:
            task_jobs.append(job)

    # A workflow also creates a child whose stored call cannot be repeated, for example because its parameters have changed.
    refused_jobs = [job for job, _reason in refusals]
    child_ids = _created_again([*task_jobs, *refused_jobs], task_jobs, kept, terms)
    yield CREATED_AGAIN, child_ids
    for job, reason in refusals:
        if job.id not in child_ids:
            yield reason, [job.id]

    task_jobs = [job for job in task_jobs if job.id not in child_ids]
    if event_jobs:
        yield SAME_PAIR, _repeated(event_jobs, reruns.pair_of, _covered_pairs(event_jobs, kept, terms))
    if task_jobs:
        yield SAME_CALL, _repeated(task_jobs, task_reruns.call_of, _covered_calls(task_jobs, kept, terms))


def _created_again(
    jobs: Sequence[JobDetails], repeatable: Sequence[JobDetails], kept: Sequence[int], terms: Terms
) -> set[int]:
    """Return the ids of the jobs with an ancestor that is in `repeatable` or `kept`, or whose call is covered already."""
    lineages = _lineages(jobs)
    if not lineages:
        return set()
    ancestors = list({ancestor.id: ancestor for lineage in lineages.values() for ancestor in lineage}.values())
    kept_ancestors = [ancestor for ancestor in ancestors if _contains(kept, ancestor.id)]
    calls = _calls([*repeatable, *kept_ancestors]) | _covered_calls(ancestors, kept, terms)
    return _descendants(lineages, calls)


def _lineages(jobs: Sequence[JobDetails]) -> dict[int, list[JobDetails]]:
    """
    Return the finished workflows above each job that has any, by the job's id. This takes two queries per level.

    A rerun has no parent of its own, so it counts as a child of the workflow that made its call first.
    """
    lineages: dict[int, list[JobDetails]] = {}
    # For each job, the call whose parent is looked up next.
    calls = {job.id: task_reruns.call_of(job) for job in jobs if job.batch_id or document.rerun_in(job.payload)}
    while calls:
        parent_ids = {child: parent for child, parent in children.parents_of_ended(calls.values()).items() if parent}
        parents = {parent.id: parent for parent in stats.finished_jobs(sorted(set(parent_ids.values())))}
        calls = {id: parent_ids[call] for id, call in calls.items() if call in parent_ids}
        for id, parent_id in calls.items():
            if parent := parents.get(parent_id):  # A dead letter is no finished job, but its own parent may be one.
                lineages.setdefault(id, []).append(parent)
                calls[id] = task_reruns.call_of(parent)
    return lineages


def _descendants(lineages: dict[int, list[JobDetails]], calls: set[int]) -> set[int]:
    """Return the ids of the jobs with an ancestor that makes one of these calls."""
    return {id for id, lineage in lineages.items() if _calls(lineage) & calls}


def _calls(jobs: Sequence[JobDetails]) -> set[int]:
    return {task_reruns.call_of(job) for job in jobs}


def _has_run(job: JobDetails) -> bool:
    """Return whether a finished job's task or handler was ever called."""
    if job.state == "succeeded" or job.errors:
        return True
    # A worker claims some jobs only to find that they are duplicates or have expired.
    if job.state == "skipped" or job.reason == EXPIRED or duplicates.was_dropped(job.reason):
        return False
    return job.attempts > 0


def _repeated(jobs: Sequence[JobDetails], work_of: Callable[[JobDetails], Any], covered: set[Any]) -> list[int]:
    """
    Return the ids of the jobs whose work is in `covered`, or is that of an earlier one of `jobs`.

    Work is covered if an earlier batch has kept a job for it, or if it has been run again since the confirmation was shown.
    In the admin, an earlier request may have done so, or the same request before its page was reloaded.
    """
    repeated = []
    for job in jobs:
        work = work_of(job)
        if work in covered:
            repeated.append(job.id)
        covered.add(work)
    return repeated


def _covered_pairs(jobs: Sequence[JobDetails], kept: Sequence[int], terms: Terms) -> set[reruns.Pair]:
    events = {job.event_id for job in jobs if job.event_id}
    covered = reruns.pairs_rerun_since(events, aware(terms.seen))
    if kept:
        covered |= reruns.finished_pairs(events, partial(_contains, kept))
    return covered


def _covered_calls(jobs: Sequence[JobDetails], kept: Sequence[int], terms: Terms) -> set[int]:
    covered = task_reruns.calls_rerun_since(jobs, aware(terms.seen), terms.last_id)
    return covered | task_reruns.calls_made_by(kept, jobs)


def _contains(ascending: Sequence[int], id: int) -> bool:
    index = bisect_left(ascending, id)
    return index < len(ascending) and ascending[index] == id


def _as_reason(sentence: Text) -> str:
    """Return a refusal without its full stop, because a reason is quoted at the end of another sentence."""
    return str(sentence).removesuffix(".")


def _enqueue_selected(original: JobDetails) -> _Copy:
    """Enqueue a copy. A refusal speaks of this job only, because the selection's other jobs are enqueued."""
    try:
        return _enqueue_again(original)
    except JobNotUnique:
        raise RefusedError(_("another job holds its uniqueness key")) from None
    except ConcurrencyLimitExceeded:
        raise RefusedError(_("its concurrency limit is reached")) from None


def _rerun(ids: list[int], state: str, terms: Terms) -> Iterator[Outcome]:
    [id] = ids
    if not (found := stats.finished_jobs(ids)):  # It was purged a moment ago.
        yield gettext("it was not found"), ids
        return
    try:
        with masking_errors(f"run job {id} again"), transaction.atomic(using=database()):
            new = _enqueue_selected(found[0])
    except RefusedError as refusal:
        yield _as_reason(str(refusal)), ids
    else:
        wake.once_committed(partial(create.announce, new.to_announce))
        yield ENQUEUED, ids


def _batch_notes(ids: Sequence[int], *, partial: bool = False) -> list[str]:
    """Warn of the members of ordinary batches. They are never left out, because a batch does not record who created it."""
    parents = children.parents_of_ended(ids[:MAX_COUNT])
    return [str(BATCH_MEMBERS)] if None in parents.values() else []


def take_back_children(tally: Tally) -> list[int]:
    """
    Remove the children that a preview has left out from its tally, and return their ids.

    The caller passes them to `carry_out()` too, which enqueues them after all if their workflow is refused.
    """
    ids = [id for id, reason in tally.unchanged.items() if reason == str(CREATED_AGAIN)]
    for id in ids:
        del tally.unchanged[id]
    tally.harmless -= len(ids)
    return ids


class RerunSelection(JobAction):
    """Enqueue copies of the selected finished jobs."""

    def carry_out(self, ids: Collection[int], terms: Terms, tally: Tally, record: Record | None = None) -> None:
        """Enqueue workflows before deciding on their children, because a key or a limit may still refuse a workflow."""
        jobs = stats.finished_jobs(list(ids))
        lineages = _lineages(jobs)
        remaining_ids = set(ids)
        while remaining_ids:
            remaining_calls = _calls([job for job in jobs if job.id in remaining_ids])
            child_ids = _descendants(lineages, remaining_calls) & remaining_ids
            super().carry_out(remaining_ids - child_ids, terms, tally, record)
            remaining_ids = child_ids


RERUN_SELECTION: Final = RerunSelection(
    name=RERUN.name,
    label=RERUN.label,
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
    leave_out=_leave_out,
    oldest_first=True,
    # A rerun locks an event claim or a key. Holding those of many jobs, in the order of their ids, could deadlock a worker.
    one_by_one=True,
)
