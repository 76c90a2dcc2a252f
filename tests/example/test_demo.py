"""The demo's own checks detect each kind of fault. It also starts with an empty shop and shows its progress."""

from __future__ import annotations

import re
import tempfile
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from io import StringIO
from pathlib import Path
from unittest import mock

from demo import closing, closing_events, jobs, repeats
from demo.fresh import empty_shop
from demo.progress import Progress
from django.core.management.base import OutputWrapper
from django.test import SimpleTestCase, TestCase, override_settings
from shop import (
    bookkeeping,
    events,
    fulfillment,
    importing,
    orders,
    payments,
    streams,
    tasks,
    welcomes,
)
from shop.gateway import Gateway
from shop.models import (
    AuditEntry,
    Customer,
    DayTotal,
    Order,
    SalesDay,
    StockMovement,
    Welcome,
)

from django_pgbus import cancel, publish
from django_pgbus.events import processed_events
from django_pgbus.models import (
    Archived,
    BatchCount,
    DeadLetter,
    EventCount,
    Message,
    ProcessedEvent,
    StoredStep,
    UniquenessKey,
)
from django_pgbus.models import Batch as BatchRow
from django_pgbus.testing import (
    consume_stream,
    declare_subscriptions,
    deliver_published,
    run_enqueued,
)
from tests.example.samples import GOOD, HEADER, order_file, row
from tests.support.factories import (
    ArchivedFactory,
    BatchFactory,
    CancellationFactory,
    DeadLetterFactory,
    EventCountFactory,
    ReceiptFactory,
    RunFactory,
)


