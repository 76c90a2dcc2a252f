"""The shop's import: validating and reading a file of orders, enqueueing its rows, and mailing the report."""

from __future__ import annotations

import csv
import os
from datetime import date
from decimal import Decimal
from io import StringIO
from pathlib import Path
from typing import Any
from unittest import mock

import pytest
from demo import closing, jobs
from demo.mails import mailed
from django.core import mail
from django.core.management import CommandError, call_command
from django.test import SimpleTestCase, TestCase, override_settings
from shop import (
    importing,
    reports,
    rows,
    spreadsheet,
)
from shop.models import (
    Customer,
    Order,
)

from django_pgbus import Batch
from django_pgbus.models import Batch as BatchRow
from django_pgbus.models import (
    BatchCount,
)
from django_pgbus.testing import (
    run_enqueued,
)
from tests.example.samples import GOOD, HEADER, enqueued, order_file, row

SAMPLE = Path(rows.__file__).resolve().parents[1] / "orders_sample.csv"
REAL = os.environ.get("PGBUS_TEST_ORDERS")


class Validation(SimpleTestCase):
    def test_a_good_row_gets_its_types(self) -> None:
        order = rows.validate(GOOD)
        assert (order.order_id, order.customer_id, order.quantity) == (17, 3, 2)
        assert (order.placed_on, order.amount) == (date(1997, 1, 18), Decimal("29.73"))
        assert rows.validate({name: str(value) for name, value in order.as_json().items()}) == order

    def test_an_order_may_be_free_of_charge(self) -> None:
        assert row(amount="0.00").amount == 0

    def test_each_fault_is_named(self) -> None:
        for column, text, reason in [
            ("placed_on", "1997-02-30", "not a date"),
            ("placed_on", "18/13/1997", "not a date"),
            ("placed_on", "19970118", "not a date"),
            ("quantity", "-3", "quantity '-3' is less than 1"),
            ("quantity", "0", "quantity '0' is less than 1"),
            ("quantity", "two", "not a whole number"),
            ("quantity", "1,000", "ambiguous"),
            ("quantity", "2.5", "not a whole number"),
            ("quantity", "", "quantity is missing"),
            ("amount", "-5.00", "amount '-5.00' is negative"),
            ("amount", "NaN", "not an amount"),
            ("amount", "1e30", "more than 99999999.99"),
            ("amount", "1.999", "ambiguous"),
            ("amount", "0.999", "two decimals"),
            ("amount", "-$5", "negative"),
            ("amount", "$", "no number"),
            ("customer_id", "5\\x00", "not a whole number"),
            ("order_id", "99999999999", "nine digits"),
        ]:
            with self.subTest(column=column, text=text), pytest.raises(rows.BrokenRowError, match=reason):
                row(**{column: text})

    def test_a_wrong_number_of_columns_is_a_broken_row(self) -> None:
        with pytest.raises(rows.BrokenRowError, match="amount is missing"):
            rows.validate({name: text for name, text in GOOD.items() if name != "amount"})
        with pytest.raises(rows.BrokenRowError, match="beyond its 5 columns"):
            rows.validate({**GOOD, rows.EXTRA: ["6"]})


class Reading(SimpleTestCase):
    def read(self, text: str | bytes) -> list[tuple[int, dict[str, Any]]]:
        with order_file(text) as path:
            return list(rows.read(path))

    def test_columns_may_stand_in_any_order_and_blank_lines_are_no_rows(self) -> None:
        found = self.read("\ufeffamount,quantity,placed_on,customer_id,order_id\r\n29.73,2,1997-01-18,3,17\r\n\r\n")
        assert found == [(2, GOOD)]

    def test_a_stray_quote_refuses_the_file_and_names_its_line(self) -> None:
        with pytest.raises(spreadsheet.UnreadableFileError, match="line 3"):
            self.read(HEADER + '15,3,1997-01-18,2,29.73\n16,"3,1997-01-18,2,29.73\n17,3,1997-01-18,2,29.73\n')

    def test_a_row_inside_a_quoted_cell_is_no_order(self) -> None:
        good = ",".join(GOOD.values())
        found = self.read(f'{HEADER.strip()},"long\nremark"\n{good},"Was:\n16,3,1997-01-18,2,5\n"\n{good},\n')
        assert found == [(3, GOOD), (6, GOOD)]

    def test_the_error_for_an_oversized_field_gives_the_line_and_the_limit(self) -> None:
        with pytest.raises(spreadsheet.UnreadableFileError, match=f"line 2.*{csv.field_size_limit()}"):
            self.read(HEADER + f"16,3,1997-01-18,2,{'9' * 200_000}\n")

    def test_other_columns_are_refused(self) -> None:
        with pytest.raises(spreadsheet.UnreadableFileError, match="order_id"):
            self.read("id,name\n1,x\n")
        with pytest.raises(spreadsheet.UnreadableFileError):
            self.read("")


