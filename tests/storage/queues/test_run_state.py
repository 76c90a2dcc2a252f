"""Each field about a run declares how it crosses between a worker process and its child."""

from __future__ import annotations

import pickle
import weakref
from dataclasses import field

import pytest

from django_pgbus.runtime.joblogs import capturing
from django_pgbus.storage.queues import run_state
from django_pgbus.storage.queues.run_state import RunState
from django_pgbus.worker.pools import child
from tests.support.factories import DeliveryFactory


class Example(RunState):
    given: int = field(default=0, metadata=run_state.WITH_JOB)
    down: int = field(default=0, metadata=run_state.TO_CHILD)
    up: int = field(default=0, metadata=run_state.TO_WORKER)
    last: int = field(default=0, metadata=run_state.WITH_OUTCOME)
    local: int = field(default=0, metadata=run_state.LOCAL)


def sent(message):
    return pickle.loads(pickle.dumps(message))


def in_child(job):
    return child.accept(sent(child.assignment_of(job)))


def test_a_field_without_a_direction_is_an_error():
    with pytest.raises(TypeError, match=r"Forgetful\.count"):

        class Forgetful(RunState):
            count: int = 0


def test_a_child_gets_the_fields_that_are_meant_for_it():
    job = DeliveryFactory()
    Example.of(job).given = 1
    copy = in_child(job)
    Example(2, 2, 2, 2, 2).attach_to(job)
    child.update(copy, sent(child.fields_for_child(job)))
    assert Example.of(copy) == Example(given=1, down=2)


def test_the_worker_gets_the_fields_that_are_meant_for_it():
    job = DeliveryFactory()
    copy = in_child(job)
    originals = child.replaceable_fields(copy)
    Example(2, 2, 2, 2, 2).attach_to(copy)
    child.update(job, sent(child.fields_for_worker(copy)))
    assert Example.of(job) == Example(up=2)
    child.update(job, sent(child.fields_with_outcome(copy, originals)))
    assert Example.of(job) == Example(up=2, last=2)


def test_a_child_does_not_clear_a_flag_that_it_has_not_seen_yet():
    job = DeliveryFactory()
    copy = in_child(job)
    job.discard = True
    child.update(job, sent(child.fields_for_worker(copy)))
    child.update(copy, sent(child.fields_for_child(job)))
    assert (job.discard, copy.discard) == (True, True)


def test_a_payload_comes_back_only_if_it_was_replaced():
    job = DeliveryFactory()
    originals = child.replaceable_fields(job)
    assert "payload" not in child.fields_with_outcome(job, originals)[type(job)]
    job.payload = "new"
    assert child.fields_with_outcome(job, originals)[type(job)]["payload"] == "new"


def test_state_is_freed_with_its_job():
    job = DeliveryFactory()
    state = weakref.ref(Example.of(job))
    assert state() is not None
    del job
    assert state() is None


def test_freeing_a_job_runs_no_code_that_could_swallow_another_jobs_timeout():
    job = DeliveryFactory()
    Example.of(job).local = 1
    capturing.buffer_of(job)
    assert weakref.getweakrefs(job) == []
