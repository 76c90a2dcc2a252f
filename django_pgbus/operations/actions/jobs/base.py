"""
What all actions on a selection of jobs share.

A `JobAction` checks each job against the `Terms` that the operator confirmed, because jobs change while the operator reads
the question. It changes those that still qualify, and counts what happened to each in a `Tally`.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import partial
from typing import Any, Final

from django.db import transaction
from django.utils.translation import gettext, ngettext, ngettext_lazy

from django_pgbus.conf import database
from django_pgbus.limits.concurrency_stats import parked_among
from django_pgbus.operations.reporting import formatting
from django_pgbus.operations.reporting.filters import JobFilter
from django_pgbus.operations.reporting.job_status import Text
from django_pgbus.operations.reporting.scan import Scan
from django_pgbus.operations.reporting.search import MAX_COUNTED
from django_pgbus.storage.jobs import stats
from django_pgbus.storage.jobs.stats import ListedJob
from django_pgbus.storage.postgres import retrying
from django_pgbus.storage.postgres.values import in_pages
from django_pgbus.storage.queues.stats import Count
from django_pgbus.tasks.lookup import task_at
from django_pgbus.utils.timezones import aware

JOBS_PER_READ: Final = 500
LEFT_OUT: Final = ngettext_lazy(
    "%(number)s job is left out: %(reason)s.",
    "%(number)s jobs are left out, each for this reason: %(reason)s.",
    "count",
)


@dataclass(frozen=True, slots=True, eq=False)
class Effect:
    """
    One thing that an action can do to a job.

    json_field: the count in the command's JSON to which these jobs are added, such as "requeued".
    log_text: the text of each job's entry in the admin log.
    level: the style in which the admin shows `message`.

    An effect with an empty `json_field` and `log_text` only adds a message about jobs that another effect counts, such as
    "2 retried jobs were already counted as failed by a batch."
    """

    json_field: str
    log_text: Text
    message: Any  # A lazy plural for `counted()`, such as "3 jobs were cancelled."
    level: str = "success"


@dataclass(frozen=True, slots=True, eq=False)
class HarmlessReason:
    """A reason for leaving a job out that does not count as a failure, such as "another rerun makes the same call"."""

    text: Text

    def __str__(self) -> str:
        return str(self.text)


# A pair such as `(CANCELLED, {4, 7})` or `("it has already ended", {9})`: what happened to the jobs with these ids, or
# why they were left unchanged.
Outcome = tuple[Effect | HarmlessReason | Text, Collection[int]]
# Writes an admin log entry with this text for each of these jobs.
Record = Callable[[Sequence[ListedJob], str], None]


@dataclass(slots=True)
class Tally:
    """The result of an action: the number of jobs for each effect, and for each unchanged job the reason."""

    effects: defaultdict[Effect, int] = field(default_factory=lambda: defaultdict(int))
    unchanged: dict[int, str] = field(default_factory=dict)
    harmless_count: int = 0

    def add(self, outcomes: Iterable[Outcome]) -> None:
        """Count the outcomes of one transaction."""
        for effect_or_reason, ids in outcomes:
            if isinstance(effect_or_reason, Effect):
                if ids:  # An effect without jobs would be reported as "0 jobs were ...".
                    self.effects[effect_or_reason] += len(ids)
            else:
                self.unchanged |= dict.fromkeys(sorted(ids), str(effect_or_reason))
                if isinstance(effect_or_reason, HarmlessReason):
                    self.harmless_count += len(ids)

    def count(self, *fields: str) -> int:
        """Return the number of jobs with an effect that one of these JSON fields counts."""
        return sum(number for effect, number in self.effects.items() if effect.json_field in fields)

    def reasons(self) -> Counter[str]:
        """Return counts such as {"it has already ended": 3}, for `left_out()`."""
        return Counter(self.unchanged.values())


@dataclass(frozen=True, slots=True, kw_only=True)
class Terms:
    """
    What the operator confirmed.

    states: a job in another state is left unchanged.
    asked_at: when the confirmation was shown. Jobs that died and runs that began later are left unchanged.
    last_id: the highest id of a job just before `asked_at`, or 0. It shortens the search for the reruns since then.
    bulk: False if the operator chose each job on purpose, as with the button on a job's own page.
    places: the tables that the operator may view. The result says nothing about jobs in the others.
    """

    states: Collection[str]
    asked_at: datetime
    last_id: int = 0
    bulk: bool = True
    places: Sequence[str] = stats.PLACES


@dataclass(frozen=True, slots=True, kw_only=True, eq=False)
class JobAction:
    """
    An action on jobs.

    permissions: the states that it can change, and the permission that the admin requires for each.
    fields: the counts that the command's JSON has, such as "requeued".
    question, button: lazy plurals for `counted()`.
    apply: takes ids, the state of one of those jobs and the terms, changes the jobs, and yields the outcomes. Either all
        of the jobs are dead letters or none is.
    why_not_applicable: takes a job or a model's row, and returns "" if the action applies to it.
    notes: returns what else the confirmation must say about these jobs. `partial` means that there are more.
    destroys: whether work is lost or interrupted, which calls for more warnings and checks.
    oldest_first: needed where the jobs of an ordered key would otherwise change places.
    leave_out: passes over jobs because of other jobs in the selection, as "Run again" does to avoid duplicates. It takes
        a batch of ids and the ids that earlier batches have accepted, both ascending, and yields reasons with their ids.
    """

    name: str
    label: Text
    permissions: Mapping[str, str]
    fields: tuple[str, ...]
    question: Any
    button: Any
    warning: Text
    apply: Callable[[list[int], str, Terms], Iterable[Outcome]]
    why_not_applicable: Callable[[Any], Text] = lambda job: ""
    notes: Callable[..., list[str]] = lambda ids, partial=False: []
    destroys: bool = False
    oldest_first: bool = False
    leave_out: Callable[[Sequence[int], Sequence[int], Terms], Iterable[Outcome]] | None = None
    one_job_per_transaction: bool = False

    def applicable(self, ids: Iterable[int], terms: Terms, tally: Tally) -> list[int]:
        """Return the ids of the jobs to which the action applies, in ascending order, and tally the others as unchanged."""
        ascending = sorted(ids)
        accepted_ids: list[int] = []
        for batch in in_pages(ascending, JOBS_PER_READ):
            accepted_ids += sorted(job.id for job in self.select(batch, terms, tally, kept=accepted_ids))
        return accepted_ids

    def select(self, ids: Collection[int], terms: Terms, tally: Tally, kept: Sequence[int] = ()) -> list[ListedJob]:
        """
        Return those of the jobs to which the action applies now, and record the others as unchanged.

        A long selection is checked in batches. `kept` has the ids of the jobs that this returned for the earlier batches.
        """
        job_by_id = {job.id: job for job in stats.jobs(list(ids), terms.places)}
        for id in sorted(ids):
            if reason := self._reason_to_skip(job_by_id.get(id), terms):
                tally.unchanged[id] = str(reason)
        if self.leave_out:
            candidate_ids = sorted(id for id in job_by_id if id not in tally.unchanged)
            tally.add(self.leave_out(candidate_ids, kept, terms))
        return [job for job in job_by_id.values() if job.id not in tally.unchanged]

    def _reason_to_skip(self, job: ListedJob | None, terms: Terms) -> Text:
        """Return why the job is no longer what the operator confirmed, or why the action does not apply, or ""."""
        if job is None:
            return gettext("it was not found")
        if job.state not in terms.states:
            return gettext("its state is %(state)s") % {"state": job.state}
        if job.state == "dead" and job.since and aware(job.since) > aware(terms.asked_at):
            return gettext("it failed again after the confirmation was shown")
        # A debounced job takes over the arguments of each later call. Cancelling it as one of many would drop a call that
        # the operator has never seen. A job that the operator chose on purpose is cancelled anyway.
        if self.destroys and terms.bulk and _has_later_call(job, terms.asked_at):
            return gettext("it was enqueued again after the confirmation was shown")
        return self.why_not_applicable(job)

    def parked_notes(self, ids: Sequence[int], terms: Terms, larger_selection: JobFilter | None = None) -> list[str]:
        """
        Return a sentence on how many parked jobs would be lost, or [] if the action loses none.

        If `ids` are only the first matches of a filter, pass that filter as `larger_selection`.
        """
        if not (self.destroys and "parked" in terms.states):
            return []
        parked = _count_parked(ids, larger_selection)
        if not parked:
            return []
        if not parked.number:  # The count is "0 or more": counting stopped before it found any.
            return [gettext("The jobs that were not counted may include parked jobs.")]
        text = ngettext("This includes %(number)s parked job.", "This includes %(number)s parked jobs.", parked.number)
        return [text % {"number": formatting.count(parked)}]

    def carry_out(self, ids: Collection[int], terms: Terms, tally: Tally, record: Record | None = None) -> None:
        """
        Change a batch of jobs, and add the outcomes to `tally`.

        `record` writes the admin's log entries. It is called inside each transaction, so the log always matches the changes.
        """
        for jobs in self._split_into_transactions(self.select(ids, terms, tally)):
            outcomes = retrying(partial(self._change_and_record, jobs, terms, record))
            tally.add(outcomes)

    def _change_and_record(self, jobs: list[ListedJob], terms: Terms, record: Record | None) -> list[Outcome]:
        with transaction.atomic(using=database()):
            ids = sorted(job.id for job in jobs)
            # The jobs are all dead letters or none is, and `apply` only needs to know which. So the first state will do.
            outcomes = list(self.apply(ids, jobs[0].state, terms))
            if record:
                _record_effects(jobs, outcomes, record)
            return outcomes

    def _split_into_transactions(self, jobs: Sequence[ListedJob]) -> list[list[ListedJob]]:
        """Return the jobs in groups that can each be changed in one transaction."""
        if self.one_job_per_transaction:
            return [[job] for job in sorted(jobs, key=lambda job: job.id)]
        # Dead letters get their own transaction. Changing both kinds in one would lock the tables out of their fixed
        # order, which can deadlock.
        dead_letters = [job for job in jobs if job.state == "dead"]
        other_jobs = [job for job in jobs if job.state != "dead"]
        return [group for group in (dead_letters, other_jobs) if group]


def _record_effects(jobs: Sequence[ListedJob], outcomes: Iterable[Outcome], record: Record) -> None:
    """Log each effect that has a log text against the jobs that it has changed."""
    for effect, changed_ids in outcomes:
        if not (changed_ids and isinstance(effect, Effect) and effect.log_text):
            continue
        if len(jobs) == 1:
            # Do not compare ids here. Cancelling a job that has called `restart()` cancels the job that continues it, so
            # `changed_ids` has that job's id. The entry still belongs to the job that the operator chose.
            record(jobs, str(effect.log_text))
        else:
            record([job for job in jobs if job.id in changed_ids], str(effect.log_text))


def _has_later_call(job: ListedJob, seen: datetime) -> bool:
    """Return whether a debounced call was merged into a job after `seen`, even if the job has become due since."""
    if aware(job.enqueued_at) <= aware(seen):
        return False
    # A merged call renews `enqueued_at`, but that alone is no proof. The job that continues a workflow after `restart()`
    # is newer too, and it stands for the job that the operator confirmed. So also check that the job is debounced.
    return job.reason == "debounced" or getattr(task_at(job.task), "debounce", None) is not None


def _count_parked(ids: Sequence[int], larger_selection: JobFilter | None) -> Count:
    """Count the parked jobs among `ids` or, if those are only its first matches, in `larger_selection`."""
    if larger_selection is None:
        return parked_among(ids)
    if len(larger_selection.states) <= 1:  # The caller has checked for "parked", so that is the only state.
        return Count(len(ids), more=True)
    # The parked jobs may all be older than those in `ids`, so they need a scan of their own.
    parked_ids, has_more = first_matches(replace(larger_selection, states=("parked",)))
    return Count(len(parked_ids), has_more)


def first_matches(filter: JobFilter, seconds: float = 0.3) -> tuple[list[int], bool]:
    """Return the ids of the matching jobs that a scan finds in about `seconds`, and whether there may be more."""
    scan = Scan(filter)
    return scan.run(MAX_COUNTED, seconds), not scan.complete


def left_out(reasons: Mapping[str, int]) -> list[str]:
    """Return a sentence for each reason, with the number of jobs that are left out for it."""
    return [
        LEFT_OUT % {"count": number, "number": formatting.number(number), "reason": formatting.printable(reason)}
        for reason, number in reasons.items()
    ]
