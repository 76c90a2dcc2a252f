"""The shop's events, their handlers, and the ledger stream."""

from __future__ import annotations

from dataclasses import replace
from datetime import date
from decimal import Decimal

import pytest
from demo import jobs
from django.core import mail
from django.db import transaction
from django.test import TestCase, override_settings
from shop import (
    bookkeeping,
    events,
    fulfillment,
    handlers,
    orders,
    reports,
    rows,
    streams,
    tasks,
    welcomes,
)
from shop.gateway import Gateway
from shop.models import (
    AuditEntry,
    DayTotal,
    Order,
    SalesDay,
    StockMovement,
    Welcome,
)

from django_pgbus import Event, publish
from django_pgbus.events.handlers import handlers as declared
from django_pgbus.models import (
    Archived,
    DeadLetter,
    Message,
)
from django_pgbus.streams.consumers import consumers
from django_pgbus.testing import (
    assert_not_published,
    assert_published,
    consume_stream,
    declare_subscriptions,
    deliver_published,
    published,
    run_workflow,
)
from tests.example.samples import row


def enqueued_copies() -> list[str]:
    copies = Message.objects.filter(task__in=jobs.HANDLERS)
    return sorted(jobs.HANDLERS[each.task] for each in copies)


class Telling(TestCase):
    def setUp(self) -> None:
        declare_subscriptions()

    def test_a_new_order_is_published_once_with_its_source(self) -> None:
        for _ in range(2):
            tasks.write_order(row())
        (event,) = assert_published(events.CREATED, {**row().as_json(), "nth_of_customer": 1}, count=1)
        assert rows.from_json(event.payload) == row()
        assert len(enqueued_copies()) == 4

    def test_an_order_event_gives_its_number_among_the_customers_orders(self) -> None:
        for number, customer in (("17", "3"), ("18", "3"), ("19", "4")):
            tasks.write_order(row(order_id=number, customer_id=customer))
        told = {event.payload["order_id"]: event.payload["nth_of_customer"] for event in published()}
        assert told == {17: 1, 18: 2, 19: 1}

    def test_an_order_that_is_not_written_is_not_published(self) -> None:
        orders.write(row())
        with pytest.raises(rows.BrokenRowError):
            tasks.write_order(row(quantity="3"))
        assert_not_published("orders.#")

    def test_a_rolled_back_order_is_not_published(self) -> None:
        with transaction.atomic():
            tasks.write_order(row())
            transaction.set_rollback(True)
        assert_not_published("orders.#")

    @override_settings(MAILERS={"default": {"BACKEND": "django.core.mail.backends.locmem.EmailBackend"}})  # Django 6.1
    def test_a_payment_is_published_once_when_it_is_recorded(self) -> None:
        orders.write(row())
        with Gateway(failures=0, latency=0) as gateway, override_settings(SHOP_GATEWAY_URL=gateway.url):
            for _ in range(2):
                run_workflow(fulfillment.fulfil_order.enqueue(17))
        paid = {"order_id": 17, "amount": "29.73", "reference": "charge-17"}
        assert_published(events.PAID, paid, count=1)
        assert enqueued_copies() == ["audit"]


