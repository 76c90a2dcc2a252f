"""The model for run statistics. The docstring of `django_pgbus.insights` explains how rows are written and merged."""

from __future__ import annotations

from typing import Any

from django.contrib.postgres.fields import ArrayField
from django.core.checks import CheckMessage
from django.db import models
from django.utils.translation import gettext_lazy as _
from django.utils.translation import gettext_lazy as singular_lazy


class HistogramField(ArrayField):  # type: ignore[type-arg, unused-ignore]  # generic only in some django-stubs versions
    """
    An ArrayField that works without `django.contrib.postgres` in INSTALLED_APPS.

    Django 6.1 has a system check that requires the app for every ArrayField. The app only adds lookups, forms and types
    that this field does not use.
    """

    def check(self, **kwargs: Any) -> list[CheckMessage]:
        """Run the usual field checks, except the check that requires `django.contrib.postgres`."""
        return [message for message in super().check(**kwargs) if message.id != "postgres.E005"]

    def deconstruct(self) -> tuple[str, str, list[Any], dict[str, Any]]:
        """Deconstruct the field as a plain ArrayField, so that migrations do not refer to this class."""
        name, _, args, kwargs = super().deconstruct()
        return name, f"{ArrayField.__module__.rpartition('.')[0]}.ArrayField", list(args), kwargs


class LongNumberField(models.Field):  # type: ignore[type-arg, unused-ignore]  # generic only in some django-stubs versions
    """A number of any length. A DecimalField is limited to 1,000 digits."""

    def db_type(self, connection: Any) -> str:
        """Return the type of the column."""
        return "numeric"


class RunCount(models.Model):
    """The outcomes and durations of one task's runs in one queue during one period. Readers sum the rows of a period."""

    class Resolution(models.TextChoices):
        RAW = "raw", _("not aggregated")
        MINUTE = "minute", _("1 minute")
        TEN_MINUTES = "ten_minutes", _("10 minutes")
        HOUR = "hour", _("1 hour")
        TOTAL = "total", _("all time")

    id = models.BigAutoField(primary_key=True)
    resolution = models.CharField(_("resolution"), max_length=20, choices=Resolution)
    # The start of the period that the row covers. Two kinds of row have no period: a "raw" row (as inserted by a worker)
    # stores the time it was written, and a "total" row stores the time of the latest raw row that was added to it.
    bucket = models.DateTimeField(_("period start"))
    queue = models.CharField(_("queue"), max_length=200)
    # Empty for the combined tasks beyond the limit on distinct names. `stats.Runs` explains the counts.
    task = models.TextField(_("task"))
    event = models.BooleanField(_("is an event handler"), db_default=False)
    succeeded = models.BigIntegerField(singular_lazy("succeeded"), db_default=0)
    failed = models.BigIntegerField(singular_lazy("failed"), db_default=0)
    dead = models.BigIntegerField(_("dead-lettered"), db_default=0)
    snoozed = models.BigIntegerField(singular_lazy("snoozed"), db_default=0)
    superseded = models.BigIntegerField(singular_lazy("superseded"), db_default=0)
    handed_back = models.BigIntegerField(singular_lazy("handed back"), db_default=0)
    run_seconds = models.FloatField(_("total run time in seconds"), db_default=0.0)
    wait_seconds = models.FloatField(_("total wait time in seconds"), db_default=0.0)
    longest = models.FloatField(_("longest run time in seconds"), db_default=0.0)
    # Histograms of the run times and queue waits, with the buckets of `recording.BOUNDS`.
    run = HistogramField(models.BigIntegerField(), verbose_name=_("run time histogram"))
    wait = HistogramField(models.BigIntegerField(), verbose_name=_("wait time histogram"))
    # The same durations in the buckets of `recording.FINE_BOUNDS`, as `recording.pack()` writes them.
    fine_run = LongNumberField(null=True, editable=False)
    fine_wait = LongNumberField(null=True, editable=False)

    class Meta:
        db_table = "pgbus_run_counts"
        verbose_name = _("insight")
        verbose_name_plural = _("insights")
        default_permissions = ("view",)
        indexes = [models.Index(fields=["resolution", "bucket"], name="pgbus_run_counts_span")]

    def __str__(self) -> str:
        return f"{self.task} {self.resolution} {self.bucket}"
