"""One task per option. Each takes one argument, so that it can also be a callback or a link."""

from __future__ import annotations

import os
from datetime import timedelta

from django.db import connection

from django_pgbus import (
    GiveUp,
    Snooze,
    circuit_breaker,
    debounce,
    ensures_uniqueness,
    failed_job,
    limits_concurrency,
    limits_rate,
    task,
    workflows,
)
from tests.storage.jobs import orders

SECRET = "s3cr3t-value"
# What the parent's gather() runs, and how deep in atomic() blocks each run of a task was.
children: list = []
depths: list[int] = []
failures: list[int] = []  # the jobs for which `note_failure` has run


# With a literal key, the system checks would report these tasks' different limits in every other test.
KEY = "key"


def key(value):
    return KEY


def run(value):
    if orders.ADDRESS in os.environ:
        orders.obey(value)
    depths.append(len(connection.atomic_blocks))
    return value


@task
def plain(value):
    return run(value)


@task(max_attempts=3, timeout=70, expires=700, no_retry_on=KeyError, backoff=lambda error, result: 7)
def declared(value):
    return run(value)


@task(transactional=True)
def transactional(value):
    return run(value)


@task(pool="process", keep_log="always")
def in_child(value):
    return run(value)


@task(readable=("page_token",))
def readable(value, page_token=None):
    return run(value)


@task(sensitive=("value",))
def sensitive(value):
    return run(value)


@ensures_uniqueness(key=key, on_conflict="discard")
@task
def unique(value):
    return run(value)


@ensures_uniqueness(key=key, strategy="while_executing")
@task
def alone(value):
    return run(value)


@limits_concurrency(to=1, key=key, ordered=True)
@task
def ordered(value):
    return run(value)


@limits_concurrency(to=1, key=key)
@task
def limited(value):
    return run(value)


@limits_concurrency(to=1, key=key, on_conflict="raise")
@task
def limited_or_error(value):
    return run(value)


@limits_rate(to=1000, per=1, burst=1000, key=key)
@task
def paced(value):
    return run(value)


@circuit_breaker(on=ConnectionError, key=key)
@task
def guarded(value):
    return run(value)


@debounce(wait=600, key=key)
@task
def debounced(value):
    return run(value)


@task(queue_name="before")
def note_failure(value):
    failures.append(int(failed_job().id))


@task(on_failure=note_failure)
def followed(value):
    return run(value)


@task(queue_name="before")
def previous(value):
    return value


@task(queue_name="before")
def parent():
    workflows.gather("children", children)


@task(queue_name="before")
def compensated():
    workflows.on_cancel("undo", children[0])
    raise Snooze(600)


@task(sensitive=("token",))
def parent_with_secret(token):
    workflows.gather("children", [(fails, [7, f"Bearer {token}"]), (fails, [8, "public"])])


@task
def fails(order, header):
    raise GiveUp(f"{header} was refused")


@task(takes_context=True)
def tells_its_task(context):
    return [context.task_result.task.queue_name, context.task_result.task.priority]


@task(queue_name="before")
def parent_of(option):
    workflows.gather("children", [(OPTIONS[option], [SECRET])])


@task(queue_name="before")
def compensated_by(option):
    workflows.on_cancel("undo", (OPTIONS[option], [SECRET]))
    raise Snooze(600)


OPTIONS = {
    "plain": plain,
    "using": plain.using(queue_name="other", priority=7, max_attempts=2, timeout=60, expires=600),
    "run_after": plain.using(run_after=timedelta(minutes=10)),
    "declared": declared,
    "transactional": transactional,
    "in_child": in_child,
    "sensitive": sensitive,
    "readable": readable,
    "unique": unique,
    "alone": alone,
    "limited": limited,
    "limited_or_error": limited_or_error,
    "paced": paced,
    "guarded": guarded,
    "debounced": debounced,
    "ordered": ordered,
    "followed": followed,
}
