"""The models for batches. The docstring of `django_pgbus.batches` explains how the jobs of a batch are counted."""

from __future__ import annotations

from django.db import models
from django.db.models import Q
from django.utils.translation import gettext_lazy as _
from django.utils.translation import gettext_lazy as singular_lazy

from django_pgbus.storage.queues.models import ClockTimestamp, JsonDocument, NextId


class Batch(models.Model):
    """A group of jobs, and the callbacks to enqueue when all of the jobs have ended."""

    # Batch ids come from the same sequence as job ids. A uniqueness key can be held by a job or by a batch, and the shared
    # sequence lets one column store the id of either.
    id = models.BigIntegerField(_("ID"), primary_key=True, db_default=NextId())
    description = models.TextField(_("description"), db_default="")
    properties = JsonDocument(_("properties"))
    # The tasks to enqueue when the batch finishes: {event: {task, queue, ...}}.
    callbacks = JsonDocument(_("callbacks"))
    # The uniqueness key that the batch holds until it finishes.
    key = models.TextField(_("key"), db_default="")
    tenant = models.TextField(editable=False, null=True)  # noqa: DJ001  (NULL if every tenant may see the batch)
    tenant_id = models.TextField(editable=False, null=True)  # noqa: DJ001  (NULL if the name alone decides)
    # `total`, `succeeded` and `failed` count the batch's jobs, but lag behind: changes are first inserted as `BatchCount`
    # rows and merged into this row later. Add the batch's `BatchCount` rows to get the current counts.
    total = models.BigIntegerField(_("members"), db_default=0)
    succeeded = models.BigIntegerField(singular_lazy("succeeded"), db_default=0)
    failed = models.BigIntegerField(singular_lazy("failed"), db_default=0)
    created_at = models.DateTimeField(_("created at"), db_default=ClockTimestamp())
    finished_at = models.DateTimeField(_("finished at"), null=True)

    class Meta:
        db_table = "pgbus_batches"
        verbose_name = _("batch")
        verbose_name_plural = _("batches")
        default_permissions = ("view",)
        indexes = [
            models.Index(fields=["id"], name="pgbus_batches_unfinished", condition=Q(finished_at__isnull=True)),
            models.Index(fields=["finished_at"], name="pgbus_batches_finished", condition=Q(finished_at__isnull=False)),
        ]

    def __str__(self) -> str:
        return self.description or f"#{self.id}"


class BatchCount(models.Model):
    """
    A change to a batch's job counts: how many jobs one statement added, and how many it recorded as succeeded or failed.

    Inserting these rows avoids a lock on the `Batch` row. They are merged into that row later.
    """

    id = models.BigAutoField(primary_key=True)
    batch_id = models.BigIntegerField()
    added = models.IntegerField(db_default=0)
    succeeded = models.IntegerField(db_default=0)
    failed = models.IntegerField(db_default=0)

    class Meta:
        db_table = "pgbus_batch_counts"
        default_permissions = ()
        indexes = [models.Index(fields=["batch_id", "id"], name="pgbus_batch_counts_batch")]

    def __str__(self) -> str:
        return f"{self.batch_id}: +{self.added}, {self.succeeded} succeeded, {self.failed} failed"
