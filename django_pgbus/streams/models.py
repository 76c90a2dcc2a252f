"""Models for streams, consumer groups and their progress. The entries themselves are in one table per stream (`logs.py`)."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from django.db import models
from django.utils.translation import gettext_lazy as _
from django.utils.translation import gettext_lazy as singular_lazy

from django_pgbus.queues.models import ClockTimestamp, JsonDocument


class TransactionId(models.PositiveBigIntegerField[Any, Any] if TYPE_CHECKING else models.PositiveBigIntegerField):  # type: ignore[misc]
    """A transaction id with its epoch: PostgreSQL's `xid8`, which never wraps around."""

    def db_type(self, connection: Any) -> str:
        """Return the column type."""
        return "xid8"

    def db_check(self, connection: Any) -> None:
        """Return no constraint: an `xid8` is never negative."""

    def from_db_value(self, value: Any, expression: Any, connection: Any) -> int | None:
        """Convert the value to an integer, because psycopg returns an `xid8` as a string."""
        return None if value is None else int(value)


class StreamLog(models.Model):
    """One stream. Its entries are stored in the table `pgbus_stream_<id>`, which `streams/logs.py` creates."""

    id = models.BigAutoField(primary_key=True)
    name = models.CharField(_("stream"), max_length=100, unique=True)
    # The number of positions in each partition. It never changes, because entries are never moved.
    partition_size = models.BigIntegerField(_("partition size"))
    retention = models.DurationField(_("retention period"), null=True)
    # If true, retention may drop entries that a group has not handled. Only an operator sets this: `Stream()` has no
    # such option.
    drops_unhandled = models.BooleanField(_("retention drops unhandled entries"), db_default=False)
    created_at = models.DateTimeField(_("created at"), db_default=ClockTimestamp())

    class Meta:
        db_table = "pgbus_streams"
        verbose_name = _("stream")
        verbose_name_plural = _("streams")
        default_permissions = ("view",)
        permissions = [
            ("rewind_group", _("Can rewind consumer groups")),
            ("pause_group", _("Can pause and resume consumer groups")),
            ("redrive_entry", _("Can redrive failed entries")),
            ("discard_entry", _("Can discard failed entries")),
            ("override_retention", _("Can allow retention to drop unhandled entries")),
            ("view_stream_entries", _("Can view the entries of streams")),
        ]

    def __str__(self) -> str:
        return self.name


class ConsumerGroup(models.Model):
    """A named reader of a stream. Workers create and update this row from the `@consume` declaration."""

    id = models.BigAutoField(primary_key=True)
    stream = models.ForeignKey(StreamLog, models.CASCADE, related_name="groups", verbose_name=_("stream"))
    name = models.CharField(_("group"), max_length=100)
    handler = models.TextField(_("handler"))
    keyed = models.BooleanField(_("ordered by key"), db_default=False)
    routes = models.BooleanField(_("routes entries to queues"), db_default=False)
    paused_at = models.DateTimeField(_("paused at"), null=True)
    created_at = models.DateTimeField(_("created at"), db_default=ClockTimestamp())
    declared_at = models.DateTimeField(_("last declared at"), db_default=ClockTimestamp())
    # Equal to `declared_at` while only `migrate` has declared the group. A worker of any release makes them differ.
    awaited_at = models.DateTimeField(null=True, editable=False)
    # Set from the handler's first TryLater until its next success. Workers claim nothing before `backoff_until`.
    backoff_since = models.DateTimeField(null=True, editable=False)
    backoff_until = models.DateTimeField(null=True, editable=False)
    backoff_tries = models.IntegerField(db_default=0, editable=False)
    backoff_reason = models.TextField(db_default="", editable=False)
    resumed_at = models.DateTimeField(null=True, editable=False)  # when the last pause or backoff ended

    class Meta:
        db_table = "pgbus_stream_groups"
        verbose_name = _("consumer group")
        verbose_name_plural = _("consumer groups")
        default_permissions = ()
        constraints = [models.UniqueConstraint(fields=["stream", "name"], name="pgbus_stream_groups_once")]

    def __str__(self) -> str:
        return self.name


