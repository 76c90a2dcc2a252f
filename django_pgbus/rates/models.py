"""The model for rate limits. The docstring of `django_pgbus.rates` explains how it is used."""

from __future__ import annotations

from django.db import models
from django.db.models import Q
from django.utils.translation import gettext_lazy as _

from django_pgbus.queues.models import ClockTimestamp


class RateLimit(models.Model):
    """The state of one rate key. A transaction must lock this row to take tokens or to release waiting jobs."""

    key = models.TextField(_("key"), primary_key=True)
    # The readable form of the key, if `key` is a hash or contains a secret (which is masked here). Otherwise empty.
    name = models.TextField(_("original key"), db_default="")
    # The limit that was last applied, for display. Tokens are spaced by the limit in the running code.
    starts = models.IntegerField(null=True)
    period = models.FloatField(null=True)
    burst = models.IntegerField(null=True)
    next_at = models.DateTimeField(db_default=ClockTimestamp())  # when the next token is due, ignoring `burst`
    wake_at = models.DateTimeField(null=True)  # when to release more jobs; NULL if no job of an active queue waits
    released = models.JSONField(null=True)  # the ids of the jobs that were released and have not taken a token yet

    class Meta:
        db_table = "pgbus_rate_limits"
        default_permissions = ()
        indexes = [
            models.Index(fields=["wake_at"], name="pgbus_rates_wake", condition=Q(wake_at__isnull=False)),
            models.Index(fields=["next_at"], name="pgbus_rates_idle", condition=Q(wake_at__isnull=True)),
        ]

    def __str__(self) -> str:
        return self.name or self.key
