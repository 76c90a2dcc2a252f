"""
HTTP views for metrics, and for liveness and readiness probes.

The metrics require `METRICS_TOKEN` or a staff user (see `access.py`). Probes send no credentials, so the health views
give any client a yes or no. The reasons are shown only to clients that may read the metrics.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import fields
from functools import wraps
from typing import Final

from django.contrib.auth.decorators import login_not_required
from django.db import connections, transaction
from django.http import HttpRequest, HttpResponse, HttpResponseNotAllowed, JsonResponse
from django.views.decorators.csrf import csrf_exempt

from django_pgbus import signals
from django_pgbus.observability.access import Access, access, bearer
from django_pgbus.observability.demand import measure
from django_pgbus.observability.metrics import scrape
from django_pgbus.observability.readiness import check_readiness
from django_pgbus.observability.snapshot import open_snapshot
from django_pgbus.storage.postgres.tenants import serves_tenant

View = Callable[[HttpRequest], HttpResponse]

PLAIN_TEXT: Final = "text/plain; charset=utf-8"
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
        case Access.UNAUTHENTICATED:
            refusal = HttpResponse(
                "Send PGBUS['METRICS_TOKEN'] as a bearer token, or sign in.\n", PLAIN_TEXT, status=401
            )
            refusal["WWW-Authenticate"] = 'Bearer realm="pgbus"'
            return refusal
        case Access.FORBIDDEN:
            who = "a staff user of the public schema" if serves_tenant() else "a staff user"
            return HttpResponse(f"You must be {who} with permission to view workers.\n", PLAIN_TEXT, status=403)
    return None


@endpoint
def metrics(request: HttpRequest) -> HttpResponse:
    """Return the metrics in Prometheus format."""
    if refusal := _refusal(request):
        return refusal
    try:
        from django_pgbus.observability.prometheus import exposition
    except ModuleNotFoundError as error:
        missing_package = (error.name or "").partition(".")[0]
        if missing_package != "prometheus_client":
            raise
        text = "prometheus-client is not installed. Install django-pgbus[prometheus].\n"
        return HttpResponse(text, PLAIN_TEXT, status=501)
    content, content_type = exposition(request.headers.get("Accept", ""))
    return HttpResponse(content, content_type)


@endpoint
def demand(request: HttpRequest) -> HttpResponse:
    """
    Return how much work needs a worker. A failure returns 503, because a 0 would stop the workers.

    The JSON has the total and its parts: {"demand": 5, "ready": 3, "claimed": 2, "due": 0, "parked": 0, "schedules": 0}
    """
    if refusal := _refusal(request):
        return refusal
    try:
        with open_snapshot() as snapshot, snapshot.section():
            work = measure()
    except Exception as error:
        signals.scrape_failed.send_robust(scrape, section="demand", exception=error)
        return JsonResponse({"error": f"The demand could not be read ({type(error).__name__})."}, status=503)
    parts = {part.name: getattr(work, part.name).number for part in fields(work)}
    return JsonResponse({"demand": work.total.number, **parts})


@endpoint
def live(request: HttpRequest) -> HttpResponse:
    """Report that this process is alive, without querying the database."""
    return JsonResponse({"ok": True})


@endpoint
def ready(request: HttpRequest) -> HttpResponse:
    """Report whether this process is ready for requests, with status 200 or 503."""
    readiness = check_readiness()
    # Without a token, the access check loads the user. That needs the database, which may be down if this is not ready.
    can_check_access = readiness.ok or bearer(request) is not None
    status = 200 if readiness.ok else 503
    if can_check_access and access(request) is Access.GRANTED:
        return JsonResponse(readiness.details(), status=status)
    return JsonResponse({"ok": readiness.ok}, status=status)