class Importer(TestCase):
    def load(self, text: str | bytes, **options: Any) -> importing.Imported:
        with order_file(text) as path:
            return importing.import_file(path, **options)

    def test_one_task_per_row_in_order(self) -> None:
        text = HEADER + "".join(f"{number},3,1997-01-18,2,29.73\n" for number in range(1, 8))
        imported = self.load(text, chunk=3)
        assert (imported.read, imported.enqueued, imported.escaped) == (7, 7, [])
        waiting = enqueued("tasks.import_order")
        assert [f'"order_id":"{number}"' in job.payload for number, job in enumerate(waiting, 1)] == [True] * 7
        assert {job.queue for job in waiting} == {"imports"}

    def test_unstorable_characters_are_escaped_without_affecting_other_rows(self) -> None:
        imported = self.load(
            HEADER.encode()
            + b"1,3,1997-01-18,2,29.73\n2,3\x00,1997-01-18,2,29.73\n3,x,1997-01-18,2,29.73\n4,3,1997-01-18,2,29.73\n"
        )
        assert (imported.read, imported.enqueued, imported.escaped) == (4, 4, [3])
        payloads = [job.payload for job in enqueued("tasks.import_order")]
        assert "3\\\\x00" in payloads[1]

    @override_settings(PGBUS={"MAX_PAYLOAD_BYTES": 1000})
    def test_a_row_that_cannot_be_enqueued_is_refused_with_its_reason(self) -> None:
        imported = self.load(HEADER + "1,3,1997-01-18,2,29.73\n2,3,1997-01-18,2," + "9" * 2000 + "\n")
        assert (imported.read, imported.enqueued) == (2, 2)
        run_enqueued(queues=["imports"], raise_failures=False)
        (reason,) = reports.row_errors(imported.batch)
        assert reason.startswith("line 3")
        assert "MAX_PAYLOAD_BYTES" in reason

    def test_the_command_says_what_it_did(self) -> None:
        out = StringIO()
        call_command("import_orders", SAMPLE, stdout=out)
        assert "409 rows read, 407 enqueued, 2 duplicates" in out.getvalue()
        assert "were escaped" in out.getvalue()
        assert f"batch {BatchRow.objects.get().id}: a report is mailed" in out.getvalue()
        with order_file("nonsense\n") as path, pytest.raises(CommandError, match="order_id"):
            call_command("import_orders", path)

    def test_the_command_takes_the_order_of_day_and_month(self) -> None:
        with order_file(HEADER + "1,3,1/2/2027,2,5\n") as path:
            call_command("import_orders", path, "--date-order", "month-first", stdout=StringIO())
        run_enqueued(queues=["imports"])
        assert Order.objects.get().placed_on == date(2027, 1, 2)

    def test_the_same_file_twice_is_imported_once(self) -> None:
        text = HEADER + "1,3,1997-01-18,2,29.73\n2,3,1997-02-30,2,29.73\n1,3,1997-01-18,2,29.73\n"
        first, second = self.load(text), self.load(text)
        assert (first.enqueued, first.duplicates) == (2, [4])
        assert (second.enqueued, second.duplicates) == (0, [2, 3, 4])
        assert len(enqueued("tasks.import_order")) == 2
        run_enqueued(queues=["imports"], raise_failures=False)
        third = self.load(text)  # done, so it goes through once more, and changes nothing
        assert (third.enqueued, third.duplicates) == (2, [4])
        run_enqueued(queues=["imports"], raise_failures=False)
        assert Order.objects.count() == 1
        assert Customer.objects.get().orders_placed == 1

    def test_a_broken_row_does_not_block_a_good_one_with_the_same_number(self) -> None:
        imported = self.load(HEADER + "1,3,1997-02-30,2,29.73\n1,3,1997-01-18,2,29.73\n")
        assert (imported.enqueued, imported.duplicates) == (2, [])

    def test_another_file_with_other_values_is_no_duplicate(self) -> None:
        self.load(HEADER + "1,3,1997-01-18,2,5\n")
        assert self.load(HEADER + "1,3,18.01.1997,2,$5.00\n", date_order="day-first").duplicates == [2]
        other = self.load(HEADER + "1,3,1997-01-18,2,6\n")
        run_enqueued(queues=["imports"], raise_failures=False)
        assert reports.row_errors(other.batch) == ["line 2: order 1 is already written with other values"]

    def test_duplicates_are_detected_beside_an_unstorable_row(self) -> None:
        imported = self.load(
            HEADER.encode() + b"1,3,1997-01-18,2,29.73\n1,3,1997-01-18,2,29.73\n2,3\x00,1997-01-18,2,1\n"
        )
        assert (imported.read, imported.enqueued) == (3, 2)
        assert (imported.duplicates, imported.escaped) == ([3], [4])

    def test_a_file_is_one_batch_of_its_admitted_rows(self) -> None:
        line = "{},3,1997-01-18,2,29.73\n"
        imported = self.load(HEADER + "".join(line.format(number) for number in (1, 2, 3, 2)), chunk=2)
        batch = BatchRow.objects.get()
        assert (imported.batch, batch.description) == (batch.id, "Import of orders.csv")
        assert {job.batch_id for job in enqueued("tasks.import_order")} == {batch.id}
        assert sum(BatchCount.objects.values_list("added", flat=True)) == imported.enqueued == 3

    def test_an_interrupted_import_leaves_nothing(self) -> None:
        with pytest.raises(OSError, match="pipe"):
            self.load(HEADER + "1,3,1997-01-18,2,5\n", on_chunk=mock.Mock(side_effect=OSError("broken pipe")))
        assert not BatchRow.objects.exists()
        assert not enqueued("tasks.import_order")


