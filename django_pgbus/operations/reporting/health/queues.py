"""The problems of queues: jobs that no worker serves, that wait too long, or that wait in a paused queue."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final

from django.utils.translation import gettext, ngettext

from django_pgbus.events.stats import SubscriptionStats
from django_pgbus.limits.held_slots import HeldSlots, held_slots
from django_pgbus.operations.reporting import formatting
from django_pgbus.operations.reporting.health.problem import Problem
from django_pgbus.operations.reporting.health.wording import age, list_names
from django_pgbus.storage.postgres.shared_reads import already_read
from django_pgbus.storage.queues import stats as queue_stats
from django_pgbus.storage.queues.stats import QueueStats
from django_pgbus.utils.reprs import escaped
from django_pgbus.worker.stats import WorkerStats, serving

MAX_WAIT_SECONDS_IF_WORKERS_IDLE: Final = 60.0
MAX_WAIT_SECONDS_IF_WORKERS_BUSY: Final = 300.0
MAX_OVERDUE_SECONDS: Final = 60.0  # for a delayed job that is due, but that no worker has moved into its queue


def service_problems(
    queues: Sequence[QueueStats],
    subscriptions: Sequence[SubscriptionStats],
    workers: Sequence[WorkerStats],
    *,
    name_workers: bool,
    strict: bool,
) -> Iterator[Problem]:
    """
    Yield the problems of queues that have no worker, or whose workers do not keep up.

    `name_workers` is off for a user who may not view workers.
    """
    waiting_queues = [queue for queue in queues if _needs_worker(queue, strict=strict)]
    has_workers = any(worker.takes_jobs and worker.queues for worker in workers)

    # If no worker serves any queue, say that once and not for each queue.
    if not has_workers and not (strict and waiting_queues):
        yield _no_workers_problem(waiting_queues, page="worker" if name_workers else "queuestate")
        return

    served_names = {name for worker in workers if worker.takes_jobs for name in worker.queue_names}
    served_names |= {queue.name for queue in waiting_queues if serving(queue.name, workers)}
    for queue in waiting_queues:
        queue_workers = serving(queue.name, workers)
        # A queue that has no worker, but only overdue jobs, is reported as overdue instead.
        if (queue.ready or strict) and not queue_workers:
            yield _unserved_queue_problem(
                queue, _last_worker_of(queue, workers) if name_workers else None, served_names
            )
        else:
            yield from _delay_problems(queue, queue_workers)
    if has_workers:
        yield from _subscription_problems(subscriptions, workers)


def _needs_worker(queue: QueueStats, *, strict: bool) -> bool:
    is_running_or_due = bool(queue.running) or _overdue_seconds(queue) > 0
    return not queue.paused and (bool(queue.ready) or _is_overdue(queue) or (strict and is_running_or_due))


def _is_overdue(queue: QueueStats) -> bool:
    return _overdue_seconds(queue) > MAX_OVERDUE_SECONDS


def _overdue_seconds(queue: QueueStats) -> float:
    """Return how long ago the queue's first delayed job was due. The number is negative if it is not due yet."""
    return 0.0 if queue.seconds_until_next_due is None else -queue.seconds_until_next_due


def _no_workers_problem(waiting_queues: Sequence[QueueStats], page: str) -> Problem:
    if waiting_queues:
        code = "jobs_without_workers"
        names = list_names([queue.name for queue in waiting_queues])
        # A queue may have no ready job, but only delayed ones that no worker has moved into it.
        longest_wait = max(queue.oldest_ready or _overdue_seconds(queue) for queue in waiting_queues)
        cause = gettext(
            "No running worker serves any queue, and jobs are waiting in %(names)s (the oldest for %(age)s)."
        ) % {"names": names, "age": age(longest_wait)}
    else:
        code = "no_workers"
        cause = gettext("No running worker serves any queue. Enqueued jobs will not run.")
    action = gettext("Start one with manage.py runworker.")
    return Problem(code=code, subject=gettext("Workers"), cause=cause, action=action, page=page)


def _last_worker_of(queue: QueueStats, workers: Sequence[WorkerStats]) -> WorkerStats | None:
    """Return the worker with the latest heartbeat among those that were started for the queue, running or not."""
    former_workers = [worker for worker in workers if worker.serves(queue.name)]
    return min(former_workers, key=lambda worker: worker.silent_for, default=None)


def _unserved_queue_problem(queue: QueueStats, last_worker: WorkerStats | None, served_names: Iterable[str]) -> Problem:
    cause = gettext("%(backlog)s, and no running worker serves the queue.") % {"backlog": _describe_backlog(queue)}
    if last_worker is not None:
        cause += " " + gettext("It was last served by %(worker)s.") % {"worker": last_worker.label}
    action = gettext("Start a worker for it: %(command)s")
    action %= {"command": f"manage.py runworker --queues {escaped(shlex.quote(queue.name))}"}
    if similar_names := sorted(name for name in served_names if looks_like(queue.name, name)):
        hint = gettext("Did you mean %(queue)s, which has a worker? Then correct the task's queue_name or --queues.")
        cause += " " + hint % {"queue": similar_names[0]}
    return _queue_problem(queue, code="unserved_queue", cause=cause, action=action)


