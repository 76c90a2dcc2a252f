"""The table that stores the progress of jobs."""

from __future__ import annotations

from django.db import models


class StoredProgress(models.Model):
    """The latest progress that a job has reported."""

    # Not a foreign key, because a job moves between tables.
    job_id = models.BigIntegerField(primary_key=True)
    delivery = models.IntegerField()  # identifies the run of the job that reported this progress
    done = models.BigIntegerField()
    total = models.BigIntegerField()
    message = models.TextField()
    updated_at = models.DateTimeField()
    # When the periodic cleanup next checks whether the job still exists. Progress reports leave this column unchanged, so
    # that PostgreSQL can store them as heap-only (HOT) updates.
    check_at = models.DateTimeField()

    class Meta:
        db_table = "pgbus_progress"
        default_permissions = ()
        indexes = [models.Index(fields=["check_at"], name="pgbus_progress_check")]

    def __str__(self) -> str:
        return f"#{self.job_id}: {self.done}/{self.total}"
