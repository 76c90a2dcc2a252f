"""
Build the summary that the demo prints at the end, and check that its figures add up.

The order file is read again and compared with the shop's tables, the job tables, the gateway's records and the mail
folder. Each mismatch adds a message to the summary's `problems`.
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field
from decimal import Decimal
from pathlib import Path

from django.conf import settings
from django.db.models import Count, Q, Sum
from shop import rows
from shop.fulfillment import MAX_GATEWAY_CALLS
from shop.gateway import Gateway
from shop.importing import Imported
from shop.models import Cancellation, Customer, Order, Payment, Receipt
from shop.orders import as_row

from demo import runs
from demo.closing_events import add_events
from demo.closing_ledger import add_ledger
from demo.jobs import CHARGE_CUSTOMER, FULFIL_ORDER, IMPORT_ORDER, SHOP, TASKS, open_jobs
from demo.mails import mailed
from demo.table import Summary, describe_dead_letter
from django_pgbus import Batch
from django_pgbus.models import Archived, DeadLetter, StoredStep


@dataclass(slots=True)
class Expected:
    """The expected result of importing a file: its valid rows by order number and by line, and the invalid count."""

    orders: dict[int, Counter[rows.OrderRow]] = field(default_factory=dict)
    lines: dict[int, rows.OrderRow] = field(default_factory=dict)
    broken: int = 0


def expected(path: Path, date_order: str = "") -> Expected:
    """Read an order file and return the result that importing it should have."""
    asked = Expected()
    for line, row in rows.read(path, date_order):
        try:
            order = rows.validate(row)
        except rows.BrokenRowError:
            asked.broken += 1
        else:
            asked.orders.setdefault(order.order_id, Counter())[order] += 1
            asked.lines[line] = order
    return asked


def close(
    path: Path,
    imported: Imported,
    gateway: Gateway,
    *,
    killed: int,
    again: Imported | None = None,
    repeated: int = 0,
) -> Summary:
    """
    Return the summary of one import into an empty shop. Call this after the last job has ended.

    `again` is the result of importing the same file a second time before the workers started. `repeated` is the number
    of `orders.created` events that were published twice.
    """
    summary = Summary()
    summary.add_key_figure(
        "worker processes killed", killed, "Everything below held despite kill -9." if killed else ""
    )
    dead = list(DeadLetter.objects.filter(task__in=TASKS).order_by("id"))
    _add_rows(summary, path, imported, [letter for letter in dead if letter.task == IMPORT_ORDER])
    _add_batch(summary, imported, dead)
    if again is not None:
        _add_second_import(summary, again)
    uncharged = {_order_of(letter) for letter in dead if letter.task == CHARGE_CUSTOMER}
    cancelled = _add_cancellations(summary, gateway)
    uncharged |= cancelled - {json.loads(text)["order"] for text in _results(CHARGE_CUSTOMER)}
    _add_customers(summary, uncharged)
    stuck = cancelled | {_order_of(letter) for letter in dead if letter.task != IMPORT_ORDER}
    _add_payments(summary, gateway, stuck)
    _add_receipts(summary, stuck)
    summary.reasons = [describe_dead_letter(letter) for letter in dead]
    add_events(summary, repeated)
    add_ledger(summary)
    _add_limits(summary)
    _add_jobs(summary, dead, killed)
    return summary


def _add_rows(summary: Summary, path: Path, imported: Imported, dead: list[DeadLetter]) -> None:
    """Add the outcomes of the order file's rows to the summary, and report any that differ from the expected."""
    asked = expected(path, imported.date_order)
    orders = {order.order_id: as_row(order) for order in Order.objects.iterator()}
    results = [json.loads(text) for text in _results(IMPORT_ORDER)]
    written = Counter(result["order"] for result in results if result["written"])
    again = len(results) - written.total()
    waiting = open_jobs().get(IMPORT_ORDER, 0)
    lost = imported.enqueued - len(orders) - again - len(dead) - waiting

    summary.add("rows in the file", imported.read)
    summary.add("  refused as duplicates", len(imported.duplicates), "the same order was already enqueued")
    summary.add("  enqueued", imported.enqueued, _escaped(imported))
    summary.add("orders written", len(orders))
    summary.add("rows with an existing order", again, "repeated rows do not create a second order")
    summary.add("rows that became dead letters", len(dead))
    summary.add("rows still waiting", waiting)
    summary.add("rows lost", lost)
    summary.add_key_figure("orders written", len(orders), "Each valid order was saved exactly once.")
    summary.add_key_figure("rows lost", lost, "Every row of the file is accounted for.")
    summary.add_key_figure("invalid rows", len(dead), "They did not hold up the valid rows.")

    unexpected = [number for number, row in orders.items() if row not in asked.orders.get(number, ())]
    repeated = sum(asked.orders[number][row] - 1 for number, row in orders.items() if number not in unexpected)
    other = sum(kinds.total() for kinds in asked.orders.values()) - len(orders) - repeated
    duplicates = [asked.lines[line] for line in imported.duplicates if line in asked.lines]
    same = sum(orders.get(row.order_id) == row for row in duplicates)
    summary.require("rows read", imported.read, imported.enqueued + len(imported.duplicates))
    summary.require("rows still waiting", waiting, 0)
    summary.require("rows lost", lost, 0)
    summary.require("orders that are not in the file", unexpected, [])
    summary.require("orders", sorted(orders), sorted(asked.orders))
    summary.require("runs that wrote each order", written, Counter(dict.fromkeys(orders, 1)))
    summary.require("rows with an existing order", again, repeated - same)
    refused = len(imported.duplicates) - same
    summary.require("dead letters and refused rows", len(dead) + refused, asked.broken + other)


