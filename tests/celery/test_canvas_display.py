"""What operators see of a canvas as a whole, and of a Celery job's result."""

from __future__ import annotations

import pytest
from celery import chord, group

from django_pgbus.queues.models import Archived
from django_pgbus.reporting import external
from django_pgbus.reporting.job import read_job
from django_pgbus.testing import enqueued, run_enqueued
from tests.celery.tasks import add, echo

pytestmark = pytest.mark.django_db

SHAPES = {
    "chain": lambda s: s() | s().set(countdown=60) | s(),
    "group": lambda s: group(s(), s()),
    "chord": lambda s: chord([s(), s()], s()),
    "ends in a group": lambda s: s() | s() | group(s(), s()),
    "group of chains": lambda s: group(s() | s(), s() | s()),
    "two chords": lambda s: s() | group(s() | s(), s()) | s() | group(s(), s()) | s() | s(),
    "chain as a body": lambda s: chord([s(), s()], s() | s()),
}


@pytest.mark.sampled
@pytest.mark.parametrize("shape", SHAPES)
def test_the_id_of_a_canvas_and_each_member_find_all_its_jobs(shape):
    add.delay(1, 2)
    id = SHAPES[shape](echo.si).delay().id
    run_enqueued(include_delayed=True)
    single, *members = Archived.objects.order_by("id").values_list("id", flat=True)
    assert external.canvas_jobs(id) == members[::-1]
    assert [read_job(one).canvas for one in members] == [members] * len(members)
    assert read_job(single).canvas == []


@pytest.mark.parametrize("serializer", ["json", "pickle"])
def test_a_member_is_registered_by_the_statement_that_sends_it(serializer, django_assert_num_queries):
    add.delay(1, 2)
    with django_assert_num_queries(1):
        id = (echo.si().set(serializer=serializer) | echo.si()).delay().id
    assert external.canvas_jobs(id) == [int(enqueued()[-1].id)]
