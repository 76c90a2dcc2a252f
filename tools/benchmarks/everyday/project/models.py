"""The row that each job inserts, and the queue table of the bare loop."""

from __future__ import annotations

from django.db import models


class Row(models.Model):
    waited = models.FloatField()
    at = models.FloatField()

    def __str__(self) -> str:
        return f"Row {self.pk}"


class Overrun(models.Model):
    """A job that started while its concurrency limit was reached."""

    def __str__(self) -> str:
        return f"Overrun {self.pk}"


class Bare(models.Model):
    sent = models.FloatField()
    taken = models.BooleanField()

    def __str__(self) -> str:
        return f"Job {self.pk}"
