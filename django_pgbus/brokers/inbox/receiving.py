"""
Store batches of messages. A message's id and its effect are always written in the same transaction.

A batch normally takes one transaction. But enqueuing some tasks locks keys, such as those of concurrency limits. One
statement locks its keys in a fixed order, whereas two in the same transaction could deadlock with another process. So a
transaction has at most one such statement.

A transaction that fails is split in halves, until the message at fault is alone.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Hashable, Iterable, Sequence
from dataclasses import dataclass, field
from itertools import groupby
from typing import Final, NamedTuple

from django.db import connections, transaction

from django_pgbus import signals
from django_pgbus.brokers import envelope, sql
from django_pgbus.brokers.config import InboxConfig
from django_pgbus.brokers.envelope import OWN_ID_PREFIX
from django_pgbus.brokers.inbox import dead_letters
from django_pgbus.brokers.inbox.examining import (
    EntryToAppend,
    EventToPublish,
    Examiner,
    JobToEnqueue,
    RefusedMessage,
    Verdict,
    reason_for,
)
from django_pgbus.brokers.transports.base import Incoming
from django_pgbus.conf import database
from django_pgbus.events import publishing
from django_pgbus.exceptions import MessageRefused
from django_pgbus.storage.jobs.outcomes import Enqueued, NewJob
from django_pgbus.storage.postgres import is_conflict
from django_pgbus.storage.postgres.idle_transactions import idle_timeout
from django_pgbus.storage.postgres.retrying import is_outage
from django_pgbus.storage.postgres.timeouts import set_lock_timeout
from django_pgbus.storage.postgres.values import texts
from django_pgbus.streams import appending
from django_pgbus.tasks import create, default_keys, tenant_keys

BATCH_SIZE: Final = 500
# How long a transaction waits for a key or an id that another transaction holds. The halves of a failed transaction wait
# less, because finding the one blocked message among 500 takes nine more tries.
LOCK_TIMEOUT: Final = "2s"
SPLIT_LOCK_TIMEOUT: Final = "50ms"


@dataclass(slots=True)
class ReceivedBatch:
    """
    What became of a batch.

    stored: the messages that may be acknowledged. A message that waited too long for a lock is left out, so that the
    broker delivers it again.
    totals: how many messages were "accepted", "duplicates", "dead_lettered", or "rejected" by a uniqueness key or a limit,
    which leaves no dead letter.
    """

    stored: list[Incoming] = field(default_factory=list)
    totals: Counter[str] = field(default_factory=Counter)


class _InboxItem(NamedTuple):
    id: str  # as it is recorded
    message: Incoming
    verdict: Verdict  # what to store for the message


def store(inbox: InboxConfig, messages: Sequence[Incoming], batch: ReceivedBatch | None = None) -> ReceivedBatch:
    """
    Store the messages, and add what became of them to `batch`. No message can make this raise.

    If the database is unavailable, the error propagates and `batch` covers the transactions known to have committed.

    Locks: semaphores (under `discard` and `raise`).
    """
    batch = ReceivedBatch() if batch is None else batch
    examiner = Examiner(inbox)
    for part in _transactions([_examined(examiner, message) for message in messages]):
        _store_or_split(inbox.alias, part, batch, LOCK_TIMEOUT)
    return batch


def store_again(inbox: InboxConfig, message: Incoming) -> str:
    """
    Store a message whose dead letter was redriven, and return its outcome. Raises MessageRefused if it is still refused.

    The message's own id was recorded with its dead letter, so it would count as a duplicate. A second id is recorded
    instead, by which the message takes effect only once even if this job runs twice.
    """
    verdict = Examiner(inbox).examine(message)
    if isinstance(verdict, RefusedMessage):
        raise MessageRefused(verdict.reason)
    try:
        item = _InboxItem(f"{OWN_ID_PREFIX}redriven {message.id}", message, verdict)
        (outcome,) = _commit(inbox.alias, [item], lock_timeout=None)
    except Exception as error:
        if _is_outage(error) or is_conflict(error):
            raise
        reason = reason_for(error)
    else:
        return outcome
    raise MessageRefused(reason)  # outside `except`, because the original error may quote a sensitive argument


def _examined(examiner: Examiner, message: Incoming) -> _InboxItem:
    try:
        return _InboxItem(envelope.checked_id(message.id), message, examiner.examine(message))
    except envelope.InvalidMessage as error:
        # The broker's own id stands in, so that a redelivery is recognised.
        return _InboxItem(f"{OWN_ID_PREFIX}{message.broker_id}", message, RefusedMessage(str(error)))


def _transactions(items: Sequence[_InboxItem]) -> list[list[_InboxItem]]:
    """Divide a batch so that no transaction has more than one group of jobs that lock keys."""
    first_group: Hashable = None
    parts: defaultdict[Hashable, list[_InboxItem]] = defaultdict(list)
    for item in items:
        group = None
        if isinstance(item.verdict, JobToEnqueue) and item.verdict.takes_locks:
            group = item.verdict.group
            first_group = first_group or group
        # The first group that locks keys joins the items that lock none, so that most batches take one transaction.
        parts[None if group == first_group else group].append(item)
    return list(parts.values())


def _store_or_split(inbox: str, items: Sequence[_InboxItem], batch: ReceivedBatch, lock_timeout: str) -> None:
    try:
        totals = _commit(inbox, items, lock_timeout)
    except (Exception, SystemExit) as error:  # Key functions and signal receivers are the project's code.
        if _is_outage(error):
            raise
        if len(items) > 1:
            middle = len(items) // 2
            retries = [items[:middle], items[middle:]]
        elif is_conflict(error):
            retries = []  # The message stays unacknowledged, so the broker delivers it again.
        elif isinstance(verdict := items[0].verdict, RefusedMessage):
            raise  # Not even a dead letter can be stored, so the fault is not the message's.
        else:
            # The message is at fault, and becomes a dead letter. Only a task declares whether its data is sensitive.
            has_secrets = not isinstance(verdict, JobToEnqueue) or verdict.has_secrets
            refusal = items[0]._replace(verdict=RefusedMessage(reason_for(error), has_secrets))
            retries = [[refusal]]
    else:
        batch.stored += [item.message for item in items]
        batch.totals += totals
        return
    for part in retries:
        _store_or_split(inbox, part, batch, SPLIT_LOCK_TIMEOUT)


def _is_outage(error: BaseException) -> bool:
    """Return whether the database is at fault. A key function's query reports that as the cause of InvalidKey."""
    return any(exception and is_outage(exception) for exception in (error, error.__cause__))


