"""
Enqueue workflows and chains, and send the workflows' messages.

Each workflow has one message. It is sent with the enqueue, from an atomic step, while the workflow starts to wait, or up
to a second later. Some sends follow one that was rolled back, and some are repeated with the same `id`. One workflow in
ten gets no message and times out.
"""

from __future__ import annotations

import json
import uuid
from collections.abc import Collection
from random import Random
from typing import Any, Final

from django.db import transaction

from django_pgbus import workflows
from tests.processes.support.harness import execute
from tools.chaos.sender import Sender
from tools.chaos.tables import SENT
from tools.chaos.workflows import tables, tasks
from tools.chaos.workflows.checks import TIMINGS, Plan

SHARED_KEYS: Final = 2  # few, so that several workflows wait on one key
LIMIT_KEYS: Final = 6
POLL_SECONDS: Final = 0.02


def send_one_of_each(random: Random, kinds: Collection[str]) -> None:
    """Enqueue what the check `workflows-untested` requires, so that a short run does not depend on chance."""
    if "workflows" in kinds:
        for timing in TIMINGS:
            message = uuid.uuid4().hex
            _enqueue(random, Plan(message, message, timing, _delay(random, timing), sleep=0.1, children=2))
        _enqueue(random, _unanswered())
    if "chains" in kinds:
        send_chain(random)


def send_workflow(random: Random) -> None:
    """Enqueue a workflow that waits on a key of its own, on a shared key, or with a timeout."""
    if random.random() < 0.1:
        _enqueue(random, _unanswered())
        return
    message, timing, children = uuid.uuid4().hex, random.choice(TIMINGS), random.randint(0, 4)
    wait, delay = random.choice(("own key", "shared key", "timeout")), _delay(random, timing)
    plan = Plan(
        message=message,
        key=f"shared-{random.randrange(SHARED_KEYS)}" if wait == "shared key" else message,
        timing=timing,
        delay=delay,
        timeout=(delay or 0.05) * random.uniform(0.5, 1.5) if wait == "timeout" else None,
        sleep=random.uniform(0.05, 1.0),
        children=children,
        dying_child=random.randrange(children) if children and random.random() < 0.15 else None,
    )
    _enqueue(random, plan)


def _unanswered() -> Plan:
    """Return a plan whose message is never sent. On a busy worker, the other timeouts lose their race."""
    message = uuid.uuid4().hex
    return Plan(message, message, "never", timeout=0.2)


def _delay(random: Random, timing: str) -> float | None:
    return {"during": random.uniform(0.0, 0.1), "after": random.uniform(0.3, 1.0)}.get(timing)


def _enqueue(random: Random, plan: Plan) -> None:
    task, *keys = random.choice(
        ((tasks.plain,), (tasks.awaiting,), (tasks.limited, f"limit-workflows-{random.randrange(LIMIT_KEYS)}"))
    )
    with transaction.atomic():
        execute(tables.MESSAGE, plan.message, plan.key)
        if plan.timing == "before":
            tasks.send_once(plan.message, plan.key)
        id = int(task.enqueue(*keys, plan._asdict()).id)
        execute(SENT, "workflow", None, None, [id])
        execute(tables.WORKFLOW, id, json.dumps(plan._asdict()))


def send_chain(random: Random, *, roll_back: bool = False) -> None:
    """Enqueue a chain of two to five links."""
    name, links = f"chain-{uuid.uuid4().hex}", random.choices(tasks.LINKS, k=random.randint(2, 5))
    with transaction.atomic():
        workflows.chain(*links).enqueue([name])
        execute(tables.CHAIN, name, len(links))
        transaction.set_rollback(roll_back)


class Messenger(Sender):
    """Sends the messages that are due. It runs until the last workflow has ended."""

    def __init__(self, seed: int, settings: dict[str, Any]) -> None:
        super().__init__(0, seed, settings, {self.send_due: 1}, lambda: POLL_SECONDS)

    def send_due(self) -> None:
        for message, key in execute(tables.DUE):
            if self.random.random() < 0.3:
                with transaction.atomic():
                    workflows.send(key, f"rolled-back-{message}", id=message)
                    transaction.set_rollback(True)
                self.tried["rolled-back sends"] += 1
            with transaction.atomic():
                tasks.send_once(message, key)
                # An open transaction lets the receiver look for the message before it is visible.
                self.stopping.wait(self.random.choice((0.0, POLL_SECONDS)))
            if self.random.random() < 0.5:
                self.send_again(message, key)

    def send_again(self, message: str, key: str) -> None:
        """Repeat a message with its id, as a webhook does. Its receiver may have read the first copy by now."""
        self.stopping.wait(self.random.choice((0.0, 2 * POLL_SECONDS)))
        workflows.send(key, message, id=message)
        self.tried["repeated sends"] += 1
