"""Tasks for the tests of how a task's end is committed."""

import os
import signal
from pathlib import Path

from celery import Task
from django.db import connection, transaction
from django.utils import translation

from tests.contrib.celery.app import app
from tests.contrib.celery.run_tasks import seen
from tests.processes.support import tasks as native

during = []  # functions that the next tasks call, one each


@app.task(bind=True, throws=(LookupError,))
def acts(self, value=None):
    seen.append("run")
    if during:
        during.pop(0)(self)
    return value


class Doubling(Task):
    def __call__(self, *args, **kwargs):
        return super().__call__(*args, **kwargs) * 2


@app.task(base=Doubling)
def doubled(value):
    return value


@app.task
def notes(value):
    seen.append(value)


class Deferring(Task):
    def apply_async(self, *args, **kwargs):
        send = super().apply_async
        transaction.on_commit(lambda: send(*args, **kwargs))


@app.task(base=Deferring)
def notes_after_commit(value):
    seen.append(value)


@app.task
def breaks_transaction(request, error, traceback):
    connection.cursor().execute("SELECT 1 / 0")


@app.task
def handles(request, error, traceback):
    seen.append("errback")
    during.pop(0)(None)
    seen.append("handled")


@app.task(bind=True)
def measures(self, value):
    if not self.request.retries:
        raise self.retry(countdown=0)
    return len(str(value))


@app.task
def counts(values):
    return len(values)


@app.task
def repeats(count):
    return "x" * count


class Dying(Task):
    def on_success(self, *args):
        os.kill(os.getpid(), signal.SIGKILL)


@app.task(base=Dying, ignore_result=True)
def dies_afterwards():
    return "linked"


@app.task
def records(name):
    native.record(name, "ran")


@app.task
def waits(name):
    native.record(name, "began")
    native.sleep(name, 0)
    return name


@app.task
def inspects(request, error, traceback, order):
    if during:
        during.pop(0)(None)
    seen.append((request.id, type(error).__name__, order, translation.get_language()))


@app.task(acks_late=True)
def fails_late():
    native.record("task", "began")
    raise ValueError("no")


@app.task
def dies_once(request, error, traceback, marker):
    if not Path(marker).exists():
        Path(marker).touch()
        os.kill(os.getpid(), signal.SIGKILL)
    native.record(str(error), "ran")
