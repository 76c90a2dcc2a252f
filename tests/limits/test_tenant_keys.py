"""A key that identifies duplicates belongs to the tenant that its job runs in."""

from __future__ import annotations

import pytest
from asgiref.sync import async_to_sync

from django_pgbus import Batch
from django_pgbus.brokers.config import get_config
from django_pgbus.brokers.inbox import receiving
from django_pgbus.exceptions import BatchError, JobNotUnique
from django_pgbus.models import DeadLetter, Message, UniquenessKey
from django_pgbus.storage.jobs import constraints, operations
from django_pgbus.storage.queues.requirements import UNBOUND_RULES, UNREGISTERED_WORKER
from django_pgbus.tasks import late_binding, redriving
from django_pgbus.tasks.middleware import TenantAware
from django_pgbus.testing import enqueued
from tests.brokers import inbox_tasks as tasks
from tests.support import queueing
from tests.support.transports import MEMORY_TRANSPORT

pytestmark = pytest.mark.django_db

TENANTS = ["acme", "globex", None]


class Tenant(TenantAware):
    name = "tenant"
    selected = None

    def capture(self):
        return self.selected


@pytest.fixture(autouse=True)
def select(settings, monkeypatch):
    settings.PGBUS = {**tasks.inbox_settings({"TRANSPORT": MEMORY_TRANSPORT}), "MIDDLEWARE": [f"{__name__}.Tenant"]}
    return lambda name: monkeypatch.setattr(Tenant, "selected", name)


def receive_twice_per_tenant(task, *args):
    bodies = [tasks.job(task, *args, context={"tenant": name}) for name in TENANTS * 2]
    messages = [tasks.message(str(id), body) for id, body in enumerate(bodies)]
    return receiving.store(get_config().inboxes["default"], messages).totals


@pytest.mark.parametrize("receiver", [None, "acme"])
def test_a_remote_job_holds_the_uniqueness_key_of_its_tenant(select, receiver):
    select(receiver)
    assert receive_twice_per_tenant(tasks.unique, {"id": 1}) == {"accepted": 3, "rejected": 3}
    for name in TENANTS:
        select(name)
        with pytest.raises(JobNotUnique):
            tasks.unique.enqueue({"id": 1})
    select("initech")
    tasks.unique.enqueue({"id": 1})


def test_a_remote_job_is_debounced_within_its_tenant(select):
    receive_twice_per_tenant(tasks.debounced, "a", 1)
    latest = []
    for name in TENANTS:
        select(name)
        latest.append(tasks.debounced.enqueue("a", 2).id)
    assert [job.id for job in enqueued()] == latest


def test_remote_jobs_of_all_tenants_share_a_concurrency_limit():
    assert receive_twice_per_tenant(tasks.limited, "a") == {"accepted": 2, "rejected": 4}


def test_a_dead_letter_gains_a_new_rule_in_its_own_tenant(select):
    ids = []
    for name in TENANTS:
        select(name)
        ids.append(int(tasks.unique.enqueue({"id": 1}).id))
    queueing.dead_letter(*queueing.claim())
    DeadLetter.objects.update(constraints=None)  # as if they had been enqueued before the rule was deployed
    select(None)
    assert redriving.redrive(ids).ids == ids
    assert set(UniquenessKey.objects.values_list("key", flat=True)) == {"acme:inbox-1", "globex:inbox-1", "inbox-1"}


def test_a_claimed_job_gains_a_new_rule_in_its_own_tenant(select):
    select("acme")
    id = int(tasks.unique.enqueue({"id": 1}).id)
    UniquenessKey.objects.all().delete()
    Message.objects.update(constraints=constraints.Constraints(requires=frozenset({UNBOUND_RULES})).text())
    select(None)
    job = queueing.claim_one(worker=UNREGISTERED_WORKER)
    late_binding.store_gained_constraints({job: late_binding.gained_constraints(job, [{"id": 1}], {})})
    assert [rule.key for rule in constraints.read(operations.find(id).constraints).rules] == ["acme:inbox-1"]


def fill(batch):
    with batch:
        tasks.ship.enqueue()


async def afill(batch):
    async with batch:
        await tasks.ship.aenqueue()


@pytest.mark.parametrize("store", [fill, async_to_sync(afill)], ids=["sync", "async"])
def test_a_batch_holds_the_key_of_its_tenant(select, store):
    for name in TENANTS:
        select(name)
        store(Batch(key="import"))
        with pytest.raises(JobNotUnique):
            store(Batch(key="import"))


def test_a_member_cannot_use_the_key_of_its_batch_in_a_tenant(select):
    select("acme")
    fill(batch := Batch(key="inbox-1"))
    for reopened in batch, Batch.get(batch.id):
        with reopened, pytest.raises(BatchError):
            tasks.unique.enqueue({"id": 1})
