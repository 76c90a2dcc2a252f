"""
The emails that are sent after an import: a report with the row counts, and a list of the invalid rows.

Each is sent by a batch callback, which is enqueued once. As with receipts, a worker that is killed just after sending
causes a duplicate with the same Message-ID.
"""

from __future__ import annotations

import json
from typing import Any, Final

from django.core.mail import EmailMessage
from django.db.models import JSONField, QuerySet
from django.db.models.functions import Cast

from django_pgbus import Batch
from django_pgbus.models import Archived, DeadLetter
from shop.jobs import PATH, last_error

TO: Final = "office@shop.example.com"
INVALID: Final = "shop.rows.BrokenRowError"
MAX_LISTED_ROWS: Final = 100  # The most rows that one email or page lists.


def report(batch: dict[str, Any]) -> EmailMessage:
    """Build the report email for an import. `batch` is the argument that batch callbacks receive."""
    title, total, failed = (batch[name] for name in ("description", "total", "failed"))
    existing = existing_orders(batch["id"])
    orders = batch["succeeded"] - existing
    return EmailMessage(
        subject=f"{title}: {orders:,} of {total:,} rows are orders" if orders else f"{title}: nothing was imported",
        body=f"Rows enqueued: {total:,}\nNew orders: {orders:,}\n"
        f"Orders that the shop already had: {existing:,}\nNot imported: {failed:,}\n",
        to=[TO],
        headers={"Message-ID": f"<import-{batch['id']}@shop.example.com>"},
    )


def broken_rows(batch: dict[str, Any]) -> EmailMessage:
    """Build the email that lists the invalid rows. They are dead letters, which you can retry in the admin."""
    return EmailMessage(
        subject=f"{batch['description']}: {batch['failed']:,} rows were not imported",
        body="".join(f"{error}\n" for error in row_errors(batch["id"])),
        to=[TO],
        headers={"Message-ID": f"<broken-rows-{batch['id']}@shop.example.com>"},
    )


def existing_orders(batch_id: int) -> int:
    """Count the rows of an import whose order the shop already had."""
    jobs = Archived.objects.filter(batch_id=batch_id, outcome=Archived.Outcome.SUCCEEDED)
    return jobs.alias(value=Cast("result", JSONField())).filter(value__written=False).count()


def invalid_rows(batch_id: int) -> QuerySet[DeadLetter]:
    """Return the dead letters of an import's invalid rows, including those that failed again after a retry."""
    letters = DeadLetter.objects.filter(task=f"{PATH}import_order", errors__contains=[{"exception": INVALID}])
    letters = letters.alias(call=Cast("payload", JSONField()))
    return letters.filter(call__kwargs__batch=batch_id).order_by("id")


def row_errors(batch_id: int) -> list[str]:
    """Return the errors of an import's first invalid rows."""
    return [last_error(letter).removeprefix(f"{INVALID}: ") for letter in invalid_rows(batch_id)[:MAX_LISTED_ROWS]]


def send(letter: EmailMessage) -> str:
    """Send the email and return its subject."""
    letter.send()
    return str(letter.subject)


def sent_subject(batch: Batch) -> str | None:
    """Return the subject of the import's report, or None if it has not been sent yet."""
    if batch.progress().finished_at is None:
        return None
    done = Archived.objects.filter(task=f"{PATH}mail_report", outcome=Archived.Outcome.SUCCEEDED)
    results = (json.loads(text) for text in done.values_list("result", flat=True))
    return next((result["mailed"] for result in results if result["batch"] == batch.id), None)
