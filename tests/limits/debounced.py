"""Debounced tasks, and a way to let time pass for their jobs."""

from datetime import timedelta

from django_pgbus import debounce, ensures_uniqueness, limits_concurrency, limits_rate, report_progress, task
from tests.support.sessions import execute


def _key(key, value=None):
    return key


@debounce(key=_key, wait=500, at_most=timedelta(seconds=1200))
@task
def reindex(key, value=None):
    return value


@task
@debounce(key=_key, wait=timedelta(seconds=500))
def uncapped(key, value=None):
    return value


@debounce(key=_key, wait=500)
@limits_concurrency(to=1, key=_key)
@task
def limited(key, value=None):
    return value


@ensures_uniqueness(key=_key, strategy="while_executing")
@debounce(key=_key, wait=500)
@task
def exclusive(key, value=None):
    return value


@debounce(key=_key, wait=500)
@task(sensitive=("key",))
def secret(key, value=None): ...


@debounce(key=_key, wait=500)
@limits_rate(to=1, per=3600)
@task
def hourly(key, value=None):
    return value


@debounce(key=_key, wait=0.05)
@task
def quick(key, value=None):
    return value


@task
def afterwards(key, value=None): ...


@debounce(key=_key, wait=500)
@task(on_failure=afterwards)
def reporting(key, value=None):
    report_progress(value, 10)
    return value


def let_pass(seconds):
    """Move the delayed jobs into the past, as if this many seconds had passed."""
    execute(
        "UPDATE pgbus_delayed SET due_at = due_at - %s::interval, enqueued_at = enqueued_at - %s::interval",
        [timedelta(seconds=seconds)] * 2,
    )
