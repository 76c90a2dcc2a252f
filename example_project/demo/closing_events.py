"""
Summary checks for events and their handlers.

There must be one event per order and one per payment. Each subscribed handler must have received its own job for the event
(a copy), and every such job must be accounted for.
"""

from __future__ import annotations

import json
from collections import Counter
from decimal import Decimal
from itertools import chain
from pathlib import Path
from typing import Any, Final

from django.conf import settings
from django.db.models import Count, Sum
from shop import welcomes
from shop.events import CREATED, PAID
from shop.models import AuditEntry, Customer, Order, Payment, SalesDay, StockMovement, Welcome

from demo.jobs import HANDLERS, SHOP, open_jobs
from demo.mails import mailed
from demo.table import Summary, describe_dead_letter
from django_pgbus.models import Archived, DeadLetter, Delayed, EventCount, Message

MAX_LISTED_FAILURES: Final = 5  # The summary lists at most this many failed event deliveries.

# The number of event handler jobs for each (handler, outcome) pair.
Copies = Counter[tuple[str, str]]


def add_events(summary: Summary, repeated: int) -> None:
    """Add the event checks to the summary. `repeated` is the number of `orders.created` events published twice."""
    dead = list(DeadLetter.objects.filter(task__in=HANDLERS).order_by("id"))
    _add_copies(summary, repeated)
    _add_stock_and_sales(summary)
    _add_audit(summary)
    _add_welcomes(summary)
    _add_failures(summary, dead)
    summary.reasons += [describe_dead_letter(letter) for letter in dead[:MAX_LISTED_FAILURES]]
    if len(dead) > MAX_LISTED_FAILURES:
        summary.reasons.append(f"and {len(dead) - MAX_LISTED_FAILURES} more failed event deliveries")


def _add_copies(summary: Summary, repeated: int) -> None:
    """Add the outcomes of the event handlers' jobs to the summary, and report any counts that differ from the expected."""
    orders, payments = Order.objects.count(), Payment.objects.count()
    topics = Counter(topic for topic, _ in _published())
    copies = _copies()
    skipped = {handler: number for (handler, outcome), number in copies.items() if outcome == "skipped"}
    found: Counter[str] = Counter()
    for (handler, _), number in copies.items():
        found[handler] += number
    wanted = Counter(dict.fromkeys(HANDLERS.values(), orders + repeated)) + Counter(audit=payments)
    lost = wanted.total() - found.total()
    summary.add("events published", topics.total(), f"{topics[CREATED]:,} {CREATED}, {topics[PAID]:,} {PAID}")
    summary.add("  republished", repeated, "with the same event ids")
    summary.add("event deliveries", found.total(), f"{len(found)} handlers")
    summary.add("  done", sum(number for (_, outcome), number in copies.items() if outcome == "succeeded"))
    summary.add("  skipped as duplicates", sum(skipped.values()), ", ".join(skipped))
    summary.add(
        "  that became dead letters", sum(number for (_, outcome), number in copies.items() if outcome == "dead")
    )
    summary.add("  lost", lost)
    summary.add_key_figure("duplicate events skipped", sum(skipped.values()), "An idempotent handler counts each once.")
    summary.require("events", topics, Counter({CREATED: orders}) + Counter({PAID: payments}))
    summary.require("deliveries per handler", found, wanted)
    summary.require("copies skipped as duplicates", skipped, {"count_sales": repeated} if repeated else {})
    counted = EventCount.objects.filter(status=EventCount.Status.SKIPPED, name__startswith=SHOP)
    summary.require("skipped copies, as pgbus counted them", _sum(counted, "amount"), sum(skipped.values()))


