"""The page of a dead letter, which is a job that failed permanently."""

from __future__ import annotations

from typing import Any

from django.contrib import admin
from django.utils.translation import gettext, pgettext_lazy
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common.base import timestamp_field
from django_pgbus.admin.entries import DeadLetterEntry
from django_pgbus.admin.jobs.all_jobs import AllJobsAdmin
from django_pgbus.operations.reporting import job_status
from django_pgbus.operations.reporting.job_status import DisplayStatus
from django_pgbus.storage.jobs.stats import DEAD


class DeadLetterAdmin(AllJobsAdmin, DeadLetterEntry):
    """The admin page for jobs that failed permanently."""

    place = DEAD
    fieldsets = (
        (_("Task"), {"fields": ("arguments",)}),
        (_("Failure"), {"fields": ("died", "reason_text", "attempts", "delivery")}),
        (
            pgettext_lazy("noun: the execution of a job", "Run"),
            {"fields": ("queue", "priority", "worker_name", "started", "enqueued")},
        ),
    )

    def standing(self, row: Any) -> DisplayStatus:
        """Return the dead letter's status, with the reason why it is not retried."""
        text = gettext("This job will not be retried automatically: %(reason)s.")
        return job_status.describe_dead(row, row.snapshot, text % {"reason": row.get_reason_display()})

    @admin.display(description=_("reason"))
    def reason_text(self, obj: Any) -> str:
        """Show the stored reason, such as "exhausted", in the operator's words."""
        return str(obj.get_reason_display())

    died = timestamp_field("died_at", _("failed at"))
