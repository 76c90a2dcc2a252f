"""Run a selection again that holds workflows with their children, chains or batches."""

from __future__ import annotations

import html
import json
import re
from collections import defaultdict

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext

from django_pgbus import Batch, GiveUp, ensures_uniqueness, publish, subscribe, task, workflows
from django_pgbus.admin.jobs import selection
from django_pgbus.events import subscriptions
from django_pgbus.events.handlers import handlers
from django_pgbus.management.cli import changes
from django_pgbus.models import Archived
from django_pgbus.operations.actions import jobs as actions
from django_pgbus.operations.actions import rerun
from django_pgbus.testing import deliver_published, run_enqueued
from tests.support.terminal import document, pgbus

pytestmark = pytest.mark.django_db

LIST = "/admin/pgbus/message/?state=finished"
printed = []


@task
def label(parcel):
    printed.append(parcel)


@task
def ship(parcels):
    workflows.gather("labels", [(label, [parcel]) for parcel in parcels])


@task
def ship_and_fail(parcels):
    workflows.gather("labels", [(label, [parcel]) for parcel in parcels])
    raise GiveUp("The van is full.")


@task
def dispatch(parcels, fails=False):
    try:
        workflows.gather("vans", [(ship_and_fail if fails else ship, [parcels])])
    except workflows.ChildFailed:
        return


@ensures_uniqueness(key=lambda parcels: "depot")
@task
def ship_alone(parcels):
    workflows.gather("labels", [(label, [parcel]) for parcel in parcels])


@task
def ship_in_turn(parcels):
    workflows.gather("labels", [(label, parcels[:1])])
    if parcels[1:]:
        workflows.restart(parcels[1:])


@task
def report(batch):
    printed.append(0)


@pytest.fixture(params=[2, 500], ids=["small batches", "one batch"])
def batch_size(request, monkeypatch):
    monkeypatch.setattr(actions.base, "JOBS_PER_READ", request.param)
    monkeypatch.setattr(changes, "JOBS_PER_TRANSACTION", request.param)
    monkeypatch.setattr(selection, "JOBS_PER_TRANSACTION", request.param)


@pytest.fixture(params=["command line", "admin filter", "admin ticks"])
def rerun_all(request, admin_client, batch_size):
    """Return a function that runs all finished jobs again."""

    def in_admin(fields):
        page = admin_client.post(LIST, {"action": "rerun", **fields})
        while page.status_code == 200 and not getattr(page.context.get("progress"), "over", False):
            hidden = defaultdict(list)
            for name, value in re.findall(r'type="hidden" name="([^"]+)" value="([^"]*)"', page.text):
                hidden[name].append(html.unescape(value))
            page = admin_client.post(LIST, hidden)

    return {
        "command line": lambda: pgbus("rerun", "--since", "1h", "--yes"),
        "admin filter": lambda: in_admin({"select_across": "1"}),
        "admin ticks": lambda: in_admin({"_selected_action": ids_of()}),
    }[request.param]


def ids_of(*tasks):
    jobs = Archived.objects.filter(task__in=[task.module_path for task in tasks]) if tasks else Archived.objects
    return [str(id) for id in jobs.order_by("id").values_list("id", flat=True)]


def run_jobs():
    """Run the enqueued jobs, and return the parcels whose labels they have printed."""
    printed.clear()
    run_enqueued(raise_failures=False)
    return sorted(printed)


@pytest.mark.parametrize("workflow", [ship, dispatch])
def test_each_child_runs_once(rerun_all, workflow):
    workflow.enqueue([1, 2, 3])
    label.enqueue(4)
    run_jobs()
    for _ in range(2):  # The second selection also holds the first rerun and its children.
        rerun_all()
        assert run_jobs() == [1, 2, 3, 4]


def test_an_earlier_rerun_of_a_child_is_left_out_too(rerun_all):
    dispatch.enqueue([1, 2])
    run_jobs()
    pgbus("rerun", *ids_of(ship))
    run_jobs()
    rerun_all()
    assert run_jobs() == [1, 2]


def test_a_child_of_a_dead_letter_is_left_out_for_its_grandparent(rerun_all):
    dispatch.enqueue([1, 2], fails=True)
    run_jobs()
    rerun_all()
    assert run_jobs() == [1, 2]


