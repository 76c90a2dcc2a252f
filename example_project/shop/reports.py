"""
The emails that are sent after an import: a report with the row counts, and a list of the invalid rows.

Each is sent by a batch callback, which is enqueued once. As with receipts, a worker that is killed just after sending
causes a duplicate with the same Message-ID.
"""

from __future__ import annotations

from typing import Any, Final

from django.core.mail import EmailMessage
from django.db.models import JSONField, QuerySet
from django.db.models.functions import Cast

from django_pgbus import task
from django_pgbus.models import Archived, DeadLetter
from shop.retries import short_backoff

TO: Final = "office@shop.example.com"
INVALID: Final = "shop.rows.BrokenRowError"
MAX_LISTED_ROWS: Final = 100  # The most rows that one email or page lists.


@task(queue_name="mail", priority=10, backoff=short_backoff)
def mail_report(batch: dict[str, Any]) -> dict[str, Any]:
    """Email the row counts of a finished import."""
    return {"batch": batch["id"], "mailed": send(report(batch))}


@task(queue_name="mail", priority=10, backoff=short_backoff)
def mail_broken_rows(batch: dict[str, Any]) -> dict[str, Any]:
    """Email the invalid rows of a finished import, with their errors."""
    return {"batch": batch["id"], "mailed": send(broken_rows(batch))}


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
    """
    Return the dead letters of an import's invalid rows, including those that failed again after a retry.

    A retried job leaves its batch, so the rows are found by the task's argument `batch`.
    """
    letters = DeadLetter.objects.filter(task="shop.tasks.import_order", errors__contains=[{"exception": INVALID}])
    letters = letters.alias(call=Cast("payload", JSONField()))
    return letters.filter(call__kwargs__batch=batch_id).order_by("id")


def row_errors(batch_id: int) -> list[str]:
    """Return the errors of an import's first invalid rows."""
    return [last_error(letter).removeprefix(f"{INVALID}: ") for letter in invalid_rows(batch_id)[:MAX_LISTED_ROWS]]


def send(letter: EmailMessage) -> str:
    """Send the email and return its subject."""
    letter.send()
    return str(letter.subject)


def last_error(letter: DeadLetter) -> str:
    """Return the last error of a dead letter as one line."""
    errors = letter.errors or [{}]
    lines = (errors[-1].get("traceback") or "").strip().splitlines() or ["no error recorded"]
    return str(lines[-1].strip())
