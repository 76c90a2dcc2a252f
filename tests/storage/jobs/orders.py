"""Let a test decide what a job does in a real worker. The job connects to the test, and calls the function that it gets."""

from __future__ import annotations

import contextlib
import os
import pickle
import signal
import socket
import threading
import time
from typing import NamedTuple

from django.db import connection

from django_pgbus import GiveUp, Snooze, current_job, is_cancelled, workflows

ADDRESS = "PGBUS_TEST_JOB_PORT"  # the variable that holds the port of the test's loopback socket


class Run(NamedTuple):
    id: int
    attempt: int
    in_main_thread: bool
    in_transaction: bool


def obey(value):
    job = current_job()
    run = Run(
        int(job.id), job.attempt, threading.current_thread() is threading.main_thread(), connection.in_atomic_block
    )
    with socket.create_connection(("127.0.0.1", int(os.environ[ADDRESS]))) as test, test.makefile("rb") as answer:
        test.sendall(pickle.dumps(run))
        order = pickle.load(answer)
    order(value)


def succeed(value):
    pass


def fail(value):
    raise ValueError("failed")


def give_up(value):
    raise GiveUp("gave up")


def snooze(value):
    raise Snooze(300)


def restart(value):
    workflows.restart(value)


def crash(value):
    os.kill(os.getpid(), signal.SIGKILL)


def block(value):
    threading.Event().wait()


def ignore_interrupts(value):
    while True:
        with contextlib.suppress(BaseException):
            block(value)


def wait_for_cancellation(value):
    while not is_cancelled():
        time.sleep(0.005)
