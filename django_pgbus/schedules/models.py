"""The tables of schedules."""

from __future__ import annotations

from django.db import models
from django.db.models import Q
from django.utils.translation import gettext_lazy as _

from django_pgbus.storage.queues.models import ClockTimestamp


class Schedule(models.Model):
    """A task that is enqueued repeatedly. Change it with the functions in operations.py, never with save()."""

    id = models.BigAutoField(primary_key=True)
    name = models.CharField(_("name"), max_length=200)

    task = models.TextField(_("task"))
    payload = models.TextField(_("arguments"))  # JSON: {"args": [...], "kwargs": {...}}
    # NULL where the task's own option applies.
    backend = models.TextField(_("backend"), null=True)  # noqa: DJ001
    queue = models.CharField(_("queue"), max_length=200, null=True)  # noqa: DJ001
    priority = models.SmallIntegerField(_("priority"), null=True)

    cron = models.TextField(_("cron expression"), null=True)  # noqa: DJ001
    every = models.DurationField(_("interval"), null=True)
    timezone = models.TextField(_("time zone"))
    missed = models.TextField(_("missed slots"), db_default="latest")
    max_missed = models.IntegerField(_("maximum number of missed slots"), db_default=100)
    overlap = models.TextField(_("overlap"), db_default="allow")

    # For a @recurring schedule, the hashes of the code versions (see deploys.py) that declare exactly this definition. NULL
    # for a schedule created at run time.
    declared_by = models.JSONField(null=True)
    removed_at = models.DateTimeField(_("removed from the code at"), null=True)
    paused_at = models.DateTimeField(_("paused at"), null=True)
    paused_by = models.TextField(_("paused by"), db_default="")

    next_slot = models.DateTimeField(_("next run"))  # the first run time that was neither enqueued nor skipped
    due_at = models.DateTimeField()  # `next_slot`, or the time of the next try after an error

    last_slot = models.DateTimeField(_("last run"), null=True)  # the scheduled run time of the last enqueued job
    last_job_id = models.BigIntegerField(_("last job"), null=True)
    last_enqueued_at = models.DateTimeField(null=True)
    history = models.JSONField(null=True, editable=False)  # the periods in which slots were fired; see history.py
    skips = models.JSONField(null=True)  # the most recently skipped runs; see missed.py
    error = models.TextField(_("error"), db_default="")  # the traceback, while the schedule cannot be fired
    error_at = models.DateTimeField(null=True)
    created_at = models.DateTimeField(_("created at"), db_default=ClockTimestamp())
    tenant = models.TextField(null=True, editable=False)  # noqa: DJ001  (the tenant that created it, if any)
    tenant_id = models.TextField(editable=False, null=True)  # noqa: DJ001  (NULL if the name alone decides)
    runs_in_tenant = models.BooleanField(db_default=False, editable=False)  # see tenants.py

    class Meta:
        db_table = "pgbus_schedules"
        verbose_name = _("schedule")
        verbose_name_plural = _("schedules")
        permissions = [
            ("pause_schedule", _("Can pause and resume schedules")),
            ("run_schedule", _("Can run schedules now")),
        ]
        constraints = [
            models.UniqueConstraint(fields=["name"], name="pgbus_schedules_name"),
            models.CheckConstraint(
                condition=Q(cron__isnull=True, every__isnull=False) | Q(cron__isnull=False, every__isnull=True),
                name="pgbus_schedules_one_timing",
            ),
        ]
        indexes = [
            models.Index(
                fields=["due_at"],
                name="pgbus_schedules_due",
                condition=Q(paused_at__isnull=True, removed_at__isnull=True),
            ),
            models.Index(fields=["id"], name="pgbus_schedules_in_code", condition=Q(declared_by__isnull=False)),
        ]

    def __str__(self) -> str:
        return self.name


class ScheduleJob(models.Model):
    """A job of a schedule with overlap="skip", or a chain or gather that such a job has started. See jobs.py."""

    pk = models.CompositePrimaryKey("schedule_id", "job_id")
    # These are not foreign keys. A job moves between tables, and checking a foreign key would lock the schedule's row,
    # which workers would then skip.
    schedule_id = models.BigIntegerField()
    job_id = models.BigIntegerField()
    started_ids = models.TextField(null=True)  # noqa: DJ001  (all jobs of a chain or gather, as a bigint[] literal)

    class Meta:
        db_table = "pgbus_schedule_jobs"
        default_permissions = ()
        indexes = [models.Index(fields=["job_id"], name="pgbus_schedule_jobs_job")]

    def __str__(self) -> str:
        return f"#{self.job_id}"


class ScheduleVersion(models.Model):
    """The @recurring schedules of one release of a project's code. It expires when no worker runs it; see deploys.py."""

    fingerprint = models.CharField(primary_key=True, max_length=32)
    first_seen_at = models.DateTimeField(db_default=ClockTimestamp())
    expires_at = models.DateTimeField()

    class Meta:
        db_table = "pgbus_schedule_versions"
        default_permissions = ()

    def __str__(self) -> str:
        return self.fingerprint
