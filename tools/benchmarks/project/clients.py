"""Many clients that enqueue at once, each a process with a connection of its own, as web servers do."""

from __future__ import annotations

import multiprocessing
import time
from collections.abc import Callable
from typing import Any
from unittest import mock

from django_pgbus.queues import wake as waking
from tools.benchmarks.payload import ARGUMENTS
from tools.benchmarks.project import driver, tasks

assert driver  # has set Django up

TURN_SECONDS = 0.25


def rate(clients: int, seconds: float, wake: int) -> dict[str, float]:
    """Let clients enqueue for so many seconds and return commits a second; without `wake`, no worker is told."""
    rows = _run_clients(clients, seconds, _client, wake)
    return {"rate": sum(count / took for count, took in rows), "sent": sum(count for count, _ in rows) + clients}


def alternating(clients: int, seconds: float) -> dict[str, float]:
    """
    Return the commits a second with and without notifications, each measured for `seconds`.

    All clients switch between the two every TURN_SECONDS, so that a change in the machine's speed affects both equally.
    """
    turns = 2 * max(1, round(seconds / TURN_SECONDS))
    rows = _run_clients(clients, turns * TURN_SECONDS, _alternating_client)
    wake, silent = (sum(counts) for counts in zip(*rows, strict=True))
    measured = turns / 2 * TURN_SECONDS
    return {"wake": wake / measured, "silent": silent / measured, "sent": wake + silent + clients}


def _run_clients(clients: int, seconds: float, target: Callable[..., None], *args: Any) -> list[Any]:
    forked = multiprocessing.get_context("fork")  # before any connection is open
    barrier = forked.Barrier(clients)
    results = forked.Queue()
    processes = [forked.Process(target=target, args=(barrier, results, seconds, *args)) for _ in range(clients)]
    for process in processes:
        process.start()
    rows = [results.get(timeout=seconds + 60) for _ in processes]
    for process in processes:
        process.join()
    return rows


def _alternating_client(barrier: Any, results: Any, seconds: float) -> None:
    tasks.noop.enqueue(**ARGUMENTS)  # connects
    notify, counts, silent = waking.notify, [0, 0], 0
    with mock.patch.object(waking, "notify", lambda notifications: not silent and notify(notifications)):
        barrier.wait()
        end = time.monotonic() + seconds
        while (now := time.monotonic()) < end:
            silent = int(now / TURN_SECONDS) % 2  # All processes share the monotonic clock.
            tasks.noop.enqueue(**ARGUMENTS)
            counts[silent] += 1
    results.put(counts)


def _client(barrier: Any, results: Any, seconds: float, wake: int) -> None:
    if wake:
        _enqueue(barrier, results, seconds)
    else:
        with mock.patch("django_pgbus.queues.wake.notify"):
            _enqueue(barrier, results, seconds)


def _enqueue(barrier: Any, results: Any, seconds: float) -> None:
    tasks.noop.enqueue(**ARGUMENTS)  # connects, announces
    barrier.wait()
    began = time.perf_counter()
    count = 0
    while (took := time.perf_counter() - began) < seconds:
        tasks.noop.enqueue(**ARGUMENTS)
        count += 1
    results.put((count, took))
