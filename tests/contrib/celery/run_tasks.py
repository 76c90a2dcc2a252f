"""Tasks for the tests of the worker side."""

import ctypes
import fcntl
import inspect
import os
import random
import signal
import threading
import time
from contextlib import nullcontext, suppress
from pathlib import Path
from time import sleep

import psycopg
from celery import Task, group, signals
from celery.exceptions import Ignore, Reject, SoftTimeLimitExceeded
from celery.result import allow_join_result
from celery.utils.log import current_process_index, get_task_logger
from celery.worker.request import Request
from django.db import connection, transaction

from django_pgbus import current_job, limits_concurrency, task
from django_pgbus.exceptions import Snooze
from tests.contrib.celery.app import app
from tests.contrib.celery.tasks import add
from tests.processes.support import tasks as native

seen = []


class RecordingRequest(Request):
    def on_accepted(self, *args, **kwargs):
        seen.append("request accepted")
        super().on_accepted(*args, **kwargs)

    def on_failure(self, *args, **kwargs):
        seen.append("request failed")
        super().on_failure(*args, **kwargs)


class Recording(Task):
    Request = RecordingRequest

    def __call__(self, *args, **kwargs):
        seen.append("call")
        return super().__call__(*args, **kwargs)

    def before_start(self, *args):
        seen.append("before_start")

    def on_success(self, *args):
        seen.append("on_success")

    def on_retry(self, *args):
        seen.append("on_retry")

    def on_failure(self, *args):
        seen.append("on_failure")

    def after_return(self, *args):
        seen.append("after_return")


@app.task(base=Recording, bind=True)
def hooked(self, fail):
    if not self.request.retries:
        raise self.retry(countdown=0)
    if fail:
        raise ValueError("no")


@app.task(bind=True, track_started=True)
def describe(self):
    names = "id", "root_id", "headers", "delivery_info", "hostname", "retries", "timelimit", "stamps", "is_eager"
    return {name: getattr(self.request, name) for name in names} | {"state": self.AsyncResult(self.request.id).state}


@app.task(bind=True, max_retries=None)
def count_down(self, number, **options):
    if number:
        with transaction.atomic():
            raise self.retry((number - 1,), exc=ValueError(number), **{"countdown": 0} | options)
    return self.request.retries


@app.task(autoretry_for=(KeyError,), retry_backoff=100, retry_jitter=False, max_retries=2)
def always_fails():
    raise KeyError("no")


@app.task(bind=True)
def retry_each(self, items):
    seen.append(items)
    for item in items if len(items) > 1 else ():
        self.retry(([item],), countdown=0, throw=False)


@app.task
def ignores():
    raise Ignore


@app.task(bind=True, acks_late=True)
def rejects(self, requeue):
    if not self.request.delivery_info["redelivered"]:
        raise Reject("no", requeue=requeue)
    return "again"


@app.task(bind=True)
def replaced(self):
    with transaction.atomic():
        return self.replace(add.s(1, 2) | add.s(3))


@app.task
def total(numbers):
    return sum(numbers)


@app.task
def errback(request, error, traceback):
    seen.append(type(error).__name__)


@app.task
def record_error(request, error, traceback):
    native.record("errback", type(error).__name__)


@task(takes_context=True, max_attempts=2)
def converted(context, x):
    if context.attempt == 1:
        raise ValueError("no")
    return x * 2


@task(max_attempts=2, sensitive=("password",))
def converted_login(password):
    seen.append(current_job().attempt)
    if len(seen) < 3:
        raise Snooze(1)
    raise ValueError(password)


@task(max_attempts=1, timeout=60)
def converted_blocks():
    threading.Event().wait()


@limits_concurrency(to=1, key=lambda: "one")
@task
def converted_with_limit():
    pass


@app.task(bind=True, max_retries=float("inf"))
def retries_forever(self):
    if not self.request.retries:
        raise self.retry(countdown=0)


@app.task
def fails_once():
    seen.append("run")
    return 1 / (len(seen) - 1)


@app.task
def loses_connection():
    with suppress(psycopg.OperationalError):
        connection.connection.execute("SELECT pg_terminate_backend(pg_backend_pid())")
    time.sleep(0.2)
    return 1


@app.task
def sleeps_as_a_method():
    class Clock:
        sleep = time.sleep

    Clock().sleep(0)


def _hold(name):
    native.record(name, "began")
    native.sleep(name, 0)
    native.record(name, "ended")


@app.task
def holds(name):
    _hold(name)


