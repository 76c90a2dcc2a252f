"""The model for rate limits. The docstring of `django_pgbus.limits.rate` explains how it is used."""

from __future__ import annotations

from django.db import models
from django.db.models import Q
from django.utils.translation import gettext_lazy as _

from django_pgbus.storage.queues.models import ClockTimestamp


class RateLimit(models.Model):
    """The state of one rate limit key. A transaction must lock this row to take or give back tokens."""

    key = models.TextField(_("key"), primary_key=True)
    # The readable form of the key, if `key` is a hash or contains a secret (which is masked here). Otherwise empty.
    name = models.TextField(_("original key"), db_default="")

    # The limit under which `next_at` was computed: `starts` jobs in `period` seconds, `burst` of them at once. A worker
    # whose code declares another limit converts `next_at`. All three are NULL until a worker first applies a limit.
    starts = models.IntegerField(null=True)
    period = models.FloatField(null=True)
    burst = models.IntegerField(null=True)

    # The earliest start time for the next job, ignoring `burst`.
    next_at = models.DateTimeField(db_default=ClockTimestamp())
    # NULL if no job is waiting. Otherwise a time at which workers read the key again. It may be too early.
    wake_at = models.DateTimeField(null=True)
    # The ids of parked jobs that were moved to their queues without a token. They have already waited, so after their
    # claim they may take a token ahead of the jobs that are still parked.
    released = models.JSONField(null=True)

    class Meta:
        db_table = "pgbus_rate_limits"
        default_permissions = ()
        indexes = [
            # The keys that jobs wait for, which workers watch.
            models.Index(fields=["wake_at"], name="pgbus_rates_wake", condition=Q(wake_at__isnull=False)),
            # The other keys, which a sweep deletes some time after their last use.
            models.Index(fields=["next_at"], name="pgbus_rates_idle", condition=Q(wake_at__isnull=True)),
        ]

    def __str__(self) -> str:
        return self.name or self.key
