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
from django_pgbus.queues.models import Message
from django_pgbus.reporting import job_status
from django_pgbus.reporting.formatting import path_html, status_html
from django_pgbus.reporting.job_status import SystemSnapshot, Text
from django_pgbus.reporting.workers import NO_JOBS, Recovery, WorkerJobs, recovery, running_jobs
from django_pgbus.worker import stats
from django_pgbus.worker.stats import Health, WorkerStats, mark_gone

HEALTH_LABELS: Final[dict[Health, tuple[str, Text, Text]]] = {
    Health.BEATING: ("ready", _("healthy"), ""),
    Health.DRAINING: ("waiting", _("stopping"), _("finishing its running jobs and taking no new ones")),
    Health.DEAF: ("waiting", _("polling only"), _("not receiving notifications, so new jobs may start later")),
    Health.SILENT: ("lost", singular_lazy("unresponsive"), ""),
}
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
        """Return the context for the list of workers."""
        now, held = job_status.read_snapshot(), running_jobs()
        jobs_url = self.link(request, Message)
        rows = [_row(worker, held.get(worker.id, NO_JOBS), now, jobs_url) for worker in mark_gone(now.workers)]
        return {
            "title": _("Workers"),
            "now": formatting.timestamp(now.pauses.now),
            **formatting.table(rows, stats.MAX_WORKERS),
        }


def worker_row(worker: WorkerStats, most_characters: int | None = None) -> dict[str, Any]:
    """Return the template row for a worker, without its jobs. `most_characters` shortens its queues and streams."""
    kind, state, detail = HEALTH_LABELS[worker.health]
    host = formatting.printable(worker.host)
    return {
        "id": str(worker.id),
        "name": formatting.printable(worker.label),
        "host": host,
        "process": gettext("process %(pid)s on %(host)s") % {"pid": worker.pid, "host": host},
        "kind": "quiet" if worker.is_gone else kind,
        "state": state,
        "detail": detail,
        "dispatcher": worker.dispatcher,
        "queues": formatting.shortened(worker.queues, most_characters or len(worker.queues)),
        "streams": formatting.shortened(worker.streams, most_characters or len(worker.streams)),
        # The last report of an unresponsive worker is outdated.
        "running": formatting.EMPTY_VALUE if worker.health is Health.SILENT else formatting.number(worker.running),
        "capacity": formatting.number(worker.capacity),
        "superseded": formatting.number(worker.superseded) if worker.superseded else "",
        "many_superseded": worker.superseded,
        "beat": gettext("%(age)s ago") % {"age": formatting.age(worker.silent_for)},
        "started": formatting.timestamp(worker.started_at),
        "version": worker.version,
    }


def _row(worker: WorkerStats, held: WorkerJobs, now: SystemSnapshot, jobs_url: str) -> dict[str, Any]:
    """Return the row for a worker and its jobs. `jobs_url` is "" if the user may not view the Jobs list."""
    row = worker_row(worker) | (_jobs(worker, held, now, jobs_url) if held.count and jobs_url else {})
    if worker.health is Health.SILENT:
        row["recovery"], queues = recovery(held, now)
        row["detail"] = RECOVERY_TEXTS[row["recovery"]] % {
            "time": formatting.timestamp(worker.beat_at),
            "queues": formatting.shortened(", ".join(queues), MAX_QUEUES_CHARACTERS),
        }
    return row


def _jobs(worker: WorkerStats, held: WorkerJobs, now: SystemSnapshot, jobs_url: str) -> dict[str, Any]:
    """Return the jobs that the worker has held longest, and the link to all of them."""
    jobs = [
        {
            "id": str(job.id),
            "url": f"{jobs_url}{job.id}/change/",
            "task": path_html(job.task),
            "time": formatting.age(job.seconds),
            "status": status_html(job_status.describe_running(job, now))
            if job.discard_requested or job_status.is_abandoned(job, now)
            else "",
        }
        for job in held.jobs
    ]
    return {
        "jobs": jobs,
        "held": formatting.count(held.count),
        "jobs_url": f"{jobs_url}?state=running&worker={worker.id}",
    }
