"""Order files as spreadsheets and people write them."""

from datetime import date
from decimal import Decimal

import pytest
from shop import rows, spreadsheet

HEADER = "order_id,customer_id,placed_on,quantity,amount\n"
ORDER = rows.OrderRow(order_id=17, customer_id=3, placed_on=date(2024, 6, 17), quantity=2, amount=Decimal("1234.50"))


@pytest.fixture
def read(tmp_path):
    def read(text, encoding="utf-8", order="day-first"):
        path = tmp_path / "orders.csv"
        path.write_text(text, encoding=encoding)
        return [rows.validate(row) for _, row in rows.read(path, order)]

    return read


@pytest.mark.parametrize(
    "text",
    [
        "order_id;customer_id;placed_on;quantity;amount\n17;3;17.06.2024;2;1234,50",
        "order_id\tcustomer_id\tplaced_on\tquantity\tamount\n17\t3\t2024-06-17\t2\t1234.5",
        "ORDER_ID,Customer Id,Placed-On,QUANTITY,Amount\n17,3,2024-06-17,2,1234.50",
        'note,order_id,customer_id,placed_on,quantity,amount,extra\n"a, b",17,3,2024-06-17,2,1234.50,c',
        'order_id, customer_id, placed_on, quantity, amount\n17, 3, "Jun 17, 2024", 2, "1,234.50"',
        f"Orders; June 2024,,,,\n\n{HEADER},,,,\n17,3,2024-06-17,2,1234.50,",
        f'{HEADER}17.0,3.0,17/06/2024,2.00,"1.234,50"',
        f"{HEADER}17,3,17-06-2024,2,1.2345E+03",
        f"{HEADER}17,3,2024/06/17,2,1234.50",
        f"{HEADER}17,3,17 Jun 2024,2,1234.50",
        f"\ufeff{HEADER}17,3,17-Jun-24,2,$1234.50",
        f'{HEADER}17,3,"June 17, 2024",2," £1,234.50 "',
        f'{HEADER}17,3,17.06.24,2,"1\xa0234,50\xa0€"',
        f"{HEADER}17,3,17/6/24 0:00,2,1234.5000",
        f"{HEADER}17,3,17/06/24,2,1.234500E+03",
        f"{HEADER}17,3,17/6/2024 12:00:00 AM,2,1'234.50",
        f"{HEADER}17,3,2024-06-17 00:00:00,2,1234.50",
        f"{HEADER}17,3,2024-06-17T00:00:00.000Z,2,1234.50",
    ],
)
def test_ordinary_spellings_give_the_same_order(read, text):
    assert read(text) == [ORDER]


def test_another_encoding_does_no_harm_in_a_column_that_is_ignored(read):
    assert read(f"name,{HEADER}Zoë,17,3,2024-06-17,2,1234.50", "cp1252") == [ORDER]


def test_a_utf16_file_is_refused_with_the_remedy(read):
    with pytest.raises(spreadsheet.UnreadableFileError, match="UTF-8"):
        read(f"{HEADER}17,3,2024-06-17,2,1234.50", "utf-16")


@pytest.mark.parametrize("text", ["01/02/2024", "1/2/24", "01.02.2024", "1.2.24", "01-02-2024"])
@pytest.mark.parametrize(("order", "expected"), [("day-first", date(2024, 2, 1)), ("month-first", date(2024, 1, 2))])
def test_a_date_is_read_in_the_chosen_order(read, text, order, expected):
    orders = read(f"{HEADER}1,3,{text},2,5\n2,3,2024-03-04,2,5", order=order)
    assert [each.placed_on for each in orders] == [expected, date(2024, 3, 4)]


@pytest.mark.parametrize("text", ["01/02/2024", "12/1/24", "1-11-2024", "01.02.2024"])
def test_no_order_is_assumed(read, text):
    with pytest.raises(rows.BrokenRowError, match="--date-order"):
        read(f"{HEADER}1,3,{text},2,5", order="")


def test_a_date_with_one_reading_needs_no_order(read):
    orders = read(f"{HEADER}1,3,17.06.2024,2,5\n2,3,1/25/27,2,5\n3,3,3/03/2024,2,5", order="")
    assert [each.placed_on for each in orders] == [date(2024, 6, 17), date(2027, 1, 25), date(2024, 3, 3)]


@pytest.mark.parametrize(
    "line",
    [
        '17,3,2024-06-17,2,"1,234"',
        "17,3,2024-06-17,2,1.234",
        "17,3,2024-06-17,2,1.234.50",
        "17,3,2024-06-17,2.000,5",
        "17,3,2024-06-17,2,1234,50",
        "17,3,31/06/2024,2,5",
        "17,3,6/17/24,2,5",
        "17,3,24-06-17,2,5",
        "17,3,2024-06-17 23:00:00,2,5",
        "17,3,2024-06-17,$2,5",
        '17,3,2024-06-17,2,"0,125"',
    ],
)
def test_uncertain_values_are_not_guessed(read, line):
    with pytest.raises(rows.BrokenRowError):
        read(HEADER + line)


@pytest.mark.parametrize("header", ["order_id,customer_id,placed_on,quantity", f"Amount,{HEADER}"])
def test_a_missing_or_repeated_column_is_named(read, header):
    with pytest.raises(spreadsheet.UnreadableFileError, match="amount"):
        read(header)
