"""Prepare a worker process for Celery's tasks, and send Celery's worker signals."""

from __future__ import annotations

import logging
import os
import socket
import sys
import time
from contextvars import ContextVar
from typing import Any, Final

from celery import _state, result, signals
from celery.app import trace
from celery.fixups.django import DjangoWorkerFixup

from django_pgbus.conf import get_settings
from django_pgbus.contrib.celery import sending
from django_pgbus.contrib.celery.lookup import celery_app, node_name
from django_pgbus.log import escape_record

SLEEP_SLICE_SECONDS: Final = 0.1
_sleep: Final = time.sleep


class Worker:
    """The sender of the worker signals. It stands for Celery's worker and consumer objects."""

    app: Any = None
    hostname = node_name(socket.gethostname())


worker: Final = Worker()


def on_stage(stage: str, name: str) -> None:
    """Send the signals for a stage of the worker process called `name`."""
    if not get_settings().CELERY_APP:
        return
    if stage == "starting":
        worker.hostname = node_name(name)
        _start()
    elif stage == "running":
        signals.worker_ready.send(worker)
    elif stage == "draining":
        signals.worker_shutting_down.send(worker.hostname, sig="SIGTERM", how="Warm", exitcode=0)
    else:
        signals.worker_process_shutdown.send(worker.hostname, pid=os.getpid(), exitcode=0)
        signals.worker_shutdown.send(worker)


def _start() -> None:
    time.sleep = _interruptible_sleep  # type: ignore[assignment]
    worker.app = app = celery_app()
    for module in filter(None, (sys.modules.get(task.__module__) for task in app.tasks.values())):
        if vars(module).get("sleep") is _sleep:  # It ran `from time import sleep` while Django was being set up.
            vars(module)["sleep"] = _interruptible_sleep
    # The fixup closes every connection before and after each task. The worker has its own cleanup, which reuses them.
    DjangoWorkerFixup.install = lambda self: self
    # allow_join_result() switches a global, which would affect the tasks of all threads.
    _state._set_task_join_will_block(True)
    blocks = ContextVar("pgbus_celery_join_will_block", default=True)
    result.task_join_will_block, result._set_task_join_will_block = blocks.get, blocks.set
    trace.setup_worker_optimizations(app, worker.hostname)
    app.loader.init_worker()
    signals.celeryd_init.send(worker.hostname, instance=worker, conf=app.conf, options={})
    signals.worker_init.send(worker)
    _set_up_logging()
    signals.celeryd_after_setup.send(worker.hostname, instance=worker, conf=app.conf)
    app.loader.init_worker_process()
    signals.worker_process_init.send(worker.hostname)


def _set_up_logging() -> None:
    """Let Celery add its handlers where the project has none. Task loggers get the level of the worker's own logger."""
    own, tasks = logging.getLogger("django_pgbus"), logging.getLogger("celery.task")
    level, had_handlers, had_level = logging.root.level or logging.DEBUG, bool(logging.root.handlers), tasks.level
    trace.logger.addFilter(escape_record)
    worker.app.conf.worker_hijack_root_logger = False  # Native tasks use the project's handlers too.
    if not worker.app.log.setup_logging_subsystem(level, colorize=False) and tasks.level == level:
        tasks.setLevel(had_level or min(level, own.getEffectiveLevel()))
    if own.handlers and not had_handlers:
        own.propagate = False  # Otherwise the new root handler would repeat each line.


@staticmethod  # type: ignore[misc]  # Like the built-in, it must not become a method in `class C: sleep = time.sleep`.
def _interruptible_sleep(seconds: float, /) -> None:
    """Sleep in slices inside a Celery task, because a time limit cannot interrupt a thread in a C call."""
    if sending.intercept.get() is not None:
        until = time.monotonic() + seconds
        while seconds > SLEEP_SLICE_SECONDS:
            _sleep(SLEEP_SLICE_SECONDS)
            seconds = max(0.0, until - time.monotonic())
    _sleep(seconds)
