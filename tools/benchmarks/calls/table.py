"""The table of rows, which the modules in `rows/` fill, and the loops that they share."""

from __future__ import annotations

import contextlib
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from typing import Any, Final

from asgiref.sync import async_to_sync
from django.contrib.auth import get_user_model
from django.db import connection, transaction

from tools.benchmarks.calls.meter import Meter

WARM_UP_CALLS: Final = 8  # PostgreSQL keeps the plan of a function's statement from its sixth call.
FEW: Final = 20


def all_items(size: int) -> int:
    return size


def some_items(size: int) -> int:
    """Return the number of items for a row that takes milliseconds for each."""
    return max(min(size, FEW), size // 50)


def few_items(size: int) -> int:
    return min(size, FEW)


@dataclass(frozen=True)
class Row:
    """`run(meter, items)` prepares its state, measures its call, and raises unless the call did its work."""

    run: Callable[[Meter, int], None]
    floor: str | None  # A floor has none, and a read is compared with itself at the small size.
    items: Callable[[int], int] | None = None  # By default a row has as many as its floor.
    is_read: bool = False


ROWS: Final[dict[str, Row]] = {}


def add_floor(name: str, run: Callable[[Meter, int], None], items: Callable[[int], int] = some_items) -> None:
    ROWS[name] = Row(run, None, items)


def add(name: str, floor: str, run: Callable[[Meter, int], None]) -> None:
    ROWS[name] = Row(run, floor)


def count_items(name: str, size: int) -> int:
    row = ROWS[name]
    return row.items(size) if row.items else count_items(str(row.floor), size)


Loop = Callable[[Meter, Callable[[Any], Any], Sequence[Any]], list[Any]]


def numbers(items: int) -> range:
    """Return the arguments for a loop, which spends the first ones on its warm-up."""
    return range(WARM_UP_CALLS + items)


def one_by_one(
    meter: Meter, call: Callable[[Any], Any], values: Sequence[Any], around: Callable[[], Any] = contextlib.nullcontext
) -> list[Any]:
    results = [call(value) for value in values[:WARM_UP_CALLS]]
    with meter.measuring(), around():
        results += [call(value) for value in values[WARM_UP_CALLS:]]
    return results


def in_one_atomic(meter: Meter, call: Callable[[Any], Any], values: Sequence[Any]) -> list[Any]:
    return one_by_one(meter, call, values, transaction.atomic)


def each_in_atomic(meter: Meter, call: Callable[[Any], Any], values: Sequence[Any]) -> list[Any]:
    return one_by_one(meter, transaction.atomic(call), values)


def awaited(meter: Meter, call: Callable[[Any], Awaitable[Any]], values: Sequence[Any]) -> list[Any]:
    @async_to_sync
    async def call_each(chosen: Sequence[Any]) -> list[Any]:
        return [await call(value) for value in chosen]

    results = call_each(values[:WARM_UP_CALLS])
    with meter.measuring():
        results += call_each(values[WARM_UP_CALLS:])
    return results


def on_new_connections(meter: Meter, call: Callable[[Any], Any], values: Sequence[Any]) -> list[Any]:
    """Measure each call on a connection that has only looked up a user, as in a request."""
    results = [call(value) for value in values[:WARM_UP_CALLS]]
    for value in values[WARM_UP_CALLS:]:
        connection.close()
        get_user_model().objects.filter(pk=1).exists()
        with meter.measuring():
            results.append(call(value))
    return results
