"""What the streams feature does when Django starts, after `migrate` and during `loaddata`."""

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


def after_migrate(using: str, *, is_flush: bool) -> None:
    """Create the declared streams and groups, update the streams of older releases, and resume those that have moved."""
    from django_pgbus.postgres.schema_changes import run_with_retries
    from django_pgbus.streams import declarations, groups, layout, resuming, stream

    if is_flush:
        stream.declare_after_flush()
    else:
        for name in declarations.changed_streams(list(stream.streams), migrates=True):
            ensure = partial(stream.ensure, name, keeps_retention=declarations.is_retained_longer(name, migrates=True))
            run_with_retries(connections[using], f"Declaring the stream {name!r}", ensure)
        if not is_test_run():  # Each test creates the groups that it runs, whether or not a `flush` came before it.
            groups.declare_for_migrate(using)
        resuming.anchor_all()
        resuming.resume_all()
        for outdated in layout.outdated():
            retry = partial(run_with_retries, connections[using], f"Converting the table pgbus_stream_{outdated}")
            while not retry(partial(layout.convert, outdated)):
                retry(partial(layout.build_index, outdated), concurrently=True)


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

    same = StreamLog.objects.using(using).filter(Q(pk=instance.pk) | Q(name=instance.name))
    if is_test_run() and not same.exists():
        logs.drop_orphaned_tables()  # With `serialized_rollback`, the previous test's flush sent no signal.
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
        from django_pgbus.streams import logs

        logs.ensure(instance.name)


def _replace_group(*, instance: Any, raw: bool, using: str, **kwargs: Any) -> None:
    """Before a fixture's consumer group is saved, delete any with its name or id that only `migrate` has declared."""
    if raw:
        same = Q(pk=instance.pk) | Q(stream=instance.stream_id, name=instance.name)
        ConsumerGroup.objects.using(using).filter(same, awaited_at=F("declared_at")).delete()


def _forget_transaction_id(*, instance: Any, raw: bool, **kwargs: Any) -> None:
    """
    Clear the fields of a loaded stream cursor that refer to a transaction id or an entry.

    A transaction id is meaningless in another PostgreSQL cluster, and fixtures contain no entries.
    """
    if raw:
        instance.pending_head, instance.pending_xid = 0, None
        instance.anchor = instance.anchored_at = None


def _continue_log(*, instance: Any, raw: bool, using: str, **kwargs: Any) -> None:
    """
    After a consumer group's cursor is loaded, advance the sequence of its empty stream past that cursor.

    Fixtures contain no stream entries, so new entries would otherwise get positions that the group has already passed.
    """
    if raw and using == database():
        from django_pgbus.postgres.sequences import advance
        from django_pgbus.streams import logs_sql
        from django_pgbus.streams.logs_sql import log_table

        stream = Cursor.objects.using(using).filter(pk=instance.pk).values_list("group__stream", flat=True).first()
        if stream is not None and not logs_sql.READ.of(stream).tuples(after=0, limit=1):
            advance(f"{log_table(stream)}_position", instance.claimed)
