"""The workers page: the health, queues and running jobs of each worker process."""

from __future__ import annotations

from typing import Any, Final

from django.http import HttpRequest
from django.utils.translation import gettext
from django.utils.translation import gettext_lazy as _
from django.utils.translation import gettext_lazy as singular_lazy

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.base import SinglePageAdmin
from django_pgbus.admin.entries import WorkerEntry
from django_pgbus.operations.reporting import job_status
from django_pgbus.operations.reporting.formatting import path_html, status_html
from django_pgbus.operations.reporting.job_status import SystemSnapshot, Text
from django_pgbus.operations.reporting.workers import NO_JOBS, Recovery, RunningJob, WorkerJobs, recovery, running_jobs
from django_pgbus.storage.queues.models import Message
from django_pgbus.worker import stats
from django_pgbus.worker.stats import Health, WorkerStats, mark_gone

HEALTH_LABELS: Final[dict[Health, tuple[str, Text, Text]]] = {
    Health.BEATING: ("ready", _("healthy"), ""),
    Health.DRAINING: ("waiting", _("stopping"), _("finishing its running jobs and taking no new ones")),
    Health.DEAF: ("waiting", _("polling only"), _("not receiving notifications, so new jobs may start later")),
    Health.SILENT: ("lost", singular_lazy("unresponsive"), ""),
}
# What follows the label "unresponsive": whether other workers can take over the jobs.
RECOVERY_TEXTS: Final[dict[Recovery, Text]] = {
    "no_jobs": _("since %(time)s; it holds no jobs"),
    "no_workers": _("since %(time)s; its jobs will be rerun once a worker is available"),
    "unserved": _("since %(time)s; no running worker serves these queues of its jobs: %(queues)s"),
    "paused": _("since %(time)s; these queues of its jobs are paused: %(queues)s"),
    "rerun": _("since %(time)s; other workers will rerun its jobs"),
}
MAX_QUEUES_CHARACTERS: Final = 200


class WorkerAdmin(SinglePageAdmin, WorkerEntry):
    """A single page that lists every worker process seen in the last hour."""

    page_template = "workers.html"

    def page_context(self, request: HttpRequest) -> dict[str, Any]:
        """Return a row for each worker, with links to its jobs if the user may view those."""
        snapshot = job_status.read_snapshot()
        jobs_by_worker = running_jobs()
        jobs_url = self.url_if_permitted(request, Message)
        rows = [
            _row_with_jobs(worker, jobs_by_worker.get(worker.id, NO_JOBS), snapshot, jobs_url)
            for worker in mark_gone(snapshot.workers)
        ]
        return {
            "title": _("Workers"),
            "now": formatting.timestamp(snapshot.pauses.now),
            **formatting.table(rows, stats.MAX_WORKERS),
        }


def worker_row(worker: WorkerStats, max_list_characters: int | None = None) -> dict[str, Any]:
    """Return the template row for a worker, without its jobs. `max_list_characters` shortens its queues and streams."""
    kind, state, detail = HEALTH_LABELS[worker.health]
    host = formatting.printable(worker.host)
    return {
        "id": str(worker.id),
        "name": formatting.printable(worker.label),
        "host": host,
        "process": gettext("process %(pid)s on %(host)s") % {"pid": worker.pid, "host": host},
        "kind": "quiet" if worker.is_gone else kind,  # It is long unresponsive and holds no work to recover.
        "state": state,
        "detail": detail,
        "dispatcher": worker.dispatcher,
        "queues": formatting.shortened(worker.queues, max_list_characters or len(worker.queues)),
        "streams": formatting.shortened(worker.streams, max_list_characters or len(worker.streams)),
        # The last report of an unresponsive worker is outdated.
        "running": formatting.EMPTY_VALUE if worker.health is Health.SILENT else formatting.number(worker.running),
        "capacity": formatting.number(worker.capacity),
        "superseded": formatting.number(worker.superseded) if worker.superseded else "",
        "many_superseded": worker.superseded,  # selects the plural form
        "beat": gettext("%(age)s ago") % {"age": formatting.age(worker.silent_for)},
        "started": formatting.timestamp(worker.started_at),
        "version": worker.version,
    }


def _row_with_jobs(worker: WorkerStats, held: WorkerJobs, snapshot: SystemSnapshot, jobs_url: str) -> dict[str, Any]:
    """Return the row for a worker and the jobs that it holds. `jobs_url` is "" if the user may not view jobs."""
    row = worker_row(worker)
    if held.count and jobs_url:
        row["jobs"] = [_job(job, snapshot, jobs_url) for job in held.jobs]  # only those that it has held longest
        row["held"] = formatting.count(held.count)
        row["jobs_url"] = f"{jobs_url}?state=running&worker={worker.id}"

    if worker.health is Health.SILENT:
        outlook, blocking_queues = recovery(held, snapshot)
        row["recovery"] = outlook
        row["detail"] = RECOVERY_TEXTS[outlook] % {
            "time": formatting.timestamp(worker.beat_at),
            "queues": formatting.shortened(", ".join(blocking_queues), MAX_QUEUES_CHARACTERS),
        }
    return row


def _job(job: RunningJob, snapshot: SystemSnapshot, jobs_url: str) -> dict[str, Any]:
    """Return one of a worker's jobs. It has a status only if there is more to say than "running"."""
    # Either the job is being cancelled, or its lease has expired or its worker is unresponsive.
    needs_status = job.discard_requested or job_status.is_abandoned(job, snapshot)
    return {
        "id": str(job.id),
        "url": f"{jobs_url}{job.id}/change/",
        "task": path_html(job.task),
        "time": formatting.age(job.seconds),
        "status": status_html(job_status.describe_running(job, snapshot)) if needs_status else "",
    }
