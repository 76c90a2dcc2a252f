"""The problems of worker processes: missing heartbeats or notifications, shortages, and maintenance that waits."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from django.utils.translation import gettext, ngettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.operations.reporting import formatting
from django_pgbus.operations.reporting.health.problem import Problem
from django_pgbus.operations.reporting.health.wording import age, list_names
from django_pgbus.runtime.execution.shortages import Shortage
from django_pgbus.worker.stats import Health, WorkerStats

THROTTLING_EXPLANATIONS: Final = {
    Shortage.SERVER_LIMIT: _("The database server has reached its connection limit (max_connections)."),
    Shortage.ROLE_LIMIT: _("The database role has reached its connection limit (CONNECTION LIMIT)."),
    Shortage.DATABASE_LIMIT: _("The database has reached its connection limit (CONNECTION LIMIT)."),
    Shortage.POOLER_LIMIT: _("The pooler has reached its connection limit."),
    Shortage.POOL_LIMIT: _("Django's connection pool has reached its connection limit (max_size)."),
    Shortage.READ_ONLY: _("The database is read-only."),
    Shortage.DISK_FULL: _("The database's disk is full."),
    Shortage.NO_CHILDREN: _("A child of the process pool could not start. The worker's log has the reason."),
    Shortage.NO_THREADS: _("A thread could not start. The worker's log has the reason."),
    Shortage.NO_DESCRIPTORS: _("The worker process has run out of file descriptors."),
}


def problems(workers: Sequence[WorkerStats]) -> Iterator[Problem]:
    """Yield one problem for each kind of trouble, which names the workers that have it."""
    yield from _heartbeat_problems(workers)
    yield from _notification_problems(workers)
    yield from _shortage_problems(workers)
    yield from _maintenance_problems(workers)


def _maintenance_problems(workers: Sequence[WorkerStats]) -> Iterator[Problem]:
    # A sweep holds up nothing once its process has lost the role.
    if names := _names_of_workers_with(Shortage.STALLED_SWEEP, [worker for worker in workers if worker.dispatcher]):
        cause = gettext("A maintenance sweep has run far too long, so the other sweeps and repairs wait.")
        action = gettext(
            "Look for a lock in the database, or for code that hangs, such as a share_by function. End the lock, or fix "
            "the code and restart the worker."
        )
        yield Problem.about(names, code="stalled_maintenance", cause=cause, action=action, page="worker")

    if _lacks_dispatcher(workers):
        yield Problem(
            code="no_dispatcher",
            subject=gettext("Workers"),
            cause=gettext("No worker is the dispatcher, so sweeps and repairs wait."),
            action=gettext("See the workers' logs for why none is elected."),
            page="worker",
        )


def _heartbeat_problems(workers: Sequence[WorkerStats]) -> Iterator[Problem]:
    # A worker that has long been unresponsive and holds no work is gone, and gets only a note.
    unresponsive = [worker for worker in workers if worker.health is Health.SILENT and not worker.is_gone]
    if not unresponsive:
        return

    cause = ngettext(
        "%(number)s worker is unresponsive (last heartbeat %(age)s ago).",
        "%(number)s workers are unresponsive (last heartbeat %(age)s ago).",
        len(unresponsive),
    ) % {"number": formatting.number(len(unresponsive)), "age": _age_of_last_heartbeat(unresponsive)}
    first = unresponsive[0]
    cause += " " + gettext("%(worker)s is process %(pid)s on %(host)s.") % {
        "worker": first.label,
        "pid": first.pid,
        "host": first.host,
    }
    check = gettext("Check whether the process was killed, hangs or lost its database connection.")
    ending = gettext(
        "A restarted process is a new worker. This warning ends five minutes after the last heartbeat, once the old "
        "worker holds no work."
    )
    yield Problem.about(
        [worker.label for worker in unresponsive],
        code="unresponsive_workers",
        cause=cause,
        action=f"{check} {ending}",
        page="worker",
    )


def notes_on_gone_workers(workers: Sequence[WorkerStats]) -> Iterator[str]:
    """Mention the workers that have long been unresponsive, but hold no work and so need no attention."""
    if gone_workers := [worker for worker in workers if worker.is_gone]:
        names = list_names([worker.label for worker in gone_workers])
        silence = _age_of_last_heartbeat(gone_workers)
        yield f"{names}: No heartbeat for {silence}, and no jobs or stream entries are left to recover."


def _age_of_last_heartbeat(workers: Sequence[WorkerStats]) -> str:
    return age(min(worker.silent_for for worker in workers))


def _notification_problems(workers: Sequence[WorkerStats]) -> Iterator[Problem]:
    names = [worker.label for worker in workers if worker.health is Health.DEAF]
    if not names:
        return

    cause = ngettext(
        "%(number)s worker is not receiving notifications (polling only).",
        "%(number)s workers are not receiving notifications (polling only).",
        len(names),
    ) % {"number": formatting.number(len(names))}
    action = gettext("See the notifications check of pgbus_doctor.")
    yield Problem.about(names, code="polling_workers", cause=cause, action=action, page="worker")


def _shortage_problems(workers: Sequence[WorkerStats]) -> Iterator[Problem]:
    """
    Yield a problem for each shortage that running workers have reported.

    Most shortages make a worker claim fewer jobs. NEW_RULES and DELAYED_WRITES do not, and so need other advice.
    """
    for shortage, explanation in THROTTLING_EXPLANATIONS.items():
        if names := _names_of_workers_with(shortage, workers):
            action = gettext("Until you fix that, these workers claim fewer jobs.")
            yield Problem.about(names, code="throttled_workers", cause=str(explanation), action=action, page="worker")

    if names := _names_of_workers_with(Shortage.NEW_RULES, workers):
        cause = gettext("Jobs were delayed because a limit or key could not be applied.")
        action = gettext("See the worker's log.")
        yield Problem.about(names, code="unapplied_rules", cause=cause, action=action, page="worker")

    if names := _names_of_workers_with(Shortage.DELAYED_WRITES, workers):
        cause = gettext("Finished work cannot be stored, for example because of a lock or a statement timeout.")
        action = gettext("The worker keeps trying. See its log.")
        yield Problem.about(names, code="delayed_writes", cause=cause, action=action, page="worker")


def _names_of_workers_with(shortage: Shortage, workers: Sequence[WorkerStats]) -> list[str]:
    return [worker.label for worker in workers if worker.takes_jobs and worker.shortage is shortage]


def _lacks_dispatcher(workers: Sequence[WorkerStats]) -> bool:
    """
    Return whether workers run, and have left the dispatcher's role vacant for longer than a lease.

    A worker takes the role at its next heartbeat, so a shorter vacancy is part of every deploy.
    """
    leases = [worker.lease for worker in workers if worker.takes_jobs]
    if not leases or any(worker.dispatcher for worker in workers):
        return False

    # The seconds since the last dispatcher's term ended. Every worker's row has the same value.
    vacant_for = workers[0].vacant_for
    if vacant_for is None:  # No election is recorded.
        return True
    # The number is negative if the term of a worker that is no longer listed has not ended yet. Nobody is elected until
    # it does, so a long remaining term counts like a long vacancy.
    return abs(vacant_for) > max(leases)
