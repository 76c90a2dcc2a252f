"""The tasks of the compared project."""

from __future__ import annotations

import logging
import multiprocessing
import os
import threading
import time

from celery import Task, group
from celery.exceptions import Ignore, Reject, SoftTimeLimitExceeded
from celery.utils.log import get_task_logger

from tests.contrib.celery.differential import journal
from tests.contrib.celery.differential.app import app
from tests.contrib.celery.differential.journal import effect
from tests.support.waiting import until

journal.connect()


def task(**options):
    return lambda function: app.task(name=function.__name__, **options)(function)


def is_first_run(request):
    mark = journal.FOLDER / f"ran {request.id}"
    is_first = not mark.exists()
    mark.touch()
    return is_first


def exit_when_told(request):
    effect("waiting to exit")
    until((journal.FOLDER / f"exit {request.id}").exists, seconds=600, pause=0.05)
    os._exit(1)


class Hooks(Task):
    def before_start(self, task_id, args, kwargs):
        effect("before_start")

    def on_success(self, retval, task_id, args, kwargs):
        effect("on_success", retval)

    def on_retry(self, exc, task_id, args, kwargs, einfo):
        effect("on_retry", repr(exc))

    def on_failure(self, exc, task_id, args, kwargs, einfo):
        effect("on_failure", type(exc).__name__, id=task_id)

    def after_return(self, status, retval, task_id, args, kwargs, einfo):
        effect("after_return", status, id=task_id)


@task()
def add(x, y):
    effect("add", x, y)
    return x + y


@task()
def total(numbers):
    return sum(numbers)


@task()
def show(value):
    effect(repr(value))


@task()
def measure(value):
    return len(value)


@task()
def produce(size):
    return "x" * size


@task()
def label(text):
    effect(text)


@task(ignore_result=True)
def unstored():
    effect("unstored")
    return 1


@task(bind=True)
def routed(self):
    return self.request.delivery_info["routing_key"]


@task(bind=True)
def describe(self):
    request = self.request
    effect(request.retries, request.called_directly, request.is_eager, request.timelimit, request.get("tenant"))
    effect("main thread", threading.current_thread() is threading.main_thread())
    effect("main process", multiprocessing.current_process().name == "MainProcess")
    return request.root_id == request.id


@task(base=Hooks)
def fail(*args):
    raise ValueError("failed")


@task(throws=(KeyError,))
def throw():
    raise KeyError("expected")


@task()
def return_object():
    return object()


@task(bind=True, base=Hooks, max_retries=2)
def retry(self, times):
    effect("retries", self.request.retries, type(self.request.id).__name__)
    if self.request.retries < times:
        raise self.retry(countdown=0)
    return "done"


@task(bind=True)
def retry_with(self, value):
    effect(value)
    if value == "old":
        raise self.retry(args=["new"], countdown=0.1)


@task(base=Hooks, autoretry_for=(OSError,), max_retries=1, default_retry_delay=0)
def autoretry():
    raise OSError("again")


@task(bind=True)
def ignore(self):
    self.update_state(state="PROGRESS", meta={"done": 1})
    raise Ignore


@task(bind=True, acks_late=True)
def reject(self, requeue):
    if is_first_run(self.request):
        raise Reject("no", requeue=requeue)
    return self.request.delivery_info["redelivered"]


@task(bind=True)
def replace(self, with_group):
    return self.replace(group(add.s(1, 1), add.s(2, 2)) if with_group else add.s(1, 2))


@task()
def spawn():
    label.delay("spawned")


@task()
def wait_for_subtask():
    label.delay("awaited").get()


@task()
def errback(request, exc, traceback):
    effect("errback", type(exc).__name__, id=request.id)


@task(bind=True)
def is_due(self, timestamp):
    return time.time() >= timestamp and bool(self.request.eta)


@task(base=Hooks)
def hang(*, catches=False):
    try:
        effect("hanging")
        time.sleep(600)
    except SoftTimeLimitExceeded:
        if not catches:
            raise
    return "caught"


@task(bind=True, base=Hooks)
def crash(self):
    exit_when_told(self.request)


@task(bind=True, acks_late=True, reject_on_worker_lost=True)
def crash_once(self):
    if is_first_run(self.request):
        exit_when_told(self.request)
    return self.request.delivery_info["redelivered"]


@task(acks_late=True)
def fail_late():
    effect("ran")
    raise ValueError("failed")


@task(rate_limit="1/h")
def limited():
    effect("limited")


@task()
def log():
    for logger in (get_task_logger("project.task"), logging.getLogger("project.module")):
        for level in (logging.DEBUG, logging.INFO, logging.ERROR):
            logger.log(level, "A message.")


@task()
def audit():
    logging.getLogger("project.audit").warning("A message.")


@task()
def prints():
    print("A line.")
