"""
Work out the chores of a job's ending: what must be done besides moving its row.

Whoever stores an outcome asks here. Without a chore, one statement is enough. A handover applies if it can do them all.
An outcome may be written late only if no other job waits for one of them.
"""

from __future__ import annotations

from typing import Final

from django_pgbus.storage.jobs.constraints import Chore, parse_or_empty
from django_pgbus.storage.jobs.outcomes import EndedJob, Rescheduled, StoredOutcome, Success, is_expired_parent
from django_pgbus.storage.queues.message import Delivery

# Until these are done, the job holds something that may keep another job from starting.
RELEASES: Final = Chore.SLOT | Chore.KEY | Chore.RUN_KEY | Chore.BREAKER | Chore.EVENT_CLAIM | Chore.UNKNOWN
# These tell the job's batch, its chain or another system that it has ended.
ANNOUNCEMENTS: Final = Chore.BATCH | Chore.LINK | Chore.REPORT


def of_run(run: Delivery) -> Chore:
    """Return the chores that a run leaves if it succeeds."""
    chores = Chore.NONE if run.constraints is None else _of_constraints(run.constraints)
    if run.batch is not None:
        chores |= Chore.BATCH
    if run.next_link is not None:
        chores |= Chore.LINK
    if run.has_compensations:
        chores |= Chore.COMPENSATIONS
    if run.reports_success:
        chores |= Chore.REPORT
    return chores


def of_outcome(outcome: StoredOutcome) -> Chore:
    """Return the chores of storing an outcome of any kind."""
    chores = of_run(outcome.delivery)
    if type(outcome) is Success:
        return chores

    if outcome.delivery.constraints is not None:
        chores |= Chore.UNKNOWN  # Any feature may react to a failure, as by enqueueing the `on_failure` task.
    if type(outcome) is Rescheduled and (outcome.replacement is not None or outcome.wait is not None):
        chores |= Chore.NEXT_RUN
    if is_expired_parent(outcome):
        chores |= Chore.CHILDREN
    return chores


def of_ended(job: EndedJob) -> Chore:
    """Return the chores of a job whose row has been moved. Without a run's outcome, only the row's flags are known."""
    if job.outcome:
        return of_outcome(job.outcome)

    chores = Chore.UNKNOWN if job.constrained or job.has_failure_task else Chore.NONE
    if job.batch is not None:
        chores |= Chore.BATCH
    if job.has_compensations:
        chores |= Chore.COMPENSATIONS
    if job.is_parent:
        chores |= Chore.CHILDREN
    return chores


def _of_constraints(text: str) -> Chore:
    stored = parse_or_empty(text)
    chores = Chore.EVENT_CLAIM if stored.claims_event else Chore.NONE
    for rule in stored.rules:
        chores |= rule.chore

    # The column is not NULL, so if nothing was read, this version of pgbus did not understand its value.
    is_readable = stored.rules or stored.claims_event or stored.requires or stored.on_failure
    return chores if is_readable else Chore.UNKNOWN
