"""One task for each combination of options. They share one body, which does what the job's plan says."""

from __future__ import annotations

import asyncio
import os
import signal
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any, Final

from django.db import connection

from django_pgbus import (
    GiveUp,
    Snooze,
    circuit_breaker,
    debounce,
    ensures_uniqueness,
    is_cancelled,
    limits_concurrency,
    limits_rate,
    task,
    workflows,
)
from tools.chaos.control_checks import AT_MOST, PER, RATES, WAIT
from tools.chaos.mix.plans import (
    FAILING,
    HIGHEST_OVERRIDE,
    LONGEST_WAIT,
    VARIANTS,
    Plan,
    Variant,
    declared_limit,
    limit_key,
    service,
)
from tools.chaos.recording import note
from tools.chaos.tables import LAG
from tools.chaos.tasks import MOST, Expected, Run, soon

OVERRUN_SECONDS: Final = 3.0  # longer than the timeout of a job that overruns
REDRIVEN: Final = "SELECT 1 FROM chaos_actions WHERE id = %s::bigint AND action = 'retry'"
SNOOZED: Final = "SELECT 1 FROM chaos_runs WHERE id = %s::bigint AND outcome = 'snoozed'"
IS_DOWN: Final = "SELECT 1 FROM chaos_outages WHERE service = %s::text"


class ServiceDown(Exception):
    """The failure that opens a circuit breaker."""


def task_of(plan: Plan) -> Any:
    """Return the task that runs a plan, with the plan's own options."""
    return globals()[plan["variant"]].using(**plan["using"])


def unique_key(previous: str | None, plan: Plan) -> str:
    return f"unique-{plan['key']}"


def rate_key(previous: str | None, plan: Plan) -> str:
    return VARIANTS[plan["variant"]].extra


@contextmanager
def _recorded(context: Any, previous: str | None, plan: Plan) -> Iterator[Run]:
    """Record the run around a task's work, and then end it as the plan says."""
    started, variant = time.monotonic(), VARIANTS[plan["variant"]]
    crashes = plan["behaviour"] == "crash" and context.attempt == 1
    kind = variant.extra if variant.extra in RATES else "poison" if crashes else "mix"
    limited = limit_key(plan) if variant.limit else None
    allowed = HIGHEST_OVERRIDE if variant.limit == "overridden" else declared_limit(variant.limit)
    run = Run(kind, context, limited, allowed, unique_key(previous, plan) if variant.unique else None)
    try:
        run.begin()
        note(LAG, time.monotonic() - started, plan["token"], run.token)
        _expect(run, previous, [plan["previous"]])
        if crashes:
            os.kill(os.getpid(), signal.SIGKILL)
        if variant.breaker and note(IS_DOWN, service(plan)):
            time.sleep(0.05)  # Two probes that start together must overlap.
            raise ServiceDown
        yield run
        _misbehave(run, plan["behaviour"])
    except ServiceDown:
        run.end("refused")
        raise
    except BaseException as error:
        # A workflow's suspension is not an Exception. Neither is an interruption, which is recorded in the same way.
        run.end("failed" if isinstance(error, Exception) and not isinstance(error, Snooze) else "snoozed")
        raise
    run.end("cancelled" if is_cancelled() else "succeeded")


def _misbehave(run: Run, behaviour: str) -> None:
    if behaviour == "fail_once" and run.attempt == 1:
        raise Expected
    if behaviour == "snooze" and not note(SNOOZED, run.id):
        raise Snooze(0.2)
    if behaviour in FAILING and not note(REDRIVEN, run.id):
        raise {"give_up": GiveUp("As planned."), "rejected": ServiceDown()}.get(behaviour, Expected())


def _expect(run: Run, value: Any, allowed: list[Any]) -> None:
    if value not in allowed:
        note("INSERT INTO chaos_wrong_values VALUES (%s::bigint, %s::text)", run.id, f"got {value}, expected {allowed}")


def _write_effect(run: Run) -> None:
    with connection.cursor() as cursor:
        cursor.execute("INSERT INTO chaos_effects (id, pid) VALUES (%s::bigint, %s::int)", [run.id, os.getpid()])


def _seconds(run: Run, plan: Plan) -> float:
    return OVERRUN_SECONDS if plan["behaviour"] == "overrun" and run.attempt == 1 else plan["seconds"]


def _child_calls(plan: Plan) -> list[tuple[Any, list[Any]]]:
    return [(task_of(child), [None, child]) for child in plan["children"]]


@contextmanager
def _gathered(run: Run, plan: Plan) -> Iterator[list[Any]]:
    """Compare the results that the block collects with the children's tokens. A failed child has no result."""
    results: list[Any] = []
    failed = []
    try:
        yield results
    except workflows.ChildFailed as error:
        results, failed = list(error.results), [None]
    for child, result in zip(plan["children"], results, strict=True):
        _expect(run, result, [child["token"], *failed])


def _function(variant: Variant) -> Callable[..., Any]:
    """Return a new task function that can be imported from this module under the variant's name."""

    def run_sync(context: Any, previous: str | None, plan: Plan) -> str:
        with _recorded(context, previous, plan) as run:
            if variant.mode == "transactional":
                _write_effect(run)
            if plan["children"]:
                workflows.step("write", partial(_write_effect, run), atomic=True)
                workflows.sleep("rest", 0.2)
                with _gathered(run, plan) as results:
                    results += workflows.gather("children", _child_calls(plan))
            end = time.monotonic() + _seconds(run, plan)
            while time.monotonic() < end and not is_cancelled():
                time.sleep(0.02)
        return plan["token"]

    async def run_async(context: Any, previous: str | None, plan: Plan) -> str:
        with _recorded(context, previous, plan) as run:
            if plan["children"]:
                await workflows.astep("write", partial(_write_effect, run), atomic=True)
                await workflows.asleep("rest", 0.2)
                with _gathered(run, plan) as results:
                    results += await workflows.agather("children", _child_calls(plan))
            await asyncio.sleep(_seconds(run, plan))
        return plan["token"]

    function = run_async if variant.mode == "async" else run_sync
    function.__name__ = function.__qualname__ = variant.name
    return function


def _declare(variant: Variant) -> Any:
    options = {"transactional": True} if variant.mode == "transactional" else {}
    declared = task(takes_context=True, backoff=soon, max_attempts=MOST, **options)(_function(variant))
    if variant.extra in RATES:
        declared = limits_rate(per=PER, key=rate_key, **RATES[variant.extra]._asdict())(declared)
    if variant.extra == "debounce":
        declared = debounce(key=lambda previous, plan: "one", wait=WAIT, at_most=AT_MOST)(declared)
    if variant.breaker:
        breaker = circuit_breaker(
            key=lambda previous, plan: service(plan), on=ServiceDown, after=2, at_most=LONGEST_WAIT
        )
        declared = breaker(declared)
    if variant.limit:
        limit: dict[str, Any] = {"to": declared_limit(variant.limit), "key": lambda previous, plan: limit_key(plan)}
        if variant.ordered:
            limit |= {"ordered": True, "on_dead_letter": "continue" if variant.limit == "continue" else None}
        elif variant.limit != "overridden":
            limit |= {"on_conflict": variant.limit}
        declared = limits_concurrency(**limit)(declared)
    if variant.unique == "while_executing":
        declared = ensures_uniqueness(key=unique_key, strategy="while_executing")(declared)
    elif variant.unique:
        declared = ensures_uniqueness(key=unique_key, on_conflict=variant.unique)(declared)
    return declared


globals().update({name: _declare(variant) for name, variant in VARIANTS.items()})
