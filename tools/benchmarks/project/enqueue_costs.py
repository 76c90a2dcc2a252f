"""The CPU time of single enqueues, in this process and in its PostgreSQL session."""

from __future__ import annotations

import itertools
import time
from collections import defaultdict
from collections.abc import Callable
from statistics import median
from typing import Final

from django.contrib.auth import get_user_model
from django.db import connection

from django_pgbus import publish
from django_pgbus.events import subscriptions
from tools.benchmarks.everyday import cpu
from tools.benchmarks.project import driver, event_handlers, option_tasks, tasks

assert driver  # has set Django up

PAUSE_SECONDS: Final = 0.01  # Without a pause, most calls would skip their notification.
CALLS: Final[dict[str, Callable[[int], object]]] = {
    "create": option_tasks.insert_row,
    "plain": option_tasks.plain.enqueue,
    "publish": lambda number: publish("drain.plain", number),
    "unique": tasks.unique.enqueue,
    "limited": lambda number: tasks.limited.enqueue(str(number)),
    "limited_full": option_tasks.limit_1.enqueue,
}


def measure(rounds: int) -> dict[str, float]:
    """Return the median milliseconds of each call, on a persistent connection and on new ones."""
    with connection.schema_editor() as editor:
        editor.create_model(option_tasks.Row)
    subscriptions.declare(event_handlers.declared())
    for call in CALLS.values():  # Warm up, and fill the key of `limited_full`.
        call(-1)
    time.sleep(PAUSE_SECONDS)
    samples = defaultdict(list)
    for number, (mode, _, kind) in enumerate(itertools.product(("persistent", "new"), range(rounds), CALLS)):
        if mode == "new":
            samples["connect_ms"].append(_reconnect())
        samples[f"{kind}_{mode}_ms"].append(_cpu_seconds(CALLS[kind], number))
    return {name: 1000 * median(seconds) for name, seconds in samples.items()}


def _cpu_seconds(call: Callable[[int], object], number: int) -> float:
    session_before = _session_seconds()
    began = time.process_time()
    call(number)
    caller = time.process_time() - began
    time.sleep(PAUSE_SECONDS)  # The session's clock is exact only while the session sleeps.
    return caller + _session_seconds() - session_before


def _reconnect() -> float:
    """Open a new connection and look up a user, as a request does. Return the CPU seconds of both sides."""
    connection.close()
    began = time.process_time()
    get_user_model().objects.filter(pk=1).exists()
    caller = time.process_time() - began
    time.sleep(PAUSE_SECONDS)
    return caller + _session_seconds()


def _session_seconds() -> float:
    return cpu.tree_seconds([connection.connection.info.backend_pid])
