"""Sample orders for the tests of the example shop, and the jobs that they enqueue."""

from __future__ import annotations

import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from shop import (
    rows,
)

from django_pgbus.models import (
    Message,
)

GOOD = {"order_id": "17", "customer_id": "3", "placed_on": "1997-01-18", "quantity": "2", "amount": "29.73"}
HEADER = "order_id,customer_id,placed_on,quantity,amount\n"


@contextmanager
def order_file(text: str | bytes) -> Iterator[Path]:
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder) / "orders.csv"
        path.write_bytes(text.encode() if isinstance(text, str) else text)
        yield path


def enqueued(name: str) -> list[Message]:
    return list(Message.objects.filter(task=f"shop.{name}").order_by("id"))


def row(**changes: str) -> rows.OrderRow:
    return rows.validate({**GOOD, **changes})
