"""The cells that all job lists share. A task, queue or exception links to the jobs that have the same one."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final
from uuid import UUID

from django.utils.html import format_html
from django.utils.safestring import SafeString
from django.utils.translation import gettext

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.formatting import path_html
from django_pgbus.admin.jobs.search_form import JobSearch
from django_pgbus.progress.reporting import JobProgress
from django_pgbus.reporting.job_status import DisplayStatus, SystemSnapshot
from django_pgbus.reporting.masking import Contents

SHORT_ID_CHARACTERS: Final = 8


@dataclass(frozen=True, slots=True, kw_only=True)
class Cells:
    """Render the cells of one list. A URL is empty if the user may not view its page, and the cell then has no link."""

    search: JobSearch
    jobs_url: str
    workers_url: str

    def task(self, path: str) -> SafeString | str:
        """Return the task's path."""
        return self._filter_link(path_html(path), task=path)

    def queue(self, name: str) -> SafeString | str:
        """Return the queue's name."""
        return self._filter_link(formatting.printable(name), queue=name)

    def error(self, exception: str | None, summary: str) -> SafeString | str:
        """Return the one-line summary of an error, which starts with the name of its class."""
        name = formatting.printable((exception or "").rpartition(".")[2])
        if not exception or not name or not summary.startswith(name):
            return summary
        return format_html("{}{}", self._filter_link(name, exception=exception), summary.removeprefix(name))

    def worker(self, id: UUID | None, snapshot: SystemSnapshot) -> SafeString | str:
        """Return the worker's name, linked to its row on the Workers page. A worker without a row links to its jobs."""
        if id is None:
            return ""
        if (name := snapshot.name_of(id)) == str(id):
            return self._filter_link(name[:SHORT_ID_CHARACTERS], worker=name)
        name = formatting.printable(name)
        return format_html('<a href="{}#worker-{}">{}</a>', self.workers_url, id, name) if self.workers_url else name

    def _filter_link(self, content: SafeString | str, **change: str) -> SafeString | str:
        if not self.jobs_url:
            return content
        url = self.jobs_url + self.search.query_string(**change)
        title = gettext("Filter by this value")
        return format_html('<a class="pgbus-filter-link" href="{}" title="{}">{}</a>', url, title, content)


def arguments_html(preview: str) -> SafeString | str:
    """Return a job's masked arguments as one line, or "" if it has none."""
    text = formatting.printable(preview)
    return format_html('<code class="pgbus-arguments" title="{}">{}</code>', text, text) if text else ""


# --- The bar that shows the progress that a job has reported ------------------------------------------------

MAX_LISTED_CHARACTERS: Final = 80  # A list of jobs truncates longer progress messages.


def progress_bar(
    id: int, progress: JobProgress | None, status: DisplayStatus, contents: Contents, *, in_list: bool = False
) -> SafeString | str:
    """Return the bar with its counts and message, in the colour of the job's status. Return "" if none was reported."""
    if progress is None:
        return ""
    counts = gettext("%(done)s of %(total)s") % {
        "done": formatting.number(progress.done),
        "total": formatting.number(progress.total),
    }
    message = contents.text(progress.message)
    message = formatting.shortened(message, MAX_LISTED_CHARACTERS) if in_list else message
    return format_html(
        '<span class="pgbus-progress pgbus-job-progress pgbus-{}"><progress max="100" value="{}" aria-label="{}">'
        '</progress> <span>{}</span> <span class="pgbus-quiet">{}</span>{}</span>',
        status.kind.value,
        progress.percent,
        gettext("Progress of job %(id)s") % {"id": id},
        gettext("%(percent)d%%") % {"percent": progress.percent},
        counts,
        format_html(' <bdi class="pgbus-job-progress-message">{}</bdi>', message) if message else "",
    )