def _add_batch(summary: Summary, imported: Imported, dead: list[DeadLetter]) -> None:
    progress = Batch.get(imported.batch).progress()
    reports = mailed(Path(settings.SHOP_MAIL_FOLDER), "import")[imported.batch]
    summary.add("jobs in the batch", progress.total)
    summary.add("  of these failed", progress.failed, "invalid rows")
    summary.add("reports mailed", reports, f"sent twice: {max(reports - 1, 0)}")
    summary.require("jobs in the batch", progress.total, imported.enqueued)
    summary.require("batch jobs that ended", progress.done, progress.total)
    summary.require("batch jobs that failed", progress.failed, sum(each.batch_id == imported.batch for each in dead))
    summary.require("whether the batch is finished", progress.finished_at is not None, True)
    summary.require("whether its report was mailed", reports > 0, True)


def _add_second_import(summary: Summary, again: Imported) -> None:
    summary.add("rows in the second import", again.read)
    summary.add("  of these refused", len(again.duplicates), "all were already enqueued")
    summary.add_key_figure("rows refused on reimport", len(again.duplicates), "Unique jobs are not enqueued twice.")
    summary.require("rows that a second import enqueued", again.enqueued, 0)


def _add_cancellations(summary: Summary, gateway: Gateway) -> set[int]:
    """Check the orders whose workflows were cancelled, for example in the admin, and return their numbers."""
    jobs = Archived.objects.filter(task=FULFIL_ORDER, outcome=Archived.Outcome.DISCARDED)
    cancelled = {_order_of(job) for job in jobs}
    collected = StoredStep.objects.filter(name="collected", state="done").values("job_id")
    shipped = {_order_of(job) for job in jobs.filter(id__in=collected)}
    refunds = dict(Cancellation.objects.values_list("order_id", "refunded"))
    # A workflow that is cancelled before its first run has charged nothing, and has not registered `undo_order`.
    due = {order: Decimal(gateway.charged.get(order, 0)) / 100 for order in cancelled - (shipped - refunds.keys())}
    summary.add("orders cancelled", len(cancelled))
    summary.require("refunds", dict.fromkeys(due, Decimal()) | refunds, due)
    return cancelled


