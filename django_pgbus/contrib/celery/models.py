"""The table that finds jobs by their Celery id."""

from __future__ import annotations

from django.db import models


class CeleryId(models.Model):
    """One job of a Celery id. An id can have several jobs, because `replace()` and `task_id=` reuse it."""

    pk = models.CompositePrimaryKey("task_id", "job_id")
    task_id = models.TextField()
    job_id = models.BigIntegerField()  # A row with 0 says that the id is revoked, even if it has no job yet.
    started = models.IntegerField(null=True)  # the delivery that last started the task, negated once its end is stored
    check_at = models.DateTimeField()  # when the sweep next checks whether the row is still needed

    class Meta:
        db_table = "pgbus_celery_ids"
        default_permissions = ()
        indexes = [
            models.Index(fields=["check_at"], name="pgbus_celery_ids_check"),
            models.Index(fields=["check_at"], name="pgbus_celery_ids_revoked", condition=models.Q(job_id=0)),
        ]

    def __str__(self) -> str:
        return f"{self.task_id}: #{self.job_id}"
