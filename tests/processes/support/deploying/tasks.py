"""The code of the release that DEPLOY_RELEASE names, "old" or "new". Each change has one task for each rule."""

import os
import time

from django_pgbus import circuit_breaker, ensures_uniqueness, limits_concurrency, limits_rate, subscribe, task
from tests.processes.support.deploying.table import HANDLER_RULES, RULES
from tests.processes.support.tasks import record, sleep

IS_NEW = os.environ.get("DEPLOY_RELEASE") == "new"
IS_BROKEN = os.environ.get("DEPLOY_ROLE") == "broken"


def row_key(row, number, **more):
    return row


def job_key(row, number, **more):
    return f"{row}-{number}"


DECORATORS = {
    "none": lambda undecorated: undecorated,
    "unique": ensures_uniqueness(key=job_key),
    "limit1": limits_concurrency(to=1, key=row_key),
    "limit4": limits_concurrency(to=4, key=row_key),
    "ordered": limits_concurrency(to=1, key=row_key, ordered=True),
    "rate": limits_rate(to=10, per=1, key=row_key),
    "breaker": circuit_breaker(key=row_key, on=ConnectionError),
}


def work(row, number):
    if IS_BROKEN:
        raise OSError("No space left on device")
    record(row, f"start {number}")
    time.sleep(0.03)  # Jobs that break their limit then overlap.
    record(row, f"end {number}")


@task(max_attempts=1)
def fail():
    raise LookupError("No such contact.")


@task
def succeed():
    pass


@task
def hold():
    record("hold", "start")
    sleep("thread", 0)


def define(name, function, decorate):
    """Do what a decorated `def` of this name would do at the top level of this module."""
    function.__name__ = function.__qualname__ = name
    globals()[name] = decorate(function)


def define_task(prefix, rule, function):
    define(f"{prefix}_{rule}", function, lambda named: DECORATORS[rule](task(named)))


def define_old_code(rule):
    define_task("grown", rule, lambda row, number: work(row, number))
    define_task("removed", rule, lambda row, number: work(row, number))
    define_task("before", rule, lambda row, number: work(row, number))


def define_new_code(rule):
    define_task("added", rule, lambda row, number: work(row, number))
    define_task("grown", rule, lambda row, number, extra=0: work(row, number))
    define_task("after", rule, lambda row, number: work(row, number))
    globals()[f"before_{rule}"] = globals()[f"after_{rule}"]
    if rule in HANDLER_RULES:
        define(f"handler_{rule}", lambda event: work(*event.payload), subscribe(rule, idempotent=rule == "unique"))


for rule in RULES:
    if IS_NEW:
        define_new_code(rule)
    else:
        define_old_code(rule)