@override_settings(MAILERS={"default": {"BACKEND": "django.core.mail.backends.locmem.EmailBackend"}})  # Django 6.1
class ClosingTable(TestCase):
    """A shop whose jobs ended as they should, put there by hand; then one thing after another is off."""

    TEXT = HEADER + "17,3,1997-01-18,2,29.73\n18,3,1997-02-30,1,5.00\n17,3,1997-01-18,2,29.73\n"

    def setUp(self) -> None:
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        batch = BatchFactory(total=3, succeeded=2, failed=1, finished_at=datetime.now(UTC))
        mailed = ("order-17", f"import-{batch.id}", "welcome-3")
        mails = "".join(f"Message-ID: <{about}@shop.example.com>\n" for about in mailed)
        (Path(folder.name) / "1.log").write_text(mails)
        settings = override_settings(SHOP_MAIL_FOLDER=folder.name)
        settings.enable()
        self.addCleanup(settings.disable)
        self.gateway = Gateway(failures=0, latency=0)
        self.addCleanup(self.gateway._server.server_close)
        declare_subscriptions()
        events.order_created(row(), nth_of_customer=orders.write(row()))
        order = Order.objects.get()
        payments.charge(order)
        payments.record(order, "charge-17")
        events.order_paid(order, "charge-17")
        deliver_published()
        streams.append_order(row())
        consume_stream(streams.ledger)
        self.gateway.charge(17, 2973)
        ReceiptFactory(order=order, sent_to="x@example.com")
        self.ended("import_order", '{"order": 17, "written": true}')
        self.ended("import_order", '{"order": 17, "written": false}')
        DeadLetterFactory(
            task="shop.tasks.import_order",
            queue="imports",
            payload="{}",
            attempts=1,
            reason=DeadLetter.Reason.GAVE_UP,
            batch_id=batch.id,
            errors=[{"traceback": "Traceback ...\nshop.rows.BrokenRowError: line 3: placed_on is not a date\n"}],
        )
        self.imported = importing.Imported(batch=batch.id, read=3, enqueued=3)
        self.repeated = 0

    def ended(self, task: str, result: str) -> None:
        ArchivedFactory(
            task=f"shop.tasks.{task}",
            queue="imports",
            payload="{}",
            outcome=Archived.Outcome.SUCCEEDED,
            result=result,
        )

    def close(self) -> closing.Summary:
        with order_file(self.TEXT) as path:
            return closing.close(path, self.imported, self.gateway, killed=1, repeated=self.repeated)

    def values(self) -> dict[str, str]:
        return {entry.label.strip(): entry.value for entry in self.close().entries}

    def problems(self) -> str:
        return "\n".join(self.close().problems)

    def test_a_correct_run_passes_the_checks(self) -> None:
        table = self.close()
        assert table.problems == []
        assert {entry.label: entry.value for entry in table.entries}["amount"] == "29.73"
        values = self.values()
        assert (values["events published"], values["event deliveries"], values["done"]) == ("2", "5", "5")
        assert (values["skipped as duplicates"], values["lost"]) == ("0", "0")
        assert (values["taken from stock"], values["total sales"]) == ("2", "29.73")
        assert (values["audit log entries"], values["customers welcomed"]) == ("2", "1")
        assert (values["ledger entries"], values["total amount"]) == ("1", "29.73")
        for group in (streams.TOTALS, streams.RECOUNT):
            assert (values[f"handled by {group}"], values[f"amount of {group}"]) == ("1", "29.73")
        (reason,) = table.reasons
        assert "line 3: placed_on is not a date" in reason
        assert "1 attempt:" in reason

    def test_a_row_that_vanished_is_lost(self) -> None:
        DeadLetter.objects.all().delete()
        assert "rows lost: 1" in self.problems()

    def test_an_order_written_by_two_runs_is_detected(self) -> None:
        self.ended("import_order", '{"order": 17, "written": true}')
        assert "runs that wrote each order" in self.problems()

    def test_an_order_that_differs_from_the_file_is_detected(self) -> None:
        Order.objects.update(quantity=3)
        assert "orders that are not in the file: [17]" in self.problems()

    def test_totals_raised_twice_are_detected(self) -> None:
        Customer.objects.update(orders_placed=2)
        assert "customer totals" in self.problems()

    def test_an_overwritten_charge_is_detected(self) -> None:
        Customer.objects.update(charged=0)
        assert "customer totals" in self.problems()

    def test_a_duplicate_refused_at_enqueue_is_not_counted_as_run(self) -> None:
        Archived.objects.filter(result__contains="false").delete()
        BatchRow.objects.update(total=2, succeeded=1)
        batch = self.imported.batch
        self.imported = importing.Imported(batch=batch, read=3, enqueued=2, duplicates=[4])
        assert self.close().problems == []
        self.imported = importing.Imported(batch=batch, read=3, enqueued=2, duplicates=[3])
        assert "rows with an existing order: 0, but should be 1" in self.problems()

    def test_a_second_import_that_enqueues_is_detected(self) -> None:
        with order_file(self.TEXT) as path:
            again = importing.Imported(read=3, enqueued=1, duplicates=[2, 4])
            table = closing.close(path, self.imported, self.gateway, killed=1, again=again)
        assert "rows that a second import enqueued: 1" in "\n".join(table.problems)

    def test_concurrent_charges_of_one_customer_are_detected(self) -> None:
        now = datetime.now(UTC)
        for task, times in (("charge_customer", 2), ("call_gateway", 5)):
            for _ in range(times):
                RunFactory(task=task, key="k", began=now, ended=now + timedelta(seconds=1))
        assert "charges of one customer at once: 2, but should be at most 1" in self.problems()
        assert "gateway calls at once: 5, but should be at most 4" in self.problems()

    def test_a_payment_that_was_never_charged_is_detected(self) -> None:
        self.gateway.charged.clear()
        assert "charges at the gateway" in self.problems()

    def test_a_receipt_that_was_never_mailed_is_detected(self) -> None:
        with tempfile.TemporaryDirectory() as empty, override_settings(SHOP_MAIL_FOLDER=empty):
            assert "receipts without a mail" in self.problems()

    def test_unfinished_members_and_a_missing_report_are_detected(self) -> None:
        BatchRow.objects.update(succeeded=1, finished_at=None)
        assert "batch jobs that ended: 2, but should be 3" in self.problems()
        assert "whether the batch is finished" in self.problems()
        with tempfile.TemporaryDirectory() as empty, override_settings(SHOP_MAIL_FOLDER=empty):
            assert "whether its report was mailed" in self.problems()

    def test_duplicates_are_counted_and_change_nothing(self) -> None:
        self.repeated = len(repeats.publish_again())
        deliver_published()
        assert self.close().problems == []
        values = self.values()
        assert (values["events published"], values["republished"]) == ("2", "1")
        assert (values["event deliveries"], values["done"], values["skipped as duplicates"]) == ("9", "8", "1")

    def test_a_duplicate_that_was_not_skipped_is_detected(self) -> None:
        self.repeated = len(repeats.publish_again())
        ProcessedEvent.objects.all().delete()
        processed_events.completed.clear()
        deliver_published()
        problems = self.problems()
        assert "copies skipped as duplicates: {}, but should be {'count_sales': 1}" in problems
        assert "sales by day" in problems

    def test_a_wrong_skip_count_is_detected(self) -> None:
        EventCountFactory(status="skipped", name="shop.tasks.count_sales", amount=2)
        assert "skipped copies, as pgbus counted them: 2, but should be 0" in self.problems()

    def test_a_copy_that_vanished_is_lost(self) -> None:
        Archived.objects.filter(task="shop.handlers.take_from_stock").delete()
        assert self.values()["lost"] == "1"
        assert "deliveries per handler" in self.problems()

    def test_an_unpublished_order_is_detected(self) -> None:
        Archived.objects.filter(topic=events.CREATED).delete()
        assert "events: Counter({'orders.paid': 1}), but should be" in self.problems()

    def test_an_order_published_twice_is_detected(self) -> None:
        events.order_created(row(), nth_of_customer=1)
        deliver_published()
        problems = self.problems()
        assert "events: Counter({'orders.created': 2" in problems
        assert "sales by day" in problems
        assert "orders and payments in the audit" in problems

    def test_a_stock_that_differs_from_the_orders_is_detected(self) -> None:
        StockMovement.objects.update(quantity=4)
        assert "quantities taken from stock: {17: 4}, but should be {17: 2}" in self.problems()

    def test_sales_added_twice_are_detected(self) -> None:
        bookkeeping.count_sale(row())
        assert "sales by day" in self.problems()

    def test_an_event_missing_from_the_audit_is_detected(self) -> None:
        AuditEntry.objects.filter(topic=events.PAID).delete()
        problems = self.problems()
        assert "events in the audit" in problems
        assert "orders and payments in the audit" in problems

    def test_a_customer_who_was_not_welcomed_is_detected(self) -> None:
        Welcome.objects.all().delete()
        assert "customers welcomed: set(), but should be {3}" in self.problems()

    def test_a_welcome_that_was_never_mailed_is_detected(self) -> None:
        with tempfile.TemporaryDirectory() as empty, override_settings(SHOP_MAIL_FOLDER=empty):
            assert "welcomes without a mail" in self.problems()

    @mock.patch.object(welcomes, "REJECT_EVERY", 3)
    def test_a_single_failed_handler_is_reported_with_its_reason(self) -> None:
        Welcome.objects.all().delete()
        copy = Archived.objects.get(task="shop.handlers.welcome")
        copy.delete()
        DeadLetterFactory(
            task=copy.task,
            queue=copy.queue,
            payload=copy.payload,
            event_id=copy.event_id,
            topic=copy.topic,
            attempts=4,
            reason=DeadLetter.Reason.EXHAUSTED,
            errors=[{"traceback": "Traceback ...\nshop.welcomes.RefusedError: 550 no such mailbox\n"}],
        )
        table = self.close()
        assert table.problems == []
        assert re.fullmatch(
            r"welcome #\d+, 4 attempts: shop.welcomes.RefusedError: 550 no such mailbox", table.reasons[1]
        )
        values = self.values()
        assert (values["events with a failed handler"], values["other handlers that succeeded"]) == ("1", "3")
        with mock.patch.object(closing_events, "MAX_LISTED_FAILURES", 0):
            assert self.close().reasons[1:] == ["and 1 more failed event deliveries"]
        Archived.objects.filter(task="shop.handlers.audit", event_id=copy.event_id).delete()
        assert "other handlers that succeeded: 2, but should be 3" in self.problems()

    def test_an_unexpected_handler_failure_is_detected(self) -> None:
        with mock.patch.object(bookkeeping, "add_to_audit_log", side_effect=OSError("the disk is full")):
            events.order_paid(Order.objects.get(), "charge-17")
            deliver_published(include_delayed=True, raise_failures=False)
        assert "handlers that failed: {('audit', None)}, but should be set()" in self.problems()

    def test_a_copy_that_still_waits_is_detected(self) -> None:
        events.order_paid(Order.objects.get(), "charge-17")
        assert "jobs still waiting: 1" in self.problems()
        assert jobs.open_jobs() == {"shop.handlers.audit": 1}
        assert jobs.remaining_steps() == 1

    def test_a_duplicate_ledger_entry_is_detected(self) -> None:
        streams.append_order(row())
        consume_stream(streams.ledger)
        problems = self.problems()
        assert "orders in the ledger: Counter({17: 2})" in problems
        assert "daily totals of totals" in problems

    def test_an_entry_that_a_group_has_not_handled_is_detected(self) -> None:
        streams.append_order(row())
        consume_stream(streams.ledger, streams.TOTALS)
        problems = self.problems()
        assert "positions that recount is behind: 1, but should be 0" in problems
        assert "positions that totals is behind" not in problems

    def test_an_entry_that_a_group_has_handled_twice_is_detected(self) -> None:
        bookkeeping.add_to_totals(streams.RECOUNT, [("1997-01-18", Decimal("29.73"))])
        problems = self.problems()
        assert "daily totals of recount" in problems
        assert "daily totals of totals" not in problems

    def test_a_cancelled_order_without_its_refund_is_detected(self) -> None:
        self.ended("charge_customer", '{"order": 17}')
        cancel(fulfillment.fulfil_order.enqueue(17).id)
        assert "refunds" in self.problems()
        CancellationFactory(order=Order.objects.get(pk=17), restocked=2, refunded=Decimal("29.73"))
        assert (self.problems(), self.values()["orders cancelled"]) == ("", "1")

    def test_a_job_that_still_waits_is_detected(self) -> None:
        fulfillment.fulfil_order.enqueue(17)
        assert "jobs still waiting: 1" in self.problems()
        fulfillment.call_gateway.enqueue(17)  # parked
        assert jobs.open_jobs() == {"shop.fulfillment.fulfil_order": 1, "shop.fulfillment.call_gateway": 1}
        assert jobs.remaining_steps() == 2

    def test_each_step_knows_what_comes_after_it(self) -> None:
        steps = [jobs.steps(jobs.IMPORT_ORDER), jobs.steps(jobs.FULFIL_ORDER)]
        assert steps == [8, 2]
        assert jobs.steps("shop.handlers.audit") == jobs.steps(jobs.CALL_GATEWAY) == 1


