"""
Keep sequences ahead of their tables.

`loaddata`, logical replication and a restore of single tables copy rows without their sequences, which would then return
numbers that are already in use.
"""

from __future__ import annotations

from typing import Any, Final

from django.db import IntegrityError
from django.db.models import Q
from django.db.models.signals import post_save, pre_save

from django_pgbus.batches.models import Batch
from django_pgbus.conf import database
from django_pgbus.events.models import Subscription
from django_pgbus.exceptions import InvalidPayload
from django_pgbus.limits.concurrency.models import BlockedExecution
from django_pgbus.postgres.sequences import advance
from django_pgbus.queues.models import Archived, DeadLetter, Delayed, Message, NextPosition
from django_pgbus.streams import logs, logs_sql
from django_pgbus.streams.log_statement import log_table
from django_pgbus.streams.models import Cursor, StreamLog
from django_pgbus.worker import sql
from django_pgbus.workflows.links import chain_in

# The most stream tables that one statement reads. There is a limit because reading a table takes one lock per partition.
LOGS_PER_STATEMENT: Final = 20


def usage() -> list[Any]:
    """Return for each `sequence` the `highest` number in its tables, and its `last` value (None if it is unreadable)."""
    rows = sql.HIGHEST.rows()
    found = [row for row in rows if row.stream is None]
    streams = [row.stream for row in rows if row.stream is not None]
    for start in range(0, len(streams), LOGS_PER_STATEMENT):
        found += sql.HIGHEST_ENTRY.of_each(streams[start : start + LOGS_PER_STATEMENT]).rows()
    return found


def advance_all() -> int:
    """Advance the sequences that are behind their tables, and return how many. Locks: none."""
    return sum(advance(row.sequence, row.highest) for row in usage() if row.last is not None and row.last < row.highest)


# --- Signal receivers that keep ids and positions unique while `loaddata` saves rows ------------------------


def connect() -> None:
    """Connect the receivers. Django itself resets the sequences of auto fields at the end of `loaddata`."""
    for model in (Message, Delayed, BlockedExecution, Archived, DeadLetter, Batch):
        pre_save.connect(_reserve_id, sender=model, dispatch_uid="pgbus.fixtures.id")
    pre_save.connect(_assign_position, sender=Message, dispatch_uid="pgbus.fixtures.position")
    pre_save.connect(_replace_subscription, sender=Subscription, dispatch_uid="pgbus.fixtures")
    pre_save.connect(_replace_stream, sender=StreamLog, dispatch_uid="pgbus.fixtures")
    post_save.connect(_create_log, sender=StreamLog, dispatch_uid="pgbus.fixtures")
    pre_save.connect(_forget_transaction_id, sender=Cursor, dispatch_uid="pgbus.fixtures")
    post_save.connect(_continue_log, sender=Cursor, dispatch_uid="pgbus.fixtures")


def _reserve_id(*, instance: Any, raw: bool, using: str, **kwargs: Any) -> None:
    if raw and isinstance(instance.pk, int):
        advance("pgbus_task_id", max((instance.pk, *_chain_ids(instance))), using=using)


def _chain_ids(job: Any) -> tuple[int, ...]:
    """Return the ids that a job's chain has reserved, including those of links that have no row yet."""
    try:
        chain = chain_in(payload) if isinstance(payload := getattr(job, "payload", None), str) else None
    except InvalidPayload:
        return ()
    return chain.ids if chain else ()


def _assign_position(*, instance: Any, raw: bool, **kwargs: Any) -> None:
    """Put a loaded job at the end of its queue, because running workers may not look at earlier queue positions again."""
    if raw:
        instance.position = NextPosition()


def _replace_subscription(*, instance: Any, raw: bool, using: str, **kwargs: Any) -> None:
    """Before a fixture's event subscription is saved, delete any copy that `migrate` created under another id."""
    if raw:
        same = Subscription.objects.using(using).filter(handler=instance.handler, pattern=instance.pattern)
        same.exclude(pk=instance.pk).delete()


def _replace_stream(*, instance: Any, raw: bool, using: str, **kwargs: Any) -> None:
    """
    Before a fixture's stream is saved, delete any unused stream that `migrate` created with the same name or id.

    A stream that matches the fixture's in name, id and partition size is kept.
    """
    if not raw or using != database():
        return
    same = StreamLog.objects.using(using).filter(Q(pk=instance.pk) | Q(name=instance.name))
    for other in same.exclude(pk=instance.pk, name=instance.name, partition_size=instance.partition_size):
        if logs_sql.FIND.row(name=other.name).has_log and not logs_sql.IS_UNUSED.of(other.pk).row().is_unused:
            raise IntegrityError(
                f"The stream {instance.name!r} with id {instance.pk} conflicts with the stream {other.name!r} with id "
                f"{other.pk}, which is in use. Load into a freshly migrated database, or leave streams out of the fixture."
            )
        logs.drop(other.pk)
        logs.forget(other.name)
        other.delete()


def _create_log(*, instance: Any, raw: bool, using: str, **kwargs: Any) -> None:
    if raw and using == database():
        logs.ensure(instance.name)


def _forget_transaction_id(*, instance: Any, raw: bool, **kwargs: Any) -> None:
    """
    Clear a loaded stream cursor's `pending_head` and `pending_xid`.

    These two fields depend on a transaction id, which is meaningless in another PostgreSQL cluster.
    """
    if raw:
        instance.pending_head, instance.pending_xid = 0, None


def _continue_log(*, instance: Any, raw: bool, using: str, **kwargs: Any) -> None:
    """
    After a consumer group's cursor is loaded, advance the sequence of its empty stream past that cursor.

    Fixtures contain no stream entries, so new entries would otherwise get positions that the group has already passed.
    """
    if raw and using == database():
        stream = Cursor.objects.using(using).filter(pk=instance.pk).values_list("group__stream", flat=True).first()
        if stream is not None and not logs_sql.READ.of(stream).tuples(after=0, limit=1):
            advance(f"{log_table(stream)}_position", instance.claimed)
