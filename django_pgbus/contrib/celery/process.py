"""
Prepare a worker process for Celery's tasks, and send the signals that `celery worker` sends at each stage of its life.

Celery's tasks run either in the worker process's threads or in its children. Outside `runworker`, there is no `plan`.
"""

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

from django_pgbus.conf import THREAD, get_settings
from django_pgbus.contrib.celery import bootsteps, logs, sending
from django_pgbus.contrib.celery.lookup import celery_app, node_name
from django_pgbus.contrib.celery.planning import chosen_pool
from django_pgbus.runtime import patches
from django_pgbus.worker import stages

SLEEP_SLICE_SECONDS: Final = 0.1
PREDECESSOR_SECONDS: Final = 12.0  # The worker process kills a child that takes ten seconds to exit.
_sleep_at_import: Final = time.sleep
# Celery's "join flag", which makes `result.get()` raise inside a task, where it could deadlock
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
    """Return THREAD or PROCESS for Celery's tasks."""
    plan = stages.Current.plan
    if plan and plan.reload:  # A worker with --reload has no children.
        return THREAD
    return chosen_pool(plan.pool_option if plan else None)


def on_stage(stage: str, name: str) -> None:
    """Send the signals for a stage of the worker process called `name`. `worker/stages.py` describes the stages."""
    if not get_settings().CELERY_APP:
        return
    worker.app = celery_app()  # At "loading", this imports the tasks.
    worker.hostname = node_name(name)
    if stage == "starting":
        _start()
    elif stage == "child_started":
        _start_child()
    elif stage == "child_stopped" or (stage == "stopped" and pool() == THREAD):
        # With threads, the worker process has run the tasks itself, so it sends the signal of a child that exits.
        signals.worker_process_shutdown.send(worker.hostname, pid=os.getpid(), exitcode=0)
    elif stage == stages.READY:
        signals.worker_ready.send(worker)
    elif stage == stages.STOPPING:
        signals.worker_shutting_down.send(worker.hostname, sig="SIGTERM", how="Warm", exitcode=0)
    elif stage == stages.STOPPED:
        worker.app.loader.shutdown_worker()
        signals.worker_shutdown.send(worker)


def _start() -> None:
    """
    Do what `celery worker` does between loading the app and starting its pool, in the same order.

    Projects' receivers rely on that order. It is copied from Celery's source, and no test notices if Celery changes it.
    """
    app = worker.app
    plan = stages.Current.plan

    # Receivers read these attributes from the sender of the signals.
    worker.pool_cls = concurrency.get_implementation("threads" if pool() == THREAD else "prefork")
    if plan:
        worker.concurrency = sum(group.threads if pool() == THREAD else group.children for group in plan.queue_groups)
    worker_level = (plan and plan.log_level) or logging.INFO
    option_level = plan.log_level_option if plan else None
    worker.loglevel = option_level or logs.celery_level(worker_level)

    patches.install(patches.When.CELERY_WORKER)
    if pool() == THREAD:
        _patch_for_threads()
    trace.setup_worker_optimizations(app, worker.hostname)  # It makes the app the current one of every thread.

    signals.celeryd_init.send(worker.hostname, instance=worker, conf=app.conf, options=worker.options)
    signals.worker_init.send(worker)
    # Load the result backend now. Otherwise each child would import it within the time limit of its first task.
    with contextlib.suppress(Exception):  # Each task reports a backend that cannot be loaded.
        app.backend  # noqa: B018
    logs.set_up(app, worker_level, worker.hostname, option_level)
    bootsteps.build(app, worker)
    signals.celeryd_after_setup.send(worker.hostname, instance=worker, conf=app.conf)

    if pool() == THREAD:  # This process runs the tasks itself, so it also does what each of Celery's children would.
        _prepare_for_tasks()
    else:
        # Celery sends this before each fork. Once is enough, because a forked child copies this state, and a spawned child
        # runs `_start()` itself.
        signals.worker_before_create_process.send(worker)


def _patch_for_threads() -> None:
    """Replace the join flag's functions and `time.sleep`, also where a task's module has imported `sleep` by name."""
    # These differ if another library has wrapped the function in the meantime.
    unpatched_sleeps = (_sleep_at_import, time.sleep)
    patches.install(patches.When.CELERY_THREADS)
    for module in filter(None, (sys.modules.get(task.__module__) for task in worker.app.tasks.values())):
        if any(vars(module).get("sleep") is sleep for sleep in unpatched_sleeps):
            vars(module)["sleep"] = time.sleep


def _start_child() -> None:
    # Projects choose a GPU or a port by the index, and Celery's log format shows the name.
    index = stages.Current.child_index
    billiard_process = current_process()
    billiard_process.index = index
    billiard_process.name = f"ForkPoolWorker-{index + 1}"
    multiprocessing.current_process().name = billiard_process.name  # `logging` asks the standard library.
    _wait_for_predecessor()
    _prepare_for_tasks()


def _wait_for_predecessor() -> None:
    """Wait for the exit of the child that had this index, because it may still hold the index's GPU or port."""
    deadline = time.monotonic() + PREDECESSOR_SECONDS
    with contextlib.suppress(OSError):
        while (pid := stages.Current.exiting_predecessor_pid) and time.monotonic() < deadline:
            os.kill(pid, 0)  # Signal 0 does nothing, but raises once the process is gone.
            time.sleep(0.005)


def _prepare_for_tasks() -> None:
    # Celery's worker would make `result.get()` raise inside a task. The flag has no public setter.
    # Test: test_workers.py::test_limits_and_termination_interrupt_only_their_own_task
    _state._set_task_join_will_block(True)
    worker.app.loader.init_worker_process()
    signals.worker_process_init.send(worker.hostname)


# --- The replacements that `runtime/patches.py` lists ---------------------------------------------------------------


def sleep_in_slices(sleep: Callable[..., Any]) -> Callable[..., Any]:
    """Return a `sleep()` that a time limit can interrupt inside a Celery task."""

    def wrapper(*args: Any, **kwargs: Any) -> Any:
        # A time limit raises its exception in a thread only between two calls, not during one. `intercept` is set while a
        # Celery task runs, so other jobs sleep as usual.
        if args and sending.intercept.get() is not None:
            seconds, *rest = args
            until = time.monotonic() + seconds
            while seconds > SLEEP_SLICE_SECONDS:
                sleep(SLEEP_SLICE_SECONDS, *rest, **kwargs)
                seconds = max(0.0, until - time.monotonic())
            args = (seconds, *rest)
        return sleep(*args, **kwargs)

    return staticmethod(wrapper)  # Like the built-in, it must not become a method in `class C: sleep = time.sleep`.


def skip_fixup(install: object) -> Callable[..., Any]:
    """Replace `DjangoWorkerFixup.install()`, whose receivers would close every connection before and after each task."""
    return lambda fixup, *args, **kwargs: fixup


def get_join_flag(original: object) -> Callable[..., Any]:
    """Replace the getter of the join flag. Celery's is a global, so `allow_join_result()` would affect other threads."""
    return lambda *args, **kwargs: _join_will_block.get()


def set_join_flag(original: object) -> Callable[..., Any]:
    """Replace the setter of the join flag, which `allow_join_result()` calls."""
    return lambda blocks, *args, **kwargs: _join_will_block.set(blocks)
