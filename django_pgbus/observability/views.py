"""
HTTP views for metrics, and for liveness and readiness probes.

The metrics require `METRICS_TOKEN` or a staff user (see `access.py`). Probes send no credentials, so the health views
give any client a yes or no. The reasons are shown only to clients that may read the metrics.
"""

from __future__ import annotations

import pkgutil
from collections.abc import Callable
from dataclasses import dataclass, field, fields
from functools import cache, wraps
from importlib import import_module
from typing import Any, Final

from django.apps import apps
from django.contrib.auth.decorators import login_not_required
from django.db import connections, transaction
from django.db.migrations.loader import MigrationLoader
from django.db.migrations.recorder import MigrationRecorder
from django.http import HttpRequest, HttpResponse, HttpResponseNotAllowed, JsonResponse
from django.views.decorators.csrf import csrf_exempt

from django_pgbus import signals
from django_pgbus.conf import database
from django_pgbus.observability.access import Access, access, bearer
from django_pgbus.observability.demand import measure
from django_pgbus.observability.metrics import open_snapshot, scrape
from django_pgbus.observability.sql import SERVER
from django_pgbus.postgres import is_connection_loss
from django_pgbus.postgres.timeouts import time_limited
from django_pgbus.worker import stats

View = Callable[[HttpRequest], HttpResponse]

PLAIN: Final = "text/plain; charset=utf-8"
ALLOWED_METHODS: Final = ("GET", "HEAD")


def endpoint(view: View) -> View:
    """
    Decorate a monitoring view: allow only GET and HEAD, and forbid caching.

    The view is also exempt from ATOMIC_REQUESTS (which would fail before the view could report a database outage), from
    LoginRequiredMiddleware, and from the CSRF check (so that a POST gets 405 instead of 403).
    """

    @wraps(view)
    def wrapper(request: HttpRequest) -> HttpResponse:
        response = view(request) if request.method in ALLOWED_METHODS else HttpResponseNotAllowed(ALLOWED_METHODS)
        response["Cache-Control"] = "no-store"
        return response

    for alias in connections:
        wrapper = transaction.non_atomic_requests(using=alias)(wrapper)
    return csrf_exempt(login_not_required(wrapper))


def _refusal(request: HttpRequest) -> HttpResponse | None:
    """Return the response for a request that may not read the metrics, or None if it may."""
    match access(request):
        case Access.UNKNOWN:
            refusal = HttpResponse("Send PGBUS['METRICS_TOKEN'] as a bearer token, or sign in.\n", PLAIN, status=401)
            refusal["WWW-Authenticate"] = 'Bearer realm="pgbus"'
            return refusal
        case Access.REFUSED:
            return HttpResponse("You must be a staff user with permission to view workers.\n", PLAIN, status=403)
    return None


@endpoint
def metrics(request: HttpRequest) -> HttpResponse:
    """Return the metrics in Prometheus format."""
    if refusal := _refusal(request):
        return refusal
    try:
        from django_pgbus.observability.prometheus import exposition
    except ModuleNotFoundError as error:
        if (error.name or "").partition(".")[0] != "prometheus_client":
            raise
        text = "prometheus-client is not installed. Install django-pgbus[prometheus].\n"
        return HttpResponse(text, PLAIN, status=501)
    content, content_type = exposition(request.headers.get("Accept", ""))
    return HttpResponse(content, content_type)


@endpoint
def demand(request: HttpRequest) -> HttpResponse:
    """Return how much work needs a worker, as JSON. A failure returns 503, because a 0 would stop the workers."""
    if refusal := _refusal(request):
        return refusal
    try:
        with open_snapshot() as snapshot, snapshot.part():
            found = measure()
    except Exception as error:
        signals.scrape_failed.send_robust(scrape, section="demand", exception=error)
        return JsonResponse({"error": f"The demand could not be read ({type(error).__name__})."}, status=503)
    parts = {part.name: getattr(found, part.name).number for part in fields(found)}
    return JsonResponse({"demand": found.total.number, **parts})


@endpoint
def live(request: HttpRequest) -> HttpResponse:
    """Report that this process is alive, without querying the database."""
    return JsonResponse({"ok": True})


@endpoint
def ready(request: HttpRequest) -> HttpResponse:
    """Report whether this process is ready for requests, with status 200 or 503."""
    found = readiness()
    # Details require the metrics token or a signed-in user with permission. If the readiness check failed, only the token
    # is considered, because loading the user needs the database, which may be down.
    show_details = (found.ok or bearer(request) is not None) and access(request) is Access.GRANTED
    return JsonResponse(found.details() if show_details else {"ok": found.ok}, status=200 if found.ok else 503)


# --- Check whether a web process is ready to receive requests -----------------------------------------------
# A process is not ready if the database is unreachable, is a standby or lacks pgbus migrations, because enqueueing would
# fail. Having no workers is only a warning: jobs can wait, whereas taking the web processes out of service would cause an
# outage.

STATEMENT_TIMEOUT_MS: Final = 1_000


@dataclass(slots=True)
class Readiness:
    """
    The result of the readiness check.

    The check fails if there are any `reasons`; `warnings` do not affect it. `workers` is the number of workers in each
    health state.
    """

    reasons: list[str] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)
    workers: dict[str, int] = field(default_factory=dict)

    @property
    def ok(self) -> bool:
        """Return whether the process is ready for requests."""
        return not self.reasons

    def details(self) -> dict[str, Any]:
        """Return the full result, for clients that may read the metrics."""
        return {"ok": self.ok, "reasons": self.reasons, "warnings": self.warnings, "workers": self.workers}


def readiness() -> Readiness:
    """
    Check whether this process is ready for requests. Each SQL statement is limited to one second.

    A failover may have closed an existing connection, so reconnect once before reporting the database as unreachable.
    """
    try:
        connection = connections[database()]
        is_old = connection.connection is not None and not connection.in_atomic_block
        try:
            return _check()
        except Exception as error:
            if not is_old or not is_connection_loss(error):
                raise
            connection.close()
            return _check()
    # Report any error as "not ready", because the caller of a health check needs a status and not a traceback.
    except Exception as error:
        return Readiness(reasons=[f"database away ({type(error).__name__})"])


def _check() -> Readiness:
    found = Readiness()
    with transaction.atomic(using=database()), time_limited(STATEMENT_TIMEOUT_MS):
        _database(found)
        if found.ok:
            _workers(found)
    return found


def _database(found: Readiness) -> None:
    if SERVER.row().standby:
        found.reasons.append("database is a standby")
    applied = {name for app, name in MigrationRecorder(connections[database()]).applied_migrations() if app == "pgbus"}
    if missing := len(_required_migrations() - applied):
        found.reasons.append(f"{missing} migrations of pgbus are missing")


def _workers(found: Readiness) -> None:
    workers = stats.workers()
    found.workers = {health.value: sum(worker.health is health for worker in workers) for health in stats.Health}
    if not any(worker.takes_jobs for worker in workers):
        found.warnings.append("no worker takes jobs")


@cache
def _required_migrations() -> frozenset[str]:
    """Return the names of the migrations in the installed version of pgbus."""
    module, _ = MigrationLoader.migrations_module(apps.get_app_config("pgbus").label)
    if module is None:  # The project has disabled the migrations with MIGRATION_MODULES.
        return frozenset()
    return frozenset(
        found.name for found in pkgutil.iter_modules(import_module(module).__path__) if found.name[0] not in "_~"
    )
