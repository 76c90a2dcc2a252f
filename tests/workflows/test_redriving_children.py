"""A bulk redrive skips the children of a workflow that has ended or moved on."""

from __future__ import annotations

import pytest

from django_pgbus import cancel, workflows
from django_pgbus.models import DeadLetter
from django_pgbus.storage.queues.sweeps import purge_archive
from django_pgbus.tasks import lifecycle
from tests.support.queueing import COMMITTED
from tests.support.sessions import execute
from tests.support.terminal import pgbus
from tests.workflows.families import SCRIPT, children_of, echo, run, start, state_of, tree

pytestmark = [COMMITTED, pytest.mark.usefixtures("script")]


def with_a_dead_child(handler=lambda: None):
    """Return a parent that has called `handler` for its failed child, and the child's id."""

    def body():
        try:
            workflows.gather("all", [(echo, [1])])
        except workflows.ChildFailed:
            handler()

    SCRIPT["broken"] = [1]
    job = start(body)
    run()
    return int(job.id), *children_of(job)


def redrive_all():
    return lifecycle.redrive(DeadLetter.objects.values_list("id", flat=True))


@pytest.mark.parametrize(
    "handler",
    [lambda: None, lambda: workflows.sleep("pause", 3600), lambda: workflows.step("refund", lambda: 1 / 0)],
    ids=["ended", "sleeps", "began a step"],
)
def test_only_its_own_id_redrives_the_child(handler):
    parent, child = with_a_dead_child(handler)
    for _ in range(2):  # The second time, the child has left its batch.
        assert (redrive_all().skipped, state_of(child)) == ({child: parent}, {"dead"})
        assert lifecycle.redrive([child]).ids == [child]
        run()


def test_the_child_is_skipped_while_the_parent_handles_its_failure():
    seen = []
    parent, child = with_a_dead_child(lambda: seen.append(redrive_all().skipped))
    assert seen == [{child: parent}]


@pytest.mark.parametrize("is_cancelled", [False, True])
def test_a_dead_parent_needs_its_children_unless_its_own_parent_has_ended(is_cancelled):
    SCRIPT["broken"] = [1]
    job = start([(tree, [1, 1]), echo.using(queue_name="never")])
    run("children", "default")
    dead = sorted(DeadLetter.objects.values_list("id", flat=True))
    assert len(dead) == 2
    if is_cancelled:
        cancel(job)
    redriven = redrive_all()
    assert (redriven.ids, sorted(redriven.skipped)) == (([], dead) if is_cancelled else (dead, []))


def test_the_parent_is_kept_for_as_long_as_its_dead_child():
    parent, child = with_a_dead_child()
    execute("UPDATE pgbus_archive SET finished_at = finished_at - interval '1000 days'")
    assert (purge_archive(), redrive_all().skipped) == (0, {child: parent})
    lifecycle.discard_dead([child])
    assert purge_archive() == 1


def test_the_command_reports_a_skipped_child():
    _, child = with_a_dead_child()
    assert (pgbus("retry", "--all", "--yes").code, state_of(child)) == (1, {"dead"})
    assert (pgbus("retry", str(child)).code, state_of(child)) == (0, {"ready"})
