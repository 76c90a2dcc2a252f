"""The workers page: the health, queues and running jobs of each worker process."""

from __future__ import annotations

from typing import Any, Final

from django.http import HttpRequest
from django.utils.translation import gettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.base import SinglePageAdmin
from django_pgbus.admin.common.formatting import path_html, status_html
from django_pgbus.queues.models import Message
from django_pgbus.reporting import job_status
from django_pgbus.reporting.job_status import SystemSnapshot, Text
from django_pgbus.reporting.running import WorkerJobs, running_jobs
from django_pgbus.worker import stats
from django_pgbus.worker.stats import Health, WorkerStats

HEALTH_LABELS: Final[dict[Health, tuple[str, Text, Text]]] = {
    Health.BEATING: ("ready", _("healthy"), ""),
    Health.DRAINING: ("waiting", _("stopping"), _("finishing its running jobs and taking no new ones")),
    Health.DEAF: ("waiting", _("polling only"), _("not receiving notifications, so new jobs may start later")),
    Health.SILENT: ("lost", _("unresponsive"), _("since %(time)s; other workers will rerun its jobs")),
}
NO_OTHER_WORKER_DETAIL: Final[Text] = _("since %(time)s; its jobs will be rerun once a worker is available")
UNSERVED_DETAIL: Final[Text] = _("since %(time)s; no running worker serves these queues of its jobs: %(queues)s")
PAUSED_DETAIL: Final[Text] = _("since %(time)s; these queues of its jobs are paused: %(queues)s")
NO_JOBS_DETAIL: Final[Text] = _("since %(time)s; it holds no jobs")
MAX_QUEUES_CHARACTERS: Final = 200


class WorkerAdmin(SinglePageAdmin):
    """A single page that lists every worker process seen in the last hour."""

    page_template = "workers.html"

    def page_context(self, request: HttpRequest) -> dict[str, Any]:
        """Return the context for the list of workers."""
        now, held = job_status.read_snapshot(), running_jobs()
        workers, jobs_url = now.workers, self.link(request, Message)
        return {
            "title": _("Workers"),
            "rows": [_row(worker, held.get(worker.id), now, jobs_url) for worker in workers],
            "most": formatting.number(stats.MAX_WORKERS) if len(workers) >= stats.MAX_WORKERS else "",
        }


def _row(worker: WorkerStats, held: WorkerJobs | None, now: SystemSnapshot, jobs_url: str) -> dict[str, Any]:
    """Return the template row for a worker. `jobs_url` is the URL of the Jobs list, or "" if the user may not view it."""
    kind, state, detail = HEALTH_LABELS[worker.health]
    return {
        "id": str(worker.id),
        **(_jobs(worker, held, now, jobs_url) if held and jobs_url else {}),
        "name": formatting.printable(worker.name),
        "process": gettext("process %(pid)s on %(host)s")
        % {"pid": worker.pid, "host": formatting.printable(worker.host)},
        "kind": kind,
        "state": state,
        "detail": _unresponsive_detail(worker, held, now) if worker.health is Health.SILENT else detail,
        "dispatcher": worker.dispatcher,
        "queues": formatting.printable(worker.queues),
        "streams": formatting.printable(worker.streams) if worker.streams else "",
        "running": running_count(worker),
        "capacity": formatting.number(worker.capacity),
        "superseded": formatting.number(worker.superseded) if worker.superseded else "",
        "many_superseded": worker.superseded,
        "beat": gettext("%(age)s ago") % {"age": formatting.age(worker.silent_for)},
        "started": formatting.timestamp(worker.started_at),
        "version": worker.version,
    }


def running_count(worker: WorkerStats) -> str:
    """Return the number of jobs that the worker runs, or a dash if it is unresponsive and its last report is outdated."""
    return "\N{EN DASH}" if worker.health is Health.SILENT else formatting.number(worker.running)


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


def _unresponsive_detail(worker: WorkerStats, held: WorkerJobs | None, now: SystemSnapshot) -> str:
    """Return since when the worker is unresponsive, and whether other workers can rerun its jobs."""
    queues: list[str] = []
    if held is None:
        text = NO_JOBS_DETAIL
    elif not any(other.takes_jobs for other in now.workers):
        text = NO_OTHER_WORKER_DETAIL
    elif queues := now.unserved(held.queues):
        text = UNSERVED_DETAIL
    elif queues := [queue for queue in held.queues if queue in now.pauses.queues]:
        text = PAUSED_DETAIL
    else:
        text = HEALTH_LABELS[Health.SILENT][2]
    names = formatting.shortened(", ".join(queues), MAX_QUEUES_CHARACTERS)
    return str(text) % {"time": formatting.timestamp(worker.beat_at), "queues": names}
