"""
The workflows, their children and the links of chains.

Every call of a step's function returns a new random value, so a value identifies the call that produced it.

A workflow has two ordinary and two atomic steps, a `sleep`, a `receive` and a `gather` of up to four children. It is
plain, async or limited. A link is plain, limited or transactional, and sometimes fails or snoozes.
"""

from __future__ import annotations

import asyncio
import json
import random
import time
import uuid
from collections.abc import Callable
from functools import partial
from typing import Any, Final

from asgiref.sync import sync_to_async
from django.db import connection

from django_pgbus import limits_concurrency, task, workflows
from tools.chaos.recording import note
from tools.chaos.tasks import FEW, MOST, Expected, Run, _run, limit_key, soon
from tools.chaos.workflows import tables
from tools.chaos.workflows.checks import CHILD_FAILED, Plan

FAILS: Final = 0.1  # the share of step calls that raise, an atomic one after its insert
LIMIT: Final = 2

chaos_task = task(takes_context=True, backoff=soon, max_attempts=MOST)


def send_once(message: str, key: str) -> None:
    """Send a message and record it in the caller's transaction, unless it was sent before."""
    with connection.cursor() as cursor:
        cursor.execute(tables.MARK_SENT, [message])
        if cursor.rowcount:
            workflows.send(key, message, id=message)


class Steps:
    """The step functions of one run of a workflow."""

    def __init__(self, run: Run, plan: Plan) -> None:
        self.run, self.plan = run, plan

    def call(self, name: str, *, atomic: bool = False, then: Callable[[], None] | None = None) -> str:
        value = uuid.uuid4().hex
        note(tables.STEP_CALL, value, self.run.token, name, workflows.idempotency_key())
        if atomic:
            with connection.cursor() as cursor:
                cursor.execute(tables.STEP_EFFECT, [self.run.id, name, value])
        if then is not None:
            then()
        time.sleep(random.uniform(0, 0.04))
        if random.random() < FAILS:
            raise Expected
        return value

    def charge(self) -> str:
        return self.call("charge")

    def reserve(self) -> str:
        send = partial(send_once, self.plan.message, self.plan.key) if self.plan.timing == "in a step" else None
        return self.call("reserve", atomic=True, then=send)

    def ask(self) -> str:
        """Make the message due, so that it arrives while the workflow starts to wait, or after it has."""
        delay = self.plan.delay
        return self.call(
            "ask", then=None if delay is None else partial(note, tables.MAKE_DUE, delay, self.plan.message)
        )

    def ship(self) -> str:
        return self.call("ship", atomic=True)

    def children(self) -> list[tuple[Any, list[int]]]:
        return [
            (dying_child if number == self.plan.dying_child else child, [self.run.id, number])
            for number in range(self.plan.children)
        ]

    def returned(self, name: str, value: Any) -> None:
        """Record a value that the workflow's code received."""
        note(tables.STEP_VALUE, self.run.id, name, json.dumps(value))


def _outcome(error: BaseException) -> str:
    # A suspension is not an Exception, and like a snooze it must not count as an attempt.
    return "failed" if isinstance(error, Exception) else "snoozed"


def _workflow(run: Run, plan: Plan) -> None:
    steps = Steps(run.begin(), plan)
    try:
        steps.returned("charge", workflows.step("charge", steps.charge))
        steps.returned("reserve", workflows.step("reserve", steps.reserve, atomic=True))
        workflows.sleep("rest", plan.sleep)
        steps.returned("ask", workflows.step("ask", steps.ask))
        steps.returned("reply", workflows.receive("reply", key=plan.key, timeout=plan.timeout, default=None))
        try:
            results: Any = workflows.gather("children", steps.children())
        except workflows.ChildFailed:
            results = CHILD_FAILED
        steps.returned("children", results)
        steps.returned("ship", workflows.step("ship", steps.ship, atomic=True))
    except BaseException as error:
        run.end(_outcome(error))
        raise
    run.end()


@chaos_task
def plain(context: Any, plan: dict[str, Any]) -> None:
    _workflow(Run("workflow", context, None, None, None), Plan(**plan))


@limits_concurrency(to=LIMIT, key=limit_key)
@chaos_task
def limited(context: Any, limited: str, plan: dict[str, Any]) -> None:
    _workflow(Run("workflow", context, limited, LIMIT, None), Plan(**plan))


@chaos_task
async def awaiting(context: Any, fields: dict[str, Any]) -> None:
    run, plan = Run("workflow", context, None, None, None), Plan(**fields)
    steps = Steps(await sync_to_async(run.begin)(), plan)
    returned = sync_to_async(steps.returned)
    try:
        await returned("charge", await workflows.astep("charge", sync_to_async(steps.charge)))
        await returned("reserve", await workflows.astep("reserve", steps.reserve, atomic=True))
        await workflows.asleep("rest", plan.sleep)
        await returned("ask", await workflows.astep("ask", steps.ask))
        await returned("reply", await workflows.areceive("reply", key=plan.key, timeout=plan.timeout, default=None))
        try:
            results: Any = await workflows.agather("children", steps.children())
        except workflows.ChildFailed:
            results = CHILD_FAILED
        await returned("children", results)
        await returned("ship", await workflows.astep("ship", steps.ship, atomic=True))
    except asyncio.CancelledError:
        raise  # A shutdown or a lost lease cut the run short, so it has no outcome.
    except BaseException as error:
        await sync_to_async(run.end)(_outcome(error))
        raise
    await sync_to_async(run.end)()


@chaos_task
def child(context: Any, parent: int, number: int) -> list[int]:
    _run("child", context, random.uniform(0, 0.1), fails=FAILS)
    return [parent, number]


@task(takes_context=True, backoff=soon, max_attempts=FEW)
def dying_child(context: Any, parent: int, number: int) -> None:
    _run("child", context, 0.0, fails=1.0)


def _link(kind: str, context: Any, previous: list[Any]) -> list[Any]:
    """Append this job's id to the previous result, which is the chain's name followed by the ids of earlier links."""
    _run(kind, context, random.uniform(0, 0.1), fails=FAILS)
    return [*previous, int(context.task_result.id)]


@chaos_task
def link(context: Any, previous: list[Any]) -> list[Any]:
    return _link("link", context, previous)


@limits_concurrency(to=LIMIT, key=lambda previous: "limit-links")
@chaos_task
def limited_link(context: Any, previous: list[Any]) -> list[Any]:
    return _link("link", context, previous)


@task(takes_context=True, backoff=soon, max_attempts=MOST, transactional=True)
def transactional_link(context: Any, previous: list[Any]) -> list[Any]:
    return _link("transactional", context, previous)


CHILDREN: Final = (child, dying_child)
LINKS: Final = (link, limited_link, transactional_link)
