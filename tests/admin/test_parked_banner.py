"""A parked job's banner names its key, the key's holders and the number of jobs ahead."""

from datetime import timedelta

import pytest
from django.urls import reverse
from django.utils.html import strip_tags

from django_pgbus.admin.jobs.banner import MAX_HOLDERS
from tests.support import rows
from tests.support.factories import (
    BatchFactory,
    BlockedExecutionFactory,
    DeadLetterFactory,
    DelayedFactory,
    MessageFactory,
    RunningMessageFactory,
    SlotFactory,
    UniquenessKeyFactory,
)

pytestmark = pytest.mark.django_db
TASK = "shop.tasks.holding"


def url(row):
    return reverse(f"admin:pgbus_{row._meta.model_name}_change", args=[row.pk])


def banner(client, job):
    return " ".join(client.get(url(job)).text.split('class="pgbus-standing">')[1].split("</p>")[0].split())


@pytest.mark.parametrize("make", [RunningMessageFactory, DelayedFactory, DeadLetterFactory])
def test_the_holder_is_linked_with_its_task_and_duration(admin_client, make):
    holder, since = make(task=TASK), rows.now() - timedelta(hours=7, minutes=5)
    SlotFactory(message_id=holder.pk, taken_at=since)
    UniquenessKeyFactory(message_id=holder.pk, key="order", created_at=since)
    for job in (BlockedExecutionFactory(), BlockedExecutionFactory(waits_for="key", key="order")):
        shown = banner(admin_client, job)
        assert url(holder) in shown
        assert TASK in strip_tags(shown)
        assert "7 h" in shown


def test_a_batch_that_holds_the_key_is_linked(admin_client):
    batch = BatchFactory()
    UniquenessKeyFactory(message_id=batch.pk, key="order", strategy="until_finished")
    assert url(batch) in banner(admin_client, BlockedExecutionFactory(waits_for="key", key="order"))


def test_only_due_jobs_that_get_the_key_first_are_ahead(admin_client):
    BlockedExecutionFactory(key="other")
    BlockedExecutionFactory(due_at=rows.now() + timedelta(hours=1))
    _, job, _ = BlockedExecutionFactory.create_batch(3)
    urgent = BlockedExecutionFactory(priority=5)
    assert "2 parked jobs" in banner(admin_client, job)
    assert "No parked job" in banner(admin_client, urgent)


def test_the_key_is_shown_once_and_escaped(admin_client):
    SlotFactory(message_id=MessageFactory().pk, key="<b>{order}")
    page = admin_client.get(url(BlockedExecutionFactory(key="<b>{order}"))).text
    assert page.count("{order}") == page.count("&lt;b&gt;{order}") == 1


def test_only_the_oldest_holders_are_listed(admin_client):
    holders = MessageFactory.create_batch(MAX_HOLDERS + 1)
    for ordinal, holder in enumerate(holders, 1):
        SlotFactory(message_id=holder.pk, ordinal=ordinal, taken_at=rows.now() - timedelta(hours=ordinal))
    shown = banner(admin_client, BlockedExecutionFactory())
    assert [holder for holder in holders if url(holder) in shown] == holders[1:]


@pytest.mark.parametrize(("permission", "named"), [("view_message", False), ("view_semaphore", True)])
def test_the_holders_task_needs_the_permissions_for_the_lock_and_the_job(login, permission, named):
    holder = MessageFactory(task=TASK)
    SlotFactory(message_id=holder.pk)
    shown = banner(login("view_blockedexecution", permission), BlockedExecutionFactory())
    assert (f"Job {holder.pk}" in shown) == named
    assert TASK not in shown
    assert url(holder) not in shown
