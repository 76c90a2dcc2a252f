"""Models for the running worker processes and for leader election."""

from __future__ import annotations

from django.db import models
from django.utils.translation import gettext_lazy as _
from django.utils.translation import gettext_lazy as singular_lazy

from django_pgbus.storage.queues.models import ClockTimestamp


class Worker(models.Model):
    """A worker process. Every start creates a row with a new id, and the process updates it with each heartbeat."""

    id = models.UUIDField(_("ID"), primary_key=True)
    # The `runworker` process that started it.
    supervisor = models.UUIDField(_("supervisor"), null=True)
    name = models.CharField(_("name"), max_length=200)
    host = models.CharField(_("host"), max_length=255)
    pid = models.IntegerField(_("process ID"))
    version = models.CharField(_("version"), max_length=50)
    features = models.TextField(
        db_default="", editable=False
    )  # separated by commas; see storage/queues/requirements.py
    release = models.CharField(max_length=32, null=True, editable=False)  # noqa: DJ001  (a fingerprint; see releases/)
    queues = models.TextField(_("queues"))
    streams = models.TextField(_("streams"), db_default="")  # such as "ledger/totals, orders/mail"
    capacity = models.IntegerField(_("threads"))
    running = models.IntegerField(_("running jobs"), db_default=0)
    superseded = models.IntegerField(_("superseded runs"), db_default=0)
    # Such as "running" or "draining". A running worker that lacks a resource stores a `Shortage` instead.
    state = models.CharField(_("state"), max_length=20)
    # NULL if unknown.
    listening = models.BooleanField(_("receives notifications"), null=True)
    # The process's VISIBILITY_TIMEOUT. After this long without a heartbeat, it counts as unresponsive.
    lease = models.DurationField(_("lease duration"))
    started_at = models.DateTimeField(_("started at"), db_default=ClockTimestamp())
    beat_at = models.DateTimeField(_("last heartbeat"), db_default=ClockTimestamp())

    class Meta:
        db_table = "pgbus_workers"
        verbose_name = singular_lazy("worker")
        verbose_name_plural = _("workers")
        default_permissions = ("view",)

    def __str__(self) -> str:
        return self.name


class Election(models.Model):
    """The elected leader for a duty that only one process may perform. The `office` field names the duty."""

    office = models.CharField(max_length=50, primary_key=True)
    worker = models.UUIDField()
    until = models.DateTimeField()  # The leader keeps extending this. Once it has passed, any process may take over.

    class Meta:
        db_table = "pgbus_election"
        default_permissions = ()

    def __str__(self) -> str:
        return self.office