class ProgressBar(SimpleTestCase):
    def test_without_a_terminal_progress_prints_a_line_every_ten_percent(self) -> None:
        out = StringIO()
        progress = Progress(OutputWrapper(out))
        for percent in range(101):
            progress.show(percent / 100)
        progress.end()
        assert len(out.getvalue().splitlines()) == 11
        assert "\r" not in out.getvalue()

    def test_on_a_terminal_progress_redraws_one_line(self) -> None:
        out = StringIO()
        progress = Progress(OutputWrapper(out))
        progress.is_terminal = True
        progress.show(0.5)
        progress.print_line("killed")
        progress.show(1)
        progress.end()
        assert out.getvalue().count("\n") == 2
        assert "\rkilled" in out.getvalue()


class Demonstration(TestCase):
    def test_the_demo_begins_with_an_empty_shop_and_no_locks(self) -> None:
        declare_subscriptions()
        events.order_created(row(), nth_of_customer=orders.write(row()))
        publish("orders.of_no_interest")
        deliver_published(["stock", "analytics"])
        repeats.publish_again()
        tasks.import_order.enqueue(GOOD)
        fulfillment.fulfil_order.enqueue(17)
        run_enqueued("workflows")
        streams.append_order(row())
        consume_stream(streams.ledger)
        with order_file(HEADER + "1,3,1997-01-18,2,29.73\n") as path:
            importing.import_file(path)
        with tempfile.TemporaryDirectory() as folder, override_settings(SHOP_MAIL_FOLDER=folder):
            empty_shop()
        assert jobs.open_jobs() == {}
        for model in (Message, Archived, ProcessedEvent, EventCount, UniquenessKey, BatchRow, BatchCount, StoredStep):
            assert not model.objects.exists()
        for model in (Order, Customer, StockMovement, SalesDay, DayTotal):
            assert not model.objects.exists()
        assert (streams.ledger.read(), streams.ledger.head()) == ([], 0)
        assert streams.append_order(row()) == 1
        assert streams.total_lag([streams.TOTALS, streams.RECOUNT]) == 2
