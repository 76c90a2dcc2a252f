"""Sample jobs for the on-call tests: a night on which invoices fail and order 42 is stuck."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import timedelta
from typing import Any

from django_pgbus import task
from django_pgbus.models import BlockedExecution, DeadLetter, Delayed, Message, Worker
from tests.support.factories import (
    BlockedExecutionFactory,
    DeadLetterFactory,
    DelayedFactory,
    MessageFactory,
    RunningMessageFactory,
    WorkerFactory,
)
from tests.support.rows import error, now, payload

CHARGE = "tests.admin.tasks.charge"
LEASE = timedelta(hours=1)  # so that no lease expires during a slow test
TOKEN = "tok_live_secret"
SMTP_TRACEBACK = """Traceback (most recent call last):
  File "/srv/shop/invoices.py", line 18, in send_invoice
    deliver(render(invoice))
  File "/srv/shop/mail.py", line 56, in deliver
    connection.send_messages([message])
smtplib.SMTPServerDisconnected: Connection unexpectedly closed
"""
TEMPLATE_TRACEBACK = """Traceback (most recent call last):
  File "/srv/shop/invoices.py", line 31, in render
    address = invoice["billing_address"]
KeyError: 'billing_address'
"""


@task
def send_invoice(invoice: str) -> None:
    pass


@task
def send_invoice_reminder(invoice: str) -> None:
    pass


@dataclass(frozen=True)
class Incident:
    worker: Worker
    running: Message  # on `worker`
    running_elsewhere: Message
    stuck: Delayed  # order 42, which is retrying
    recent: list[DeadLetter]  # send_invoice, SMTP errors of the last hour
    earlier: list[DeadLetter]  # send_invoice, the same error three hours ago
    other_error: DeadLetter  # send_invoice, KeyError five hours ago
    reminders: list[DeadLetter]  # send_invoice_reminder, SMTP errors of the last hour
    tonight: list[Delayed]  # in the order in which they are due
    newsletters: list[Message | Delayed]
    parked: list[BlockedExecution]  # in the queue "newsletters"


def an_incident() -> Incident:
    worker = WorkerFactory(running=1, lease=LEASE)
    other = WorkerFactory(name="shop-2", host="web-2.example", pid=88, running=1, lease=LEASE)

    def dead(name: str, invoice: str, minutes: int, **failure: Any) -> DeadLetter:
        died = now() - timedelta(minutes=minutes)
        started = died - timedelta(seconds=2)
        failure = failure or {"exception": "smtplib.SMTPServerDisconnected", "traceback": SMTP_TRACEBACK}
        times = {"started_at": started.isoformat(), "failed_at": died.isoformat()}
        return DeadLetterFactory(
            task=f"{__name__}.{name}",
            queue="mail",
            payload=payload(invoice=invoice),
            worker=worker.id,
            enqueued_at=died - timedelta(minutes=4),
            started_at=started,
            died_at=died,
            errors=[error(attempt=number, worker=str(worker.id), **times, **failure) for number in range(1, 6)],
        )

    other_error = dead("send_invoice", "INV-F", 300, exception="builtins.KeyError", traceback=TEMPLATE_TRACEBACK)
    earlier = [dead("send_invoice", f"INV-{letter}", 180) for letter in "DE"]
    recent = [dead("send_invoice", f"INV-{letter}", 10) for letter in "ABC"]
    reminders = [dead("send_invoice_reminder", f"INV-{letter}", 5) for letter in "GH"]
    # Neither ascending nor descending ids give the order of the due times.
    due = {hours: DelayedFactory(due_at=now() + timedelta(hours=hours)) for hours in (5, 2, 8, 3)}
    newsletters = [
        *(MessageFactory(queue="newsletters") for _ in range(3)),
        DelayedFactory(queue="newsletters", due_at=now() + timedelta(days=2)),
    ]
    return Incident(
        worker=worker,
        running=RunningMessageFactory(
            worker=worker.id,
            payload=payload(order_id=77),
            leased_until=now() + LEASE,
            claimed_at=now() - timedelta(hours=2),
        ),
        running_elsewhere=RunningMessageFactory(
            worker=other.id, payload=payload(order_id=78), leased_until=now() + LEASE
        ),
        stuck=DelayedFactory(
            task=CHARGE,
            payload=payload(order_id=42, token=TOKEN),
            reason="retry",
            due_at=now() + timedelta(minutes=20),
            attempts=1,
            delivery=1,
            errors=[error(worker=str(worker.id))],
        ),
        recent=recent,
        earlier=earlier,
        other_error=other_error,
        reminders=reminders,
        tonight=[due[hours] for hours in sorted(due)],
        newsletters=newsletters,
        parked=[BlockedExecutionFactory(key="mailing-list", queue="newsletters") for _ in range(2)],
    )
