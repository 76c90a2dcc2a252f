"""
What the streams feature does when Django starts, after `migrate` and during `loaddata`.

The app's configuration (`django_pgbus/apps.py`) calls the public functions. The others are signal receivers that make
fixtures loadable, and act only if `raw` is true, which means that Django is saving an object from a fixture. A fixture has
the rows of streams, groups and cursors, but no entries, because a stream's table is not a model. Its rows may also
collide with those that `migrate` has just created from the declarations in code.
"""

from __future__ import annotations

from functools import partial
from typing import Any

from django.db import IntegrityError, connections
from django.db.models import F, Q
from django.db.models.signals import post_save, pre_save

from django_pgbus.conf import database, is_test_run
from django_pgbus.streams.models import ConsumerGroup, Cursor, StreamLog


def ready() -> None:
    """Connect the receivers for fixtures."""
    pre_save.connect(_replace_stream, sender=StreamLog, dispatch_uid="pgbus.fixtures")
    post_save.connect(_create_log, sender=StreamLog, dispatch_uid="pgbus.fixtures")
    pre_save.connect(_replace_group, sender=ConsumerGroup, dispatch_uid="pgbus.fixtures")
    pre_save.connect(_forget_transaction_id, sender=Cursor, dispatch_uid="pgbus.fixtures")
    post_save.connect(_continue_log, sender=Cursor, dispatch_uid="pgbus.fixtures")


def after_migrate(using: str, *, is_flush: bool) -> list[str]:
    """
    Create the declared streams and groups, update the streams of older releases, and resume those that have moved.

    Return a line for `migrate` to print about each new stream and group.
    """
    from django_pgbus.streams import groups, resuming, stream

    # `flush` sends post_migrate too. It has deleted the rows of all streams, and left nothing to update or resume.
    if is_flush:
        stream.declare_after_flush()
        return []

    lines = [f"Created stream {name}." for name in _declare_streams(using)]

    # A test database gets no groups here. Each test creates those that it runs, whether or not a `flush` came before it.
    if not is_test_run():
        lines += [f"Created consumer group {name}." for name in groups.declare_for_migrate(using)]

    # Record each group's last claimed entry, by which its stream can be checked after a later restore. Then let the groups
    # continue that a restore has halted, if their streams are intact.
    resuming.anchor_all()
    resuming.resume_all()

    _convert_old_tables(using)
    return lines


def _declare_streams(using: str) -> list[str]:
    """Create the declared streams that are missing, and return their names. Store each retention that has changed."""
    from django_pgbus.postgres.schema_changes import run_with_retries
    from django_pgbus.streams import declarations, stream

    new_names = []
    # `stream.streams` holds the streams that this code declares. Most are stored already, and need no transaction.
    for name in declarations.changed_streams(list(stream.streams), migrates=True):
        # Do not shorten the retention while another release, whose workers may still run, declares a longer one.
        keeps_retention = declarations.is_retained_longer(name, migrates=True)
        ensure = partial(stream.ensure, name, keeps_retention=keeps_retention)
        was_created = run_with_retries(connections[using], f"Declaring the stream {name!r}", ensure)
        if was_created:
            new_names.append(name)
    return new_names


def _convert_old_tables(using: str) -> None:
    """Give the stream tables of old releases the current layout, without blocking appends for long."""
    from django_pgbus.postgres.schema_changes import run_with_retries
    from django_pgbus.streams import layout

    for stream_id in layout.outdated():
        run_step = partial(run_with_retries, connections[using], f"Converting the table pgbus_stream_{stream_id}")

        # convert() returns False while too much is left to index under its lock. Each round indexes one more partition.
        # `run_step` retries a step that could not get its locks. With `concurrently`, the step runs outside a transaction.
        while not run_step(partial(layout.convert, stream_id)):
            run_step(partial(layout.build_index, stream_id), concurrently=True)


def delete_declarations(using: str) -> None:
    """Delete the consumer groups of a kept test database. Its streams stay, since a data migration may have created them."""
    ConsumerGroup.objects.using(using).delete()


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

        # The other stream was never appended to, so nothing is lost. Remove its table, its cached id and its row.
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
    from django_pgbus.postgres.sequences import advance
    from django_pgbus.streams import logs_sql
    from django_pgbus.streams.logs_sql import log_table

    stream_id = Cursor.objects.using(using).filter(pk=instance.pk).values_list("group__stream", flat=True).first()
    if stream_id is None:  # The fixture has not loaded the cursor's group yet.
        return

    has_entries = bool(logs_sql.READ.of(stream_id).tuples(after=0, limit=1))
    if not has_entries:
        # `claimed` is the last position that the group has taken, so the next entry gets a higher one.
        advance(f"{log_table(stream_id)}_position", instance.claimed)