@override_settings(MAILERS={"default": {"BACKEND": "django.core.mail.backends.locmem.EmailBackend"}})  # Django 6.1
class Reports(TestCase):
    TEXT = HEADER + "1,3,1997-01-18,2,29.73\n2,3,1997-02-30,2,29.73\n3,3,1997-01-18,-2,29.73\n"

    def load(self, text: str) -> importing.Imported:
        with order_file(text) as path:
            imported = importing.import_file(path)
        run_enqueued(queues=["imports"], raise_failures=False)
        return imported

    def test_the_end_of_an_import_is_mailed_with_its_counts(self) -> None:
        imported = self.load(self.TEXT)
        assert len(enqueued("reports.mail_report")) == len(enqueued("reports.mail_broken_rows")) == 1
        batch = Batch.get(imported.batch)
        assert jobs.sent_subject(batch) is None
        run_enqueued(queues=["mail"])
        report, broken = sorted(mail.outbox, key=lambda letter: "not imported" in letter.subject)
        assert report.subject == jobs.sent_subject(batch) == "Import of orders.csv: 1 of 3 rows are orders"
        assert report.message()["Message-ID"] == f"<import-{imported.batch}@shop.example.com>"
        assert broken.subject == "Import of orders.csv: 2 rows were not imported"
        assert "line 3: placed_on '1997-02-30' is not a date" in broken.body
        assert "line 4: quantity '-2' is less than 1" in broken.body

    def test_a_refused_line_is_mailed(self) -> None:
        self.load(HEADER + "1,3,1997-01-18,2,5\n1,3,1997-01-18,2,6\n")
        run_enqueued(queues=["mail"])
        assert "line 3: order 1 has other values in line 2\n" in [letter.body for letter in mail.outbox]

    def test_the_report_of_a_repeated_file_says_that_nothing_was_imported(self) -> None:
        for _ in range(2):
            self.load(HEADER + "1,3,1997-01-18,2,5\n")
        run_enqueued(queues=["mail"])
        assert ["nothing was imported" in letter.subject for letter in mail.outbox] == [False, True]

    def test_no_list_of_broken_rows_where_there_are_none(self) -> None:
        self.load(HEADER + "1,3,1997-01-18,2,29.73\n")
        assert len(enqueued("reports.mail_report")) == 1
        assert not enqueued("reports.mail_broken_rows")

    def test_nothing_is_reported_before_the_last_row_has_ended(self) -> None:
        with order_file(self.TEXT) as path:
            imported = importing.import_file(path)
        run_enqueued(queues=["mail"])
        assert not enqueued("reports.mail_report")
        assert jobs.sent_subject(Batch.get(imported.batch)) is None
        assert jobs.remaining_steps() == 3 * jobs.steps("shop.tasks.import_order") + 1

    def test_a_file_whose_orders_are_already_being_imported_adds_nothing(self) -> None:
        with order_file(self.TEXT) as path:
            importing.import_file(path)
            again = importing.import_file(path)
        run_enqueued(queues=["mail"])
        (report,) = mail.outbox
        assert report.subject == "Import of orders.csv: nothing was imported"
        assert mailed(Path("nowhere"), "import")[again.batch] == 0


class Files(SimpleTestCase):
    def test_the_sample_is_what_its_readme_says(self) -> None:
        asked = closing.expected(SAMPLE)
        assert len(asked.orders) == 400
        assert sum(kinds.total() for kinds in asked.orders.values()) == 402
        assert asked.broken == 7
        assert min(asked.orders) == 900_001

    @pytest.mark.skipif(not REAL, reason="PGBUS_TEST_ORDERS does not name the file")
    def test_the_real_file_is_all_orders(self) -> None:
        asked = closing.expected(Path(REAL))
        assert asked.broken == 0
        found = [order for kinds in asked.orders.values() for order in kinds.elements()]
        assert len(found) == len(asked.orders) == 6919
        assert not asked.orders.keys() & closing.expected(SAMPLE).orders.keys()
        assert len({order.customer_id for order in found}) == 2357
        assert sum(order.amount for order in found) == Decimal("244091.94")
        assert sum(order.quantity for order in found) == 16479
