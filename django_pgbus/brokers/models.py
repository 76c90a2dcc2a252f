"""The tables of inboxes: the ids of the messages that were received, and the state of each inbox."""

from __future__ import annotations

from django.db import models
from django.utils.translation import gettext_lazy as _

from django_pgbus.storage.queues.models import ClockTimestamp


class ReceivedMessage(models.Model):
    """
    The id of a message that an inbox has received. A message with the same id is a duplicate.

    The row is inserted in the transaction that stores the message's job, event, entry or dead letter.
    """

    pk = models.CompositePrimaryKey("inbox", "message_id")
    # Ids are only compared for equality, and the C collation does that fastest.
    inbox = models.TextField(db_collation="C")
    message_id = models.TextField(db_collation="C")
    received_at = models.DateTimeField(db_default=ClockTimestamp())

    class Meta:
        db_table = "pgbus_inbox_messages"
        default_permissions = ()
        indexes = [models.Index(fields=["received_at"], name="pgbus_inbox_messages_age")]

    def __str__(self) -> str:
        return f"{self.inbox}: {self.message_id}"


class InboxState(models.Model):
    """What the workers of an inbox last reported. The admin and the metrics read this instead of asking the broker."""

    name = models.TextField(primary_key=True)
    # Random, and recorded on the broker's subscription, so that a second database with the same ORIGIN is noticed.
    identity = models.UUIDField(null=True)
    updated_at = models.DateTimeField(db_default=ClockTimestamp(), null=True)  # NULL until the first report
    contacted_at = models.DateTimeField(null=True)  # when the broker last answered
    received_at = models.DateTimeField(null=True)  # when the last message arrived
    error = models.TextField(db_default="")  # why the broker is unavailable; empty while it is available
    failing_since = models.DateTimeField(null=True)
    # Totals of messages. Workers add to them every few seconds, so they lack the last messages of a killed worker.
    accepted = models.BigIntegerField(db_default=0)
    duplicates = models.BigIntegerField(db_default=0)
    rejected = models.BigIntegerField(db_default=0)  # by a uniqueness key or a concurrency limit
    dead_lettered = models.BigIntegerField(db_default=0)
    # The last loss of unread messages. It is kept here because the next fetch resets the broker's own number.
    dropped = models.BigIntegerField(db_default=0)
    dropped_at = models.DateTimeField(null=True)
    status = models.JSONField(default=dict)  # the last result of `Transport.status()`

    class Meta:
        db_table = "pgbus_inboxes"
        verbose_name = _("broker")
        verbose_name_plural = _("brokers")
        default_permissions = ("view",)

    def __str__(self) -> str:
        return self.name
