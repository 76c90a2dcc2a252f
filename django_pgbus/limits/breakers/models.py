"""The model for circuit breakers. The docstring of `django_pgbus.limits.breakers` explains how it is used."""

from __future__ import annotations

from django.db import models
from django.utils.translation import gettext_lazy as _

from django_pgbus.storage.queues.models import ClockTimestamp


class Breaker(models.Model):
    """The circuit breaker of a key whose last job failed. A healthy key has no row."""

    key = models.TextField(_("key"), primary_key=True)
    # The readable form of the key, if `key` is a hash or contains a secret (which is masked here). Otherwise empty.
    name = models.TextField(_("original key"), db_default="")
    failures = models.IntegerField(db_default=0)  # the consecutive failures, including those of probes
    opened_at = models.DateTimeField(null=True)  # NULL while the breaker is closed
    wait = models.FloatField(db_default=0)  # the current wait in seconds, which the next failed probe doubles
    # When the next job is offered as a probe. During a probe, its start. While the breaker is closed, the last failure.
    next_at = models.DateTimeField(db_default=ClockTimestamp())
    is_offered = models.BooleanField(db_default=False)  # whether the wait has ended and no probe has been claimed since
    timer_id = models.BigIntegerField(null=True)  # the parked job that is due at `next_at`
    probe_id = models.BigIntegerField(null=True)  # the job that was last claimed as the probe
    probe_delivery = models.IntegerField(null=True)  # the number of that claim
    failed_id = models.BigIntegerField(null=True)  # the job that began this wait, until it is parked behind the others
    at_most = models.FloatField(null=True)  # the longest wait that the last failed job declared, if it is known
    # The `job`, `task`, `queue` and `exception` class of the failure that opened the breaker, if it is known. The
    # message is not copied here, because only the job's arguments tell how to mask it. The member `is_wait_requested`
    # says whether the service has asked for the latest wait.
    cause = models.JSONField(null=True)

    class Meta:
        db_table = "pgbus_breakers"
        default_permissions = ()
        indexes = [models.Index(fields=["next_at"], name="pgbus_breakers_idle")]

    def __str__(self) -> str:
        return self.name or self.key
