"""Tasks for the process pool."""

import contextlib
import ctypes
import multiprocessing
import os
import re
import signal
import socket
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from django.db import connection, transaction

from django_pgbus import is_cancelled, limits_rate, report_progress, task, workflows
from django_pgbus.exceptions import TaskTimeout
from django_pgbus.runtime.execution import shortages
from django_pgbus.storage.queues.message import current_job
from tests.processes.support.tasks import at_once, record, sleep


def where():
    return {"pid": os.getpid(), "is_main": threading.current_thread() is threading.main_thread()}


@task(pool="process")
def in_child():
    patched = [
        one.__name__ for one in (threading.Thread.start, threading.Thread.__init__) if hasattr(one, "__wrapped__")
    ]
    return where() | {"patched": patched, "oom_score": int(Path("/proc/self/oom_score_adj").read_text())}


@task(pool="thread")
def in_thread():
    return where()


@task
def anywhere(text=""):
    return where() | {"text": text}


@task
async def in_coroutine():
    return where()


@task(pool="process", max_attempts=1)
def waits(name):
    record(name, "began")
    sleep(name, 0)
    return os.getpid()


@task(pool="thread")
def waits_in_thread(name):
    waits.call(name)


def start_programs(name):
    """Start a program in this process group, and one that leaves it and clears its environment."""
    programs = [subprocess.Popen(["/bin/sleep", "600"], env={}, start_new_session=leaves) for leaves in (False, True)]
    Path(name).write_text(" ".join(str(pid) for pid in (os.getpid(), *(one.pid for one in programs))))
    record(name, "began")


@task(pool="process", max_attempts=2, backoff=at_once, retry_on=KeyError)
def dies(name, how):
    start_programs(name)
    if how == "segfault":
        ctypes.string_at(0)
    if how == "exit":
        os._exit(3)
    report_progress(1, 2)
    while not current_job.get().progress.stored:  # The check that collects the report has read the child's size.
        time.sleep(0.01)
    os.kill(os.getpid(), signal.SIGKILL)


def swallow_interrupts():
    while True:
        with contextlib.suppress(BaseException):
            time.sleep(600)


BLOCKS = {
    "socket": lambda: (pair := socket.socketpair())[0].recv(1) and pair,
    "future": lambda: ThreadPoolExecutor(1).submit(threading.Event().wait).result(),
    "query": lambda: connection.cursor().execute("SELECT pg_sleep(600)"),
    "system": lambda: os.system("sleep 600"),
    "regex": lambda: re.match(r"(a+)+$", "a" * 60 + "b"),
    "swallows": swallow_interrupts,
    "holds the GIL": lambda: sum(range(10**15)),
}


@task(pool="process", max_attempts=1)
def blocks(name, how):
    start_programs(name)
    try:
        BLOCKS[how]()
    except TaskTimeout:
        Path(f"{name} cleaned up").touch()
        raise


@task(pool="process", transactional=True, backoff=at_once)
def dies_after_commit(name):
    record(name, "ran")
    transaction.on_commit(lambda: os._exit(1))


@task(pool="process", sensitive=["secret"])
def reports_until_cancelled(secret):
    def work():
        report_progress(1, 2, f"using {secret}")
        while not is_cancelled():
            time.sleep(0.01)

    thread = threading.Thread(target=work)
    thread.start()
    thread.join()


@task(pool="process", backoff=at_once)
def has_steps(name):
    def fails_once():
        record(name, "step")
        if not Path(name).exists():
            Path(name).touch()
            raise KeyError(name)
        return 1

    with ThreadPoolExecutor(2) as threads:
        steps = [threads.submit(workflows.step, "a", fails_once), threads.submit(workflows.step, "b", lambda: 2)]
        total = sum(step.result() for step in steps)
    return total + workflows.receive("more", key=name)


@task(pool="process")
@limits_rate(to=20, per=1)
def paced():
    return os.getpid()


@task(pool="process")
def has_own_pool():
    with multiprocessing.Pool(2) as pool:
        return pool.map(abs, [-1, -2])


@task(pool="process")
def grows(megabytes):
    sys.modules[__name__].ballast = b"x" * (megabytes << 20)
    return os.getpid()


shared_executor = ThreadPoolExecutor(1)


@task(pool="process")
def uses_connections():
    """Return the size of this process's connection pool after one query. Then use connections in threads too."""
    connection.cursor().execute("SELECT 1")
    size = connection.pool.get_stats()["pool_size"]
    shared_executor.submit(record, "pooled", "executor").result()
    thread = threading.Thread(target=record, args=("pooled", "thread"))
    thread.start()
    thread.join()
    return size


@task(queue_name="other")
async def meets_connection_limit():
    """Tell the worker process what a refused connection would. No limit applies to the superuser of the tests."""
    shortages.announce(shortages.Shortage.SERVER_LIMIT, is_first=True)
