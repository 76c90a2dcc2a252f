"""The section of a job's page that shows what the job has logged."""

from __future__ import annotations

from typing import Any

from django.http import HttpRequest
from django.utils.translation import gettext

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.base import PgbusAdmin
from django_pgbus.operations.reporting.job import JobView
from django_pgbus.operations.reporting.job_log import in_local_time, shown_logs


def log_rows(page: PgbusAdmin, request: HttpRequest, view: JobView) -> list[dict[str, Any]]:
    """Return the logs of the job's runs, latest first, if the user may see them."""
    if not page.has_all(request, "pgbus.view_job_log"):
        return []
    title = gettext("Attempt %(number)s, as of %(time)s")
    return [
        {
            "delivery": log.delivery,
            "title": title % {"number": log.attempt, "time": formatting.timestamp(log.updated_at)},
            "text": formatting.printable(in_local_time(log.text)),
        }
        for log in shown_logs(view)
    ]
