"""A consumer of Celery jobs, and the start marks that it writes."""

from __future__ import annotations

import pytest

from django_pgbus.storage.queues import start_marks
from tests.contrib.celery import run_tasks as tasks
from tests.contrib.celery.tasks import add


@pytest.fixture
def w(pools, celery_app):
    celery_app.finalize()
    w = pools(children=4, queue="celery", process_tasks=[add.name, tasks.holds_late.name])
    w.child.ready_children = 4
    return w


def flags(w):
    w.settle()
    return [(start_marks.is_checked(job), start_marks.is_marked(job)) for job in w.child.buffer]
