"""Queries on the shop's jobs and event deliveries, for the demo's progress bar and summary."""

from __future__ import annotations

import json

from django.db.models import Count
from shop.importing import TITLE

import django_pgbus
from django_pgbus.models import Archived, Batch, BlockedExecution, Delayed, Message

SHOP = "shop."
IMPORT_ORDER = "shop.tasks.import_order"
CHARGE_CUSTOMER = "shop.tasks.charge_customer"
FULFIL_ORDER = "shop.fulfillment.fulfil_order"
CALL_GATEWAY = "shop.fulfillment.call_gateway"
MAIL_REPORT = "shop.reports.mail_report"
# The tasks whose jobs the summary counts.
TASKS = (
    IMPORT_ORDER,
    CHARGE_CUSTOMER,
    FULFIL_ORDER,
    CALL_GATEWAY,
    "shop.fulfillment.undo_order",
    MAIL_REPORT,
    "shop.reports.mail_broken_rows",
)
# The event handlers' paths, and the names under which the summary lists them.
HANDLERS = {
    "shop.handlers.take_from_stock": "take_from_stock",
    "shop.tasks.count_sales": "count_sales",
    "shop.handlers.welcome": "welcome",
    "shop.handlers.audit": "audit",
}

# The steps (jobs, event handlers and stream consumers) that each task can trigger when it succeeds.
NEXT = {
    # `keep_totals` is not a job, but the demo also waits for the ledger entry to be consumed.
    IMPORT_ORDER: (FULFIL_ORDER, *HANDLERS, "shop.streams.keep_totals"),
    FULFIL_ORDER: ("shop.handlers.audit",),
}
# The jobs that `fulfil_order` waits for. It is unfinished while they run, so they are not counted separately.
CHILDREN = (CHARGE_CUSTOMER, CALL_GATEWAY, "shop.carrier.collect_parcel")


def steps(job: str) -> int:
    """Return the most steps that this job can lead to, counting the job itself."""
    return 1 + sum(map(steps, NEXT.get(job, ())))


def open_jobs() -> dict[str, int]:
    """Count unfinished jobs by task path. A single query cannot miss a job that is moving between tables."""
    counts = [
        model.objects.filter(task__startswith=SHOP).values("task").annotate(number=Count("*")).order_by()
        for model in (Message, Delayed, BlockedExecution)
    ]
    found: dict[str, int] = {}
    for each in counts[0].union(*counts[1:], all=True):
        found[each["task"]] = found.get(each["task"], 0) + each["number"]
    return found


def remaining_steps() -> int:
    """
    Return the number of steps that remain for all unfinished jobs, or 0 when everything is done.

    An unfinished import counts as one step, for its report. Batches are counted before jobs, so that the report is not
    missed if a batch finishes between the two queries.
    """
    reports = Batch.objects.filter(finished_at=None, description__startswith=TITLE).count()
    unfinished = open_jobs()
    remaining = sum(number * steps(job) for job, number in unfinished.items() if job not in CHILDREN)
    return reports + (remaining or sum(unfinished.values()))  # A child can outlast a parent that failed.


def has_uploads() -> bool:
    """Return whether a user has uploaded an order file."""
    imports = Batch.objects.filter(description__startswith=TITLE)
    return any(json.loads(text).get("owner") for text in imports.values_list("properties", flat=True))


def sent_subject(batch: django_pgbus.Batch) -> str | None:
    """Return the subject of the import's report, or None if it has not been sent yet."""
    if batch.progress().finished_at is None:
        return None
    done = Archived.objects.filter(task=MAIL_REPORT, outcome=Archived.Outcome.SUCCEEDED)
    results = (json.loads(text) for text in done.values_list("result", flat=True))
    return next((result["mailed"] for result in results if result["batch"] == batch.id), None)
