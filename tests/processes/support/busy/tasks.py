"""C calls that hold the GIL, and the work that runs beside them."""

import ctypes
import time

from asgiref.sync import sync_to_async

from django_pgbus import limits_concurrency, task
from tests.processes.support.tasks import at_once, record, value_of


def hold_the_gil(seconds):
    ctypes.PyDLL(None).sleep(seconds)


def wait_for_the_solver(name):
    record(name, "began")
    while not value_of("solver", "ended"):
        time.sleep(0.05)
    record(name, "ended")


@limits_concurrency(to=1, key=lambda seconds: "solver", duration=1)
@task(backoff=at_once)
def solver(seconds):
    record("solver", "began")
    hold_the_gil(seconds)
    record("solver", "ended")


@task(backoff=at_once)
def bystander():
    wait_for_the_solver("bystander")


@task(timeout=2, max_attempts=1)
def hasty_bystander():
    record("hasty", "began")
    while True:
        time.sleep(0.05)


@task(timeout=0.5, max_attempts=1)
def runaway():
    hold_the_gil(600)


@task(timeout=0.5, max_attempts=1)
async def async_runaway():
    await sync_to_async(hold_the_gil)(600)
