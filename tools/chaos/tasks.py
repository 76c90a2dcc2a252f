"""
The tasks of the chaos run, one for each kind of work.

Each records its start, end and outcome on a separate connection that bypasses the proxy.
"""

from __future__ import annotations

import asyncio
import os
import random
import signal
import time
import uuid
from pathlib import Path
from typing import Any, Final

from asgiref.sync import sync_to_async
from django.conf import settings
from django.db import connection

import django_pgbus
from django_pgbus import Snooze, TryLater, circuit_breaker, ensures_uniqueness, limits_concurrency, task
from tools.chaos.recording import note
from tools.chaos.tables import BEGAN, ENDED

MOST: Final = 40  # attempts of what must not become a dead letter: the kills are many
FEW: Final = 3  # attempts of what must
EACH: Final = 2  # slots of a share
IS_RELEASED: Final = Path(django_pgbus.__file__).resolve().parents[1] != Path(__file__).resolve().parents[2]  # --beside


class Expected(Exception):
    """A planned failure."""


def soon(exception: BaseException, result: Any) -> float:
    return 0.2


def limit_key(limited: str, *args: Any) -> str:
    return limited


def unique_key(limited: str, only: str, *args: Any) -> str:
    return only


class Run:
    """A run that records its start and its end."""

    def __init__(
        self,
        kind: str,
        context: Any,
        limited: str | None,
        allowed: int | None,
        only: str | None,
        share: str | None = None,
    ) -> None:
        result = context.task_result
        self.token, self.id, self.kind = uuid.uuid4(), int(result.id), kind
        self.attempt = context.attempt
        self._rest = (
            result.worker_ids[-1],
            os.getpid(),
            kind,
            self.attempt,
            limited,
            allowed,
            only,
            share,
            EACH if share else None,
        )

    def begin(self) -> Run:
        note(BEGAN, self.token, self.id, *self._rest)
        return self

    def end(self, outcome: str = "succeeded") -> None:
        note(ENDED, outcome, self.token)


def _run(
    kind: str,
    context: Any,
    seconds: float,
    limited: str | None = None,
    allowed: int | None = None,
    only: str | None = None,
    fails: float = 0.03,
    share: str | None = None,
) -> None:
    run = Run(kind, context, limited, allowed, only, share).begin()
    _sleep(seconds)
    if (chance := random.random()) < fails:
        run.end("failed")
        raise Expected
    if chance < fails * 1.5:
        run.end("snoozed")
        raise Snooze(0.1)
    run.end()


def _sleep(seconds: float) -> None:
    """Sleep in short steps, so that the worker can interrupt the run."""
    end = time.monotonic() + seconds
    while (left := end - time.monotonic()) > 0:
        time.sleep(min(left, 0.05))


@task(takes_context=True, backoff=soon, max_attempts=MOST)
def plain(context: Any, seconds: float) -> None:
    _run("plain", context, seconds, fails=0.0)


@task(takes_context=True, backoff=soon, max_attempts=MOST)
def delayed(context: Any, seconds: float) -> None:
    _run("delayed", context, seconds, fails=0.0)


@task(takes_context=True, backoff=soon, max_attempts=MOST)
def slow(context: Any, seconds: float) -> None:
    _run("slow", context, seconds, fails=0.0)


@task(takes_context=True, backoff=soon, max_attempts=MOST)
def backlog(context: Any, seconds: float) -> None:
    _run("backlog", context, seconds, fails=0.0)


@task(takes_context=True, backoff=soon, max_attempts=MOST)
def computing(context: Any, seconds: float) -> None:
    """Compete for the GIL with the other threads of the process."""
    run = Run("computing", context, None, None, None).begin()
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        sum(range(1000))
    run.end()


@task(takes_context=True, backoff=soon, max_attempts=MOST)
async def awaits(context: Any, seconds: float) -> None:
    run = Run("async", context, None, None, None)
    await sync_to_async(run.begin)()
    await asyncio.sleep(seconds)
    await sync_to_async(run.end)()


@limits_concurrency(to=1, key=limit_key)
@task(takes_context=True, backoff=soon, max_attempts=MOST)
def one(context: Any, limited: str, seconds: float) -> None:
    _run("limited", context, seconds, limited, 1)


@limits_concurrency(to=2, key=limit_key)
@task(takes_context=True, backoff=soon, max_attempts=MOST)
def two(context: Any, limited: str, seconds: float) -> None:
    _run("limited", context, seconds, limited, 2)


@limits_concurrency(to=3, key=limit_key)
@task(takes_context=True, backoff=soon, max_attempts=MOST)
def three(context: Any, limited: str, seconds: float) -> None:
    _run("limited", context, seconds, limited, 3)


@limits_concurrency(to=3, key="limit-shares", share_by=lambda customer: customer, each=EACH)
@task(takes_context=True, backoff=soon, max_attempts=MOST)
def shared(context: Any, customer: str, seconds: float) -> None:
    _run("shares", context, seconds, "limit-shares", 3, share=customer)


def _call_vendor(context: Any, customer: str, seconds: float) -> None:
    """Open the breaker now and then, but so briefly that most jobs find it closed."""
    run = Run("vendor_released" if IS_RELEASED else "vendor", context, "limit-vendor", 3, None, customer).begin()
    _sleep(seconds)
    if random.random() < 0.02:
        run.end("refused")
        raise TryLater(0.3)
    run.end()


