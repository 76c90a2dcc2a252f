"""
The workflow that takes a saved order to its receipt. `import_order` in `tasks.py` starts it.
The two modules import each other, so neither uses a name of the other outside a function.

After a crash or a retry, `fulfil_order` continues after its last finished step. The gateway, the carrier and the mail
server are outside the database, so a call to them can be repeated. The gateway charges each order number once, the
booking has the step's idempotency key, and a repeated receipt has the same Message-ID.

A job that is cancelled before its first run has not registered `undo_order`, so its items stay out of stock.
"""

from __future__ import annotations

import logging
from datetime import timedelta
from typing import Any, Final

from django.conf import settings

from django_pgbus import limits_concurrency, limits_rate, task, workflows
from shop import carrier, events, payments, receipts, tasks
from shop.models import Cancellation, Order
from shop.retries import short_backoff

logger = logging.getLogger(__name__)

MAX_GATEWAY_CALLS: Final = 4  # The gateway's limit on concurrent requests.
GATEWAY_CALLS_PER_SECOND: Final = 200
GATEWAY_BURST: Final = 50  # Calls that may start without a pause after an idle period.
COLLECTION_TIMEOUT: Final = timedelta(days=3)


@task(queue_name="workflows", backoff=short_backoff)
def fulfil_order(order_id: int) -> dict[str, Any]:
    """Charge an order after its grace period, ship it, and mail the receipt with the tracking number."""
    # Code outside a step runs again whenever the job continues. That is safe here, because orders never change.
    order = Order.objects.select_related("customer").get(pk=order_id)
    workflows.on_cancel("undo", (undo_order, [order_id]))
    workflows.sleep("grace-period", order.written_at + timedelta(seconds=settings.SHOP_GRACE_PERIOD))
    if order.amount:
        # These two are child jobs instead of steps, because each has its own limits and retries.
        calls = [(tasks.charge_customer, [order_id, order.customer_id]), (call_gateway, [order_id])]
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


@limits_rate(to=GATEWAY_CALLS_PER_SECOND, per=1, burst=GATEWAY_BURST)
@limits_concurrency(to=MAX_GATEWAY_CALLS, key=lambda order_id: "gateway")
@task(queue_name="gateway", max_attempts=10, backoff=short_backoff)
def call_gateway(order_id: int) -> str:
    """Charge the order at the gateway and return the gateway's reference."""
    return payments.request_charge(Order.objects.get(pk=order_id))
