"""
HTTP views for metrics, and for liveness and readiness probes.

The metrics require `METRICS_TOKEN` or a staff user (see `access.py`). Probes send no credentials, so the health views
give any client a yes or no. The reasons are shown only to clients that may read the metrics.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import wraps
from typing import Final

from django.contrib.auth.decorators import login_not_required
from django.db import connections, transaction
from django.http import HttpRequest, HttpResponse, HttpResponseNotAllowed, JsonResponse
from django.views.decorators.csrf import csrf_exempt

from django_pgbus.observability.access import Access, access, bearer
from django_pgbus.observability.health import readiness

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


@endpoint
def metrics(request: HttpRequest) -> HttpResponse:
    """Return the metrics in Prometheus format."""
    match access(request):
        case Access.UNKNOWN:
            refusal = HttpResponse("Send PGBUS['METRICS_TOKEN'] as a bearer token, or sign in.\n", PLAIN, status=401)
            refusal["WWW-Authenticate"] = 'Bearer realm="pgbus"'
            return refusal
        case Access.REFUSED:
            return HttpResponse("You must be a staff user with permission to view workers.\n", PLAIN, status=403)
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
