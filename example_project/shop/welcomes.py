"""
Welcome emails for first-time customers.

Like receipts, these emails are sent at least once, and a duplicate has the same Message-ID. To demonstrate a failing
handler, a simulated mail server always rejects the address of every fiftieth customer.
"""

from __future__ import annotations

from typing import Final

from django.core.mail import EmailMessage

from shop.models import Customer, Welcome

REJECT_EVERY: Final = 50


class RefusedError(Exception):
    """The mail server rejected the recipient's address."""


def send(customer: Customer) -> bool:
    """Send the welcome email. Return False if it was already sent. Raise RefusedError if it is rejected."""
    if Welcome.objects.filter(customer=customer).exists():
        return False
    deliver(build_email(customer), customer)
    return Welcome.objects.get_or_create(customer=customer, defaults={"sent_to": customer.email})[1]


def build_email(customer: Customer) -> EmailMessage:
    """Build the welcome email for a customer."""
    return EmailMessage(
        subject="Welcome to the record shop",
        body=f"Your customer number is {customer.customer_id}. Thank you for your first order.\n",
        to=[customer.email],
        headers={"Message-ID": f"<welcome-{customer.customer_id}@shop.example.com>"},
    )


def deliver(mail: EmailMessage, customer: Customer) -> None:
    """Send the email through the simulated mail server. Raise RefusedError if the address is rejected."""
    if is_refused(customer.customer_id):
        raise RefusedError(f"550 {customer.email}: no such mailbox")
    mail.send()


def is_refused(customer_id: int) -> bool:
    """Return whether the simulated mail server rejects this customer's address."""
    return customer_id % REJECT_EVERY == 0
