"""The model for limits that are set at run time."""

from __future__ import annotations

from django.db import models
from django.db.models import Q
from django.utils.translation import gettext_lazy as _

from django_pgbus.storage.queues.models import ClockTimestamp


class LimitOverride(models.Model):
    """A limit that replaces the declared limit of one concurrency or rate key."""

    id = models.BigAutoField(primary_key=True)
    # "semaphore" or "rate", which is the `waits_for` of the jobs that the limit parks. For a share, see `shares.py`.
    kind = models.TextField()
    key = models.TextField(_("key"))
    # The readable form of the key, if `key` is a hash or is known to contain a secret (which is masked here).
    name = models.TextField(_("original key"), db_default="")
    value = models.IntegerField(_("limit"))  # slots, or starts in each period; 0 pauses the key
    period = models.FloatField(null=True)  # in seconds, for a rate key that is not paused
    changed_at = models.DateTimeField(db_default=ClockTimestamp())

    class Meta:
        db_table = "pgbus_limit_overrides"
        default_permissions = ()
        permissions = [("override_limit", _("Can override concurrency and rate limits"))]
        constraints = [models.UniqueConstraint(fields=["kind", "key"], name="pgbus_overrides_once")]
        # An index of the paused keys alone.
        indexes = [models.Index(fields=["kind", "key"], name="pgbus_overrides_paused", condition=Q(value=0))]

    def __str__(self) -> str:
        return self.name or self.key
