"""
What the streams feature does when Django starts, after `migrate` and during `loaddata`.

Most functions are signal receivers that make fixtures loadable. A fixture has the rows of streams, groups and cursors,
but no entries, because a stream's table is not a model. Its rows may also collide with those that `migrate` has just
created from the declarations in code.
"""

from __future__ import annotations

from functools import partial
from typing import Any

from django.db import IntegrityError, connections
from django.db.models import F, ProtectedError, Q
from django.db.models.signals import post_save, pre_delete, pre_save

from django_pgbus.conf import database, is_test_run
from django_pgbus.streams.models import ConsumerGroup, Cursor, StreamLog


def ready() -> None:
    """Connect the receivers."""
    pre_delete.connect(_protect_running_group, sender=ConsumerGroup, dispatch_uid="pgbus.groups")
    pre_save.connect(_replace_stream, sender=StreamLog, dispatch_uid="pgbus.fixtures")
    post_save.connect(_create_log, sender=StreamLog, dispatch_uid="pgbus.fixtures")
    pre_save.connect(_replace_group, sender=ConsumerGroup, dispatch_uid="pgbus.fixtures")
    pre_save.connect(_forget_transaction_id, sender=Cursor, dispatch_uid="pgbus.fixtures")
    post_save.connect(_continue_log, sender=Cursor, dispatch_uid="pgbus.fixtures")


def after_migrate(using: str, *, is_flush: bool) -> list[str]:
    """
    Create the declared streams and groups, and resume those that have moved.

    Return a line for `migrate` to print about each new stream and group, and each retention that ends.
    """
    from django_pgbus.streams import groups, resuming, stream

    # `flush` sends post_migrate too. It has deleted the rows of all streams, and left nothing to resume.
    if is_flush:
        stream.declare_after_flush()
        return []

    lines = [f"Created stream {name}." for name in _declare_streams(using)]
    lines += _end_removed_retentions(using)

    # A test database gets no groups here. Each test creates those that it runs, whether or not a `flush` came before it.
    if not is_test_run():
        lines += [f"Created consumer group {name}." for name in groups.declare_for_migrate(using)]

    # Record each group's last claimed entry, by which its stream can be checked after a later restore. Then let the groups
    # continue that a restore has halted, if their streams are intact.
    resuming.anchor_all()
    resuming.resume_all()
    return lines


def _declare_streams(using: str) -> list[str]:
    """Create the declared streams that are missing, and return their names. Store each retention that has changed."""
    from django_pgbus.storage.postgres.schema_changes import run_with_retries
    from django_pgbus.streams import declarations, stream

    new_names = []
    # Most streams are stored already, and need no transaction.
    for name in declarations.changed_streams(list(stream.streams), migrates=True):
        # Do not shorten the retention while another release, whose workers may still run, declares a longer one.
        keeps_retention = declarations.is_retained_longer(name, migrates=True)
        ensure = partial(stream.ensure, name, keeps_retention=keeps_retention)
        was_created = run_with_retries(connections[using], f"Declaring the stream {name!r}", ensure)
        if was_created:
            new_names.append(name)
    return new_names


def _end_removed_retentions(using: str) -> list[str]:
    """End the retentions that have left the code, and return a line about each, including those that will end later."""
    from django_pgbus.storage.postgres.schema_changes import run_with_retries
    from django_pgbus.streams import removed_retention

    ended = run_with_retries(connections[using], "Ending the removed retentions", removed_retention.end)
    return [f"Ended the retention of stream {name}. Its entries are now kept forever." for name in ended] + [
        f"The retention of stream {name} ends when the older workers have stopped. Its entries are then kept forever."
        for name in removed_retention.pending()
    ]


def delete_declarations(using: str) -> None:
    """Delete the consumer groups of a kept test database. Its streams stay, since a data migration may have created them."""
    ConsumerGroup.objects.using(using).delete()


