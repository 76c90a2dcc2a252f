"""The model that stores which handlers subscribe to which topics."""

from __future__ import annotations

from django.db import models
from django.utils.translation import gettext_lazy as _

from django_pgbus.queues.models import ClockTimestamp


class Subscription(models.Model):
    """A handler's subscription to one topic pattern. Workers write these rows from the `@subscribe` declarations."""

    id = models.BigAutoField(primary_key=True)
    pattern = models.CharField(_("pattern"), max_length=255)
    handler = models.TextField(_("handler"))
    queue = models.CharField(_("queue"), max_length=200)
    priority = models.SmallIntegerField(_("priority"), db_default=0)
    idempotent = models.BooleanField(_("idempotent"), db_default=False)
    # These three fields are derived from `pattern` (see topics.py). `prefix` and `suffix` are its literal words before the
    # first and after the last wildcard. An index on them finds candidates for a topic, and `regex` confirms the match.
    prefix = models.CharField(max_length=255, db_default="")
    suffix = models.CharField(max_length=255, db_default="")
    regex = models.TextField()
    created_at = models.DateTimeField(_("subscribed at"), db_default=ClockTimestamp())
    declared_at = models.DateTimeField(_("last declared at"), db_default=ClockTimestamp())

    class Meta:
        db_table = "pgbus_subscriptions"
        verbose_name = _("subscription")
        # Not "subscriptions": this is the title of the model's admin page, which also lists published events.
        verbose_name_plural = _("events")
        default_permissions = ("view",)
        permissions = [("unbind_subscription", _("Can remove subscriptions"))]
        constraints = [models.UniqueConstraint(fields=["handler", "pattern"], name="pgbus_subscriptions_once")]
        indexes = [models.Index(fields=["prefix", "suffix"], name="pgbus_subscriptions_route")]

    def __str__(self) -> str:
        return f"{self.pattern} → {self.handler}"