def _add_stock_and_sales(summary: Summary) -> None:
    taken = dict(StockMovement.objects.values_list("order_id", "quantity"))
    ordered = dict(Order.objects.values_list("order_id", "quantity"))
    sums = {"number": Count("*"), "pieces": Sum("quantity"), "worth": Sum("amount")}
    by_day = Order.objects.values("placed_on").annotate(**sums).order_by()
    summed = {each["placed_on"]: [each[name] for name in sums] for each in by_day}
    kept = {each.day: [each.orders, each.quantity, each.amount] for each in SalesDay.objects.iterator()}
    summary.add("taken from stock", sum(taken.values()), f"for {len(taken):,} orders")
    summary.add("days with sales", len(kept))
    summary.add("  total orders", sum(orders for orders, *_ in kept.values()))
    summary.add("  total quantity", sum(quantity for _, quantity, _ in kept.values()))
    summary.add("  total sales", sum((amount for *_, amount in kept.values()), Decimal()))
    summary.require("quantities taken from stock", taken, ordered)
    summary.require("sales by day", kept, summed)


def _add_audit(summary: Summary) -> None:
    entries = list(AuditEntry.objects.values_list("topic", "event_id", "payload__order_id"))
    audited = Counter((topic, order) for topic, _, order in entries)
    orders, payments = (model.objects.values_list("pk", flat=True) for model in (Order, Payment))
    summary.add("audit log entries", len(entries))
    summary.require("events in the audit", {(topic, event) for topic, event, _ in entries}, _published())
    wanted = Counter(chain(((CREATED, pk) for pk in orders), ((PAID, pk) for pk in payments)))
    summary.require("orders and payments in the audit", audited, wanted)


def _add_welcomes(summary: Summary) -> None:
    noted = set(Welcome.objects.values_list("customer_id", flat=True))
    mails = mailed(Path(settings.SHOP_MAIL_FOLDER), "welcome")
    customers = Customer.objects.values_list("pk", flat=True)
    summary.add("customers welcomed", len(noted))
    summary.add("welcome mails", mails.total(), f"sent twice: {mails.total() - len(mails)}")
    summary.require("customers welcomed", noted, {pk for pk in customers if not welcomes.is_refused(pk)})
    summary.require("welcomes without a mail", noted - set(mails), set())


def _add_failures(summary: Summary, dead: list[DeadLetter]) -> None:
    events = {letter.event_id for letter in dead}
    failed = {(HANDLERS[letter.task], _customer_of(letter)) for letter in dead}
    others = Archived.objects.filter(event_id__in=events, outcome=Archived.Outcome.SUCCEEDED).exclude(
        task__in={letter.task for letter in dead}
    )
    done = others.values("event_id", "task").distinct().count()
    names = ", ".join(sorted({handler for handler, _ in failed}))
    summary.add("events with a failed handler", len(events), names)
    summary.add("  other handlers that succeeded", done, "for the same events")
    refused = {pk for pk in Customer.objects.values_list("pk", flat=True) if welcomes.is_refused(pk)}
    summary.require("handlers that failed", failed, {("welcome", pk) for pk in refused})
    summary.require("other handlers that succeeded", done, (len(HANDLERS) - 1) * len(events))


def _published() -> set[tuple[str, Any]]:
    """Return the (topic, event id) of every event that has at least one handler job, in any state."""
    tables = [
        model.objects.filter(task__in=HANDLERS).values_list("topic", "event_id").order_by()
        for model in (Message, Delayed, Archived, DeadLetter)
    ]
    return set(tables[0].union(*tables[1:]))


def _copies() -> Copies:
    """Count the event handlers' jobs by handler and outcome."""
    archived = Archived.objects.filter(task__in=HANDLERS).values("task", "outcome").annotate(number=Count("*"))
    found: Copies = Counter()
    for each in archived.order_by():
        found[HANDLERS[each["task"]], each["outcome"]] = each["number"]
    for task in DeadLetter.objects.filter(task__in=HANDLERS).values_list("task", flat=True):
        found[HANDLERS[task], "dead"] += 1
    for task, number in open_jobs().items():
        if task in HANDLERS:
            found[HANDLERS[task], "waiting"] = number
    return found


def _customer_of(letter: DeadLetter) -> Any:
    return json.loads(letter.payload)["payload"].get("customer_id")


def _sum(rows: Any, name: str) -> int:
    return int(rows.aggregate(sum=Sum(name, default=0))["sum"])