def _add_customers(summary: Summary, uncharged: set[int]) -> None:
    kept = {each.customer_id: (each.orders_placed, each.spent, each.charged) for each in Customer.objects.iterator()}
    charged = Sum("amount", filter=~Q(order_id__in=uncharged), default=Decimal())
    sums = Order.objects.values("customer_id").annotate(number=Count("*"), spent=Sum("amount"), charged=charged)
    summed = {each["customer_id"]: (each["number"], each["spent"], each["charged"]) for each in sums.order_by()}
    totals = Order.objects.aggregate(amount=Sum("amount", default=Decimal()), quantity=Sum("quantity", default=0))
    summary.add("customers", len(kept))
    summary.add("amount", totals["amount"])
    summary.add("quantity", totals["quantity"])
    summary.require("customer totals", kept, summed)


def _add_payments(summary: Summary, gateway: Gateway, stuck: set[int]) -> None:
    payments = dict(Payment.objects.values_list("order_id", "amount"))
    due = {order: amount for order, amount in Order.objects.values_list("order_id", "amount") if amount}
    free = Order.objects.count() - len(due)
    asked = gateway.asked.total()
    summary.add("payments", len(payments), f"and {free} free of charge" if free else "")
    summary.add_key_figure("payments", len(payments), "Retries charged no order twice.")
    summary.add("gateway requests", asked)
    summary.add("  confirmed and recorded", len(payments))
    summary.add("  failed and retried", gateway.failed)
    summary.add("  repeated after a kill", gateway.confirmed - len(payments), "still charged only once")
    owed = {order: amount for order, amount in due.items() if order in payments or order not in stuck}
    summary.require("payments", payments, owed)
    summary.require("gateway requests", asked, gateway.confirmed + gateway.failed)
    charged = {order: Decimal(cents) / 100 for order, cents in gateway.charged.items() if order in payments}
    summary.require("charges at the gateway", charged, payments)


def _add_receipts(summary: Summary, stuck: set[int]) -> None:
    noted = set(Receipt.objects.values_list("order_id", flat=True))
    mails = mailed(Path(settings.SHOP_MAIL_FOLDER))
    summary.add("receipts", len(noted))
    summary.add("mails", mails.total(), "sent twice: " + str(mails.total() - len(mails)))
    orders = set(Order.objects.values_list("order_id", flat=True))
    summary.require("receipts", noted, orders - (stuck - noted))
    summary.require("receipts without a mail", noted - set(mails), set())


def _add_limits(summary: Summary) -> None:
    charges, calls = (runs.peak_concurrency(task) for task in ("charge_customer", "call_gateway"))
    summary.add("peak parallel charges per customer", charges)
    summary.add("peak parallel gateway calls", calls)
    summary.add_key_figure("charges at once per customer", charges, "The concurrency limit of 1 held.")
    summary.add_key_figure("gateway calls at once", calls, f"The limit of {MAX_GATEWAY_CALLS} held across all workers.")
    summary.require_at_most("charges of one customer at once", charges, 1)
    summary.require_at_most("gateway calls at once", calls, MAX_GATEWAY_CALLS)


def _add_jobs(summary: Summary, dead: list[DeadLetter], killed: int) -> None:
    waiting = sum(open_jobs().values())
    summary.add("worker processes killed", killed, "by the demo; manual kills are not counted")
    summary.add("jobs done", Archived.objects.filter(task__in=TASKS).count())
    summary.add("jobs that became dead letters", len(dead))
    summary.add("jobs still waiting", waiting, "including event deliveries")
    summary.add_key_figure(
        "dead letters",
        DeadLetter.objects.filter(task__startswith=SHOP).count(),
        "Failed jobs are kept, with their errors.",
    )
    summary.require("jobs still waiting", waiting, 0)


def _results(task: str) -> Iterator[str]:
    done = Archived.objects.filter(task=task, outcome=Archived.Outcome.SUCCEEDED)
    return done.values_list("result", flat=True).iterator()


def _order_of(job: Archived | DeadLetter) -> int:
    return int(json.loads(job.payload)["args"][0])


def _escaped(imported: Imported) -> str:
    if not imported.escaped:
        return ""
    return f"line {', '.join(map(str, imported.escaped))}: characters that PostgreSQL cannot store were escaped"