class Cursor(models.Model):
    """
    The progress of a consumer group through its stream.

    - `committed`: all entries up to this position are finished.
    - `claimed`: all entries up to this position are leased, waiting for a retry, or finished.
    - `settled_head`: all positions up to this one are final, which means that no new entry can appear among them.
    - `pending_head`: positions up to this one are final once all appenders older than `pending_xid` have ended.
    - `fence`: the version number of the algorithm that decides which positions are final (`consuming/fence.py`).
    - `epoch`: identifies the cluster and the sequence for which these values are valid.
    - `anchor`, `anchored_at`: the position of the last claimed entry (0 if there is none), and when it was claimed. They
      show whether the stream is intact after the epoch has changed (`resuming.py`).
    - `advanced_at`: when the group last ended a call, routed entries, or was rewound or repaired (`stalls.py`).
    - `key_failed_at`, `key_failed_position`, `key_exception`: the last failure of the key function, until it works again.
    """

    group = models.OneToOneField(ConsumerGroup, models.CASCADE, primary_key=True, related_name="cursor")
    claimed = models.BigIntegerField(_("claimed position"), db_default=0)
    committed = models.BigIntegerField(_("committed position"), db_default=0)
    settled_head = models.BigIntegerField(db_default=0)
    pending_head = models.BigIntegerField(db_default=0)
    pending_xid = TransactionId(null=True)
    fence = models.SmallIntegerField()
    epoch = models.TextField()
    anchor = models.BigIntegerField(null=True)
    anchored_at = models.DateTimeField(null=True)
    rewinds = models.IntegerField(_("rewinds"), db_default=0)
    advanced_at = models.DateTimeField(null=True)
    key_failed_at = models.DateTimeField(null=True)
    key_failed_position = models.BigIntegerField(null=True)
    key_exception = models.TextField(null=True)  # noqa: DJ001  (the three columns are NULL together)

    class Meta:
        db_table = "pgbus_stream_cursors"
        default_permissions = ()

    def __str__(self) -> str:
        return f"{self.group_id}: {self.committed} to {self.claimed}"


class RangeLease(models.Model):
    """One worker's lease on the entries at positions (low, high]. The lease expires at `until`."""

    id = models.BigAutoField(primary_key=True)
    # The worker generates the token, so it can look the lease up if the reply to its claim is lost.
    token = models.UUIDField(unique=True)
    group = models.ForeignKey(ConsumerGroup, models.CASCADE, related_name="leases")
    low = models.BigIntegerField(_("after position"))
    high = models.BigIntegerField(_("up to position"))
    worker = models.UUIDField(singular_lazy("worker"))
    until = models.DateTimeField(_("leased until"))
    reclaims = models.IntegerField(_("times reclaimed"), db_default=0)
    claimed_at = models.DateTimeField(_("claimed at"), db_default=ClockTimestamp())
    # The last heartbeat before which the worker had ended a call of this group.
    advanced_at = models.DateTimeField(null=True)

    class Meta:
        db_table = "pgbus_stream_leases"
        verbose_name = _("lease")
        verbose_name_plural = _("leases")
        default_permissions = ()

    def __str__(self) -> str:
        return f"({self.low}, {self.high}]"


class KeyLease(models.Model):
    """An ordering key in a range of entries that a worker has leased. Later entries with that key wait for the range."""

    id = models.BigAutoField(primary_key=True)
    lease = models.ForeignKey(RangeLease, models.CASCADE, related_name="keys")
    group = models.ForeignKey(ConsumerGroup, models.CASCADE, db_index=False, related_name="+")
    key = models.TextField(_("key"))

    class Meta:
        db_table = "pgbus_stream_keys"
        default_permissions = ()
        indexes = [models.Index(fields=["group", "key"], name="pgbus_stream_keys_held")]

    def __str__(self) -> str:
        return self.key


