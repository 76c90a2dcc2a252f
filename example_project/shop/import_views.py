"""Pages to upload an order file and watch its import. The responses of `live` leave permissions to the view."""

from __future__ import annotations

from django.contrib.auth.decorators import login_required, permission_required
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseBase
from django.shortcuts import redirect, render
from django.views.decorators.cache import never_cache
from django.views.decorators.http import require_safe

from django_pgbus import Batch, BatchDoesNotExist, live
from shop import reports, uploads
from shop.models import Order
from shop.streams import ledger

MAX_LISTED = 10

logged_in = login_required(login_url="login")
may_import = permission_required(["shop.add_order", "shop.view_order"], raise_exception=True)


def own_import(request: HttpRequest, pk: int) -> Batch:
    """Return the batch if this user uploaded its file. Batch ids are easy to guess."""
    try:
        batch = Batch.get(pk)
    except BatchDoesNotExist:
        raise Http404 from None
    if batch.properties.get("owner") != request.user.pk:
        raise Http404
    return batch


@logged_in
@may_import
def upload(request: HttpRequest) -> HttpResponse:
    """Show the upload form, or start an import and redirect to its page."""
    form = uploads.UploadForm(request.POST, request.FILES) if request.method == "POST" else uploads.UploadForm()
    if not form.is_valid():
        return render(request, "shop/upload.html", {"form": form})
    return redirect("import", form.start_import(owner=request.user.pk))


@require_safe
@never_cache
@logged_in
@may_import
def detail(request: HttpRequest, pk: int) -> HttpResponse:
    """Show the import's progress, its invalid rows and the shop's latest orders."""
    batch = own_import(request, pk)
    counts = batch.progress()
    invalid = reports.invalid_rows(pk).count()
    existing = reports.existing_orders(pk)
    context = {
        "batch": batch,
        "progress": counts,
        "imported": counts.succeeded - existing,
        "existing": existing,
        "invalid": invalid,
        "interrupted": counts.failed - invalid,
        "errors": reports.row_errors(pk),
        "duplicates": batch.properties.get("rows", counts.total) - counts.total,  # These rows have no job.
        "position": live.position(ledger),  # Read this before the orders, so that none is missed in between.
        "orders": Order.objects.order_by("-written_at")[:MAX_LISTED],
        "max_listed": MAX_LISTED,
    }
    return render(request, "shop/import.html", context)


@require_safe
@logged_in
@may_import
def progress(request: HttpRequest, pk: int) -> HttpResponseBase:
    """Send the import's progress until it has finished."""
    return live.job_response(request, own_import(request, pk))


@require_safe
@logged_in
@permission_required("shop.view_order", raise_exception=True)
def new_orders(request: HttpRequest) -> HttpResponseBase:
    """Send each order that is saved after the position in `?after=`."""
    return live.stream_response(request, ledger)


@require_safe
@never_cache
@logged_in
@may_import
def sample(request: HttpRequest) -> HttpResponse:
    """Send a file to try the upload with."""
    headers = {"Content-Disposition": 'attachment; filename="new-orders.csv"'}
    return HttpResponse(uploads.sample(), content_type="text/csv; charset=utf-8", headers=headers)
