"""The model for rate limits. The docstring of `django_pgbus.limits.rate` explains how it is used."""

from __future__ import annotations

from django.db import models
from django.db.models import Q
from django.utils.translation import gettext_lazy as _

from django_pgbus.queues.models import ClockTimestamp


class RateLimit(models.Model):
    """The state of one rate limit key. A transaction must lock this row to take or give back tokens."""

    key = models.TextField(_("key"), primary_key=True)
    # The readable form of the key, if `key` is a hash or contains a secret (which is masked here). Otherwise empty.
    name = models.TextField(_("original key"), db_default="")
    # The limit under which `next_at` was computed. A worker whose code declares another one converts `next_at`.
    starts = models.IntegerField(null=True)
    period = models.FloatField(null=True)
    burst = models.IntegerField(null=True)
    # The earliest start time for the next job, ignoring `burst`.
    next_at = models.DateTimeField(db_default=ClockTimestamp())
    # NULL if no job is waiting. Otherwise a time at which workers read the key again. It may be too early.
    wake_at = models.DateTimeField(null=True)
    # The ids of the jobs that were moved to their queues and have not been given a start time yet.
    released = models.JSONField(null=True)

    class Meta:
        db_table = "pgbus_rate_limits"
        default_permissions = ()
        indexes = [
            models.Index(fields=["wake_at"], name="pgbus_rates_wake", condition=Q(wake_at__isnull=False)),
            models.Index(fields=["next_at"], name="pgbus_rates_idle", condition=Q(wake_at__isnull=True)),
        ]

    def __str__(self) -> str:
        return self.name or self.key
