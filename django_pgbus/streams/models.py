"""
Models for streams, consumer groups and their progress. The entries themselves are in one table per stream (`logs.py`).

A `ConsumerGroup` reads a `StreamLog`, and its `Cursor` says how far it has come. A worker that claims a range of entries
advances the cursor and holds a `RangeLease`, with a `KeyLease` for each ordering key in the range. An entry that fails or
must wait gets an `EntryException`, and is retried separately.

A position is *final* once its transaction has ended, so that no new entry can appear there. docs/architecture/streams.md
explains how a group finds that out. A *call* is one run of a group's handler, with one entry or one batch.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from django.db import models
from django.db.models.lookups import IsNull
from django.utils.translation import gettext_lazy as _
from django.utils.translation import gettext_lazy as singular_lazy

from django_pgbus.storage.queues.models import ClockTimestamp, JsonDocument


# The field class is generic only in the type stubs, and cannot be subscripted at run time.
class TransactionId(models.PositiveBigIntegerField[Any, Any] if TYPE_CHECKING else models.PositiveBigIntegerField):  # type: ignore[misc]
    """A 64-bit transaction id: PostgreSQL's `xid8`, which never wraps around."""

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
    # How long entries are kept. NULL keeps them forever.
    retention = models.DurationField(_("retention period"), null=True)
    # When `retention=` was last found to have left the code. A retention that is set later is an operator's.
    retention_removed_at = models.DateTimeField(null=True, editable=False)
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
    # The handler's import path, and whether `@consume` has the options `key` and `route_to`.
    handler = models.TextField(_("handler"))
    keyed = models.BooleanField(_("ordered by key"), db_default=False)
    routes = models.BooleanField(_("routes entries to queues"), db_default=False)
    # NULL unless the group is paused.
    paused_at = models.DateTimeField(_("paused at"), null=True)
    created_at = models.DateTimeField(_("created at"), db_default=ClockTimestamp())
    # When `migrate` or a starting worker last stored the group's declaration.
    declared_at = models.DateTimeField(_("last declared at"), db_default=ClockTimestamp())
    # `migrate` sets this to `declared_at` for a group that no worker has run yet. A worker of any release updates only
    # `declared_at`, so the two are equal exactly while the group awaits its first worker.
    awaited_at = models.DateTimeField(null=True, editable=False)
    # The next four are set from the handler's first TryLater until its next success. Workers claim nothing before
    # `backoff_until`. `backoff_tries` counts the waits so far, and decides how long the next one is.
    backoff_since = models.DateTimeField(null=True, editable=False)
    backoff_until = models.DateTimeField(null=True, editable=False)
    backoff_tries = models.IntegerField(db_default=0, editable=False)
    backoff_reason = models.TextField(db_default="", editable=False)
    resumed_at = models.DateTimeField(null=True, editable=False)  # when the last pause or backoff ended
    # How many entries retention has removed before the group handled them, and when it last did.
    dropped_entries = models.BigIntegerField(db_default=0, editable=False)
    dropped_at = models.DateTimeField(null=True, editable=False)
    # The partitions below this position are in that count. A partition's removal can take several tries.
    dropped_below = models.BigIntegerField(db_default=0, editable=False)

    class Meta:
        db_table = "pgbus_stream_groups"
        verbose_name = _("consumer group")
        verbose_name_plural = _("consumer groups")
        default_permissions = ()
        constraints = [models.UniqueConstraint(fields=["stream", "name"], name="pgbus_stream_groups_once")]

    def __str__(self) -> str:
        return self.name


class Cursor(models.Model):
    """The progress of a consumer group through its stream."""

    group = models.OneToOneField(ConsumerGroup, models.CASCADE, primary_key=True, related_name="cursor")
    # All entries up to this position are leased, waiting for a retry, or finished.
    claimed = models.BigIntegerField(_("claimed position"), db_default=0)
    # All entries up to this position are finished.
    committed = models.BigIntegerField(_("committed position"), db_default=0)

    # All positions up to this one are final, which means that no new entry can appear among them.
    settled_head = models.BigIntegerField(db_default=0)
    # A claim that stops at a gap stores these two. The positions up to `pending_head` are final once all appending
    # transactions older than `pending_xid` have ended.
    pending_head = models.BigIntegerField(db_default=0)
    pending_xid = TransactionId(null=True)
    # The version number of the algorithm that decides which positions are final (`consuming/fence.py`).
    fence = models.SmallIntegerField()

    # Identifies the cluster and the sequence for which these values are valid. The group halts if they have changed.
    epoch = models.TextField()
    # The position of the last claimed entry (0 if there is none), and when it was claimed. They show whether the stream is
    # intact after the epoch has changed (`resuming.py`).
    anchor = models.BigIntegerField(null=True)
    anchored_at = models.DateTimeField(null=True)

    # Counts the group's rewinds, so that a value of `committed` that was computed before one is not stored after it.
    rewinds = models.IntegerField(_("rewinds"), db_default=0)
    # When the group last ended a call, routed entries, or was rewound or repaired. `stalls.py` finds stalled groups by it.
    advanced_at = models.DateTimeField(null=True)

    # The last failure of the group's key function, until it works again.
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
    # The lease's random identity, which every write of an outcome must match. The worker generates it, so it can look the
    # lease up if the reply to its claim is lost.
    token = models.UUIDField(unique=True)
    group = models.ForeignKey(ConsumerGroup, models.CASCADE, related_name="leases")
    # The range has the positions above `low`, up to and including `high`. `low` rises as the worker stores its progress.
    low = models.BigIntegerField(_("after position"))
    high = models.BigIntegerField(_("up to position"))
    worker = models.UUIDField(singular_lazy("worker"))
    until = models.DateTimeField(_("leased until"))
    # How often a worker has taken the range over because its lease had expired, as after a crash. Releasing the range
    # subtracts 1 in advance, so it can be -1.
    reclaims = models.IntegerField(_("times reclaimed"), db_default=0)
    claimed_at = models.DateTimeField(_("claimed at"), db_default=ClockTimestamp())
    # A heartbeat sets this to the current time if the worker has ended a call of this group since the previous one. It
    # tells a worker that makes progress from one whose handler hangs.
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


