"""
Event handlers. Each handler has its own queue and receives its own copy of each event.

    orders.created  ->  take_from_stock, count_sales, welcome, audit
    orders.paid     ->  audit

Events are delivered at least once, and the demo publishes some twice. `take_from_stock` and `audit` detect duplicates
by primary key. `count_sales`, in `tasks.py`, is `idempotent`, so pgbus runs it only once per event. When a handler fails,
as `welcome` does for some customers, only that handler is retried.
"""

from __future__ import annotations

from django_pgbus import Event, subscribe
from shop import bookkeeping, rows, welcomes
from shop.events import CREATED
from shop.models import Customer
from shop.tasks import count_sales  # noqa: F401  (pgbus finds an app's handlers by importing this module)


def welcome_backoff(error: BaseException, event: Event) -> float:
    """Return the retry delay in seconds: exponential backoff, capped at one second."""
    return float(min(0.2 * 2**event.attempt, 1.0))


@subscribe(CREATED, queue_name="stock", transactional=True)
def take_from_stock(event: Event) -> None:
    """Remove the ordered quantity from stock."""
    bookkeeping.take_from_stock(rows.from_json(event.payload))


# An attempt also counts if the demo kills its worker. With six attempts, one is very likely to reach the mail server, so
# that the demo can show the server's error.
@subscribe(CREATED, queue_name="mail", max_attempts=6, backoff=welcome_backoff)
def welcome(event: Event) -> None:
    """Send a welcome email if this is the customer's first order."""
    if event.payload["nth_of_customer"] == 1:
        welcomes.send(Customer.objects.get(pk=event.payload["customer_id"]))


@subscribe("orders.#", transactional=True)
def audit(event: Event) -> None:
    """Save every order event in the audit log, including topics that are added later."""
    bookkeeping.add_to_audit_log(event)
