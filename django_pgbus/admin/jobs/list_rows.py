"""The rows of the job list, for `jobs.html`: each job with its status and the reason for it."""

from __future__ import annotations

from typing import Any, Final, NamedTuple

from django.contrib.admin.utils import quote
from django.http import HttpRequest
from django.utils.html import format_html
from django.utils.safestring import SafeString
from django.utils.translation import gettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.halts import halt_context
from django_pgbus.admin.jobs import labels as job_labels
from django_pgbus.admin.jobs.actions import JobActionAdmin
from django_pgbus.admin.jobs.paging import JobPage
from django_pgbus.admin.jobs.search import JobSearch
from django_pgbus.concurrency.models import Semaphore
from django_pgbus.operations.reporting import job_status
from django_pgbus.operations.reporting.awaited_code import need_of
from django_pgbus.operations.reporting.export import last_traceback
from django_pgbus.operations.reporting.job_status import DisplayStatus, StatusKind, SystemSnapshot, Text
from django_pgbus.operations.reporting.masking import Code, Contents, exception_class, listed_contents
from django_pgbus.runtime.progress import reporting as progress_reports
from django_pgbus.runtime.progress.reporting import JobProgress
from django_pgbus.storage.jobs import stats
from django_pgbus.storage.jobs.constraints import texts_for
from django_pgbus.storage.jobs.stats import KeyUsers, ListedJob
from django_pgbus.storage.queues.models import Delayed, Message
from django_pgbus.worker.models import Worker

MAX_CHECKBOX_LABEL_CHARACTERS: Final = 200
SHORT_ID_CHARACTERS: Final = 8
SECOND_LINE_CELLS: Final = ("key", "holds", "progress", "error")


class JobRows:
    """Build the rows of one page. The number of queries does not depend on the number of jobs."""

    def __init__(
        self,
        admin: JobActionAdmin,
        request: HttpRequest,
        page: JobPage,
        snapshot: SystemSnapshot,
        *,
        search: JobSearch,
        list_url: str,
    ) -> None:
        self.admin = admin
        self.request = request
        self.page = page
        self.snapshot = snapshot.with_details_of(page.jobs)
        self.search = search
        self.list_url = list_url
        self.workers_url = admin.url_if_permitted(request, Worker)
        self.may_cancel = admin.has_all(request, "pgbus.discard_job")
        self.offers_rerun = admin.offers_rerun(request, page.filter)

    def build(self) -> list[dict[str, Any]]:
        """Return the rows, reading the contents and the progress of all their jobs at once."""
        contents = listed_contents(self.page.jobs)
        progress = progress_reports.read(job.id for job in self.page.jobs)
        return [self._row(job, contents[job.id], progress.get(job.id)) for job in self.page.jobs]

    def _row(self, job: ListedJob, contents: Contents, progress: JobProgress | None) -> dict[str, Any]:
        status = job_labels.standing(job, self.snapshot, has_code=contents.code.importable)
        time = _time(job, self.snapshot)
        error = _error_summary(job, contents)
        row = {
            "id": str(job.id),
            "text": formatting.shortened(str(job), MAX_CHECKBOX_LABEL_CHARACTERS),
            "url": self.admin.url_if_permitted(self.request, job_labels.MODELS[job.place], "change", quote(job.id)),
            "path": self._filter_link(formatting.path_html(job.task), task=job.task),
            "arguments": _arguments_html(contents.preview),
            "found": contents.code.importable,
            "topic": _topic(job),
            "queue": self._filter_link(formatting.printable(job.queue), queue=job.queue),
            "worker": self._worker_link(job),
            "standing": status,
            "progress": job_labels.progress_bar(job.id, progress, status, contents, in_list=True),
            "halt": self._halt(job),
            "why": _explanation(job, status, contents.code, self.snapshot),
            # If the status says only what a parked job waits for, the template can omit `why`.
            "repeats_state": job.place == stats.PARKED and status.state == texts_for(job.waits_for).state,
            "key": _awaited_key(job),
            "key_url": self._locks_url(job),
            "holds": _holding_text(job, self.page.searched_key_users),
            "error": error,
            "error_html": self._error_html(job, error),
            "attempts": formatting.number(job.attempts),
            "when": time.relative,
            "moment": time.absolute,
            "cancel_url": self._cancel_url(job),
            # The only action on finished jobs is "Run again", so they get a checkbox only if the list offers it.
            "selectable": job.place != stats.DONE or self.offers_rerun,
        }
        row["has_details"] = any(row[name] for name in SECOND_LINE_CELLS)
        return row

    def _halt(self, job: ListedJob) -> dict[str, Any] | None:
        stop = self.snapshot.stopped_key_of(job)
        return halt_context(self.admin, self.request, stop.job if stop else None)

    def _locks_url(self, job: ListedJob) -> str:
        if not _awaited_key(job):
            return ""
        return self.admin.url_if_permitted(self.request, Semaphore, q=job_labels.key_reference(job.key, job))

    def _cancel_url(self, job: ListedJob) -> str:
        """Return the link that cancels a running job, unless its worker has already been asked to stop it."""
        if self.may_cancel and job.state == "running" and not job.discard_requested:
            return self.admin.url_if_permitted(self.request, Message, "discard", quote(job.id))
        return ""

    def _error_html(self, job: ListedJob, summary: str) -> SafeString | str:
        """Return a summary such as "ValueError: no such order", in which the class links to the jobs with that error."""
        if not job.exception:
            return summary
        class_name = formatting.printable(job.exception.rpartition(".")[2])
        # The link replaces the start of the summary, so it is possible only if the summary begins with the class name.
        if not class_name or not summary.startswith(class_name):
            return summary
        link = self._filter_link(class_name, exception=job.exception)
        return format_html("{}{}", link, summary.removeprefix(class_name))

    def _worker_link(self, job: ListedJob) -> SafeString | str:
        """Return the worker's name, linked to its row on the Workers page. A worker without a row links to its jobs."""
        if job.worker is None or job.state == "ready":
            return ""
        name = self.snapshot.name_of(job.worker)
        if name == str(job.worker):  # Only its id is known.
            return self._filter_link(name[:SHORT_ID_CHARACTERS], worker=name)
        url = f"{self.workers_url}#worker-{job.worker}" if self.workers_url else ""
        return formatting.link(url, formatting.printable(name))

    def _filter_link(self, content: SafeString | str, **filter: str) -> SafeString | str:
        """Return the content as a link to this list with one more filter."""
        url = self.list_url + self.search.query_string(**filter)
        title = gettext("Filter by this value")
        return format_html('<a class="pgbus-filter-link" href="{}" title="{}">{}</a>', url, title, content)