# The time from which a retry entry can be claimed, or NULL for a dead letter.
_CLAIMABLE_AT = models.Case(
    models.When(status="ready", then="due_at"),
    models.When(status="running", then="until"),
)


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
    # 0 if the entry only waits for an earlier entry with the same key.
    attempts = models.IntegerField(_("attempts"), db_default=0)
    due_at = models.DateTimeField(_("due at"), db_default=ClockTimestamp())
    key = models.TextField(_("key"), null=True)  # noqa: DJ001  (NULL means that the entry has no key)
    # While the entry is running, `token` is the random identity of the worker's lease on it, which expires at `until`.
    token = models.UUIDField(null=True)
    until = models.DateTimeField(_("leased until"), null=True)
    # These three describe the last failed attempt.
    exception = models.TextField(_("exception"), db_default="")
    traceback = models.TextField(_("traceback"), db_default="")
    failed_at = models.DateTimeField(_("failed at"), null=True)
    # When the entry's first attempt failed or, until then, when it began to wait for an earlier entry with its key.
    created_at = models.DateTimeField(_("created at"), db_default=ClockTimestamp())
    # Copied from the stream when the entry fails permanently (becomes a dead letter), so that the original can be deleted
    # when it expires.
    payload = JsonDocument(_("payload"), null=True)
    appended_at = models.DateTimeField(_("appended at"), null=True)
    # True if the entry was being handled with others when the process crashed. It may be the cause, so it is retried in
    # isolation. A worker that runs several retry entries together sets this in advance, and clears it with their outcome.
    suspect = models.BooleanField(db_default=False)
    # Used only after a dead letter was redriven (made ready to run again). The first time that a worker claims the
    # redriven entry, it stores the group's `claimed` position here. Workers that leased entries below that position may
    # be handling the same key without having seen this row, so the entry waits for those workers.
    redriven_behind = models.BigIntegerField(null=True)
    # While the entry is running, the last sign that its worker makes progress: the time of the claim, or of the last
    # heartbeat before which the worker had ended a call of this group.
    advanced_at = models.DateTimeField(null=True)
    # Set when the entry becomes a dead letter. If true, the later entries of its key wait until it is retried or discarded.
    halts_key = models.BooleanField(db_default=False)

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
            # The entries for which later ones with the same key wait.
            models.Index(
                fields=["group", "key", "position"],
                name="pgbus_stream_exceptions_order",
                condition=models.Q(key__isnull=False) & (~models.Q(status="dead") | models.Q(halts_key=True)),
            ),
            models.Index(
                fields=["group", "position"],
                name="pgbus_stream_exceptions_halts",
                condition=models.Q(status="dead", halts_key=True),
            ),
            # Finds the entries without a key, however many others wait behind theirs.
            models.Index(
                fields=["group", "position"],
                name="pgbus_stream_exceptions_no_key",
                condition=models.Q(key__isnull=True) & ~models.Q(status="dead"),
            ),
            # Finds the keys that have a due entry, without reading the rows of the others.
            models.Index(
                "group",
                "key",
                _CLAIMABLE_AT,
                name="pgbus_stream_exceptions_keys",
                condition=models.Q(IsNull(_CLAIMABLE_AT, False), key__isnull=False),
            ),
            # For the sweep that purges old dead letters. Only a statement that tests `failed_at` matches the second
            # condition, which keeps other statements about dead letters from scanning this index.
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
    An entry beyond its group's saved position that has been dealt with already, and that workers must therefore skip.

    Either `route_to` has made a job for it although a gap lies before it, or it was handled while an earlier entry of its
    range waited for its key. The row is deleted once the group's position passes the entry.
    """

    pk = models.CompositePrimaryKey("group", "position")
    group = models.ForeignKey(ConsumerGroup, models.CASCADE, db_index=False, related_name="+")
    position = models.BigIntegerField()

    class Meta:
        db_table = "pgbus_stream_routed"
        default_permissions = ()

    def __str__(self) -> str:
        return f"{self.group_id}: {self.position}"