@app.task(acks_late=True)
def holds_late(name):
    _hold(name)


@app.task(
    acks_late=True,
    max_retries=1,
    default_retry_delay=0,
    on_failure=lambda *args: native.record("on_failure", "called"),
)
def loses_its_child():
    native.record("lost", "began")
    os.kill(os.getpid(), signal.SIGKILL)


@app.task
def survives_soft_limit(in_sql=False):
    try:
        with transaction.atomic() if in_sql == "atomic" else nullcontext():
            connection.cursor().execute("SELECT pg_sleep(600)") if in_sql else sleep(600)
    except SoftTimeLimitExceeded:
        return "caught"


@app.task
def swallows(name):
    native.record(name, "began")
    while True:
        try:
            time.sleep(600)
        except Exception as error:
            native.record(name, type(error).__name__)


@app.task
def blocks():
    native.record("blocks", "began")
    threading.Event().wait()


@app.task(time_limit=2)
def holds_the_gil():
    native.record("gil", "began")
    ctypes.PyDLL(None).sleep(600)


@app.task(bind=True, time_limit=2, acks_late=True, acks_on_timeout=False)
def times_out_once(self):
    if not self.request.delivery_info["redelivered"]:
        time.sleep(600)
    return "again"


@app.task(bind=True, retry_on_worker_lost=True, max_retries=1)
def retried_if_lost(self):
    seen.append(self.request.retries)


@app.task
def joins(allowed):
    """Return whether get() is refused while another task is inside allow_join_result()."""
    if allowed:
        with allow_join_result():
            return _hold("joins")
    try:
        app.AsyncResult("missing").get(timeout=0.1)
    except RuntimeError:
        return "refused"


@app.task
def session():
    get_task_logger(__name__).info("a line of the task logger")
    with connection.cursor() as cursor:
        cursor.execute("SELECT pg_backend_pid()")
        return cursor.fetchone()[0]


_index_locks = []


@app.task
def surroundings():
    return {
        "pid": os.getpid(),
        "index": current_process_index(base=0),
        "has_index_alone": bool(_index_locks),
        "random": random.random(),
        "is_main": threading.current_thread() is threading.main_thread(),
        "is_patched": not inspect.isbuiltin(time.sleep),
    }


@task
def native_sleep_is_patched():
    return not inspect.isbuiltin(time.sleep)


WORKER_SIGNALS = [
    "celeryd_init",
    "worker_init",
    "after_setup_logger",
    "after_setup_task_logger",
    "celeryd_after_setup",
    "worker_process_init",
    "worker_ready",
    "worker_shutting_down",
    "worker_process_shutdown",
    "worker_shutdown",
]


def _write_signal(signal, **kwargs):
    with Path("signals").open("a") as file:
        print(signal.name, os.getpid(), file=file)


if "PGBUS_TEST_WORKER" in os.environ:
    for signal_name in [*WORKER_SIGNALS, "worker_before_create_process"]:
        getattr(signals, signal_name).connect(_write_signal)

    def _hinder_fork_if_asked():
        while Path("forks slowly").exists():
            Path("is forking").touch()
            time.sleep(0.01)

    os.register_at_fork(before=_hinder_fork_if_asked)

    @signals.worker_process_init.connect
    def _hinder_start_if_asked(**kwargs):
        while Path("starts slowly").exists():
            time.sleep(0.01)
        if Path("cannot start").exists():
            os._exit(3)

    @signals.worker_process_init.connect
    def _lock_index(**kwargs):
        """Stand for a port or a GPU that is chosen by the index."""
        with suppress(BlockingIOError):
            file = os.open(f"index {current_process_index()}", os.O_CREAT)
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            _index_locks.append(file)

    @signals.worker_process_shutdown.connect
    def _linger_if_asked(**kwargs):
        if Path("exits slowly").exists():
            time.sleep(0.2)


@app.task(bind=True)
def fails_then_retries(self):
    seen.append("run")
    if len(seen) == 1:
        raise ValueError("no")
    if len(seen) == 2:
        raise self.retry(countdown=120)
    return 1


@app.task(bind=True)
def replaced_by_group(self):
    add.apply_async((0, 0), task_id="unrelated")
    return self.replace(group(add.s(1, 2), add.s(3, 4)))


@task
def batch_done(batch):
    seen.append((batch["succeeded"], batch["failed"]))


@app.task
def logs_and_fails(token):
    get_task_logger(__name__).warning("with %s", token)
    raise ValueError
