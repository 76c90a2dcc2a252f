"""
Find what needs an operator's attention, and summarize it as OK, DEGRADED or STALLED.

STALLED means that jobs are waiting and no worker can be expected to run them. DEGRADED means that jobs are being run,
but something needs an operator's attention now or soon. A backlog alone is not STALLED: the jobs may have just been
enqueued, or all workers may be busy.

The health report and the admin's overview both call `find_problems()`, each with the statistics that it has read.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Any, Final, Literal, TypeVar

from django.db import DatabaseError, transaction

from django_pgbus.brokers import stats as broker_stats
from django_pgbus.brokers.stats import InboxHealth, InboxStats, RelayStats
from django_pgbus.conf import database
from django_pgbus.doctor import sql
from django_pgbus.doctor.vacuum import DEAD_ROWS_THRESHOLD, MAX_TRANSACTION_AGE_SECONDS
from django_pgbus.events import stats as event_stats
from django_pgbus.events.stats import SubscriptionStats
from django_pgbus.limits.concurrency import stats as concurrency_stats
from django_pgbus.limits.concurrency.stats import Parked
from django_pgbus.limits.stats import StoppedCounts, stopped_counts
from django_pgbus.postgres import stats as database_stats
from django_pgbus.postgres.retrying import is_connection_loss
from django_pgbus.postgres.stats import TableStats
from django_pgbus.queues import stats as queue_stats
from django_pgbus.queues.stats import Count, QueueStats, QueueTotals
from django_pgbus.reporting.queues import QueueView, queue_views
from django_pgbus.streams import stats as stream_stats
from django_pgbus.streams.stats import Alarms
from django_pgbus.tasks.execution.runnable import kind_of, load_path
from django_pgbus.worker import stats as worker_stats
from django_pgbus.worker.stats import Health, WorkerStats

T = TypeVar("T")
ProblemCode = Literal[
    "unreadable",
    "no_workers",
    "jobs_without_workers",
    "unresponsive_workers",
    "polling_workers",
    "no_dispatcher",
    "dead_letters",
    "paused_queue",
    "unserved_queue",
    "overdue_jobs",
    "idle_workers",
    "queue_behind",
    "unserved_subscriptions",
    "missing_feature",
    "halted_keys",
    "halted_groups",
    "paused_groups",
    "groups_backing_off",
    "dead_entries",
    "unserved_relays",
    "unserved_inbox",
    "failing_inbox",
    "lost_messages",
    "dropped_messages",
    "long_transaction",
]

STALLING: Final = frozenset({"jobs_without_workers", "overdue_jobs", "idle_workers"})
MAX_IDLE_WAIT_SECONDS: Final = 60.0  # A queue is stalled if a job waits this long while its workers are idle.
MAX_BUSY_WAIT_SECONDS: Final = 300.0  # A queue is behind if a job waits this long while its workers are busy.
# A queue is stalled if a delayed job is still not queued this long after its due time.
MAX_OVERDUE_SECONDS: Final = 60.0
MAX_REASONS: Final = 50
MAX_LISTED_NAMES: Final = 3  # The most names that one message lists. The rest are only counted.
HOT_TABLES: Final = ("pgbus_messages", "pgbus_delayed", "pgbus_workers", "pgbus_levels")
# How many of the oldest rows of pgbus_messages, and of pgbus_delayed, are checked for tasks that cannot be imported.
TASK_SAMPLE_ROWS: Final = 500
MAX_TASK_PATHS: Final = 50
MINUTE, HOUR, DAY = 60, 3600, 86400


class Status(StrEnum):
    """The overall health status."""

    OK = "OK"
    DEGRADED = "DEGRADED"
    STALLED = "STALLED"


@dataclass(frozen=True, slots=True)
class Problem:
    """
    Something that needs attention, with an English sentence that describes it.

    `subject` lets the admin write its own, translated sentence. Depending on `code`, it is the statistics of one queue or
    inbox, a list of names, or a count.
    """

    code: ProblemCode
    text: str
    subject: Any = None


@dataclass(frozen=True, slots=True, kw_only=True)
class OpenTransaction:
    """
    An open transaction. `name` is the backend's process id, or the gid of a prepared transaction.

    `about` lists its application, role and state. While `holds_snapshot` is true, vacuum cannot remove newer dead rows
    from any table.
    """

    prepared: bool
    name: str
    about: str
    seconds: float
    holds_snapshot: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class HealthReport:
    """The problems (worst first) and the statistics behind them. A statistic is None if its query failed."""

    problems: Sequence[Problem]
    queues: Sequence[QueueStats] | None
    workers: Sequence[WorkerStats] | None
    parked: Count | None
    oldest_transaction: float | None
    relays: Sequence[RelayStats] | None
    inboxes: Sequence[InboxStats] | None

    @property
    def status(self) -> Status:
        """Return the overall status."""
        if not self.problems:
            return Status.OK
        return Status.STALLED if self.problems[0].code in STALLING else Status.DEGRADED

    @property
    def reasons(self) -> tuple[str, ...]:
        """Return the sentences of the first `MAX_REASONS` problems, and how many more there are."""
        texts = tuple(problem.text for problem in self.problems[:MAX_REASONS])
        more = len(self.problems) - len(texts)
        return (*texts, f"And {more:,} more reasons.") if more else texts

    @property
    def totals(self) -> QueueTotals | None:
        """Return the job counts summed over all queues."""
        return None if self.queues is None else queue_stats.totals(self.queues)


def health_report() -> HealthReport:
    """Return the health report. The number of queries is fixed, and a failed query does not prevent the others."""
    found: list[Problem] = []
    workers = _try_query(found, "The workers", worker_stats.workers)
    queues = _try_query(found, "The queues", queue_stats.queues)
    parked = _try_query(found, "The parked jobs", concurrency_stats.parked)
    stopped = _try_query(found, "The halted keys", stopped_counts)
    alarms = _try_query(found, "The streams", stream_stats.alarms)
    subscriptions = _try_query(found, "The subscriptions", event_stats.subscriptions)
    oldest = _try_query(found, "The open transactions", lambda: database_stats.transactions().oldest)
    relays = _try_query(found, "The relays", broker_stats.relays) if broker_stats.declared_relays() else []
    inboxes = _try_query(found, "The inboxes", broker_stats.inboxes) if broker_stats.has_inboxes() else []
    found += find_problems(
        workers=workers,
        queues=queues or (),
        parked=parked,
        stopped=stopped,
        alarms=alarms,
        subscriptions=subscriptions or (),
        relays=relays or (),
        inboxes=inboxes or (),
    )
    if oldest is not None and oldest > MAX_TRANSACTION_AGE_SECONDS:
        text = f"A transaction has been open for {age(oldest)} and prevents vacuum from removing dead rows."
        found.append(Problem("long_transaction", text))
    return HealthReport(
        problems=sorted(found, key=lambda problem: problem.code not in STALLING),
        queues=queues,
        workers=workers,
        parked=None if parked is None else sum((of_kind.number for of_kind in parked.values()), Count(0)),
        oldest_transaction=oldest,
        relays=relays,
        inboxes=inboxes,
    )


def _try_query(found: list[Problem], subject: str, query: Callable[[], T]) -> T | None:
    try:
        # The savepoint keeps a failure from aborting the caller's transaction.
        with transaction.atomic(using=database()):
            return query()
    except DatabaseError as error:
        if is_connection_loss(error):
            raise
        found.append(Problem("unreadable", f"{subject} could not be read ({type(error).__name__})."))
        return None


# --- Problems -----------------------------------------------------------------------------------------------


def find_problems(
    *,
    workers: Sequence[WorkerStats] | None,
    queues: Sequence[QueueStats] = (),
    parked: Mapping[str, Parked] | None = None,
    stopped: StoppedCounts | None = None,
    alarms: Alarms | None = None,
    subscriptions: Sequence[SubscriptionStats] = (),
    relays: Sequence[RelayStats] = (),
    inboxes: Sequence[InboxStats] = (),
) -> Iterator[Problem]:
    """Yield the problems that these statistics show, without a query. `workers` is None if they are unknown."""
    if workers is not None:
        yield from _worker_problems(workers)
    if dead := queue_stats.totals(queues).dead:
        yield Problem("dead_letters", f"{count_with_noun(dead, 'dead letter needs', 'dead letters need')} attention.")
    for queue in queues:
        if queue.paused and (queue.ready or queue.delayed):
            by = f" by {queue.paused_by}" if queue.paused_by else ""
            yield Problem("paused_queue", f"Queue {queue.name} is paused{by}: {_backlog(queue)}.", queue)
    if workers is not None:
        yield from _serving_problems(queues, {one.queue for one in subscriptions}, workers)
        # A relay's other problems are those of any consumer group.
        if names := [one.name for one in relays if one.lag and not worker_stats.is_consumed(one.name, workers)]:
            yield Problem(
                "unserved_relays", f"Entries are waiting, and no running worker relays them: {listed(names)}."
            )
    if parked is not None and (jobs := parked["feature"].number):
        yield Problem(
            "missing_feature", f"{jobs} job(s) require a feature that a worker lacks. Upgrade the workers.", jobs
        )
    if stopped is not None and (halted := stopped.halted):
        count = count_with_noun(halted, "key is halted by a dead letter", "keys are halted by dead letters")
        yield Problem("halted_keys", f"{count}. `pgbus locks` lists the jobs to redrive or discard.", halted)
    if alarms is not None:
        yield from _stream_problems(alarms)
    for inbox in inboxes:
        yield from _inbox_problems(inbox)


def _worker_problems(workers: Sequence[WorkerStats]) -> Iterator[Problem]:
    if silent := [worker for worker in workers if worker.health is Health.SILENT]:
        names, since = [worker.name for worker in silent], age(min(worker.silent_for for worker in silent))
        count = count_with_noun(len(names), "worker is", "workers are")
        yield Problem(
            "unresponsive_workers", f"{count} unresponsive (last heartbeat {since} ago): {listed(names)}.", names
        )
    if names := [worker.name for worker in workers if worker.health is Health.DEAF]:
        count = count_with_noun(len(names), "worker is", "workers are")
        yield Problem("polling_workers", f"{count} not receiving notifications (polling only): {listed(names)}.", names)
    if any(worker.takes_jobs for worker in workers) and not any(worker.dispatcher for worker in workers):
        yield Problem("no_dispatcher", "No worker is the dispatcher: sweeps and repairs wait until one is elected.")


def _serving_problems(
    queues: Sequence[QueueStats], subscribed: set[str], workers: Sequence[WorkerStats]
) -> Iterator[Problem]:
    """Yield the queues that lack a worker or are slow. If no worker serves any queue, that is reported once for all."""
    waiting = [queue for queue in queues if not queue.paused and (queue.ready or _is_overdue(queue))]
    if any(worker.takes_jobs and worker.queues for worker in workers):
        for queue in queue_views(waiting, workers):
            yield from _queue_problems(queue)
        if names := [name for name in sorted(subscribed) if not worker_stats.serving(name, workers)]:
            text = f"Handlers are subscribed, and no running worker serves their queue: {listed(names)}."
            yield Problem("unserved_subscriptions", text, names)
    elif names := [queue.name for queue in waiting]:
        oldest = queue_stats.totals(waiting).oldest_ready
        since = "" if oldest is None else f" (the oldest for {age(oldest)})"
        text = f"No running worker serves any queue, and jobs are waiting in {listed(names)}{since}."
        yield Problem("jobs_without_workers", text, names)
    else:
        yield Problem("no_workers", "No running worker serves any queue. Enqueued jobs will not run.")


def _queue_problems(view: QueueView) -> Iterator[Problem]:
    queue = view.stats
    if queue.ready and not view.workers:
        yield Problem("unserved_queue", f"No running worker serves queue {queue.name}: {_backlog(queue)}.", queue)
        return
    if _is_overdue(queue):
        late = age(-(queue.next_due or 0.0))
        text = f"Queue {queue.name}: delayed jobs are overdue by {late}, and no worker is moving them to the queue."
        yield Problem("overdue_jobs", text, queue)
    waits = (queue.oldest_ready or 0.0) if queue.ready else 0.0
    if waits >= MAX_IDLE_WAIT_SECONDS and not queue.running and not any(worker.running for worker in view.workers):
        yield Problem("idle_workers", f"Queue {queue.name}: {_backlog(queue)}, but its workers are idle.", queue)
    elif waits > MAX_BUSY_WAIT_SECONDS:
        yield Problem("queue_behind", f"Queue {queue.name} is behind: {_backlog(queue)}.", queue)


def _stream_problems(alarms: Alarms) -> Iterator[Problem]:
    if names := alarms.refusing:
        text = f"A consumer group is halted because its cursor does not match the stream: {listed(names)}."
        yield Problem("halted_groups", text, names)
    if names := alarms.paused:
        yield Problem(
            "paused_groups", f"{count_with_noun(len(names), 'consumer group')} paused: {listed(names)}.", names
        )
    if names := alarms.backing_off:
        yield Problem(
            "groups_backing_off",
            f"{count_with_noun(len(names), 'consumer group')} backing off: {listed(names)}.",
            names,
        )
    if dead := alarms.dead:
        count = count_with_noun(dead, "dead letter in streams needs", "dead letters in streams need")
        yield Problem("dead_entries", f"{count} attention.", dead)


def _inbox_problems(inbox: InboxStats) -> Iterator[Problem]:
    if inbox.health is InboxHealth.NO_WORKER:
        yield Problem("unserved_inbox", f"No running worker reads inbox {inbox.name}.", inbox)
    elif inbox.health is InboxHealth.FAILING:
        yield Problem(
            "failing_inbox", f"Inbox {inbox.name} has failed for {age(inbox.failing_for or 0.0)}: {inbox.error}", inbox
        )
    if inbox.lost:
        yield Problem(
            "lost_messages", f"The broker has lost data, so inbox {inbox.name} may have missed messages.", inbox
        )
    if inbox.dropped:
        dropped = count_with_noun(inbox.dropped, "message")
        yield Problem(
            "dropped_messages",
            f"The broker may have deleted up to {dropped} that inbox {inbox.name} had not read.",
            inbox,
        )


def _is_overdue(queue: QueueStats) -> bool:
    return queue.next_due is not None and queue.next_due < -MAX_OVERDUE_SECONDS


# --- Statistics that only the overview reads ----------------------------------------------------------------


def tables() -> list[TableStats]:
    """Return statistics for the busiest job tables, using one query."""
    return database_stats.tables(HOT_TABLES)


def has_many_dead_rows(table: TableStats) -> bool:
    """Return True if the table has enough dead (not yet vacuumed) rows to slow down the claiming of jobs."""
    return table.dead > max(DEAD_ROWS_THRESHOLD, table.live)


def long_transactions(seconds: float = MAX_TRANSACTION_AGE_SECONDS) -> list[OpenTransaction]:
    """Return this database's transactions that have been open for more than `seconds`, oldest first."""
    return [
        OpenTransaction(
            prepared=row.kind != "session",
            name=row.name,
            about=row.text or "",
            seconds=row.seconds,
            holds_snapshot=row.holds_snapshot,
        )
        for row in sql.TRANSACTIONS.rows()
        if row.kind in {"session", "prepared transaction"} and row.seconds > seconds
    ]


def unknown_tasks() -> list[str]:
    """Return the task paths of the oldest waiting jobs that this process cannot import."""
    unknown = []
    for row in sql.TASKS.rows(rows=TASK_SAMPLE_ROWS)[:MAX_TASK_PATHS]:
        try:
            load_path(row.task, kind_of(row.topic))
        except (Exception, SystemExit):  # Importing a user's module can raise anything.
            unknown.append(row.task)
    return unknown


# --- English wording ----------------------------------------------------------------------------------------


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


def listed(names: Sequence[str], most: int = MAX_LISTED_NAMES) -> str:
    """Join the first `most` names, and count the others."""
    return ", ".join(names[:most]) + (f" and {len(names) - most:,} more" if len(names) > most else "")


def _backlog(queue: QueueStats) -> str:
    if not queue.ready:
        return f"{count_with_noun(queue.delayed, 'delayed job')} waiting"
    oldest = "" if queue.oldest_ready is None else f", the oldest for {age(queue.oldest_ready)}"
    return f"{count_with_noun(queue.ready, 'ready job')} waiting{oldest}"
