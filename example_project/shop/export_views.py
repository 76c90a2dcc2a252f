"""Pages to start, watch, cancel and download an export. `cancel()` and `live` leave permissions to the view."""

from __future__ import annotations

from uuid import UUID

from django.contrib.auth.decorators import login_required, permission_required
from django.db.models import QuerySet
from django.http import HttpRequest, HttpResponse, HttpResponseBase
from django.shortcuts import get_object_or_404, redirect, render
from django.views.decorators.cache import never_cache
from django.views.decorators.http import require_POST, require_safe

from django_pgbus import cancel, live
from shop import exports
from shop.models import Export

PERMISSION = "shop.view_order"
MAX_LISTED = 20

logged_in = login_required(login_url="login")


def visible_to(request: HttpRequest) -> QuerySet[Export]:
    """Return the user's own exports, or all exports for staff who may view orders."""
    found = Export.objects.defer("content")
    return found if request.user.is_staff and request.user.has_perm(PERMISSION) else found.filter(owner=request.user)


@require_safe
@logged_in
def index(request: HttpRequest) -> HttpResponse:
    """List the latest exports, with a button that starts a new one."""
    latest = visible_to(request).select_related("owner").order_by("-created_at")[:MAX_LISTED]
    return render(request, "shop/exports.html", {"exports": latest})


@require_POST
@logged_in
@permission_required(PERMISSION, raise_exception=True)
def start(request: HttpRequest) -> HttpResponse:
    """Start an export and redirect to its page."""
    return redirect("export", exports.start(request.user).pk)


@require_safe
@never_cache
@logged_in
def detail(request: HttpRequest, pk: UUID) -> HttpResponse:
    """Show the progress bar and the cancel button, or the outcome."""
    export = get_object_or_404(visible_to(request), pk=pk)
    return render(request, "shop/export.html", {"export": export, "status": exports.status(export)})


@require_safe
@logged_in
def progress(request: HttpRequest, pk: UUID) -> HttpResponseBase:
    """Send the export's progress until its job has ended."""
    return live.job_response(request, get_object_or_404(visible_to(request), pk=pk).job_id)


@require_POST
@logged_in
def stop(request: HttpRequest, pk: UUID) -> HttpResponse:
    """Cancel the export's job. This does nothing if the job has already ended."""
    cancel(get_object_or_404(visible_to(request), pk=pk).job_id)
    return redirect("export", pk)


@require_safe
@never_cache
@logged_in
def download(request: HttpRequest, pk: UUID) -> HttpResponse:
    """Send the file of a finished export."""
    export = get_object_or_404(visible_to(request).exclude(finished_at=None), pk=pk)
    disposition = f'attachment; filename="orders-{export.created_at:%Y-%m-%d}.csv"'
    return HttpResponse(
        export.content, content_type="text/csv; charset=utf-8", headers={"Content-Disposition": disposition}
    )
