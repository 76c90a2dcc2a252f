"""Run a worker inside the test's process."""

from __future__ import annotations

import threading
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from django.db import connections

from django_pgbus.worker.config import ProcessPlan, parse_queues
from django_pgbus.worker.process import WorkerProcess
from django_pgbus.worker.shutdown import ShutdownRequests, ShutdownStage
from tests.support.waiting import until


def a_plan(queues: str = "*", threads: int = 4, **options: Any) -> ProcessPlan:
    """Return a plan for one process."""
    defaults: dict[str, Any] = {"database": "default", "lease": 30.0, "beat": 10.0, "poll": 0.2, "grace": 5.0}
    return ProcessPlan(queue_groups=parse_queues(queues, threads=threads), **{**defaults, **options})


class ThreadedWorker:
    """Stands for a worker process without a supervisor: it runs a `WorkerProcess` in a thread of the test's process."""

    def __init__(self, plan: ProcessPlan) -> None:
        self.asked = ShutdownRequests()
        self.id = uuid.uuid4()
        self.process = WorkerProcess(plan, self.id, None, None, "test", self.asked)
        self.code: int | None = None
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    def _run(self) -> None:
        try:
            self.code = self.process.run()
        finally:
            connections.close_all()

    def stop(self, level: ShutdownStage = ShutdownStage.DRAIN, timeout: float = 30) -> int | None:
        """Request a shutdown and return the worker's exit code."""
        self.asked.ask(level)
        return self.join(timeout)

    def join(self, timeout: float = 30) -> int | None:
        """Wait for the worker to stop and return its exit code. Fail if it finishes no work for `timeout` seconds."""
        until(self._has_stopped, seconds=timeout, pause=0, progress=lambda: self.process._status.work_stored_at)
        self.asked.close()
        return self.code

    def _has_stopped(self) -> bool:
        self._thread.join(0.1)
        return not self._thread.is_alive()


@contextmanager
def a_worker(queues: str = "*", **options: Any) -> Iterator[ThreadedWorker]:
    """Run a worker for the duration of a `with` block."""
    worker = ThreadedWorker(a_plan(queues, **options))
    try:
        yield worker
    finally:
        worker.stop()


def run_burst(queues: str = "*", **options: Any) -> int | None:
    """Run a worker until the queues are empty."""
    return ThreadedWorker(a_plan(queues, burst=True, **options)).join()
