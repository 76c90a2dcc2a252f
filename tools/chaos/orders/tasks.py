"""
The orders, their children and the series.

An order reserves stock, registers an `on_cancel` job and charges. The charge may be declined or raise `TryLater`, and the
order then ships or, under `except Exception`, refunds. It sleeps, waits for a message until a timeout, and gathers two
children. An async order charges beside another step, and runs both waits concurrently. Orders never expire.

An atomic step records an *effect* in its own transaction. Other code records a *note*, which is committed at once.
"""

from __future__ import annotations

import asyncio
import random
import time
import uuid
from collections.abc import Callable
from functools import partial
from typing import Any, Final

from django_pgbus import GiveUp, TryLater, ensures_uniqueness, is_cancelled, task, workflows
from tests.processes.support.harness import execute
from tools.chaos.orders import tables
from tools.chaos.orders.checks import CHARGE_ATTEMPTS, WAITS, Plan
from tools.chaos.recording import note
from tools.chaos.tasks import MOST, Expected, soon
from tools.chaos.workflows.tasks import FAILS, chaos_task

SLEEP, TIMEOUT = WAITS
NEVER: Final = "never-sent"
CANCEL_PATIENCE: Final = 3.0  # seconds that a step waits for its planned cancellation


class Declined(Exception):
    """The planned failure of the step `charge`."""


def _commit(statement: str, *values: Any) -> None:
    """Insert a row in the step's transaction, and sometimes fail afterwards."""
    execute(statement, *values)
    time.sleep(random.uniform(0, 0.04))
    if random.random() < FAILS:
        raise Expected


class Steps:
    """The step functions of an order or a child."""

    def __init__(self, context: Any, plan: dict[str, Any]) -> None:
        self.id, self.plan = int(context.task_result.id), Plan(**plan)

    def note(self, name: str) -> None:
        note(tables.NOTE, uuid.uuid4(), self.id, name)

    def effect(self, name: str) -> Callable[[], None]:
        return partial(_commit, tables.EFFECT, self.id, name)

    def give_up_once(self) -> None:
        if not note(tables.HAS_NOTE, self.id, "gave up"):
            self.note("gave up")
            raise GiveUp("planned")

    def charge(self) -> None:
        self.note("charge")
        if self.plan.cancel == "running":
            note(tables.CANCEL_IN, 0.0, self.id)
            deadline = time.monotonic() + CANCEL_PATIENCE
            while not is_cancelled() and time.monotonic() < deadline:
                time.sleep(0.02)
        if random.random() < 0.2:
            raise TryLater("The handler for a declined charge must not take its branch after this.", delay=0.1)
        if random.random() < self.plan.declines:
            self.note("declined")
            raise Declined

    def before_waits(self) -> None:
        self.note("before the waits")
        if self.plan.cancel == "waiting":
            note(tables.CANCEL_IN, random.uniform(0, TIMEOUT), self.id)

    def gather_options(self) -> dict[str, Any]:
        calls = [(child, [self.id, Plan(child=kind)._asdict()]) for kind in ("quick", self.plan.child)]
        return {"calls": calls, "timeout": 1.0 if self.plan.child == "late" else None}

    @property
    def tolerated(self) -> tuple[type[Exception], ...]:
        return (workflows.ChildFailed,) if self.plan.child in {"late", "abandoned"} else ()

    def close(self) -> None:
        if self.plan.gives_up and self.plan.remedy == "discard":
            # Give up every time, because a bulk redrive that is meant for other orders may take this one too.
            raise GiveUp("planned")
        if self.plan.gives_up:
            self.give_up_once()
        self.effect("close")()


@chaos_task
def order(context: Any, plan: dict[str, Any]) -> None:
    steps = Steps(context, plan)
    workflows.step("reserve", steps.effect("reserve"), atomic=True)
    workflows.on_cancel("release", (release, [steps.id]))
    try:
        workflows.step("charge", steps.charge, max_attempts=CHARGE_ATTEMPTS)
    except Exception:
        workflows.step("refund", steps.effect("refund"), atomic=True)
    else:
        workflows.step("ship", steps.effect("ship"), atomic=True)
    workflows.step("before-waits", steps.before_waits)
    workflows.sleep("sleep", SLEEP)
    workflows.receive("receive", key=NEVER, timeout=TIMEOUT, default=None)
    workflows.step("rested", steps.effect("rested"), atomic=True)
    try:
        workflows.gather("children", **steps.gather_options())
    except steps.tolerated:
        workflows.step("go-on", partial(steps.note, "went on"))
    workflows.step("close", steps.close, atomic=True)


@chaos_task
async def async_order(context: Any, plan: dict[str, Any]) -> None:
    steps = Steps(context, plan)
    await workflows.astep("reserve", steps.effect("reserve"), atomic=True)
    await workflows.aon_cancel("release", (release, [steps.id]))
    try:
        await asyncio.gather(
            workflows.astep("charge", steps.charge, max_attempts=CHARGE_ATTEMPTS),
            workflows.astep("beside", partial(asyncio.sleep, 0.05)),
        )
    except Exception:
        await workflows.astep("refund", steps.effect("refund"), atomic=True)
    else:
        await workflows.astep("ship", steps.effect("ship"), atomic=True)
    await workflows.astep("before-waits", steps.before_waits)
    await asyncio.gather(
        workflows.asleep("sleep", SLEEP),
        workflows.areceive("receive", key=NEVER, timeout=TIMEOUT, default=None),
        return_exceptions=True,
    )
    await workflows.astep("rested", steps.effect("rested"), atomic=True)
    try:
        await workflows.agather("children", **steps.gather_options())
    except steps.tolerated:
        await workflows.astep("go-on", partial(steps.note, "went on"))
    await workflows.astep("close", steps.close, atomic=True)


@chaos_task
def child(context: Any, parent: int, plan: dict[str, Any]) -> None:
    steps = Steps(context, plan)
    if steps.plan.child == "endless":
        note(tables.CANCEL_IN, random.uniform(0, 0.2), parent)
    if steps.plan.child in {"endless", "late"}:
        workflows.receive("for ever", key=NEVER)
    workflows.step("pack", steps.effect("pack"), atomic=True)
    if steps.plan.child in {"dying", "abandoned"}:
        steps.give_up_once()


@task(takes_context=True, backoff=soon, max_attempts=MOST, transactional=True)
def release(context: Any, order_id: int) -> None:
    _commit(tables.EFFECT, int(context.task_result.id), "release")


@ensures_uniqueness(key=lambda name, turn, length: name, on_conflict="discard")
@task(backoff=soon, max_attempts=MOST)
def series(name: str, turn: int | None, length: int) -> None:
    """Take one turn and restart. A duplicate has the turn None."""
    workflows.step("turn", partial(_commit, tables.TURN, name, turn), atomic=True)
    if turn is not None and turn + 1 < length:
        workflows.sleep("pause", 0.1)
        workflows.restart(name, turn + 1, length)
