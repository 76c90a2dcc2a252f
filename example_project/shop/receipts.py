"""
Receipt emails.

An email cannot be rolled back, so receipts are sent at least once. If a worker is killed after sending a receipt but
before recording it, the receipt is sent again. The Message-ID contains the order number, so that mail clients and the
demo's summary can recognize the duplicate.
"""

from __future__ import annotations

from django.core.mail import EmailMessage

from shop.models import Order, Receipt


def send(order: Order, tracking_number: str) -> bool:
    """Email the receipt. Return False if it was already sent."""
    if Receipt.objects.filter(order=order).exists():
        return False
    build_email(order, tracking_number).send()
    return Receipt.objects.get_or_create(order=order, defaults={"sent_to": order.customer.email})[1]


def build_email(order: Order, tracking_number: str) -> EmailMessage:
    """Build the receipt email for an order."""
    return EmailMessage(
        subject=f"Your order {order.order_id}",
        body=(
            f"Thank you for your order of {order.placed_on}.\n\n"
            f"{order.quantity} x {order.unit_price} = {order.amount} US dollars\n\n"
            f"Your parcel is on its way. Its tracking number is {tracking_number}.\n"
        ),
        to=[order.customer.email],
        headers={"Message-ID": f"<order-{order.order_id}@shop.example.com>"},
    )
