"""Celery's settings can turn the prefetching of its tasks off."""

from __future__ import annotations

import pytest
from django.db import transaction

from tests.contrib.celery import run_tasks as tasks
from tests.processes.support.harness import runs, until, until_equal, value

pytestmark = [pytest.mark.django_db(transaction=True), pytest.mark.processes]

ONE = {"CELERY_WORKER_PREFETCH_MULTIPLIER": 1}


def claimed():
    return value("SELECT count(*) FROM pgbus_messages WHERE delivery > 0")


@pytest.mark.parametrize(
    ("conf", "is_prefetched"),
    [
        (ONE, False),
        (ONE | {"CELERY_WORKER_POOL": "threads"}, False),
        pytest.param({"CELERY_WORKER_PREFETCH_MULTIPLIER": "1"}, False, marks=pytest.mark.release),
        pytest.param({"CELERY_WORKER_DISABLE_PREFETCH": True}, False, marks=pytest.mark.release),
        pytest.param({"CELERY_WORKER_PREFETCH_MULTIPLIER": 2}, True, marks=pytest.mark.release),
        pytest.param({"CELERY_WORKER_POOL": "threads"}, True, marks=pytest.mark.release),
    ],
)
def test_a_task_waits_in_its_queue_if_prefetching_is_off(celery_worker, holding, conf, is_prefetched):
    imports = {"CELERY_IMPORTS": [tasks.__name__, "tests.contrib.celery.patient_buffer"]}
    celery_worker("--threads=2", settings=imports | conf).ready()
    tasks.holds.delay("first")
    until_equal(lambda: value("SELECT count(*) FROM pgbus_messages"), 0)

    with holding("slow"):
        with transaction.atomic():  # One claim sees all five.
            for _ in range(5):
                tasks.holds.delay("slow")
        until(lambda: runs("slow", "began") == 2)
        if is_prefetched:
            until_equal(claimed, 5)
        else:
            assert claimed() == 2
    until_equal(lambda: runs("slow", "began"), 5)