def looks_like(name: str, other: str) -> bool:
    """Return whether two names differ by one added, missing or wrong letter, or by two swapped adjacent letters."""
    # Names that differ only in digits, such as shard1 and shard2, are not typos.
    if re.sub(r"\d", "", name) == re.sub(r"\d", "", other):
        return False

    # Drop the beginning that they share, so that the typo is at the start of the rest.
    while name and other and name[0] == other[0]:
        name, other = name[1:], other[1:]
    has_swapped_letters = name[:2] == other[:2][::-1] and name[2:] == other[2:]
    return has_swapped_letters or name[1:] in {other, other[1:]} or name == other[1:]


def _delay_problems(queue: QueueStats, queue_workers: Sequence[WorkerStats]) -> Iterator[Problem]:
    """Yield a problem if the queue's delayed jobs have waited too long, and one if its ready jobs have."""
    if _is_overdue(queue):
        cause = gettext("Delayed jobs are overdue by %(age)s, and no worker is moving them to the queue.")
        cause %= {"age": age(_overdue_seconds(queue))}
        action = gettext("Start a worker for it, or see its workers' logs.")
        yield _queue_problem(queue, code="overdue_jobs", cause=cause, action=action)

    if not queue.ready or queue.oldest_ready is None:
        return

    # Workers that run none of this queue's jobs may be busy with those of their other queues, and are then not idle.
    is_idle = not queue.running and not any(worker.running for worker in queue_workers)
    if is_idle and queue.oldest_ready >= MAX_WAIT_SECONDS_IF_WORKERS_IDLE:
        cause = gettext("%(backlog)s, but its workers are idle.") % {"backlog": _describe_backlog(queue)}
        yield _queue_problem(queue, code="idle_workers", cause=cause, action=gettext("See their logs."))
    elif queue.oldest_ready > MAX_WAIT_SECONDS_IF_WORKERS_BUSY:
        cause = gettext("%(backlog)s. The queue is behind.") % {"backlog": _describe_backlog(queue)}
        action = gettext("Look for slow jobs, or add workers.")
        yield _queue_problem(queue, code="queue_behind", cause=cause, action=action)


def _subscription_problems(
    subscriptions: Sequence[SubscriptionStats], workers: Sequence[WorkerStats]
) -> Iterator[Problem]:
    """Report the queues of event handlers that have no worker, even if no job is waiting in them."""
    handler_queues = sorted({subscription.queue for subscription in subscriptions})
    if unserved_queues := [name for name in handler_queues if not serving(name, workers)]:
        yield Problem.about(
            unserved_queues,
            code="unserved_subscriptions",
            cause=gettext("Handlers are subscribed, and no running worker serves their queue."),
            action=gettext("Start a worker with --events."),
            page="subscription",
        )


def pause_problems(
    queues: Sequence[QueueStats], slots_by_queue: Mapping[str, HeldSlots], *, strict: bool
) -> Iterator[Problem]:
    """Yield a problem for each paused queue that has jobs, and warn if they hold concurrency slots meanwhile."""
    for queue in queues:
        if not (_has_paused_backlog(queue) or (strict and queue.paused and queue.running)):
            continue

        if queue.paused_by:
            cause = gettext("%(backlog)s. The queue is paused by %(person)s.")
        else:
            cause = gettext("%(backlog)s. The queue is paused.")
        cause %= {"person": queue.paused_by, "backlog": _describe_backlog(queue)}
        if queue.paused_until:
            cause += " " + gettext("Paused until %(time)s.") % {"time": f"{queue.paused_until:%Y-%m-%d %H:%M:%S%z}"}

        action = gettext("Resume it to run its jobs.")
        if queue.name in slots_by_queue:
            action += " " + slots_by_queue[queue.name].explain_pause()
        yield _queue_problem(queue, code="paused_queue", cause=cause, action=action)


def notes_on_held_slots(queues: Sequence[QueueStats], slots_by_queue: Mapping[str, HeldSlots]) -> Iterator[str]:
    """Mention the paused queues whose jobs hold concurrency slots, unless `pause_problems()` already does."""
    for queue in queues:
        if queue.name in slots_by_queue and not _has_paused_backlog(queue):
            yield f"Queue {queue.name} is paused. {slots_by_queue[queue.name].explain_pause()}"


def slots_of_paused_queues() -> dict[str, HeldSlots]:
    """Return the slots that jobs hold in each paused queue. This needs the report to have read the queues before."""
    queues = already_read(queue_stats.queues) or ()
    return held_slots([queue.name for queue in queues if queue.paused])


def _has_paused_backlog(queue: QueueStats) -> bool:
    return queue.paused and bool(queue.ready or queue.delayed)


def _queue_problem(queue: QueueStats, *, code: str, cause: str, action: str) -> Problem:
    subject = gettext("Queue %(queue)s") % {"queue": queue.name}
    return Problem(code=code, subject=subject, cause=cause, action=action, page="queuestate", where=queue.name)


def _describe_backlog(queue: QueueStats) -> str:
    """Return the start of a sentence about the queue's ready jobs, or else about its running or delayed ones."""
    if queue.running and not queue.ready and not queue.delayed:
        text = ngettext("%(number)s unfinished job", "%(number)s unfinished jobs", queue.running.number)
        return text % {"number": formatting.count(queue.running)}
    if not queue.ready:
        text = ngettext("%(number)s delayed job waiting", "%(number)s delayed jobs waiting", queue.delayed.number)
        return text % {"number": formatting.count(queue.delayed)}
    return ngettext(
        "%(number)s ready job waiting, the oldest for %(age)s",
        "%(number)s ready jobs waiting, the oldest for %(age)s",
        queue.ready.number,
    ) % {"number": formatting.count(queue.ready), "age": age(queue.oldest_ready or 0.0)}
