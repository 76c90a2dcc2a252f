"""The checks for cancelled, redriven and restarted workflows. Each yields one sentence per violation."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Final, NamedTuple

CHARGE_ATTEMPTS: Final = 2
PATHS: Final = (("reserve", "ship", "rested", "close"), ("reserve", "refund", "rested", "close"))
WAITS: Final = (0.2, 0.5)  # seconds of an order's sleep, and of the timeout of its `receive`


class Plan(NamedTuple):
    """What one order is told to do, and what the operator does to it."""

    is_async: bool = False
    declines: float = 0.5  # the share of the calls of `charge` that are declined
    # "quick", "dying" (gives up once), "abandoned" (the same, but the parent goes on), "late" or "endless"
    child: str = "quick"
    gives_up: bool = False  # once, in its last step
    remedy: str = "by id"  # if it is a dead letter: "by id", "in bulk" or "discard"
    cancel: str | None = None  # "any time", "running" or "waiting"; an endless child also causes one


class Entry(NamedTuple):
    """Something that happened to a job."""

    name: str
    at: datetime


@dataclass(slots=True, kw_only=True)
class Job:
    """What was recorded about an order or a child."""

    id: int
    ending: Entry | None = None  # "succeeded", "discarded" or "dead"
    effects: list[Entry] = field(default_factory=list)  # committed by its atomic steps, oldest first
    notes: list[Entry] = field(default_factory=list)  # written outside its transactions, oldest first
    redrives: list[Entry] = field(default_factory=list)  # "by id" or "in bulk", and when that command began
    interruptions: int = 0  # runs that were cut short, for example by a kill or an expired lease

    @property
    def outcome(self) -> str | None:
        return self.ending and self.ending.name

    @property
    def path(self) -> tuple[str, ...]:
        return tuple(effect.name for effect in self.effects)

    def noted(self, name: str) -> int:
        return sum(note.name == name for note in self.notes)


@dataclass(slots=True, kw_only=True)
class Order(Job):
    """An order with its children."""

    plan: Plan
    cancelled_while: str | None = None  # "running", "waiting", "other" or "dead"; None if nobody cancelled it
    children: list[Job] = field(default_factory=list)
    releases: list[Job] = field(default_factory=list)  # the jobs of its `on_cancel`


class Series(NamedTuple):
    """A unique workflow that restarts itself."""

    length: int
    duplicates: int  # enqueued with its key while it ran
    turns: list[int | None]  # committed, oldest first; None for a duplicate that was accepted


@dataclass(slots=True, kw_only=True)
class OrderRecords:
    """Everything that was recorded about orders and series."""

    kinds: frozenset[str]  # that the run was asked to send
    orders: list[Order] = field(default_factory=list)
    series: dict[str, Series] = field(default_factory=dict)


def situations(records: OrderRecords) -> dict[str, int]:
    """Count how often each situation occurred that the checks are about."""
    orders, series = records.orders, records.series.values()
    cancelled = [order for order in orders if order.outcome == "discarded"]
    states = Counter(order.cancelled_while for order in cancelled)
    redrives = Counter(redrive.name for order in orders for redrive in order.redrives)
    children = [(order, child) for order in orders for child in order.children]
    stopped = [order for order, child in children if child.outcome == "discarded"]
    return {
        "shipped": sum("ship" in order.path for order in orders),
        "refunded": sum("refund" in order.path for order in orders),
        "concurrent waits": sum(order.plan.is_async and "rested" in order.path for order in orders),
        "cancelled while running": states["running"],
        "cancelled while waiting": states["waiting"],
        "children cancelled with their parent": sum(order.plan.child == "endless" for order in stopped),
        "children that timed out": sum(order.outcome == "succeeded" for order in stopped),
        "discarded dead letters": states["dead"],
        "on_cancel jobs": sum(len(order.releases) for order in orders),
        "redriven by id": redrives["by id"],
        "redriven in bulk": redrives["in bulk"],
        "redriven children": sum(len(child.redrives) for _, child in children),
        "restarts": sum(bool(turn) for one in series for turn in one.turns),
        "rejected duplicates": sum(one.duplicates - one.turns.count(None) for one in series),
    }


def untested(records: OrderRecords) -> Iterator[str]:
    """Yield each situation that never occurred, since the other checks pass on empty records."""
    if "orders" in records.kinds:
        yield from (f"{name}: 0" for name, count in situations(records).items() if not count)


def endings(records: OrderRecords) -> Iterator[str]:
    """Yield each order that neither succeeded nor ended by a cancellation."""
    for order in records.orders:
        if order.outcome != "succeeded" and not (order.outcome == "discarded" and order.cancelled_while):
            yield f"#{order.id} ended as {order.outcome}; {order.plan}"


def paths(records: OrderRecords) -> Iterator[str]:
    """Yield each job whose effects are not one whole path or, if it did not succeed, the beginning of one."""
    for order in records.orders:
        for job, allowed in ((order, PATHS), *((child, (("pack",),)) for child in order.children)):
            length = None if job.outcome == "succeeded" else len(job.path)
            if not any(job.path == path[:length] for path in allowed):
                yield f"#{job.id} ended as {job.outcome} with the effects {job.path}"


def step_attempts(records: OrderRecords) -> Iterator[str]:
    """Yield each order whose charge was given up too early or tried too often. An interrupted run may count or not."""
    for order in records.orders:
        declined = order.noted("declined")
        too_few = "refund" in order.path and declined < max(1, CHARGE_ATTEMPTS - order.interruptions)
        if too_few or declined > CHARGE_ATTEMPTS + order.interruptions:
            yield f"#{order.id} was declined {declined} times, with {order.interruptions} interruptions: {order.path}"


def waits(records: OrderRecords) -> Iterator[str]:
    """Yield each order that continued before both of its waits had ended."""
    for order in records.orders:
        seconds = max(WAITS) if order.plan.is_async else sum(WAITS)
        for before, effect in zip(order.effects, order.effects[1:], strict=False):
            if effect.name == "rested" and effect.at < before.at + timedelta(seconds=seconds):
                yield f"#{order.id} had to wait for {seconds} s after {before.at}, but continued at {effect.at}"


def steps_after_the_end(records: OrderRecords) -> Iterator[str]:
    """Yield each step that ran after its job had ended. A superseded run may call one, but must not commit it."""
    for order in records.orders:
        for job in (order, *order.children):
            for entry in job.effects if job.interruptions else (*job.effects, *job.notes):
                if job.ending and entry.at > job.ending.at:
                    yield f"#{job.id} was {job.outcome} at {job.ending.at}, but recorded {entry.name} at {entry.at}"


def families(records: OrderRecords) -> Iterator[str]:
    """Yield each child that outlived its parent, misled it, or was redriven in bulk after the parent had ended."""
    for order in records.orders:
        outcomes = [child.outcome for child in order.children]
        expected = {"late": {"discarded"}, "abandoned": {"dead", "succeeded"}}.get(order.plan.child, {"succeeded"})
        if None in outcomes or len(outcomes) not in {0, 2}:
            yield f"#{order.id} was {order.outcome}, but its children are {outcomes}"
        elif "close" in order.path and (not outcomes or outcomes[-1] not in expected):
            yield f"#{order.id} went on although its children are {outcomes}; {order.plan}"
        for child in order.children:
            for redrive in child.redrives:
                if redrive.name == "in bulk" and order.ending and redrive.at > order.ending.at:
                    yield f"#{child.id} was redriven in bulk at {redrive.at}, after its parent #{order.id} had ended"


def on_cancel(records: OrderRecords) -> Iterator[str]:
    """Yield each order whose `on_cancel` job did not take effect once after a cancellation, or did without one."""
    for order in records.orders:
        allowed = {0}
        if order.outcome == "discarded" and order.path:
            # The registration follows the first effect, and precedes the first note.
            allowed = {1} if order.notes else {0, 1}
        found = [release.path for release in order.releases]
        if len(found) not in allowed or any(path != ("release",) for path in found):
            yield f"#{order.id} ended as {order.outcome} after {order.path}, and its on_cancel jobs did {found}"


def series(records: OrderRecords) -> Iterator[str]:
    """Yield each series that stopped, repeated a turn, or lost its key to a duplicate before its last turn."""
    for name, one in records.series.items():
        if one.turns[: one.length] != list(range(one.length)) or set(one.turns[one.length :]) - {None}:
            yield f"{name} should have had {one.length} turns, but had {one.turns}"


CHECKS: Final[dict[str, Callable[[OrderRecords], Iterator[str]]]] = {
    "orders-untested": untested,
    "order-endings": endings,
    "order-paths": paths,
    "step-attempts": step_attempts,
    "order-waits": waits,
    "steps-after-the-end": steps_after_the_end,
    "families": families,
    "on-cancel": on_cancel,
    "series": series,
}


def check(records: OrderRecords) -> dict[str, list[str]]:
    """Return the violations of each check."""
    return {name: list(violations(records)) for name, violations in CHECKS.items()}