def _commit(inbox: str, items: Sequence[_InboxItem], lock_timeout: str | None) -> Counter[str]:
    """Record the ids and store the effects of the new ones, in one transaction. Return the number of each outcome."""
    # Inside the caller's transaction, as in a project's tests, a `lock_timeout` would outlast this function.
    is_own_transaction = not connections[database()].in_atomic_block
    first_by_id = {item.id: item for item in reversed(items)}  # If a batch repeats an id, only its first item counts.
    with transaction.atomic(using=database()), idle_timeout():
        if is_own_transaction and lock_timeout:
            set_lock_timeout(lock_timeout)
        new_ids = {id for (id,) in sql.RECORD.tuples(inbox=inbox, ids=texts(first_by_id))}
        new_items = [item for item in items if item.id in new_ids and first_by_id[item.id] is item]
        rejections = _enqueue(new_items)
        _publish_and_append(new_items)
        refusals = [(id, message, verdict) for id, message, verdict in new_items if isinstance(verdict, RefusedMessage)]
        dead_letter_ids = dead_letters.insert(inbox, refusals) if refusals else []

    for id, task, error in rejections:
        signals.message_rejected.send_robust(sender=None, inbox=inbox, message_id=id, task=task, exception=error)
    for (id, _, verdict), job in zip(refusals, dead_letter_ids, strict=True):
        signals.message_refused.send_robust(sender=None, inbox=inbox, message_id=id, job=job, reason=verdict.reason)
    totals = Counter(
        accepted=len(new_items) - len(rejections) - len(refusals),
        duplicates=len(items) - len(new_items),
        rejected=len(rejections),
        dead_lettered=len(refusals),
    )
    return +totals  # The plus sign drops the outcomes that did not occur.


def _enqueue(items: Sequence[_InboxItem]) -> list[tuple[str, str, Exception]]:
    """Enqueue the jobs, and return (message id, task, error) for those that a uniqueness key or a limit rejected."""
    groups: defaultdict[Hashable, list[tuple[str, JobToEnqueue]]] = defaultdict(list)
    for id, _, verdict in items:
        if isinstance(verdict, JobToEnqueue):
            groups[verdict.group].append((id, verdict))
    rejections: list[tuple[str, str, Exception]] = []
    for group in groups.values():
        jobs = _new_jobs(verdict for _, verdict in group)
        outcomes = create.create(jobs, create.INBOX)
        for (id, _), job, outcome in zip(group, jobs, outcomes, strict=True):
            if isinstance(outcome, Enqueued):  # Nobody needs its TaskResult.
                continue
            # An inbox gets an error for a rejected job even if the job's rule would drop it without raising.
            if isinstance(error := create.result_of(job, outcome, create.INBOX), Exception):
                rejections.append((id, job.task, error))
    return rejections


def _new_jobs(verdicts: Iterable[JobToEnqueue]) -> list[NewJob]:
    """Describe the jobs. Consecutive ones that differ only in their arguments share the lookups of their task."""
    jobs: list[NewJob] = []
    for _, similar_verdicts in groupby(verdicts, key=lambda verdict: (id(verdict.task), verdict.document)):
        first, *others = similar_verdicts
        payloads = [verdict.payload for verdict in (first, *others)]
        default_keys.prepare(first.task)  # The task's default key may take a query, and `new_jobs()` must run none.
        # Each tenant has its own keys. The sender's tenant is not active in this thread, so read it from the payload.
        with tenant_keys.of_job(first.document.around(first.payload.text)):
            jobs += create.new_jobs(first.task.get_backend(), first.task, payloads, first.document)
    return jobs


def _publish_and_append(items: Sequence[_InboxItem]) -> None:
    if events := [item.verdict for item in items if isinstance(item.verdict, EventToPublish)]:
        publishing.publish_encoded([event.topic for event in events], [event.document for event in events])
    entries: defaultdict[str, list[str]] = defaultdict(list)
    for item in items:
        if isinstance(item.verdict, EntryToAppend):
            entries[item.verdict.stream].append(item.verdict.payload)
    for stream in sorted(entries):
        appending.append_many(stream, entries[stream])
