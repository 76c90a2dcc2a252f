"""
The check of `pgbus_doctor` that the jobs of every queue can run.

A `backlog` is the row for a queue that has jobs. It has the name (`queue`), the number of `jobs`, and the queue's pause.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Any

from django.utils.translation import override

from django_pgbus.insights.stats import empty_if_unreadable, paces
from django_pgbus.limits.held_slots import HeldSlots, held_slots
from django_pgbus.operations.doctor import workload_sql
from django_pgbus.runtime.plugins.findings import Finding, Findings, Grade
from django_pgbus.storage.queues.stats import MAX_COUNT, Count, pauses
from django_pgbus.worker import stats as worker_stats
from django_pgbus.worker.stats import WorkerStats, serving


def check() -> Findings:
    """Check that every queue with jobs has a worker, and point out queue names that look like typos."""
    # Counting stops at `counted` jobs in each queue. One above the maximum shows that there are more.
    backlogs = workload_sql.BACKLOGS.rows(counted=MAX_COUNT + 1)
    workers = [worker for worker in worker_stats.workers() if worker.takes_jobs]
    served_names = _served_queue_names(backlogs, workers)
    slots_by_queue = held_slots([backlog.queue for backlog in backlogs if backlog.paused_at is not None])

    served_backlogs = 0
    for backlog in backlogs:
        if backlog.paused_at is not None:
            yield _paused_finding(backlog, slots_by_queue.get(backlog.queue))
        elif serving(backlog.queue, workers):
            served_backlogs += 1
        else:
            yield _unserved_finding(backlog, served_names)

    failing_queues = _failing_queues(workers)
    for name in failing_queues:
        yield Finding(Grade.WARN, "queues", f"no recent run in {name!r} has succeeded", "See pgbus errors.", where=name)

    # If jobs wait and no worker runs, nothing is "ok", and each backlog has its finding already.
    if workers and not failing_queues:
        text = f"{len(workers)} running worker(s), serving {served_backlogs} queue(s) with jobs"
        yield Finding(Grade.OK, "queues", text)
    elif not workers and not backlogs:
        yield Finding(Grade.OK, "queues", "no job is waiting")


def _served_queue_names(backlogs: Sequence[Any], workers: Sequence[WorkerStats]) -> set[str]:
    """Return the queues that workers name, and those with jobs that a worker serves through a pattern such as "*"."""
    names = {name for worker in workers for name in worker.queue_names}
    return names | {backlog.queue for backlog in backlogs if serving(backlog.queue, workers)}


def _paused_finding(backlog: Any, concurrency_slots: HeldSlots | None) -> Finding:
    """Warn of a paused queue. `concurrency_slots` are those that its jobs hold meanwhile, if any."""
    if backlog.paused_until:
        end = f"{backlog.paused_until:%Y-%m-%d %H:%M:%S%z}"
        remedy = f"The pause ends at {end}. Resume it earlier on the admin's Queues page."
    else:
        remedy = "Resume it on the Queues page of the admin."
    if concurrency_slots is not None:
        with override(None):  # The doctor writes only English.
            remedy += " " + concurrency_slots.explain_pause()

    by_whom = f" by {backlog.paused_by}" if backlog.paused_by else ""
    text = f"{backlog.queue!r} is paused{by_whom}, {Count.capped(backlog.jobs)} job(s) waiting"
    return Finding(Grade.WARN, "queues", text, remedy, where=backlog.queue)


def _unserved_finding(backlog: Any, served_names: Collection[str]) -> Finding:
    """Report a queue without a worker. If a served queue has nearly the same name, suggest that it is a typo."""
    text = f"{backlog.queue!r} has {Count.capped(backlog.jobs)} job(s) and no running worker"
    command = f"manage.py runworker --queues {backlog.queue!r}"
    if similar_names := sorted(name for name in served_names if looks_like(backlog.queue, name)):
        text += f"; did you mean {similar_names[0]!r}, which has one?"
        remedy = f"Correct the queue_name of the task, or the --queues of the worker. Until then: {command}"
    else:
        remedy = f"Start one: {command}"
    return Finding(Grade.FAIL, "queues", text, remedy, where=backlog.queue)


def _failing_queues(workers: Sequence[WorkerStats]) -> list[str]:
    """Return the queues whose recent runs have all failed, except those that are paused or have no worker."""
    paused_queues = pauses().queues
    return [
        name
        for name, pace in empty_if_unreadable(paces).items()
        if pace.is_shown_as_failing(is_served=bool(serving(name, workers)), is_paused=name in paused_queues)
    ]


def looks_like(name: str, other: str) -> bool:
    """Return whether two names differ by one added, missing or wrong letter, or by two swapped adjacent letters."""
    # Names that differ only in digits, such as shard1 and shard2, are not typos.
    if _without_digits(name) == _without_digits(other):
        return False

    # Drop the beginning that they share, so that the typo is at the start of the rest.
    while name and other and name[0] == other[0]:
        name = name[1:]
        other = other[1:]

    has_wrong_letter = name[1:] == other[1:]
    has_added_letter = name[1:] == other
    has_missing_letter = name == other[1:]
    has_swapped_letters = name[:2] == other[:2][::-1] and name[2:] == other[2:]
    return has_wrong_letter or has_added_letter or has_missing_letter or has_swapped_letters


def _without_digits(name: str) -> str:
    return "".join(letter for letter in name if not letter.isdigit())