def test_the_children_of_a_refused_workflow_run(rerun_all):
    ship_alone.enqueue([1, 2, 3])
    run_jobs()
    ship_alone.enqueue([])  # It holds the key.
    rerun_all()
    assert run_jobs() == [1, 2, 3]


def test_the_children_of_a_restarted_workflow_run(rerun_all):
    ship_in_turn.enqueue([1, 2])
    run_jobs()
    rerun_all()
    assert run_jobs() == [1, 2]


def test_the_children_of_a_link_run(rerun_all):
    workflows.chain((ship, [[1, 2]]), report).enqueue()
    run_jobs()
    rerun_all()
    assert run_jobs() == [1, 2]


def test_the_command_warns_of_a_batch_even_without_a_question():
    with Batch():
        label.enqueue(1)
    run_jobs()
    assert str(rerun.BATCH_MEMBERS) in " ".join(pgbus("rerun", "--since", "1h", "--yes").err.split())


def test_members_and_callbacks_of_a_batch_run_once(rerun_all):
    with Batch(on_finish=report):
        label.enqueue(1)
        label.enqueue(2)
    assert run_jobs() == [0, 1, 2]
    assert str(rerun.BATCH_MEMBERS) in " ".join(pgbus("rerun", "--since", "1h", "--dry-run").err.split())
    rerun_all()
    assert run_jobs() == [0, 1, 2]


@task
def label_in_batch():
    with Batch(on_finish=report):
        label.enqueue(1)
        label.enqueue(2)


@task
async def alabel_in_batch():
    async with Batch(on_finish=report):
        await label.aenqueue(1)
        await label.aenqueue(2)


@task
def label_in_step():
    workflows.step("labels", label_in_batch.call)


@task
def label_through_a_member():
    with Batch():
        label_in_batch.enqueue()


@subscribe("parcels.packed", idempotent=True)
def label_on_event(event):
    label_in_batch.call()


def publish_packed():
    subscriptions.declare([handlers[f"{__name__}.label_on_event"]])
    publish("parcels.packed")


CREATORS = {
    "task": lambda: label_in_batch.enqueue(),
    "coroutine": lambda: alabel_in_batch.enqueue(),
    "step": lambda: label_in_step.enqueue(),
    "member": lambda: label_through_a_member.enqueue(),
    "handler": publish_packed,
}


@pytest.mark.parametrize("creator", CREATORS)
def test_a_batch_runs_once_when_its_creator_runs_again_too(creator, rerun_all):
    CREATORS[creator]()
    for _ in range(2):  # The second selection also has the first rerun and its batch.
        deliver_published()
        assert run_jobs() == [0, 1, 2]
        rerun_all()
    deliver_published()
    assert run_jobs() == [0, 1, 2]


def test_members_run_again_without_their_creator():
    label_in_batch.enqueue()
    run_jobs()
    document("rerun", *ids_of(label), "--yes")
    assert run_jobs() == [1, 2]


@pytest.mark.parametrize("tasks", [(label,), (dispatch, label)], ids=["no ancestor", "only the grandparent"])
def test_a_part_of_a_family_runs_each_child_once(tasks):
    dispatch.enqueue([1, 2])
    run_jobs()
    document("rerun", *ids_of(*tasks), "--yes")
    assert run_jobs() == [1, 2]


@pytest.mark.usefixtures("batch_size")
def test_the_command_says_what_it_leaves_out_and_succeeds():
    ship.enqueue([1, 2, 3])
    run_jobs()
    Archived.objects.filter(id=ids_of(label)[0]).update(payload=json.dumps({"args": [], "kwargs": {"removed": 1}}))
    for option in ("--dry-run", "--yes"):
        result = document("rerun", "--since", "1h", option)
        assert result["matched"] == 1
        assert result["left_out"] == [{"reason": str(rerun.CREATED_AGAIN), "count": 3}]


def test_the_confirmation_says_what_it_leaves_out_with_constant_queries(admin_client):
    counts = []
    for number in (1, 1, 4):  # The first request fills caches.
        for _ in range(number):
            ship.enqueue([1, 2])
        run_jobs()
        with CaptureQueriesContext(connection) as queries:
            page = admin_client.post(LIST, {"action": "rerun", "select_across": "1"})
        counts.append(len(queries))
    assert [page.context["aside"]] == actions.left_out({str(rerun.CREATED_AGAIN): 12})
    assert not page.context["notes"]
    assert counts[2] <= counts[1]
