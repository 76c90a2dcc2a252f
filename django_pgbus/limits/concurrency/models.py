"""The models for concurrency limits. The docstring of `django_pgbus.limits.concurrency` explains how they work together."""

from __future__ import annotations

from django.db import models
from django.db.models import F, Q
from django.db.models.functions import Collate, Length
from django.db.models.lookups import GreaterThan
from django.utils.translation import gettext_lazy as _

from django_pgbus.queues.models import ClockTimestamp, Work, members_index


class Semaphore(models.Model):
    """A concurrency key and its limit. A transaction must lock this row before it assigns slots of the key."""

    key = models.TextField(_("key"), primary_key=True)
    # The readable form of the key, if `key` is a hash or contains a secret (which is masked here). Otherwise empty.
    name = models.TextField(_("original key"), db_default="")
    # The limit (`Limit.to`) that was last applied to this key. Slots are assigned by the limit in the running code, and
    # this column is updated to match.
    capacity = models.IntegerField(_("limit"))

    class Meta:
        db_table = "pgbus_semaphores"
        verbose_name = _("concurrency key")
        verbose_name_plural = _("locks")  # title of the admin page, which also lists uniqueness keys
        default_permissions = ("view",)
        permissions = [
            ("release_slot", _("Can release slots")),
            ("discard_parked", _("Can discard parked jobs")),
        ]

    def __str__(self) -> str:
        return self.name or self.key


class Slot(models.Model):
    """One slot of a concurrency limit and the job that holds it. The slot has a lease while the job runs."""

    message_id = models.BigIntegerField(_("job"), primary_key=True)
    key = models.TextField(_("key"))
    ordinal = models.IntegerField(_("slot number"))
    duration = models.FloatField(_("lease duration in seconds"))
    leased_until = models.DateTimeField(_("leased until"), null=True)
    taken_at = models.DateTimeField(_("held since"), db_default=ClockTimestamp())

    class Meta:
        db_table = "pgbus_semaphore_slots"
        verbose_name = _("slot")
        verbose_name_plural = _("slots")
        default_permissions = ("view",)
        constraints = [
            # A safeguard: even if the slots were miscounted, two jobs could not take the same slot number.
            models.UniqueConstraint(fields=["key", "ordinal"], name="pgbus_slots_once"),
            models.CheckConstraint(condition=Q(ordinal__gte=1), name="pgbus_slots_from_one"),
        ]
        indexes = [
            models.Index(fields=["leased_until"], name="pgbus_slots_leased", condition=Q(leased_until__isnull=False)),
        ]

    def __str__(self) -> str:
        return f"{self.key} {self.ordinal}"


class BlockedExecution(Work):
    """A parked job: a job that waits outside its queue for a slot, a uniqueness key, a rate limit or a newer worker."""

    class WaitsFor(models.TextChoices):
        SEMAPHORE = "semaphore", _("a slot")
        KEY = "key", _("a uniqueness key")
        RATE = "rate", _("a rate limit")
        FEATURE = "feature", _("a newer worker")

    waits_for = models.CharField(_("waits for"), max_length=20, choices=WaitsFor)
    key = models.TextField(_("key"))
    # The concurrency key of the job's limit, if any. If the job is waiting for a uniqueness key, it will need a slot of
    # this concurrency key once it has the uniqueness key.
    semaphore = models.TextField(_("concurrency key"), null=True)  # noqa: DJ001
    due_at = models.DateTimeField(_("due at"), null=True)  # the job may not run before this time; NULL once it is due
    suspect = models.BooleanField(_("suspect"), db_default=False)
    parked_at = models.DateTimeField(_("parked since"), db_default=ClockTimestamp())
    # When a job that waits for a rate limit expires, in seconds since 1970. The value is copied from the payload so
    # that it can be indexed. The payload's value is authoritative.
    deadline = models.FloatField(null=True, editable=False)

    class Meta:
        db_table = "pgbus_blocked_executions"
        verbose_name = _("parked job")
        verbose_name_plural = _("parked jobs")
        default_permissions = ("view",)
        indexes = [
            # Lists the waiting jobs of each key in the order in which they get the slot or uniqueness key. Jobs that are
            # due have a NULL `due_at`. The index's condition is always true. Its only purpose is to stop the planner
            # from scanning this whole index for queries that filter only by id.
            models.Index(
                F("waits_for"),
                F("key"),
                F("due_at"),
                F("priority").desc(),
                F("id"),
                name="pgbus_blocked_line",
                condition=Q(waits_for__isnull=False),
            ),
            # Lets the promotion sweep find the keys of due jobs without reading the jobs that are scheduled for later.
            # Only the sweep's statements repeat the condition on the length, so no other statement can use this index.
            # They sort by its collation, so that the planner does not give them the index above.
            models.Index(
                F("waits_for"),
                Collate("key", "C"),
                name="pgbus_blocked_awaited",
                condition=Q(due_at__isnull=True) & Q(GreaterThan(Length("key"), 0)),
            ),
            models.Index(fields=["queue", "due_at"], name="pgbus_blocked_due", condition=Q(due_at__isnull=False)),
            models.Index(fields=["parked_at"], name="pgbus_blocked_parked"),
            members_index("pgbus_blocked_batch"),
            models.Index(fields=["deadline"], name="pgbus_blocked_deadline", condition=Q(deadline__isnull=False)),
        ]