def _protect_running_group(*, instance: Any, using: str, **kwargs: Any) -> None:
    """Refuse to delete a group that a worker runs. The worker would create it again, and handle the stream once more."""
    from django_pgbus.streams import stats_sql

    # A test database is cleaned up whether or not a killed worker has left its row behind.
    if using != database() or is_test_run():
        return
    if worker := stats_sql.WORKER_OF_GROUP.row(group=instance.pk):
        raise ProtectedError(
            f"Cannot delete the consumer group {worker.name}, because a worker still runs it ({worker.host}, pid "
            f"{worker.pid}) and would replay the stream. Remove the group from the code, and wait for its workers to "
            "stop. To handle entries again, rewind the group.",
            {instance},
        )


def _replace_stream(*, instance: Any, raw: bool, using: str, **kwargs: Any) -> None:
    """
    Before a fixture's stream is saved, delete any unused stream that `migrate` created with the same name or id.

    A stream that matches the fixture's in name, id and partition size is kept.
    """
    if not raw or using != database():
        return
    from django_pgbus.streams import logs, logs_sql

    with_same_id_or_name = StreamLog.objects.using(using).filter(Q(pk=instance.pk) | Q(name=instance.name))

    # With `serialized_rollback`, the flush after the previous test sent no signal, so that test's stream tables are still
    # there. Drop them, or the loaded stream would take over their entries.
    if is_test_run() and not with_same_id_or_name.exists():
        logs.drop_orphaned_tables()

    conflicting = with_same_id_or_name.exclude(
        pk=instance.pk, name=instance.name, partition_size=instance.partition_size
    )
    for other in conflicting:
        has_table = logs_sql.FIND.row(name=other.name).has_log
        if has_table and not logs_sql.IS_UNUSED.of(other.pk).row().is_unused:
            raise IntegrityError(
                f"The stream {instance.name!r} with id {instance.pk} conflicts with the stream {other.name!r} with id "
                f"{other.pk}, which is in use. Load into a freshly migrated database, or leave streams out of the fixture."
            )

        # The other stream was never appended to, so nothing is lost.
        logs.drop(other.pk)
        logs.forget(other.name)
        other.delete()


def _create_log(*, instance: Any, raw: bool, using: str, **kwargs: Any) -> None:
    """After a fixture's stream is saved, create the table for its entries."""
    if raw and using == database():
        from django_pgbus.streams import logs

        logs.ensure(instance.name)


def _replace_group(*, instance: Any, raw: bool, using: str, **kwargs: Any) -> None:
    """Before a fixture's consumer group is saved, delete any with its name or id that only `migrate` has declared."""
    if raw:
        same_id_or_name = Q(pk=instance.pk) | Q(stream=instance.stream_id, name=instance.name)
        # The two times are equal until a worker runs the group, so such a group has no progress to lose.
        never_run = Q(awaited_at=F("declared_at"))
        ConsumerGroup.objects.using(using).filter(same_id_or_name, never_run).delete()


def _forget_transaction_id(*, instance: Any, raw: bool, **kwargs: Any) -> None:
    """
    Clear the fields of a loaded stream cursor that refer to a transaction id or an entry.

    A transaction id is meaningless in another PostgreSQL cluster, and fixtures contain no entries.
    """
    if raw:
        # These say which transactions the group waits for at a gap.
        instance.pending_head = 0
        instance.pending_xid = None

        # These identify the last entry that the group has claimed.
        instance.anchor = None
        instance.anchored_at = None


def _continue_log(*, instance: Any, raw: bool, using: str, **kwargs: Any) -> None:
    """
    After a consumer group's cursor is loaded, advance the sequence of its empty stream past that cursor.

    Fixtures contain no stream entries, so new entries would otherwise get positions that the group has already passed.
    """
    if not raw or using != database():
        return
    from django_pgbus.storage.postgres.sequences import advance
    from django_pgbus.streams import logs_sql
    from django_pgbus.streams.logs_sql import log_table

    stream_id = Cursor.objects.using(using).filter(pk=instance.pk).values_list("group__stream", flat=True).first()
    if stream_id is None:  # The fixture has not loaded the cursor's group yet.
        return

    has_entries = bool(logs_sql.READ.of(stream_id).tuples(after=0, limit=1))
    if not has_entries:
        advance(f"{log_table(stream_id)}_position", instance.claimed)
