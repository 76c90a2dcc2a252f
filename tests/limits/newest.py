"""The declarations under which the newest call wins, and helpers that drive their jobs as a worker does."""

from collections import Counter

import pytest

from django_pgbus import (
    circuit_breaker,
    debounce,
    ensures_uniqueness,
    limits_concurrency,
    limits_rate,
    task,
    workflows,
)
from django_pgbus.models import Archived, Delayed
from django_pgbus.storage.jobs import recover
from django_pgbus.storage.jobs.claim import pick_up
from django_pgbus.storage.queues.requirements import UNREGISTERED_WORKER
from django_pgbus.testing import run_enqueued
from django_pgbus.testing.claiming import claim_next
from django_pgbus.worker.config import QueueGroupSpec
from tests.support import queueing

keeps_last = ensures_uniqueness(key=lambda key: f"index-{key}", strategy="while_executing", on_conflict="keep_last")
debounces = debounce(key=lambda key: key, wait=500, at_most=1200)


@task
def afterwards(key, value=None): ...


@keeps_last
@task(on_failure=afterwards)
def kept(key, value=None):
    return value


@keeps_last
@limits_concurrency(to=1, key="search")
@task
def kept_in_a_slot(key, value=None):
    return value


@keeps_last
@limits_concurrency(to=3, key="api", on_retry="release")
@task
def kept_releasing(key, value=None):
    return value


@keeps_last
@limits_rate(to=1000, per=1, burst=100)
@task
def kept_and_paced(key, value=None):
    return value


@keeps_last
@circuit_breaker(key="service", on=ConnectionError)
@task
async def kept_behind_a_breaker(key, value=None):
    return value


@debounces
@task(on_failure=afterwards)
def debounced(key, value=None):
    return value


@debounces
@limits_concurrency(to=1, key="search")
@task
def debounced_in_a_slot(key, value=None):
    return value


@debounces
@keeps_last
@task(transactional=True)
def debounced_and_kept(key, value=None):
    return value


steps = []


def publish(key, value):
    workflows.step("build", lambda: steps.append(f"built {value}"))
    workflows.sleep("settle", 60)
    if value == "parent":
        workflows.gather("child", [(kept_workflow, [key, "child"])])
    workflows.step("announce", lambda: steps.append(f"announced {value}"))


@keeps_last
@task
def kept_workflow(key, value):
    publish(key, value)


@debounces
@task
def debounced_workflow(key, value):
    publish(key, value)


def _each(*tasks):
    return pytest.mark.parametrize("declared", tasks, ids=lambda one: one.name)


both_rules = _each(kept, debounced)
twins = _each(
    kept,
    kept_in_a_slot,
    kept_releasing,
    kept_and_paced,
    kept_behind_a_breaker,
    debounced,
    debounced_in_a_slot,
    debounced_and_kept,
)


def call(declared, value=None, key="a"):
    """Enqueue a job, end its debounce wait if it has one, and return its id."""
    id = int(declared.enqueue(key, value).id)
    if Delayed.objects.filter(id=id, reason="debounced").exists():
        queueing.make_due(id)
        recover.move_due(["default"])
    return id


def claim(**more):
    return queueing.claim(worker=UNREGISTERED_WORKER, **more)


def claim_and_pick_up(**more):
    return pick_up(claim(**more))


def start(declared, value=None, key="a"):
    """Enqueue a job and start it. It may first have to get a slot or a token."""
    id = call(declared, value, key)
    (running,) = start_next() or start_next()
    assert running.id == id
    return running


def start_next():
    """Claim the next job as the test helpers do, and return the jobs that may start."""
    delivery = claim_next(
        QueueGroupSpec(queues=("*",), threads=1), UNREGISTERED_WORKER, Counter(), include_delayed=False
    )
    return pick_up([delivery]).taken if delivery else []


def values(**options):
    """Run the jobs, and return the values with which they were called."""
    return [result.args[1] for result in run_enqueued(**options)]


def replaced_ids():
    return sorted(Archived.objects.filter(note__startswith="Replaced").values_list("id", flat=True))
