"""Prepare a worker process for Celery's tasks, and send Celery's worker signals."""

from __future__ import annotations

import contextlib
import logging
import multiprocessing
import os
import socket
import sys
import time
from collections.abc import Callable
from contextvars import ContextVar
from datetime import UTC, datetime
from typing import Any, Final

from billiard.process import current_process
from celery import _state, concurrency, signals
from celery.app import trace

from django_pgbus import patches
from django_pgbus.conf import THREAD, get_settings
from django_pgbus.contrib.celery import bootsteps, logs, sending
from django_pgbus.contrib.celery.lookup import celery_app, node_name
from django_pgbus.contrib.celery.planning import chosen_pool
from django_pgbus.worker import stages

SLEEP_SLICE_SECONDS: Final = 0.1
PREDECESSOR_SECONDS: Final = 12.0  # The worker process kills a child that takes ten seconds to exit.
_sleep: Final = time.sleep
_join_will_block: Final = ContextVar("pgbus_celery_join_will_block", default=True)


class Worker:
    """The sender of the worker signals. It stands for Celery's worker and consumer objects."""

    app: Any = None
    hostname = node_name(socket.gethostname())
    concurrency = 1  # of this worker process
    pool_cls: Any = None
    loglevel = logging.WARNING
    logfile = pidfile = None
    startup_time = datetime.now(UTC)

    @property
    def controller(self) -> Worker:
        """Return the worker, as Celery's consumer does."""
        return self

    @property
    def options(self) -> dict[str, Any]:
        """Return the options of `celery worker` that have a counterpart."""
        return {name: getattr(self, name) for name in ("concurrency", "pool_cls", "loglevel", "logfile", "pidfile")}


worker: Final = Worker()


def pool() -> str:
    """Return where Celery's tasks run."""
    plan = stages.Current.plan
    return THREAD if plan and plan.reload else chosen_pool(plan.given_pool if plan else None)


def on_stage(stage: str, name: str) -> None:
    """Send the signals for a stage of the worker process called `name`. `worker/stages.py` describes the stages."""
    if not get_settings().CELERY_APP:
        return
    worker.app, worker.hostname = celery_app(), node_name(name)  # At "loading", this imports the tasks.
    if stage == "starting":
        _start()
    elif stage == "child_started":
        _start_child()
    elif stage == "child_stopped" or (stage == "stopped" and pool() == THREAD):
        signals.worker_process_shutdown.send(worker.hostname, pid=os.getpid(), exitcode=0)
    elif stage == stages.READY:
        signals.worker_ready.send(worker)
    elif stage == stages.STOPPING:
        signals.worker_shutting_down.send(worker.hostname, sig="SIGTERM", how="Warm", exitcode=0)
    elif stage == stages.STOPPED:
        worker.app.loader.shutdown_worker()
        signals.worker_shutdown.send(worker)


def _start() -> None:
    """Do what `celery worker` does between loading the app and starting its pool, in the same order."""
    app, plan = worker.app, stages.Current.plan
    worker.pool_cls = concurrency.get_implementation("threads" if pool() == THREAD else "prefork")
    if plan:
        worker.concurrency = sum(group.threads if pool() == THREAD else group.children for group in plan.queue_groups)
    level = (plan and plan.log_level) or logging.INFO
    given_level = plan.given_log_level if plan else None
    worker.loglevel = given_level or logs.celery_level(level)
    patches.install(patches.When.CELERY_WORKER)
    if pool() == THREAD:
        _patch_for_threads()
    trace.setup_worker_optimizations(app, worker.hostname)
    signals.celeryd_init.send(worker.hostname, instance=worker, conf=app.conf, options=worker.options)
    signals.worker_init.send(worker)
    with contextlib.suppress(Exception):  # Each task reports a backend that cannot be loaded.
        app.backend  # noqa: B018  (Otherwise each child would import it within the time limit of its first task.)
    logs.set_up(app, level, worker.hostname, given_level)
    bootsteps.build(app, worker)
    signals.celeryd_after_setup.send(worker.hostname, instance=worker, conf=app.conf)
    if pool() == THREAD:
        _prepare_for_tasks()
    else:
        signals.worker_before_create_process.send(worker)  # Once is enough, because every child copies this state.


def _patch_for_threads() -> None:
    unpatched = (_sleep, time.sleep)  # They differ if another library has wrapped the function in the meantime.
    patches.install(patches.When.CELERY_THREADS)
    for module in filter(None, (sys.modules.get(task.__module__) for task in worker.app.tasks.values())):
        if any(vars(module).get("sleep") is sleep for sleep in unpatched):  # It ran `from time import sleep` earlier.
            vars(module)["sleep"] = time.sleep


def _start_child() -> None:
    # Projects choose a GPU or a port by the index, and Celery's log format shows the name.
    own, index = current_process(), stages.Current.child_index
    own.index, own.name = index, f"ForkPoolWorker-{index + 1}"
    multiprocessing.current_process().name = own.name  # `logging` asks the standard library.
    with contextlib.suppress(OSError):  # The child that had the index holds on to them until it has exited.
        deadline = time.monotonic() + PREDECESSOR_SECONDS
        while stages.Current.predecessor and time.monotonic() < deadline:
            os.kill(stages.Current.predecessor, 0)
            time.sleep(0.005)
    _prepare_for_tasks()


def _prepare_for_tasks() -> None:
    _state._set_task_join_will_block(True)
    worker.app.loader.init_worker_process()
    signals.worker_process_init.send(worker.hostname)


# --- The replacements that `patches.py` lists ---------------------------------------------------------------


def sleep_in_slices(sleep: Callable[..., Any]) -> Callable[..., Any]:
    """Return a `sleep()` that a time limit can interrupt inside a Celery task."""

    def wrapper(*args: Any, **kwargs: Any) -> Any:
        if args and sending.intercept.get() is not None:
            seconds, rest = args[0], args[1:]
            until = time.monotonic() + seconds
            while seconds > SLEEP_SLICE_SECONDS:
                sleep(SLEEP_SLICE_SECONDS, *rest, **kwargs)
                seconds = max(0.0, until - time.monotonic())
            args = (seconds, *rest)
        return sleep(*args, **kwargs)

    return staticmethod(wrapper)  # Like the built-in, it must not become a method in `class C: sleep = time.sleep`.


def skip_fixup(install: object) -> Callable[..., Any]:
    """Return an `install()` that connects none of the fixup's receivers."""
    return lambda fixup, *args, **kwargs: fixup


def get_join_flag(original: object) -> Callable[..., Any]:
    """Return a function that reads Celery's flag from the context instead of a global."""
    return lambda *args, **kwargs: _join_will_block.get()


def set_join_flag(original: object) -> Callable[..., Any]:
    """Return a function that stores Celery's flag in the context."""
    return lambda blocks, *args, **kwargs: _join_will_block.set(blocks)
