"""
Summarize the health of the system as OK, DEGRADED or STALLED, with reasons.

STALLED means that jobs are waiting and no worker can be expected to run them. DEGRADED means that jobs are being run,
but something needs an operator's attention now or soon. A backlog alone is not STALLED: the jobs may have just been
enqueued, or all workers may be busy.

Each reason describes a problem. The admin and `pgbus_doctor` explain how to fix it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Final, TypeVar

from django.db import DatabaseError, transaction

from django_pgbus.brokers import stats as broker_stats
from django_pgbus.brokers.stats import InboxHealth, InboxStats, RelayStats
from django_pgbus.conf import database
from django_pgbus.events import stats as event_stats
from django_pgbus.limits.concurrency import stats as concurrency_stats
from django_pgbus.postgres import stats as database_stats
from django_pgbus.postgres.retrying import is_connection_loss
from django_pgbus.queues import stats as queue_stats
from django_pgbus.queues.stats import Count, QueueStats, QueueTotals
from django_pgbus.reporting import problems
from django_pgbus.streams import stats as stream_stats
from django_pgbus.worker import stats as worker_stats
from django_pgbus.worker.stats import WorkerStats

T = TypeVar("T")

MAX_IDLE_WAIT_SECONDS: Final = 60.0  # A queue is stalled if a job waits this long while its workers are idle.
MAX_BUSY_WAIT_SECONDS: Final = 300.0  # A queue is behind if a job waits this long while its workers are busy.
# A queue is stalled if a delayed job is still not queued this long after its due time.
MAX_OVERDUE_SECONDS: Final = 60.0
MINUTE: Final = 60
HOUR: Final = 3600
DAY: Final = 86400
MAX_REASONS: Final = 50


class Status(StrEnum):
    """The overall health status."""

    OK = "OK"
    DEGRADED = "DEGRADED"
    STALLED = "STALLED"


@dataclass(frozen=True, slots=True, kw_only=True)
class Reason:
    """A one-sentence description of a problem, with its severity."""

    status: Status
    text: str


@dataclass(frozen=True, slots=True, kw_only=True)
class HealthReport:
    """
    The overall status, its reasons (worst first) and the statistics behind it.

    A statistic is None if its query failed.
    """

    status: Status
    reasons: Sequence[str]
    queues: Sequence[QueueStats] | None
    workers: Sequence[WorkerStats] | None
    parked: Count | None
    oldest_transaction: float | None
    relays: Sequence[RelayStats] | None = ()
    inboxes: Sequence[InboxStats] | None = ()

    @property
    def totals(self) -> QueueTotals | None:
        """Return the job counts summed over all queues."""
        return None if self.queues is None else queue_stats.totals(self.queues)


Reasons = Iterator[Reason]


def health_report() -> HealthReport:
    """Return the health report. The number of queries is fixed, and a failed query does not prevent the others."""
    found: list[Reason] = []
    workers = _try_query(found, "The workers", worker_stats.workers)
    queues = _try_query(found, "The queues", queue_stats.queues)
    parked = _try_query(found, "The parked jobs", lambda: concurrency_stats.parked())
    alarms = _try_query(found, "The streams", stream_stats.alarms)
    subscribed = _try_query(found, "The subscriptions", lambda: event_stats.subscriptions())
    oldest = _try_query(found, "The open transactions", lambda: database_stats.transactions().oldest)
    relays = _try_query(found, "The relays", broker_stats.relays) if broker_stats.declared_relays() else []
    inboxes = _try_query(found, "The inboxes", broker_stats.inboxes) if broker_stats.has_inboxes() else []
    if workers is not None:
        found += _worker_reasons(workers)
    if workers is not None and queues is not None:
        found += _backlog_reasons(queues, workers)
    if workers is not None and subscribed is not None:
        found += _subscription_reasons({one.queue for one in subscribed}, queues or (), workers)
    if parked is not None and parked.feature.number:
        found.append(
            _degraded(f"{parked.feature.number} job(s) require a feature that a worker lacks. Upgrade the workers.")
        )
    if alarms is not None:
        found += _stream_reasons(alarms.refusing, alarms.paused, alarms.backing_off, alarms.dead)
    if workers is not None:
        found += _relay_reasons(relays or (), workers)
    found += _inbox_reasons(inboxes or ())
    if oldest is not None and oldest > problems.LONG_TRANSACTION_SECONDS:
        found.append(
            _degraded(f"A transaction has been open for {age(oldest)} and prevents vacuum from removing dead rows.")
        )
    worst = [reason.text for reason in found if reason.status is Status.STALLED]
    others = [reason.text for reason in found if reason.status is Status.DEGRADED]
    return HealthReport(
        status=Status.STALLED if worst else Status.DEGRADED if others else Status.OK,
        reasons=_truncated(worst + others),
        queues=queues,
        workers=workers,
        parked=None if parked is None else sum((of_kind.number for of_kind in parked), Count(0)),
        oldest_transaction=oldest,
        relays=relays,
        inboxes=inboxes,
    )


def _truncated(reasons: list[str]) -> tuple[str, ...]:
    more = len(reasons) - MAX_REASONS
    return tuple(reasons) if more <= 0 else (*reasons[:MAX_REASONS], f"And {more:,} more reasons.")


def age(seconds: float) -> str:
    """Format a duration in English, using its two largest units."""
    whole = round(max(0.0, seconds))
    if whole < MINUTE:
        return f"{whole} s"
    if whole < HOUR:
        return f"{whole // MINUTE} min {whole % MINUTE} s"
    if whole < DAY:
        return f"{whole // HOUR} h {whole % HOUR // MINUTE} min"
    return f"{whole // DAY} d {whole % DAY // HOUR} h"


def count_with_noun(count: Count | int, one: str, more: str = "") -> str:
    """Format a count with its English noun: `one` is the singular, and `more` the plural if adding "s" is wrong."""
    count = count if isinstance(count, Count) else Count(count)
    return f"{count} {one if count == Count(1) else more or one + 's'}"


def _try_query(found: list[Reason], subject: str, query: Callable[[], T]) -> T | None:
    try:
        with transaction.atomic(
            using=database()
        ):  # The savepoint keeps a failure from aborting the caller's transaction.
            return query()
    except DatabaseError as error:
        if is_connection_loss(error):
            raise
        found.append(_degraded(f"{subject} could not be read ({type(error).__name__})."))
        return None


def _worker_reasons(workers: Sequence[WorkerStats]) -> Reasons:
    if silent := problems.unresponsive_workers(workers):
        since = age(min(worker.silent_for for worker in silent))
        count = count_with_noun(len(silent), "worker is", "workers are")
        yield _degraded(f"{count} unresponsive (last heartbeat {since} ago): {_names(silent)}.")
    if deaf := problems.polling_only_workers(workers):
        count = count_with_noun(len(deaf), "worker is", "workers are")
        yield _degraded(f"{count} not receiving notifications (polling only): {_names(deaf)}.")
    taking = [worker for worker in workers if worker.takes_jobs]
    if taking and not any(worker.dispatcher for worker in workers):
        yield _degraded("No worker is the dispatcher: sweeps and repairs wait until one is elected.")


def _backlog_reasons(queues: Sequence[QueueStats], workers: Sequence[WorkerStats]) -> Reasons:
    """Yield the problems of the queues: dead letters, and jobs that wait in a paused, slow or workerless queue."""
    totals = queue_stats.totals(queues)
    if dead := totals.dead:
        yield _degraded(f"{count_with_noun(dead, 'dead letter')} {'needs' if dead == Count(1) else 'need'} attention.")
    for queue in problems.paused_queues_with_jobs(queues):
        by = f" by {queue.paused_by}" if queue.paused_by else ""
        yield _degraded(f"Queue {queue.name} is paused{by}: {_describe_backlog(queue)}.")
    waiting = [queue for queue in queues if not queue.paused and (queue.ready or _is_overdue(queue))]
    if problems.no_queue_workers(workers):
        if waiting:
            names = _listed([queue.name for queue in waiting])
            for_how_long = "" if totals.oldest_ready is None else f" (the oldest for {age(totals.oldest_ready)})"
            yield _stalled(f"No running worker serves any queue, and jobs are waiting in {names}{for_how_long}.")
        else:
            yield _degraded("No running worker serves any queue. Enqueued jobs will not run.")
        return
    unserved = {queue.name for queue in problems.unserved_queues(waiting, workers)}
    for queue in waiting:
        if queue.name in unserved:
            yield _degraded(f"No running worker serves queue {queue.name}: {_describe_backlog(queue)}.")
        else:
            yield from _served_queue_reasons(queue, worker_stats.serving(queue.name, workers))


def _served_queue_reasons(queue: QueueStats, serving: Sequence[WorkerStats]) -> Reasons:
    waits = queue.oldest_ready or 0.0
    if _is_overdue(queue):
        yield _stalled(
            f"Queue {queue.name}: delayed jobs are overdue by {age(-(queue.next_due or 0.0))}, and no worker is "
            "moving them to the queue."
        )
    if not queue.ready or waits < MAX_IDLE_WAIT_SECONDS:
        return
    if not queue.running and not any(worker.running for worker in serving):
        yield _stalled(f"Queue {queue.name}: {_describe_backlog(queue)}, but its workers are idle.")
    elif waits > MAX_BUSY_WAIT_SECONDS:
        yield _degraded(f"Queue {queue.name} is behind: {_describe_backlog(queue)}.")


def _subscription_reasons(
    subscribed: set[str], queues: Sequence[QueueStats], workers: Sequence[WorkerStats]
) -> Reasons:
    already_reported = {queue.name for queue in queues if queue.ready}
    if unserved := problems.unserved_subscription_queues(subscribed - already_reported, workers):
        yield _degraded(f"Handlers are subscribed, and no running worker serves their queue: {_listed(unserved)}.")


def _stream_reasons(refusing: Sequence[str], paused: Sequence[str], backing_off: Sequence[str], dead: Count) -> Reasons:
    if refusing:
        yield _degraded(
            f"A consumer group is halted because its cursor does not match the stream: {_listed(refusing)}."
        )
    if paused:
        yield _degraded(f"{count_with_noun(len(paused), 'consumer group')} paused: {_listed(paused)}.")
    if backing_off:
        yield _degraded(f"{count_with_noun(len(backing_off), 'consumer group')} backing off: {_listed(backing_off)}.")
    if dead:
        needs = "needs" if dead == Count(1) else "need"
        yield _degraded(f"{count_with_noun(dead, 'dead letter')} in streams {needs} attention.")


def _relay_reasons(relays: Sequence[RelayStats], workers: Sequence[WorkerStats]) -> Reasons:
    """Yield the relays that have entries but no worker. Their other problems are those of any consumer group."""
    consumed = {name for worker in workers if worker.takes_jobs for name in worker.streams.split(", ")}
    if unserved := [relay.name for relay in relays if relay.lag and relay.name not in consumed]:
        yield _degraded(f"Entries are waiting, and no running worker relays them: {_listed(unserved)}.")


def _inbox_reasons(inboxes: Sequence[InboxStats]) -> Reasons:
    for inbox in inboxes:
        if inbox.health is InboxHealth.NO_WORKER:
            yield _degraded(f"No running worker reads inbox {inbox.name}.")
        elif inbox.health is InboxHealth.FAILING:
            yield _degraded(f"Inbox {inbox.name} has failed for {age(inbox.failing_for or 0.0)}: {inbox.error}")
        if inbox.lost:
            yield _degraded(f"The broker has lost data, so inbox {inbox.name} may have missed messages.")
        if inbox.dropped:
            dropped = count_with_noun(inbox.dropped, "message")
            yield _degraded(f"The broker may have deleted up to {dropped} that inbox {inbox.name} had not read.")


def _is_overdue(queue: QueueStats) -> bool:
    return queue.next_due is not None and queue.next_due < -MAX_OVERDUE_SECONDS


def _describe_backlog(queue: QueueStats) -> str:
    if not queue.ready:
        return f"{count_with_noun(queue.delayed, 'delayed job')} waiting"
    oldest = "" if queue.oldest_ready is None else f", the oldest for {age(queue.oldest_ready)}"
    return f"{count_with_noun(queue.ready, 'ready job')} waiting{oldest}"


def _names(workers: Sequence[WorkerStats]) -> str:
    return _listed([worker.name for worker in workers])


def _listed(names: Sequence[str]) -> str:
    limit = problems.MAX_LISTED_NAMES
    return ", ".join(names[:limit]) + (f" and {len(names) - limit:,} more" if len(names) > limit else "")


def _stalled(text: str) -> Reason:
    return Reason(status=Status.STALLED, text=text)


def _degraded(text: str) -> Reason:
    return Reason(status=Status.DEGRADED, text=text)