class Time(NamedTuple):
    """The two lines of the Time column, such as "in 5 min" and "14:30:00"."""

    relative: str = ""
    absolute: str = ""


def _time(job: ListedJob, snapshot: SystemSnapshot) -> Time:
    """Return when the job is due or, if it does not wait for a time, when it entered its state."""
    if snapshot.waits_without_timeout(job):  # a workflow that waits for its children or for a message
        return Time(gettext("no timeout"))
    now = snapshot.pauses.now
    # A delayed job shows its due time even if that has passed. Any other job shows it only while it lies ahead.
    due_at = snapshot.due_at(job)
    if due_at is not None and (job.place == stats.DELAYED or due_at > now):
        return Time(job_labels.relative(due_at, now), formatting.timestamp(due_at))
    if job.since is None:
        return Time()
    has_ended = job.place in {stats.DEAD, stats.DONE}
    text = gettext("%(age)s ago") if has_ended else gettext("for %(age)s")
    return Time(text % {"age": formatting.between(job.since, now)}, formatting.timestamp(job.since))


def _explanation(job: ListedJob, status: DisplayStatus, code: Code, snapshot: SystemSnapshot) -> str:
    """Return why the job is in its state: the status's own reason, unless the list has a shorter or more exact one."""
    # These two kinds mean that the job simply waits. With any other kind, the status's own reason is shown.
    if job.place == stats.DELAYED and status.kind in {StatusKind.WAITING, StatusKind.PLANNED}:
        if job.reason == Delayed.Reason.RETRY:
            return job_labels.next_attempt(job, code)
        if job.reason == Delayed.Reason.SCHEDULED:
            return gettext("Waits until %(time)s.") % {"time": formatting.timestamp(job.due_at)}

    if need_of(job.waits_for, job.key):  # The job waits for newer code, which the reason names.
        return str(status.reason)
    is_parked_and_due = job.place == stats.PARKED and job.due_at is None
    # A job that merely waits for its turn gets a short text. If its key is stopped, for example by a dead letter, the
    # status's reason explains that and is shown instead.
    if is_parked_and_due and status.kind is StatusKind.WAITING and not snapshot.stopped_key_of(job):
        return str(texts_for(job.waits_for).before_key)  # The row shows the key after these words.
    if status.reason is job_status.TASK_NOT_FOUND:
        return gettext(
            "The job's code cannot be imported. It may have been renamed or removed, or is not deployed here yet."
        )
    return str(status.reason)


def _awaited_key(job: ListedJob) -> str:
    """Return the shortened name of the concurrency or uniqueness key that the job is waiting for."""
    if not job.key or need_of(job.waits_for, job.key):  # The key of a job that waits for code is internal.
        return ""
    return formatting.shortened(job_labels.key_name(job.key, job), job_labels.MAX_KEY_CHARACTERS)


def _holding_text(job: ListedJob, users: KeyUsers) -> str:
    """Return a sentence if the job holds the key that was searched for, or else ""."""
    if job.id in users.slots:
        return gettext("Holds a concurrency slot of this key.")
    if job.id in users.locks:
        return gettext("Holds this uniqueness key.")
    return ""


def _error_summary(job: ListedJob, contents: Contents) -> str:
    """Return a masked summary of the job's last error, or "" if the job has not failed or is finished."""
    if job.place == stats.DONE or not job.exception:
        return ""
    return formatting.error_summary(exception_class(job.exception), last_traceback(job, contents))


def _topic(job: ListedJob) -> Text:
    """Return the topic of the event that the job delivers, or "" if the job runs a task."""
    if not job_labels.is_event_copy(job):
        return ""
    return _("without a topic") if job.topic is None else formatting.printable(job.topic)


def _arguments_html(preview: str) -> SafeString | str:
    """Return a job's masked arguments as one line, or "" if it has none."""
    text = formatting.printable(preview)
    return format_html('<code class="pgbus-arguments" title="{}">{}</code>', text, text) if text else ""
