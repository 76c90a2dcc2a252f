"""
Limit the total size of a bulk call, such as `enqueue_many()` or `redrive()`.

Such a call encodes all of its items before any SQL, so that an invalid one stores nothing. It holds them all in memory.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sized
from contextlib import suppress
from itertools import islice
from typing import Any, Final, TypeVar

from django_pgbus.exceptions import InvalidPayload
from django_pgbus.storage.formats.normalize import least_size
from django_pgbus.storage.formats.payload import size_limit
from django_pgbus.utils.reprs import short_repr

T = TypeVar("T")

MAX_CHARACTERS: Final = 250_000_000
# A list that passes this size is measured as a whole, so that it can be refused before the rest is encoded.
MEASURE_ABOVE: Final = 16_000_000
# The most items to take from an input that has no length, and so may be endless.
MAX_ITERATED_ITEMS: Final = 10_000_000


def encode_all(items: Iterable[Any], name: str, encode: Callable[[int, Any], T], size: Callable[[T], int]) -> list[T]:
    """Return `encode(index, item)` for each item, or raise InvalidPayload if their sizes add up to more than the limit."""
    encoded = []
    total = 0
    next_check_at = MEASURE_ABOVE
    for index, item in enumerate(finite(items, name)):
        encoded.append(encoded_item := encode(index, item))
        total += size(encoded_item)
        if total > next_check_at:
            check_total(total, name)
            next_check_at = _limit()  # The list is measured only once, so the next check is the one that raises.
            if isinstance(items, (list, tuple)):
                with suppress(RecursionError):  # Encoding names the item that is too deep.
                    check_total(least_size(items, next_check_at), name)
    return encoded


def check_total(characters: int, name: str) -> None:
    """Raise InvalidPayload if the items of one call are too large together. `name` is their parameter, such as "rows"."""
    if characters > MAX_CHARACTERS and characters > _limit():
        raise InvalidPayload(
            f"The {name} take more than the {_limit():,} characters of JSON that one call can store. Split them into "
            "several calls, inside transaction.atomic() if all or none must be stored.",
            path=name,
        )


def finite(items: Iterable[T], name: str) -> Iterable[T]:
    """Return the items. If they have no length, reading more than `MAX_ITERATED_ITEMS` raises InvalidPayload."""
    return items if isinstance(items, Sized) else _up_to_limit(iter(items), name)


def checked_ids(ids: Iterable[int]) -> list[int]:
    """Return the ids of a bulk action as a list, or raise ValueError if they do not end or one is out of range."""
    listed = list(finite(ids, "ids"))
    for id in listed:
        check_id(id)
    return listed


def check_id(id: object) -> None:
    """Raise ValueError for a number that PostgreSQL would refuse as an id."""
    if isinstance(id, int) and not -(2**63) <= id < 2**63:
        raise ValueError(f"An id must fit in PostgreSQL's bigint, got {short_repr(id)}. Pass the id of a stored row.")


def _up_to_limit(items: Iterator[T], name: str) -> Iterator[T]:
    yield from islice(items, MAX_ITERATED_ITEMS)
    if list(islice(items, 1)):
        raise InvalidPayload(
            f"One call takes at most {MAX_ITERATED_ITEMS:,} items from an iterator, but the {name} have more. Check that "
            "the iterator ends. Then pass a list, or make several calls.",
            path=name,
        )


def _limit() -> int:
    return max(MAX_CHARACTERS, size_limit())