class EntryException(models.Model):
    """A stream entry that is retried separately, because it failed or must wait for an earlier entry with the same key."""

    class Status(models.TextChoices):
        READY = "ready", singular_lazy("waiting")
        RUNNING = "running", singular_lazy("running")
        DEAD = "dead", singular_lazy("dead letter")

    id = models.BigAutoField(primary_key=True)
    group = models.ForeignKey(ConsumerGroup, models.CASCADE, db_index=False, related_name="exceptions")
    position = models.BigIntegerField(_("position"))
    status = models.CharField(_("status"), max_length=10, choices=Status, db_default=Status.READY)
    attempts = models.IntegerField(_("attempts"), db_default=0)
    due_at = models.DateTimeField(_("due at"), db_default=ClockTimestamp())
    key = models.TextField(_("key"), null=True)  # noqa: DJ001  (NULL means that the entry has no key)
    token = models.UUIDField(null=True)
    until = models.DateTimeField(_("leased until"), null=True)
    exception = models.TextField(_("exception"), db_default="")
    traceback = models.TextField(_("traceback"), db_default="")
    failed_at = models.DateTimeField(_("failed at"), null=True)
    # When the entry was postponed or, once it has failed, when its first attempt did.
    created_at = models.DateTimeField(_("created at"), db_default=ClockTimestamp())
    # Copied from the stream when the entry fails permanently (becomes a dead letter), so that the original can be deleted
    # when it expires.
    payload = JsonDocument(_("payload"), null=True)
    appended_at = models.DateTimeField(_("appended at"), null=True)
    # True if the entry was being handled with others when the process crashed. It may be the cause, so it is retried in
    # isolation.
    suspect = models.BooleanField(db_default=False)
    # Used only after a dead letter was redriven (made ready to run again). The first time that a worker claims the
    # redriven entry, it stores the group's `claimed` position here. Workers that leased entries below that position may
    # be handling the same key without having seen this row, so the entry waits for those workers.
    redriven_behind = models.BigIntegerField(null=True)
    # While the entry is running: its claim, or the last heartbeat before which its worker had ended a call of this group.
    advanced_at = models.DateTimeField(null=True)

    class Meta:
        db_table = "pgbus_stream_exceptions"
        verbose_name = _("failed entry")
        verbose_name_plural = _("failed entries")
        default_permissions = ()
        constraints = [models.UniqueConstraint(fields=["group", "position"], name="pgbus_stream_exceptions_once")]
        indexes = [
            models.Index(fields=["group", "status", "due_at"], name="pgbus_stream_exceptions_due"),
            # Indexes only unfinished entries, because there may be many dead letters.
            models.Index(
                fields=["group", "position"],
                name="pgbus_stream_exceptions_open",
                condition=models.Q(status__in=["ready", "running"]),
            ),
            models.Index(
                fields=["group", "key", "position"],
                name="pgbus_stream_exceptions_key",
                condition=models.Q(key__isnull=False) & ~models.Q(status="dead"),
            ),
            # The second condition keeps other statements about dead letters from scanning this index.
            models.Index(
                fields=["failed_at"],
                name="pgbus_stream_exceptions_dead",
                condition=models.Q(status="dead") & models.Q(failed_at__isnull=False),
            ),
        ]

    def __str__(self) -> str:
        return f"{self.position}: {self.status}"


class RoutedEntry(models.Model):
    """
    An entry to skip beyond its group's saved position: it already has a job, or it overtook one that waits for its key.

    The row is deleted once the group's position passes the entry.
    """

    pk = models.CompositePrimaryKey("group", "position")
    group = models.ForeignKey(ConsumerGroup, models.CASCADE, db_index=False, related_name="+")
    position = models.BigIntegerField()

    class Meta:
        db_table = "pgbus_stream_routed"
        default_permissions = ()

    def __str__(self) -> str:
        return f"{self.group_id}: {self.position}"
