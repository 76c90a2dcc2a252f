"""Messages, event ids, schedules and key functions stay in their tenant."""

from __future__ import annotations

import asyncio
from uuid import uuid4

import pytest

import django_pgbus
from django_pgbus import debounce, ensures_uniqueness, limits_concurrency, schedule, task, workflows
from django_pgbus.brokers.config import get_config
from django_pgbus.brokers.inbox import receiving
from django_pgbus.events import sql as event_sql
from django_pgbus.exceptions import InvalidSchedule
from django_pgbus.models import DeadLetter, Message, ProcessedEvent, StoredStep, WorkflowMessage
from django_pgbus.operations.actions.workflows import SEND
from django_pgbus.storage.jobs import constraints, operations
from django_pgbus.tasks import redriving
from django_pgbus.workflows import waking
from tests.brokers import inbox_tasks
from tests.events.sample_handlers import ONCE, claim_event, pick_up, picked_up, publish_once
from tests.support import queueing
from tests.support.factories import BlockedExecutionFactory
from tests.support.mutations import fails_if, without
from tests.support.queueing import state
from tests.support.tenants import MIDDLEWARE, selected, tenant
from tests.support.transports import MEMORY_TRANSPORT
from tests.workflows.waiting import dying_after_commit, receives, result, run_next, sleeper, unread

pytestmark = queueing.COMMITTED

keyed_in = []


@pytest.fixture(autouse=True)
def with_tenants(settings):
    inbox = inbox_tasks.inbox_settings({"TRANSPORT": MEMORY_TRANSPORT}, TASKS=[limited.module_path, merged.module_path])
    settings.PGBUS = {**inbox, "MIDDLEWARE": MIDDLEWARE}
    keyed_in.clear()


def key(*args):
    keyed_in.append(selected.get())
    return "k"


@limits_concurrency(to=5, key=key)
@task
def limited(*args): ...


@debounce(wait=60, key=key)
@task
def merged(): ...


@ensures_uniqueness(key=key)
@task
def unique(): ...


@task
async def coroutine(): ...


@task
async def receives_concurrently():
    value, _ = await asyncio.gather(workflows.areceive("it", key="k"), workflows.areceive("other", key="other"))
    return value


@task
def receives_for(name):
    with tenant(name):
        return workflows.receive("it", key="k")


def waits_in(name, workflow=receives):
    with tenant(name):
        return sleeper(workflow)


def send_from(name, **options):
    with tenant(name):
        return workflows.send("k", name, **options)


def drain():
    while Message.objects.exists():
        assert run_next() is None


@pytest.mark.parametrize("workflow", [receives, receives_concurrently], ids=["sync", "concurrent"])
def test_a_message_wakes_only_its_tenant(workflow, monkeypatch):
    monkeypatch.setattr(waking, "SPARE_WAITS", 0)
    ids = [waits_in(name, workflow) for name in ("acme", None, "globex")]
    send_from("globex")
    assert [state(id) for id in ids] == ["delayed", "delayed", "ready"]
    with tenant("globex"):
        workflows.send("other")
    drain()
    assert result(ids[2]) == "globex"


@pytest.mark.parametrize("workflow", [receives, receives_concurrently], ids=["sync", "concurrent"])
def test_an_unread_message_leaves_other_tenants_asleep(workflow):
    send_from("globex")
    id = waits_in("acme", workflow)
    waking.wake_missed()
    assert (state(id), WorkflowMessage.objects.get().checked) == ("delayed", True)


def test_the_sweep_wakes_the_tenant_of_a_sender_that_died():
    acme, globex = waits_in("acme"), waits_in("globex")
    waking.wake_missed()
    with dying_after_commit():
        send_from("globex")
    waking.wake_missed()
    assert (state(acme), state(globex)) == ("delayed", "ready")


def test_a_public_message_reaches_any_tenant():
    id = waits_in("acme")
    send_from(None)
    drain()
    assert (result(id), unread()) == (None, [])


def test_a_public_job_receives_for_the_tenant_that_it_selects():
    id = sleeper(receives_for, "acme")
    send_from("globex")
    send_from("acme")
    drain()
    assert result(id) == "acme"


def test_a_wait_stored_without_a_tenant_gets_only_the_message_of_its_tenant():
    acme, globex = waits_in("acme"), waits_in("globex")
    StoredStep.objects.update(tenant=None)
    send_from("globex")
    drain()
    assert (state(acme), result(globex)) == ("delayed", "globex")


