"""The rows of an order file: reading and validating them."""

from __future__ import annotations

import contextlib
import hashlib
import json
from dataclasses import dataclass
from datetime import date
from decimal import Decimal
from pathlib import Path
from typing import Any

from django.core.exceptions import ValidationError

from shop import cells
from shop.spreadsheet import EXTRA, read_table

WHOLE_NUMBER = cells.WholeNumberField(
    min_value=1,
    max_value=999_999_999,
    error_messages={
        "invalid": "is not a whole number",
        "min_value": "is less than 1",
        "max_value": "has over nine digits",
    },
)
AMOUNT = cells.AmountField(
    min_value=0,
    max_value=Decimal("99999999.99"),
    decimal_places=2,
    error_messages={
        "required": "has no number",
        "invalid": "is not an amount of money. Write it like 1234.56.",
        "min_value": "is negative",
        "max_value": "is more than %(limit_value)s",
        "max_decimal_places": "has more than two decimals",
    },
)
FIELDS = {
    "order_id": WHOLE_NUMBER,
    "customer_id": WHOLE_NUMBER,
    "placed_on": cells.DayField(),
    "quantity": WHOLE_NUMBER,
    "amount": AMOUNT,
}
COLUMNS = tuple(FIELDS)
# A job sees only its own row, so the row carries what the importer knows about it under these keys.
DATE_ORDER = "date_order"
REFUSAL = "refusal"


class BrokenRowError(ValueError):
    """The row is not a valid order, so retrying will not help."""


@dataclass(frozen=True, slots=True, kw_only=True)
class OrderRow:
    """One valid row."""

    order_id: int
    customer_id: int
    placed_on: date
    quantity: int
    amount: Decimal

    def as_json(self) -> dict[str, Any]:
        """Return the row as a JSON-serializable dict, for use as a task argument."""
        return {
            "order_id": self.order_id,
            "customer_id": self.customer_id,
            "placed_on": self.placed_on.isoformat(),
            "quantity": self.quantity,
            "amount": f"{self.amount:.2f}",
        }


def read(path: Path, date_order: str = "") -> list[tuple[int, dict[str, Any]]]:
    """Return (line number, row) for each row. May raise UnreadableFileError."""
    chosen = {DATE_ORDER: date_order} if date_order else {}
    return [(line, row | chosen) for line, row in read_table(path, COLUMNS)]


def validate(row: dict[str, Any]) -> OrderRow:
    """Convert the row to an `OrderRow`, or raise BrokenRowError for the first invalid field."""
    if REFUSAL in row:
        raise BrokenRowError(row[REFUSAL])
    if row.get(EXTRA):
        raise BrokenRowError(f"has fields beyond its {len(COLUMNS)} columns: {row[EXTRA]!r:.200}")
    values = {}
    for name, field in (FIELDS | {"placed_on": cells.DayField(row.get(DATE_ORDER, ""))}).items():
        if not row.get(name):
            raise BrokenRowError(f"{name} is missing")
        try:
            values[name] = field.clean(str(row[name]))
        except ValidationError as error:
            raise BrokenRowError(f"{name} {row[name]!r:.80} {error.messages[0]}") from None
    return OrderRow(**values)


def from_json(data: dict[str, Any]) -> OrderRow:
    """Rebuild an `OrderRow` from the output of `as_json()`, ignoring extra keys. May raise BrokenRowError."""
    return validate({name: str(data[name]) for name in COLUMNS if name in data})


def identity(row: dict[str, Any]) -> str:
    """Return the row's uniqueness key. Only a row with the same values has the same key, however they are spelled."""
    with contextlib.suppress(BrokenRowError):
        row = validate(row).as_json()
    return hashlib.sha256(json.dumps(row, sort_keys=True).encode()).hexdigest()
