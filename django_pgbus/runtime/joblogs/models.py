"""The table that stores the logs of jobs."""

from __future__ import annotations

from django.db import models


class StoredLog(models.Model):
    """The start and the end of what one run of a job has logged."""

    pk = models.CompositePrimaryKey("job_id", "delivery")
    job_id = models.BigIntegerField()  # not a foreign key, because a job moves between tables
    delivery = models.IntegerField()
    attempt = models.IntegerField()
    # The first lines, with sensitive values masked. `tail` has the last lines, if any were left out before them.
    head = models.TextField()
    cut = models.BigIntegerField()  # the number of records left out between `head` and `tail`
    tail = models.TextField()
    updated_at = models.DateTimeField()
    check_at = models.DateTimeField()  # when the sweep next checks whether the job still exists

    class Meta:
        db_table = "pgbus_job_logs"
        default_permissions = ()
        indexes = [models.Index(fields=["check_at"], name="pgbus_job_logs_check")]

    def __str__(self) -> str:
        return f"#{self.job_id}, attempt {self.attempt}"
