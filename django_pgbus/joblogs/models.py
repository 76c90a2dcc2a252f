"""The table that stores the logs of jobs."""

from __future__ import annotations

from django.db import models


class StoredLog(models.Model):
    """The start and the end of what one run of a job has logged."""

    id = models.BigAutoField(primary_key=True)
    job_id = models.BigIntegerField()  # not a foreign key, because a job moves between tables
    delivery = models.IntegerField()
    attempt = models.IntegerField()
    head = models.TextField()
    cut = models.BigIntegerField()
    tail = models.TextField()
    updated_at = models.DateTimeField()
    check_at = models.DateTimeField()

    class Meta:
        db_table = "pgbus_job_logs"
        default_permissions = ()
        constraints = [models.UniqueConstraint(fields=["job_id", "delivery"], name="pgbus_job_logs_run")]
        indexes = [models.Index(fields=["check_at"], name="pgbus_job_logs_check")]

    def __str__(self) -> str:
        return f"#{self.job_id}, attempt {self.attempt}"
