"""Tasks whose results or errors are hard to store."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import logging
import os
import signal
import time
from collections.abc import Mapping
from logging.handlers import MemoryHandler

from django_pgbus import task
from django_pgbus.models import QueueState

ran: list[str] = []


class BrokenMapping(Mapping):
    def __iter__(self):
        raise ZeroDivisionError

    def __len__(self):
        return 1

    def __getitem__(self, key):
        raise KeyError(key)


VALUES = {
    "set": set,
    "large": lambda: "x" * 3_000_000,
    "deep": lambda: functools.reduce(lambda inner, _: [inner], range(5000), []),
    "nul": lambda: "a\x00b",
    "surrogate": lambda: "\ud800",
    "nan": lambda: float("nan"),
    "huge-number": lambda: 10**5000,
    "broken": BrokenMapping,
    "generator": lambda: (number for number in range(3)),
}


def _work(kind):
    ran.append(kind)
    return VALUES[kind]() if kind in VALUES else kind


@task
def returns(kind):
    return _work(kind)


@task
async def areturns(kind):
    return _work(kind)


@task(transactional=True)
def commits(kind):
    QueueState.objects.create(queue=f"written-{kind}")
    return _work(kind)


@task(max_attempts=2)
def raises(message):
    ran.append(message)
    raise ValueError(message)


@task(max_attempts=1, sensitive=("document",))
def signs(document):
    raise ValueError(f"cannot sign {document} today")


def quotes_the_token(exception, result):
    raise KeyError(result.args[0])


@task(max_attempts=2, sensitive=("token",), backoff=quotes_the_token)
def backs_off_badly(token):
    raise ValueError(token)


def plain(function):
    @functools.wraps(function)
    def wrapper(*args, **kwargs):
        return function(*args, **kwargs)

    return wrapper


@task
@plain
async def decorated():
    await asyncio.sleep(0)
    return "awaited"


@task(max_attempts=1, timeout=0.1)
@plain
async def decorated_and_slow():
    await asyncio.sleep(600)


@task
async def forgets_to_await():
    ran.append("forgets")
    return asyncio.sleep(0)


@task(max_attempts=1)
def finishes_badly(*args, **kwargs):
    raise ValueError("no report")


@task(max_attempts=1)
def prints_and_is_killed():
    print("a line before the kill")
    os.kill(os.getpid(), signal.SIGKILL)


@task(max_attempts=1, timeout=0.3)
def buffers_and_hangs():
    logger = logging.getLogger("buffered")
    logger.addHandler(MemoryHandler(100, target=logging.StreamHandler()))
    logger.warning("a buffered record")
    print("half a line", end="")
    while True:
        with contextlib.suppress(BaseException):
            while True:
                time.sleep(0.01)
