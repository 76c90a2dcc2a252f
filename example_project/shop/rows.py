"""The rows of an order file: reading and validating them."""

from __future__ import annotations

import csv
import hashlib
import json
import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from datetime import date
from decimal import Decimal
from functools import partial
from pathlib import Path
from typing import Any

from shop import spellings
from shop.spreadsheet import EXTRA, OVERSIZED, read_table

COLUMNS = ("order_id", "customer_id", "placed_on", "quantity", "amount")

_WHOLE = re.compile(r"-?[0-9]{1,9}", re.ASCII)
_MONEY = re.compile(r"-?[0-9]{1,8}(\.[0-9]{1,2})?", re.ASCII)
_DAY = re.compile(r"[0-9]{4}-[0-9]{2}-[0-9]{2}", re.ASCII)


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
            "amount": str(self.amount),
        }


def read(path: Path) -> Iterator[tuple[int, dict[str, Any]]]:
    """Yield (line number, row) for each row, with numbers and dates normalized. May raise HeaderError."""
    day_first = spellings.is_day_first(row.get("placed_on", "") for _, row in read_table(path, COLUMNS))
    converters: dict[str, Callable[[str], str]] = {
        "order_id": spellings.whole_number,
        "customer_id": spellings.whole_number,
        "placed_on": partial(spellings.day, day_first=day_first),
        "quantity": spellings.whole_number,
        "amount": spellings.amount,
    }
    for number, row in read_table(path, COLUMNS):
        yield number, {name: converters[name](value) if name in COLUMNS else value for name, value in row.items()}


def validate(row: dict[str, Any]) -> OrderRow:
    """Convert the row to an `OrderRow`, or raise BrokenRowError for the first invalid field."""
    if OVERSIZED in row:
        raise BrokenRowError(f"has a field of more than {csv.field_size_limit():,} characters")
    for name in COLUMNS:
        if not isinstance(row.get(name), str):
            raise BrokenRowError(f"{name} is missing")
    if row.get(EXTRA):
        raise BrokenRowError(f"has fields beyond its {len(COLUMNS)} columns: {row[EXTRA]!r:.200}")
    return OrderRow(
        order_id=_whole("order_id", row["order_id"]),
        customer_id=_whole("customer_id", row["customer_id"]),
        placed_on=_day("placed_on", row["placed_on"]),
        quantity=_whole("quantity", row["quantity"]),
        amount=_money("amount", row["amount"]),
    )


def from_json(data: dict[str, Any]) -> OrderRow:
    """Rebuild an `OrderRow` from the output of `as_json()`, ignoring extra keys. May raise BrokenRowError."""
    return validate({name: str(data[name]) for name in COLUMNS if name in data})


def identity(row: dict[str, Any]) -> str:
    """
    Return the row's uniqueness key: its order number if it is valid, otherwise a hash of its contents.

    This way an invalid row never blocks a valid row that has the same order number.
    """
    try:
        return f"order-{validate(row).order_id}"
    except BrokenRowError:
        text = json.dumps(row, sort_keys=True)
        return f"row-{hashlib.sha256(text.encode(errors='surrogateescape')).hexdigest()}"


def _whole(name: str, text: str) -> int:
    if not _WHOLE.fullmatch(text):
        raise BrokenRowError(f"{name} {text!r:.80} is not a whole number of up to nine digits")
    if int(text) < 1:
        raise BrokenRowError(f"{name} {text} is {'negative' if int(text) < 0 else 'zero'}")
    return int(text)


def _money(name: str, text: str) -> Decimal:
    if not _MONEY.fullmatch(text):
        raise BrokenRowError(f"{name} {text!r:.80} is not an amount of money")
    if text.startswith("-"):
        raise BrokenRowError(f"{name} {text} is negative")
    return Decimal(text)


def _day(name: str, text: str) -> date:
    if len(readings := spellings.possible_dates(text)) > 1:
        raise BrokenRowError(
            f"{name} {text!r:.80} is ambiguous: it can be {readings[0]} or {readings[1]}, and the other dates in the file "
            "do not show whether the day comes first. Write it as YYYY-MM-DD."
        )
    try:
        if not _DAY.fullmatch(text):
            raise ValueError(text)
        return date.fromisoformat(text)
    except ValueError:
        raise BrokenRowError(f"{name} {text!r:.80} is not a date") from None
