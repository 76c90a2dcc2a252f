"""
Export the orders as CSV, in a job that reports its progress and can be cancelled.

The task saves the file with one statement at its end, so a cancelled or crashed run leaves no partial file.
"""

from __future__ import annotations

import csv
import io
import time
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, Final
from uuid import UUID

import django
from django.conf import settings
from django.db import transaction
from django.db.models import Count, Max
from django.utils import timezone

from django_pgbus import JobCancelled, failed_job, is_cancelled, report_progress, task
from shop.models import Export, Order

if django.VERSION >= (6,):
    from django.tasks.exceptions import TaskResultDoesNotExist
else:
    from django_tasks.exceptions import TaskResultDoesNotExist

COLUMNS: Final = {  # The first five are the columns that `import_orders` reads.
    "order_id": "order_id",
    "customer_id": "customer_id",
    "placed_on": "placed_on",
    "quantity": "quantity",
    "amount": "amount",
    "payment_reference": "payment__reference",
    "receipt_sent_to": "receipt__sent_to",
}
ORDERS_PER_QUERY: Final = 1000
CANCELLED: Final = f"{JobCancelled.__module__}.{JobCancelled.__name__}"
FORMULA_STARTS: Final = ("=", "+", "-", "@")


@dataclass(frozen=True)
class Status:
    """What the export's page shows. `state` is waiting, running, finished, cancelled or failed."""

    state: str
    message: str

    @property
    def is_active(self) -> bool:
        return self.state in {"waiting", "running"}


@task(queue_name="exports", priority=10)
def mark_failed(export_id: UUID) -> None:
    """Record why an export has no file. pgbus enqueues this task however the job ends, even by a crash."""
    job = failed_job()
    Export.objects.filter(pk=export_id, finished_at=None).update(failure=job.reason if job else "failed")


@task(queue_name="exports", max_attempts=3, on_failure=mark_failed)
def export_orders(export_id: UUID) -> None:
    """Write all orders to the export's file."""
    orders = Order.objects.aggregate(total=Count("*"), last=Max("pk", default=0))
    file = io.StringIO()
    writer = csv.writer(file)
    writer.writerow(COLUMNS)
    done = 0
    for row in _rows(up_to=orders["last"]):
        if is_cancelled():
            return
        writer.writerow(map(as_cell, row))
        done += 1
        report_progress(done, max(done, orders["total"]))
        time.sleep(getattr(settings, "SHOP_EXPORT_PAUSE", 0))
    Export.objects.filter(pk=export_id).update(
        content=file.getvalue(), orders=done, finished_at=timezone.now(), failure=""
    )


def start(owner: Any) -> Export:
    """Create an export and its job in one transaction."""
    export = Export(owner=owner)
    with transaction.atomic():
        export.job_id = export_orders.enqueue(export.pk).id
        export.save()
    return export


def status(export: Export) -> Status:
    """Return the state of an export. An ended export does not depend on its job, which pgbus deletes after a week."""
    if export.finished_at is not None:
        return Status("finished", f"Finished. Orders exported: {export.orders:,}.")
    try:
        result = export_orders.get_result(export.job_id)
    except TaskResultDoesNotExist:
        return _unfinished(was_cancelled=export.failure == "cancelled")
    if result.status == "READY":
        return Status("waiting", "Waiting for a worker.")
    if result.status == "FAILED":  # `mark_failed` may not have run yet.
        return _unfinished(was_cancelled=bool(result.errors) and result.errors[-1].exception_class_path == CANCELLED)
    # SUCCESSFUL also arrives here if the job ended after `export` was read. The page's next request finds the file.
    return Status("running", "Exporting.")


def _unfinished(*, was_cancelled: bool) -> Status:
    return Status("cancelled", "The export was cancelled.") if was_cancelled else Status("failed", "The export failed.")


def as_cell(value: Any) -> Any:
    """Put an apostrophe before text that a spreadsheet would run as a formula."""
    if isinstance(value, str) and (value.startswith(("\t", "\r", "\n")) or value.lstrip().startswith(FORMULA_STARTS)):
        return f"'{value}"
    return value


def _rows(*, up_to: int) -> Iterator[tuple[Any, ...]]:
    """Yield the orders by number. Short queries, unlike one cursor, do not hold back vacuum during a long export."""
    orders = remaining = Order.objects.filter(pk__lte=up_to).order_by("pk").values_list(*COLUMNS.values())
    while rows := list(remaining[:ORDERS_PER_QUERY]):
        yield from rows
        remaining = orders.filter(pk__gt=rows[-1][0])
