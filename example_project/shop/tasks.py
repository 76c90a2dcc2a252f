"""
The shop's tasks, which take an order from a row in a file to its receipt.

    import_order -> fulfil_order

`import_order` is `transactional`: its writes, the next job and its own completion commit together, so it takes effect
exactly once. `fulfil_order` is a workflow: after a crash or a retry, it continues after its last finished step.
The gateway and the mail server are outside the database, so calls to them use the order number as an idempotency key.

The transactions that save an order or a payment also publish an event (`events.py`). Each saved order is appended to
the ledger stream (`streams.py`).

The rows of a file form a batch (`importing.py`). When all its `import_order` jobs have ended, pgbus enqueues
`mail_report`, and also `mail_broken_rows` if any of them failed.
"""

from __future__ import annotations

import logging
from datetime import timedelta
from typing import Any, Final

from django.conf import settings

from django_pgbus import ensures_uniqueness, limits_concurrency, limits_rate, task, workflows
from shop import carrier, events, orders, payments, receipts, reports, rows, runs, streams, warehouse
from shop.models import Cancellation, Order

logger = logging.getLogger(__name__)

MAX_GATEWAY_CALLS: Final = 4  # The gateway's limit on concurrent requests.
GATEWAY_CALLS_PER_SECOND: Final = 200
GATEWAY_BURST: Final = 50  # Calls that may start without a pause after an idle period.
COLLECTION_TIMEOUT: Final = timedelta(days=3)


def backoff_unless_invalid(error: BaseException, result: Any) -> float | None:
    """Retry after half a second, except for an invalid row, which is never retried."""
    return None if isinstance(error, rows.BrokenRowError) else 0.5


def short_backoff(error: BaseException, result: Any) -> float:
    """Return the retry delay in seconds: exponential backoff, capped at five seconds."""
    return float(min(0.2 * 2**result.attempts, 5.0))


@ensures_uniqueness(key=lambda row, line=None, batch=None: f"import-{rows.identity(row)}")
@task(queue_name="imports", transactional=True, backoff=backoff_unless_invalid)
def import_order(row: dict[str, Any], line: int | None = None, batch: int | None = None) -> dict[str, Any]:
    """
    Validate one row of the file and save its order.

    A retried job leaves its batch, so `reports.py` finds an import's invalid rows by the argument `batch`.
    """
    logger.info("Importing the row %r.", row)
    try:
        return write_order(rows.validate(row))
    except rows.BrokenRowError as error:
        raise rows.BrokenRowError(f"line {line}: {error}" if line else str(error)) from None


def write_order(order: rows.OrderRow) -> dict[str, Any]:
    """Save the order. If it is new, publish an event, enqueue its workflow and append it to the ledger."""
    written = orders.write(order)
    if written:
        events.order_created(order, nth_of_customer=written)
        fulfil_order.enqueue(order.order_id)
        if warehouse.is_connected():
            warehouse.request_parcel(order)
        streams.append_order(order)  # Append last: consumers cannot pass this entry until the transaction ends.
    return {"order": order.order_id, "written": written > 0}


@task(queue_name="workflows", backoff=short_backoff)
def fulfil_order(order_id: int) -> dict[str, Any]:
    """Charge an order after its grace period, ship it, and mail the receipt with the tracking number."""
    # Code outside a step runs again whenever the job continues. That is safe here, because orders never change.
    order = Order.objects.select_related("customer").get(pk=order_id)
    workflows.on_cancel("undo", (undo_order, [order_id]))
    workflows.sleep("grace-period", order.written_at + timedelta(seconds=settings.SHOP_GRACE_PERIOD))
    if order.amount:
        # These two are child jobs instead of steps, because each has its own limits and retries.
        calls = [(charge_customer, [order_id, order.customer_id]), (call_gateway, [order_id])]
        _, reference = workflows.gather("charge", calls)
        workflows.step("record-payment", lambda: record_payment(order, reference), atomic=True)
    workflows.step("book-parcel", lambda: carrier.collect_parcel.enqueue(order_id, workflows.idempotency_key()))
    tracking_number = workflows.receive("collected", key=carrier.message_key(order_id), timeout=COLLECTION_TIMEOUT)
    workflows.withdraw_on_cancel("undo")  # The parcel has left, so its items cannot go back into stock.
    mailed = workflows.step("send-receipt", lambda: receipts.send(order, tracking_number))
    return {"order": order_id, "mailed": mailed}


@task(queue_name="gateway", max_attempts=10, backoff=short_backoff)
def undo_order(order_id: int) -> None:
    """Refund a cancelled order and return its items to stock."""
    order = Order.objects.get(pk=order_id)
    # Ask the gateway even without a recorded payment: the cancellation may have interrupted the charge.
    refunded = payments.request_refund(order)
    logger.info("The gateway refunded %s. Restocking %s items.", refunded, order.quantity)
    Cancellation.objects.get_or_create(order=order, defaults={"restocked": order.quantity, "refunded": refunded})


def record_payment(order: Order, reference: str) -> None:
    """Save the payment and publish `orders.paid`, unless the order is already paid."""
    if payments.record(order, reference):
        events.order_paid(order, reference)


@limits_concurrency(to=1, key=lambda order_id, customer_id: f"customer-{customer_id}")
@task(queue_name="payments", transactional=True)
def charge_customer(order_id: int, customer_id: int) -> dict[str, Any]:
    """Add the order to the customer's account."""
    with runs.record_run("charge_customer", f"customer-{customer_id}"):
        charged = payments.charge(Order.objects.get(pk=order_id))
    return {"order": order_id, "charged": str(charged)}


@limits_rate(to=GATEWAY_CALLS_PER_SECOND, per=1, burst=GATEWAY_BURST)
@limits_concurrency(to=MAX_GATEWAY_CALLS, key=lambda order_id: "gateway")
@task(queue_name="gateway", max_attempts=10, backoff=short_backoff)
def call_gateway(order_id: int) -> str:
    """Charge the order at the gateway and return the gateway's reference."""
    order = Order.objects.get(pk=order_id)
    with runs.record_run("call_gateway", "gateway", payments.GatewayError):
        return payments.request_charge(order)


@task(queue_name="mail", priority=10, backoff=short_backoff)
def mail_report(batch: dict[str, Any]) -> dict[str, Any]:
    """Email the row counts of a finished import."""
    return {"batch": batch["id"], "mailed": reports.send(reports.report(batch))}


@task(queue_name="mail", priority=10, backoff=short_backoff)
def mail_broken_rows(batch: dict[str, Any]) -> dict[str, Any]:
    """Email the invalid rows of a finished import, with their errors."""
    return {"batch": batch["id"], "mailed": reports.send(reports.broken_rows(batch))}
