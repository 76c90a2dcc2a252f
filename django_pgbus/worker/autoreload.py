"""
`runworker --reload`: a single worker process that restarts when code changes. For development only.

Django's autoreloader owns the main thread and the signal handlers, so the worker runs in another thread, without a
supervisor or a health endpoint. The worker is asked to drain when the autoreloader exits. A job that is still running
after `DRAIN_SECONDS` is cut off, and runs again when its lease expires.
"""

from __future__ import annotations

import threading
import time
import uuid
from typing import Final

from django.utils import autoreload
from django.utils.module_loading import import_string

from django_pgbus.worker.config import WorkerPlan
from django_pgbus.worker.console import log_to_stderr
from django_pgbus.worker.shutdown import ShutdownStage, shutdown_requests
from django_pgbus.worker.supervisor.child import MAIN

DRAIN_SECONDS: Final = 3.0

_serving: list[threading.Thread] = []


def work(plan: WorkerPlan, main: str = MAIN) -> int:
    """Run the worker under Django's autoreloader, which raises SystemExit on a code change and returns after Ctrl-C."""
    try:
        autoreload.run_with_reloader(_serve, plan, main)
    finally:
        _drain()
    return 0


def _serve(plan: WorkerPlan, main: str) -> None:
    # If a changed module failed to import, raise that error here. The autoreloader then waits for the next change.
    autoreload.raise_last_exception()
    _serving.append(threading.current_thread())
    if plan.process.log_level is not None:
        log_to_stderr(plan.process.log_level)
    import_string(main)(plan.process, uuid.uuid4(), None, None, plan.name)


def _drain() -> None:
    """Stop the worker. This must happen before the interpreter shuts down, because no thread can be started after that."""
    deadline = time.monotonic() + DRAIN_SECONDS
    for thread in _serving:
        shutdown_requests().ask(ShutdownStage.DRAIN)
        thread.join(max(0.0, deadline - time.monotonic()) * 0.7)
        if thread.is_alive():
            shutdown_requests().ask(ShutdownStage.NOW)
            thread.join(max(0.0, deadline - time.monotonic()))
