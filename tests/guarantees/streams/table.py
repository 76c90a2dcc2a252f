"""
What the manual promises for each ending of a stream handler's call.

Every group reads the same ten entries. The ending happens to its *target call*, the first one that gets entry `TARGET`.
To add an ending, give it a row in `ENDINGS`, and a function in `driving.py` if the test must act from outside.
"""

from __future__ import annotations

import itertools
from dataclasses import dataclass
from typing import NamedTuple

STREAM = "contract"
KEYS = dict(enumerate("aaaaaaaabb", start=1))  # by position
TARGET = 5
BATCH_SIZE = 2

STYLES = ("plain", "transactional", "async")
SIZES = ("single", "batch")
ORDERS = ("unkeyed", "keyed")
SOURCES = ("range", "retry", "postponed")


class Shape(NamedTuple):
    """A consumer group: how its handler is declared, how the entries reach it, and how its target call ends."""

    style: str
    size: str
    order: str
    source: str
    ending: str

    @property
    def name(self):
        return "-".join(self)


@dataclass(frozen=True)
class Row:
    # What the target call does: a key of `handling.ACTS`, a function of `project/calls.py`, or "hold", "hang" or
    # "ignore_interrupts".
    act: str
    repeats: bool = True  # whether the entries of the target call, and of held calls, get another call
    attempts: int | None = 0  # the attempts that a target call with one entry uses; None if the manual names no number
    dead: bool = False  # whether the target entry becomes a dead letter
    replays: bool = False  # whether the calls that had finished run again
    timeout: float | None = None
    in_thread: tuple[str, ...] = ()  # what the target call's function of `project/calls.py` records
    needs_key: bool = False
    needs_worker: bool = False
    needs_transaction: bool = False

    @property
    def needs_own_worker(self):
        return self.act in {"hold", "ignore_interrupts", "hang_in_hook"}


ENDINGS = {
    "success": Row("succeed", repeats=False),
    "exception": Row("fail", attempts=1),
    "dead_letter": Row("give_up", dead=True),
    "failed_commit": Row("break_constraint", attempts=1, needs_transaction=True),
    "conflict": Row("conflict", needs_transaction=True),
    "snooze": Row("snooze"),
    "try_later": Row("try_later"),
    "timeout": Row("hang", attempts=1, timeout=3, needs_worker=True),
    "timeout_during_call": Row(
        "outlive", attempts=1, timeout=3, in_thread=("began", "awaited"), needs_key=True, needs_worker=True
    ),
    "timeout_between_queries": Row(
        "keep_querying", attempts=1, timeout=3, in_thread=("began", "cleaned up"), needs_worker=True
    ),
    "ignored_timeout": Row("ignore_interrupts", attempts=None, timeout=3, needs_worker=True),
    "hanging_hook": Row("hang_in_hook", repeats=False, timeout=3, needs_worker=True, needs_transaction=True),
    "stop": Row("hold", repeats=False, needs_worker=True),
    "stop_after_grace": Row("hold", attempts=None, needs_worker=True),
    "pause": Row("hold", repeats=False, needs_worker=True),
    "rewind": Row("hold", replays=True, needs_worker=True),
    "kill": Row("hold", attempts=None, needs_worker=True),
}


def applies(shape):
    if (shape.order, shape.source) == ("unkeyed", "postponed"):  # Only an entry with a key waits for another.
        return False
    row = ENDINGS[shape.ending]
    if (row.in_thread and shape.style != "async") or (row.needs_key and shape.order != "keyed"):
        return False
    return shape.style == "transactional" or not row.needs_transaction


def shapes_for(*endings):
    return list(filter(applies, map(Shape._make, itertools.product(STYLES, SIZES, ORDERS, SOURCES, endings))))
