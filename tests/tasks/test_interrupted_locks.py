"""A job that is interrupted while it waits for a lock does not block its own cleanup or its other threads."""

from __future__ import annotations

import logging
import sys
import threading
from functools import partial
from traceback import walk_stack

import pytest

from django_pgbus.batches.batch import Batch
from django_pgbus.batches.context import Block
from django_pgbus.exceptions import TaskTimeout
from django_pgbus.runtime.execution.timeouts import _raise_in
from django_pgbus.runtime.joblogs.commands import _LoggedOutput
from django_pgbus.workflows.history import History
from tests.support.waiting import until

CALLS = {
    "batch": lambda: partial(Batch()._begin, buffers=True),
    "block": lambda: partial(Block(None, key=None, buffers=True).end),
    "command": lambda: partial(_LoggedOutput(logging.INFO, 1).write, "text"),
    "workflow": lambda: partial(History(print, attempts=1).begin, "step"),
}


@pytest.mark.parametrize("kind", CALLS)
def test_another_thread_gets_the_lock_afterwards(kind):
    call = CALLS[kind]()
    lock = call.func.__self__._lock
    interrupted = threading.Event()
    acquired = threading.Event()

    def run():
        try:
            call()
        except TaskTimeout:
            interrupted.set()

    def acquire():
        interrupted.wait(10)
        with lock:
            acquired.set()

    def has_called():
        return any(frame.f_code is call.func.__code__ for frame, _ in walk_stack(sys._current_frames()[job.ident]))

    # Started first, so that it cannot inherit the id of the job's thread, and with it a reentrant lock.
    threading.Thread(target=acquire, daemon=True).start()
    job = threading.Thread(target=run, daemon=True)
    with lock:
        job.start()
        until(has_called, seconds=10, pause=0.001)
        _raise_in(job.ident, TaskTimeout)
    assert interrupted.wait(10)
    assert acquired.wait(10)
