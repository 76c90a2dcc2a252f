"""The row that each job inserts, and the queue table of the bare loop."""

from __future__ import annotations

from django.db import models


class Row(models.Model):
    waited = models.FloatField()
    at = models.FloatField()


class Bare(models.Model):
    sent = models.FloatField()
    taken = models.BooleanField()
