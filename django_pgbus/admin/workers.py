"""The workers page: the health, queues and load of each worker process."""

from __future__ import annotations

from typing import Any, Final

from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse
from django.urls import URLPattern, path
from django.utils.translation import gettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.base import PgbusAdmin, with_statement_timeout
from django_pgbus.diagnostics.job_status import Text
from django_pgbus.worker import stats
from django_pgbus.worker.stats import Health, WorkerStats

HEALTH_LABELS: Final[dict[Health, tuple[str, Text, Text]]] = {
    Health.BEATING: ("ready", _("healthy"), ""),
    Health.DRAINING: ("waiting", _("stopping"), _("finishing its running jobs and taking no new ones")),
    Health.DEAF: ("waiting", _("polling only"), _("not receiving notifications, so new jobs may start later")),
    Health.SILENT: ("lost", _("unresponsive"), _("since %(time)s; other workers will rerun its jobs")),
}
NO_OTHER_WORKER_DETAIL: Final[Text] = _("since %(time)s; its jobs will be rerun once a worker is available")


class WorkerAdmin(PgbusAdmin):
    """A single page that lists every worker process seen in the last hour."""

    def get_urls(self) -> list[URLPattern]:
        """Return the URL of the list. Workers have no detail page."""
        view = self.admin_site.admin_view(self.changelist_view)
        return [path("", view, name=f"pgbus_{self.opts.model_name}_changelist")]

    @with_statement_timeout
    def changelist_view(self, request: HttpRequest, extra_context: dict[str, Any] | None = None) -> HttpResponse:
        """Render the list of workers."""
        if not self.has_view_permission(request):
            raise PermissionDenied
        workers = stats.workers()
        context = {
            "title": _("Workers"),
            "rows": [_row(worker, elsewhere=any(one.takes_jobs for one in workers)) for worker in workers],
            "most": formatting.number(stats.MAX_WORKERS) if len(workers) >= stats.MAX_WORKERS else "",
        }
        return self.page(request, "workers.html", {**context, **(extra_context or {})})


def _row(worker: WorkerStats, *, elsewhere: bool) -> dict[str, Any]:
    """Return the template row for a worker. `elsewhere` is true if another worker is running."""
    kind, state, detail = HEALTH_LABELS[worker.health]
    if worker.health is Health.SILENT and not elsewhere:
        detail = NO_OTHER_WORKER_DETAIL
    return {
        "name": formatting.printable(worker.name),
        "process": gettext("process %(pid)s on %(host)s")
        % {"pid": worker.pid, "host": formatting.printable(worker.host)},
        "kind": kind,
        "state": state,
        "detail": detail % {"time": formatting.timestamp(worker.beat_at)} if worker.health is Health.SILENT else detail,
        "dispatcher": worker.dispatcher,
        "queues": formatting.printable(worker.queues),
        "streams": formatting.printable(worker.streams) if worker.streams else "",
        "running": formatting.number(worker.running),
        "capacity": formatting.number(worker.capacity),
        "superseded": formatting.number(worker.superseded) if worker.superseded else "",
        "many_superseded": worker.superseded,
        "beat": gettext("%(age)s ago") % {"age": formatting.age(worker.silent_for)},
        "started": formatting.timestamp(worker.started_at),
        "version": worker.version,
    }
