"""Queries on the shop's jobs and event deliveries, for the demo's progress bar and summary."""

from __future__ import annotations

import json

from django.db.models import Count

from django_pgbus.models import Batch, BlockedExecution, DeadLetter, Delayed, Message

SHOP = "shop."
PATH = f"{SHOP}tasks."
HANDLERS = f"{SHOP}handlers."
TITLE = "Import of "  # The description of an import's batch starts with this.

# The steps (jobs, event handlers and stream consumers) that each task can trigger when it succeeds.
NEXT = {
    "tasks.import_order": (
        "tasks.fulfil_order",
        "handlers.take_from_stock",
        "handlers.count_sales",
        "handlers.welcome",
        "handlers.audit",
        "streams.keep_totals",  # Not a job, but the demo also waits for the ledger entry to be consumed.
    ),
    "tasks.fulfil_order": ("handlers.audit",),
}
# The jobs that `fulfil_order` waits for. It is unfinished while they run, so they are not counted separately.
CHILDREN = (f"{PATH}charge_customer", f"{PATH}call_gateway", f"{SHOP}carrier.collect_parcel")


def steps(job: str) -> int:
    """Return the most steps that this job can lead to, counting the job itself."""
    return 1 + sum(map(steps, NEXT.get(job.removeprefix(SHOP), ())))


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


def last_error(letter: DeadLetter) -> str:
    """Return the last error of a dead letter as one line."""
    errors = letter.errors or [{}]
    lines = (errors[-1].get("traceback") or "").strip().splitlines() or ["no error recorded"]
    return str(lines[-1].strip())
