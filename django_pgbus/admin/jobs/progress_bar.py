"""The bar that shows the progress that a job has reported."""

from __future__ import annotations

from typing import Final

from django.utils.html import format_html
from django.utils.safestring import SafeString
from django.utils.translation import gettext

from django_pgbus.admin.common import formatting
from django_pgbus.diagnostics.job_status import DisplayStatus
from django_pgbus.progress.store import JobProgress

MAX_LISTED_CHARACTERS: Final = 80  # A list of jobs truncates longer progress messages.


def progress_bar(
    id: int, progress: JobProgress | None, status: DisplayStatus | None, *, in_list: bool = False
) -> SafeString | str:
    """Return the bar with its counts and message, in the colour of the job's status. Return "" if none was reported."""
    if progress is None:
        return ""
    counts = gettext("%(done)s of %(total)s") % {
        "done": formatting.number(progress.done),
        "total": formatting.number(progress.total),
    }
    message = formatting.shortened(progress.message, MAX_LISTED_CHARACTERS) if in_list else progress.message
    return format_html(
        '<span class="pgbus-progress pgbus-job-progress pgbus-{}"><progress max="100" value="{}" aria-label="{}">'
        '</progress> <span>{}</span> <span class="pgbus-quiet">{}</span>{}</span>',
        status.kind.value if status else "running",
        progress.percent,
        gettext("Progress of job %(id)s") % {"id": id},
        gettext("%(percent)d%%") % {"percent": progress.percent},
        counts,
        format_html(' <bdi class="pgbus-job-progress-message">{}</bdi>', message) if message else "",
    )
