"""
Get two orders stuck, so that the admin's Locks page has something to release and to discard.

A `print_label` job holds each order's key, and other jobs are parked behind it. One holder keeps running. The other loses
its worker, as in a power cut. No other worker serves its queue, because that worker would take the job over in seconds.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from pathlib import Path
from typing import Final

from django.db import connection
from shop.packing import add_document, jam_marker, order_key, print_label

from demo.stalls import STALL_TIMEOUT_SECONDS
from demo.workers import Workers, WorkersError
from django_pgbus import cancel
from django_pgbus.limits import concurrency_stats
from django_pgbus.models import Message, QueueState

UNRESPONSIVE_ORDER: Final = 4711
RUNNING_ORDER: Final = 4712
DOCUMENTS: Final = ("invoice", "delivery note", "return form")
ANNEX: Final = "annex"  # The name of the worker that stops responding, and of its queue.
POLL_SECONDS: Final = 0.2


class StuckOrders:
    """The two orders' jobs and the annex's worker. Leaving the context cancels the jobs and stops the worker."""

    def __init__(self, *, logs: Path, environment: dict[str, str]) -> None:
        (logs / ANNEX).mkdir(exist_ok=True)
        self._logs = logs
        self._annex = Workers(0, logs=logs / ANNEX, environment=environment, name=ANNEX)
        self._job_ids: list[str] = []

    def __enter__(self) -> StuckOrders:
        return self

    def __exit__(self, *exc: object) -> None:
        try:
            connection.close()  # Ctrl-C may have interrupted a query.
            for job_id in reversed(self._job_ids):  # A jammed job would delay its worker's shutdown.
                cancel(job_id)
        finally:
            self._annex.stop()

    def create(self) -> None:
        """Enqueue the jobs, kill the annex's worker, and return once its job's lease has expired."""
        self._annex.begin("--queues", ANNEX)
        self._jam(RUNNING_ORDER, print_label.queue_name)
        self._jam(UNRESPONSIVE_ORDER, ANNEX)
        self._annex.kill_all()
        self._wait(lambda: concurrency_stats.Lease.BEATING not in _annex_leases())

    def restart_annex_if_needed(self) -> list[str]:
        """Restart the annex's worker once its job was released or cancelled, so that it can end. Return any messages."""
        is_cancelled = Message.objects.filter(queue=ANNEX, discard_requested=True).exists()
        is_stuck = concurrency_stats.Lease.SILENT in _annex_leases() and not is_cancelled
        if is_stuck or not self._annex.restart_exited():
            return []
        return [f"{order_key(UNRESPONSIVE_ORDER)} is no longer stuck. Restarted the worker of the queue {ANNEX}."]

    def _jam(self, order_id: int, queue: str) -> None:
        jam_marker(order_id).touch()
        self._job_ids.append(print_label.using(queue_name=queue).enqueue(order_id).id)
        self._job_ids += [add_document.enqueue(order_id, document).id for document in DOCUMENTS]
        self._wait(lambda: not jam_marker(order_id).exists())

    def _wait(self, is_done: Callable[[], bool]) -> None:
        deadline = time.monotonic() + STALL_TIMEOUT_SECONDS
        while not is_done():
            if time.monotonic() > deadline:
                raise WorkersError(
                    f"The packing jobs made no progress for {STALL_TIMEOUT_SECONDS} s. See the logs in {self._logs}."
                )
            time.sleep(POLL_SECONDS)


def reserve_annex() -> str:
    """Register the annex's queue and return its name. Workers warn if they exclude a queue that nothing uses yet."""
    QueueState.objects.get_or_create(queue=ANNEX)
    return ANNEX


def instructions(url: str) -> list[str]:
    """Return the lines that say what to try on the Locks page at `url`."""
    return [
        f"Two orders are stuck, each with {len(DOCUMENTS)} parked jobs: {url}",
        f"  {order_key(UNRESPONSIVE_ORDER)}  Its holder has stopped responding. Release runs the parked jobs.",
        f"  {order_key(RUNNING_ORDER)}  Its holder is still running. Discard drops the parked jobs.",
    ]


def _annex_leases() -> list[concurrency_stats.Lease]:
    key = concurrency_stats.key(order_key(UNRESPONSIVE_ORDER))
    return [holder.lease for holder in key.holders] if key else []
