"""
The tasks of the soak. Each records its start, then sleeps for a few milliseconds as if it called a service.

Plain and transactional tasks record it in the database, which keeps the job threads' connections in use.
"""

from __future__ import annotations

import asyncio
import time
from typing import Any

from django_pgbus import ensures_uniqueness, limits_concurrency, task
from tools.soak.project.tables import ran, sell
from tools.soak.run_log import log_run

CALLBACK = 1  # the part that the end of a batch is


def soon(exception: BaseException, result: Any) -> float:
    return 1.0


def key_of(number: int, key: str, seconds: float) -> str:
    return key


def gateway_of(number: int, key: str, seconds: float) -> str:
    return f"gateway {key[-1]}"


@task
def plain(number: int, seconds: float) -> None:
    ran(number)
    time.sleep(seconds)


@task
async def aplain(number: int, seconds: float) -> None:
    log_run(number)
    await asyncio.sleep(seconds)


@task(transactional=True)
def transactional(number: int, article: int) -> None:
    """Leave both rows in the transaction that settles it."""
    ran(number)
    sell(article)


@ensures_uniqueness(key=key_of)
@task
def unique(number: int, key: str, seconds: float) -> None:
    log_run(number)
    time.sleep(seconds)


@limits_concurrency(to=2, key=key_of)
@task
def limited(number: int, key: str, seconds: float) -> None:
    log_run(number)
    time.sleep(seconds)


@ensures_uniqueness(key=key_of, strategy="while_executing")
@limits_concurrency(to=3, key=gateway_of)
@task
def limited_unique(number: int, key: str, seconds: float) -> None:
    log_run(number)
    time.sleep(seconds)


@task(takes_context=True, max_attempts=3, backoff=soon)
def fails_once(context: Any, number: int, seconds: float) -> None:
    log_run(number)
    time.sleep(seconds)
    if context.attempt == 1:
        raise ConnectionError("The service is away.")


@task(max_attempts=2, backoff=soon)
def never_succeeds(number: int, seconds: float) -> None:
    log_run(number)
    time.sleep(seconds)
    raise ValueError("There is no such article.")


@task
def member(number: int, seconds: float) -> None:
    log_run(number)
    time.sleep(seconds)


@task
def batch_ended(batch: dict[str, Any]) -> None:
    log_run(batch["properties"]["number"], CALLBACK)