@pytest.mark.parametrize("is_noted", [True, False])
def test_an_operator_sends_in_the_tenant_of_the_job(is_noted):
    acme, globex = waits_in("acme"), waits_in("globex")
    if not is_noted:
        StoredStep.objects.update(tenant=None)
    SEND.carry_out(SEND.find({"job": globex, "step": 1}), {"value": 7}, lambda *args: None)
    drain()
    assert (state(acme), result(globex)) == ("delayed", 7)


def test_each_tenant_has_its_own_message_ids():
    assert [send_from(name, id=1) for name in (None, "acme", "globex") * 2] == [True] * 3 + [False] * 3


def is_handled_in(name, event):
    with tenant(name):
        publish_once(event)
    return bool(queueing.complete(*taken)) if (taken := pick_up(claim_event()).taken) else False


def test_each_tenant_has_its_own_event_ids():
    event = uuid4()
    assert [is_handled_in(name, event) for name in (None, "acme", "globex") * 2] == [True] * 3 + [False] * 3


def test_a_tenants_claim_is_kept_while_a_duplicate_waits():
    event = uuid4()
    assert is_handled_in("acme", event)
    with tenant("acme"):
        publish_once(event)
    assert not event_sql.PURGE_CLAIMS.rows(age="0 seconds", after=0, limit=10, renamed=[])


@fails_if(without("PURGE_CLAIMS", ("pgbus_blocked_executions", "(SELECT NULL::uuid AS event_id)")))
def test_a_tenants_claim_is_kept_while_a_duplicate_is_parked():
    def claims_after_purge():
        event_sql.PURGE_CLAIMS.rows(age="0 seconds", after=0, limit=10, renamed=[])
        return list(ProcessedEvent.objects.values_list("event_id", "handler"))

    event = uuid4()
    assert is_handled_in("acme", event)
    assert is_handled_in("acme", uuid4())
    duplicate = BlockedExecutionFactory(waits_for="feature", event_id=event, task=ONCE)
    assert claims_after_purge() == [(event, f"{ONCE}@acme")]
    duplicate.delete()
    assert claims_after_purge() == []


def test_ids_that_were_stored_without_a_tenant_still_match(settings):
    configured, settings.PGBUS = settings.PGBUS, {}
    assert workflows.send("k", id=1)
    queueing.complete(picked_up(event := uuid4()))
    settings.PGBUS = configured
    assert not send_from("acme", id=1)
    assert not is_handled_in("acme", event)


def test_a_tenant_cannot_change_the_schedule_of_another():
    with tenant("acme"):
        schedule("report", coroutine, every=60)
        schedule("report", coroutine, every=120)
    with tenant("globex"):
        with pytest.raises(InvalidSchedule):
            schedule("report", coroutine, every=180)
        for name in ("unschedule", "pause_schedule", "resume_schedule", "run_schedule"):
            with pytest.raises(InvalidSchedule):
                getattr(django_pgbus, name)("report")
    assert django_pgbus.unschedule("report")


def test_a_scheduled_job_has_public_keys_whoever_starts_it():
    schedule("report", unique, every=60)
    with tenant("acme"):
        id = int(django_pgbus.run_schedule("report").id)
    assert ([rule.key for rule in constraints.read(operations.find(id).constraints).rules], keyed_in) == (["k"], [None])


def test_the_link_after_a_coroutine_is_keyed_in_its_tenant():
    with tenant("acme"):
        workflows.chain(coroutine, limited).enqueue()
    drain()
    assert keyed_in == ["acme"]


@pytest.mark.parametrize("received", [limited, merged], ids=["limit", "debounce"])
def test_a_remote_job_is_keyed_in_its_tenant(received):
    names = ["acme", "globex"]
    messages = [inbox_tasks.message(name, inbox_tasks.job(received, context={"tenant": name})) for name in names]
    receiving.store(get_config().inboxes["default"], messages)
    assert keyed_in == names


def test_a_backlog_is_keyed_in_its_tenant():
    with tenant("acme"):
        receives.enqueue()
    Message.objects.update(task=limited.module_path)  # as if the rule had been deployed later
    run_next()
    assert keyed_in == ["acme"]


@pytest.mark.parametrize(("name", "caller"), [("acme", None), (None, "globex")])
def test_a_dead_letter_is_keyed_in_its_tenant(name, caller):
    with tenant(name):
        id = int(receives.enqueue().id)
    queueing.dead_letter(*queueing.claim())
    DeadLetter.objects.update(task=limited.module_path)
    with tenant(caller):
        redriving.redrive([id])
        assert (keyed_in, selected.get()) == ([name], caller)