@override_settings(MAILERS={"default": {"BACKEND": "django.core.mail.backends.locmem.EmailBackend"}})  # Django 6.1
class Handlers(TestCase):
    def setUp(self) -> None:
        declare_subscriptions()

    def order(self, **changes: str) -> rows.OrderRow:
        order = row(**changes)
        events.order_created(order, nth_of_customer=orders.write(order))
        return order

    def again(self) -> None:
        """Publish everything once more, under the same ids."""
        for event in published():
            publish(event.topic, event.payload, event_id=event.id)

    def test_each_handler_has_its_own_queue_and_declares_its_idempotency(self) -> None:
        found = {
            name: (handler.queue, handler.idempotent, handler.policy.transactional)
            for path, name in jobs.HANDLERS.items()
            for handler in [declared[path]]
        }
        assert found == {
            "take_from_stock": ("@stock", False, True),
            "count_sales": ("@analytics", True, True),
            "welcome": ("@mail", False, False),
            "audit": ("@events", False, True),
        }

    def test_what_was_ordered_is_taken_from_the_stock_once(self) -> None:
        self.order()
        self.order(order_id="18", quantity="5")
        self.again()
        assert len(deliver_published("stock")) == 4
        assert dict(StockMovement.objects.values_list("order_id", "quantity")) == {17: 2, 18: 5}

    def test_sales_are_added_up_by_day_once_for_each_event(self) -> None:
        self.order()
        self.order(order_id="18", customer_id="4", quantity="1", amount="5.00")
        self.order(order_id="19", placed_on="1997-01-19")
        self.again()
        assert len(deliver_published("analytics")) == 3
        self.again()
        assert deliver_published("analytics") == []
        sales = SalesDay.objects.order_by("day").values_list("day", "orders", "quantity", "amount")
        assert list(sales) == [
            (date(1997, 1, 18), 2, 3, Decimal("34.73")),
            (date(1997, 1, 19), 1, 2, Decimal("29.73")),
        ]
        skipped = Archived.objects.filter(outcome=Archived.Outcome.SKIPPED)
        assert set(skipped.values_list("task", flat=True)) == {"shop.tasks.count_sales"}

    def test_adding_a_sale_twice_would_be_wrong(self) -> None:
        for _ in range(2):
            bookkeeping.count_sale(row())
        assert SalesDay.objects.get().orders == 2

    def test_a_customer_is_welcomed_at_the_first_order(self) -> None:
        self.order()
        self.order(order_id="18")
        deliver_published("mail")
        self.again()
        deliver_published("mail")
        (letter,) = mail.outbox
        assert letter.message()["Message-ID"] == "<welcome-3@shop.example.com>"
        assert Welcome.objects.get().sent_to == "customer-3@example.com"

    def test_an_unknown_mail_recipient_fails_only_the_welcome_handler(self) -> None:
        self.order(customer_id="50")
        delivered = deliver_published(include_delayed=True, raise_failures=False)
        errors = [one.error for one in delivered if one.handler == "shop.handlers.welcome"]
        assert [type(error) for error in errors] == [welcomes.RefusedError] * 6
        assert [one.error for one in delivered if one.handler != "shop.handlers.welcome"] == [None] * 3
        letter = DeadLetter.objects.get()
        assert (letter.task, letter.attempts) == ("shop.handlers.welcome", 6)
        assert reports.last_error(letter).endswith("550 customer-50@example.com: no such mailbox")
        assert StockMovement.objects.exists()
        assert SalesDay.objects.get().orders == 1
        assert AuditEntry.objects.exists()
        assert not mail.outbox
        assert not Welcome.objects.exists()

    def test_a_mail_failure_is_retried_soon(self) -> None:
        (event,) = self.published_once()
        waits = [handlers.welcome_backoff(welcomes.RefusedError(), replace(event, attempt=nth)) for nth in (1, 2, 3, 6)]
        assert waits == pytest.approx([0.4, 0.8, 1.0, 1.0])

    def test_the_audit_has_every_event_once(self) -> None:
        (created,) = self.published_once()
        events.order_paid(Order.objects.get(), "charge-17")
        publish("orders.returned.partly", {"order_id": 17})  # a topic to come
        publish("customers.moved", {"customer_id": 3})
        self.again()
        deliver_published("events")
        kept = AuditEntry.objects.order_by("published_at")
        assert [each.topic for each in kept] == ["orders.created", "orders.paid", "orders.returned.partly"]
        assert (kept[0].pk, kept[0].payload, kept[0].published_at) == (
            created.id,
            created.payload,
            created.published_at,
        )

    def published_once(self) -> list[Event]:
        self.order()
        return assert_published(events.CREATED, count=1)


class Ledger(TestCase):
    def days(self, group: str) -> list[tuple[date, int, Decimal]]:
        return list(DayTotal.objects.filter(kept_by=group).order_by("day").values_list("day", "orders", "amount").all())

    def test_a_new_order_is_entered_once_by_the_transaction_that_writes_it(self) -> None:
        begin = streams.ledger.head()
        for _ in range(2):
            tasks.write_order(row())
        (entry,) = streams.ledger.read(begin)
        assert entry.payload == {"order_id": 17, "day": "1997-01-18", "amount": "29.73"}

    def test_what_is_rolled_back_is_not_entered(self) -> None:
        begin = streams.ledger.head()
        with transaction.atomic():
            tasks.write_order(row())
            transaction.set_rollback(True)
        assert streams.ledger.read(begin) == []

    def test_totals_are_kept_by_day_and_a_recount_arrives_at_the_same(self) -> None:
        for changes in ({}, {"amount": "5.10"}, {"placed_on": "1997-01-19"}):
            streams.append_order(row(**changes))
        assert consume_stream(streams.ledger, streams.TOTALS) == 3
        streams.append_order(row(placed_on="1997-01-19", amount="0.00"))
        assert consume_stream(streams.ledger, streams.TOTALS) == 1
        wanted = [(date(1997, 1, 18), 2, Decimal("34.83")), (date(1997, 1, 19), 2, Decimal("29.73"))]
        assert self.days(streams.TOTALS) == wanted
        assert self.days(streams.RECOUNT) == []
        assert streams.total_lag([streams.TOTALS, streams.RECOUNT]) >= 4
        assert consume_stream(streams.ledger, streams.RECOUNT) == 4
        assert self.days(streams.RECOUNT) == wanted
        assert streams.total_lag([streams.TOTALS, streams.RECOUNT]) == 0

    def test_both_consumers_commit_their_totals_with_their_position(self) -> None:
        for group in (streams.TOTALS, streams.RECOUNT):
            consumer = consumers[streams.ledger.name, group]
            assert (consumer.transactional, consumer.start, consumer.key) == (True, "beginning", None)
