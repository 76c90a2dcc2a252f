"""
The table that finds jobs by their Celery id.

A send inserts the row together with its job. The members of a canvas are also listed under "pgbus:canvas:" plus the id
of the canvas.

The row also holds the start mark, which records that a task without `acks_late` has started. The claim records that for
a job that goes straight to a child which has worked before (`storage/queues/start_marks.py`), and every orderly requeue of a
job that did not start undoes the mark. Any other run records its start with a statement of its own.
"""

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
