"""
Enqueue orders and series, and act as the operator who cancels, redrives and discards them.

- The operator cancels an order at a random time, in a step, in a wait, or while it waits for a child that never ends.
  Three in ten cancellations are forced.
- An order or its child gives up. The operator redrives it by id or in bulk, or discards the order.
- A child gives up or exceeds the timeout of `gather`, and its parent goes on.
- A series calls `restart()` two to seven times, while the operator enqueues duplicates with its key.
"""

from __future__ import annotations

import contextlib
import io
import json
import uuid
from random import Random
from typing import Any, Final

from django.core.management import CommandError, call_command
from django.db import transaction

from django_pgbus import cancel
from tests.processes.support.harness import execute
from tools.chaos.orders import tables, tasks
from tools.chaos.orders.checks import Plan
from tools.chaos.sender import Sender
from tools.chaos.tables import CANCELLED

REMEDIES: Final = ("by id", "in bulk", "discard")
POLL_SECONDS: Final = 0.03
# Together these produce every situation that the check `orders-untested` requires.
PLANS: Final = (
    Plan(declines=0.0, child="late"),
    Plan(declines=1.0, child="abandoned"),
    Plan(child="dying"),
    *(Plan(gives_up=True, remedy=remedy) for remedy in REMEDIES),
    Plan(cancel="running"),
    Plan(cancel="waiting"),
    Plan(child="endless"),
)


def send_one_of_each(random: Random) -> None:
    """Enqueue each plan as a sync and an async order, so that a short run does not depend on chance."""
    for plan in PLANS:
        for is_async in (False, True):
            _enqueue(random, plan._replace(is_async=is_async))
    _start_series(random)


def send(random: Random) -> None:
    """Enqueue an order with a random plan, or sometimes a series."""
    if random.random() < 0.15:
        _start_series(random)
        return
    plan = Plan(
        is_async=random.random() < 0.5,
        child=random.choice(("quick", "dying", "abandoned", "late", "endless")),
        gives_up=random.random() < 0.3,
        remedy=random.choice(REMEDIES),
        cancel=random.choice((None, None, None, None, "any time", "any time", "running", "waiting")),
    )
    _enqueue(random, plan)


def _enqueue(random: Random, plan: Plan) -> None:
    with transaction.atomic():
        id = int((tasks.async_order if plan.is_async else tasks.order).enqueue(plan._asdict()).id)
        execute(tables.ORDER, id, json.dumps(plan._asdict()))
        if plan.cancel == "any time":
            execute(tables.CANCEL_IN, random.uniform(0, 4), id)


def _start_series(random: Random) -> None:
    name, length = f"series-{uuid.uuid4().hex}", random.randint(3, 8)
    with transaction.atomic():
        tasks.series.enqueue(name, 0, length)
        tasks.series.enqueue(name, None, 0)  # In a short run, the series may end before the operator duplicates it.
        execute(tables.SERIES, name, length)


class Operator(Sender):
    """Cancels orders, deals with their dead letters and enqueues duplicates of series, until the last job has ended."""

    def __init__(self, seed: int, settings: dict[str, Any]) -> None:
        actions = {self.cancel_due: 12, self.remedy: 2, self.duplicate_series: 3}
        super().__init__(-1, seed, settings, actions, lambda: POLL_SECONDS)

    def cancel_due(self) -> None:
        for (id,) in execute(tables.DUE):
            with transaction.atomic():
                execute(tables.MARK_CANCELLED, id)
                execute(CANCELLED, id, cancel(id, force=self.random.random() < 0.3))

    def remedy(self) -> None:
        """Redrive or discard the dead orders. Their dead children are redriven first."""
        dead = execute(tables.DEAD_ORDERS)
        for id, remedy in dead:
            if remedy == "discard":
                _command("discard", id, "cancel", str(id))
            elif remedy == "by id":
                for (job,) in (*execute(tables.DEAD_CHILDREN, tasks.child.module_path, id), (id,)):
                    _command("by id", job, "retry", str(job))
        if any(remedy == "in bulk" for _, remedy in dead):
            for task in (tasks.child, tasks.order, tasks.async_order):
                _command("in bulk", None, "retry", "--task", task.module_path, "--yes")

    def duplicate_series(self) -> None:
        with transaction.atomic():
            for (name,) in execute(tables.COUNT_DUPLICATE):
                tasks.series.enqueue(name, None, 0)


def _command(action: str, id: int | None, *arguments: str) -> None:
    """Record an action, and then run `manage.py pgbus`, which commits its own transactions."""
    execute(tables.ACTION, action, id)
    # The command fails if it skips a job or loses the database. The next round finds what is still dead.
    with contextlib.suppress(CommandError):
        call_command("pgbus", *arguments, stdout=io.StringIO(), stderr=io.StringIO())
