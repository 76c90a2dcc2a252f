"""
Find the admin log's entries about one job.

An entry is filed under the table that held the job at the time, and most actions move the job to another one. A job keeps
its id in every table.
"""

from __future__ import annotations

import re
from datetime import timedelta
from typing import Any, Final

from django.contrib.admin.models import LogEntry
from django.db.models import Q, QuerySet

from django_pgbus.admin.jobs.labels import MODELS

CLOCK_MARGIN: Final = timedelta(days=1)  # A job has the time of the database, and an entry that of the web server.
MAX_SELECTIONS: Final = 1_000  # Django's log has no field for their ids, so each one's text must be read.
_ID_RANGE: Final = re.compile(r"([0-9]{1,19})(?:-([0-9]{1,19}))?")


def entries_about(job: Any) -> QuerySet[LogEntry]:
    """Return the job's own entries, and those of the newest large selections that included it, oldest first."""
    entries = LogEntry.objects.filter(
        content_type__app_label="pgbus", content_type__model__in=[model._meta.model_name for model in MODELS.values()]
    )
    of_selections = entries.filter(object_id=None, action_time__gte=job.enqueued_at - CLOCK_MARGIN)
    newest = of_selections.order_by("-pk").values_list("pk", "change_message")[:MAX_SELECTIONS]
    including_job = [pk for pk, text in newest if _lists(text, job.pk)]
    of_job = entries.filter(Q(object_id=str(job.pk)) | Q(pk__in=including_job))
    return of_job.select_related("user", "content_type").order_by("action_time", "pk")


def _lists(text: str, id: int) -> bool:
    """Return whether a text from `results.log_changes()`, such as "Cancelled. 4 jobs: 3, 7-9", includes this id."""
    ranges = _ID_RANGE.findall(text.rpartition(":")[2])
    return any(int(first) <= id <= int(last or first) for first, last in ranges)