@circuit_breaker(key="vendor", on=ConnectionError)
@limits_concurrency(to=3, key="limit-vendor", share_by=lambda customer: customer, each=EACH)
@task(takes_context=True, backoff=soon, max_attempts=MOST)
def push(context: Any, customer: str, seconds: float) -> None:
    _call_vendor(context, customer, seconds)


@circuit_breaker(key="vendor", on=ConnectionError)
@limits_concurrency(to=3, key="limit-vendor", share_by=lambda customer: customer, each=EACH)
@task(takes_context=True, backoff=soon, max_attempts=MOST)
def pull(context: Any, customer: str, seconds: float) -> None:
    _call_vendor(context, customer, seconds)


@ensures_uniqueness(key=lambda only, *args: only, on_conflict="discard")
@task(takes_context=True, backoff=soon, max_attempts=MOST)
def once(context: Any, only: str, seconds: float) -> None:
    _run("unique", context, seconds, only=only)


@ensures_uniqueness(key=lambda only, *args: only, strategy="while_executing")
@task(takes_context=True, backoff=soon, max_attempts=MOST)
def alone(context: Any, only: str, seconds: float) -> None:
    _run("alone", context, seconds, only=only)


@ensures_uniqueness(key=unique_key, strategy="while_executing")
@limits_concurrency(to=2, key=limit_key)
@task(takes_context=True, backoff=soon, max_attempts=MOST)
def two_alone(context: Any, limited: str, only: str, seconds: float) -> None:
    _run("limited_unique", context, seconds, limited, 2, only)


@ensures_uniqueness(key=unique_key, strategy="while_executing")
@limits_concurrency(to=4, key=limit_key)
@task(takes_context=True, backoff=soon, max_attempts=MOST)
def four_alone(context: Any, limited: str, only: str, seconds: float) -> None:
    _run("limited_unique", context, seconds, limited, 4, only)


@ensures_uniqueness(key=unique_key, on_conflict="discard")
@limits_concurrency(to=1, key=limit_key)
@task(takes_context=True, backoff=soon, max_attempts=MOST)
def one_once(context: Any, limited: str, only: str, seconds: float) -> None:
    _run("limited_once", context, seconds, limited, 1, only)


@task(takes_context=True, backoff=soon, max_attempts=MOST, transactional=True)
def transactional(context: Any, seconds: float) -> None:
    """Insert one row, in the transaction that settles the job."""
    run = Run("transactional", context, None, None, None).begin()
    with connection.cursor() as cursor:
        cursor.execute("INSERT INTO chaos_effects (id, pid) VALUES (%s::bigint, %s::int)", [run.id, os.getpid()])
    time.sleep(seconds)
    if random.random() < 0.05:
        run.end("failed")
        raise Expected
    run.end()


@task(takes_context=True, backoff=soon, max_attempts=MOST)
def failing(context: Any, times: int, seconds: float) -> None:
    """Fail `times` times, then succeed."""
    run = Run("failing", context, None, None, None).begin()
    time.sleep(seconds)
    if run.attempt <= times:
        run.end("failed")
        raise Expected
    run.end()


@task(takes_context=True, backoff=soon, max_attempts=FEW)
def always(context: Any, seconds: float) -> None:
    """Fail until it is a dead letter."""
    run = Run("always", context, None, None, None).begin()
    time.sleep(seconds)
    run.end("failed")
    raise Expected


@task(takes_context=True, backoff=soon, max_attempts=MOST)
def snoozing(context: Any, seconds: float) -> None:
    run = Run("snoozing", context, None, None, None).begin()
    time.sleep(seconds)
    if random.random() < 0.5:
        run.end("snoozed")
        raise Snooze(0.2)
    run.end()


@task(takes_context=True, backoff=soon, max_attempts=FEW)
def poison(context: Any, how: str) -> None:
    """Kill the process on every run."""
    Run("poison", context, None, None, None).begin()
    if how == "exit":
        os._exit(17)
    os.kill(os.getpid(), signal.SIGKILL)
    time.sleep(60)


@task(takes_context=True, backoff=soon, max_attempts=MOST)
def in_batch(context: Any, seconds: float) -> None:
    _run("batch", context, seconds)


@task(takes_context=True, backoff=soon, max_attempts=FEW)
def in_batch_dies(context: Any, seconds: float) -> None:
    run = Run("batch_dies", context, None, None, None).begin()
    time.sleep(seconds)
    run.end("failed")
    raise Expected


@task(takes_context=True, backoff=soon, max_attempts=MOST)
def scheduled(context: Any, schedule_name: str, seconds: float) -> None:
    _run("scheduled", context, seconds)


# A rolling deploy: the version before does not know `new`, the version after has lost `old`.
VERSION: Final = getattr(settings, "CHAOS_VERSION", "both")

if VERSION != "after":

    @task(takes_context=True, backoff=soon, max_attempts=MOST)
    def old(context: Any, seconds: float) -> None:
        _run("old_new", context, seconds, fails=0.0)


if VERSION != "before":

    @task(takes_context=True, backoff=soon, max_attempts=MOST)
    def new(context: Any, seconds: float) -> None:
        _run("old_new", context, seconds, fails=0.0)
