"""
A payload needs its permission on every page.

The pages are read from the URL patterns, so a new page is covered automatically.
"""

from __future__ import annotations

import json

import pytest
from django.contrib.auth.models import Permission

from django_pgbus.models import ConsumerGroup, EntryException
from tests.admin import consumers
from tests.support.rows import HANDLER
from tests.support.scale.pages import Examples, every_page
from tests.support.scale.seed import analyze, seed
from tests.support.sessions import execute

pytestmark = [pytest.mark.django_db, pytest.mark.timeout(300), pytest.mark.usefixtures("unlogged_refusals")]

MARK = "marked-payload"
CALL = json.dumps({"args": [MARK], "kwargs": {}})
EVENT = json.dumps({"payload": {"note": MARK}, "headers": {}})
JOB_TABLES = {
    "view_message": "pgbus_messages",
    "view_delayed": "pgbus_delayed",
    "view_blockedexecution": "pgbus_blocked_executions",
    "view_deadletter": "pgbus_dead_letters",
    "view_archived": "pgbus_archive",
}


@pytest.fixture(scope="module", autouse=True)
def _reset_estimates(django_db_setup, django_db_blocker):
    yield
    with django_db_blocker.unblock():
        analyze()  # Estimates outlive what is rolled back.


def mark_entries():
    """Mark the stream's entries and their dead letters, and return the pages of all failed and waiting ones."""
    stream = Examples().stream
    ConsumerGroup.objects.filter(stream=stream, name="done").delete()  # A group without code hides every payload.
    for name in ("totals", "mail"):
        ConsumerGroup.objects.filter(stream=stream, name=name).update(handler=f"{consumers.__name__}.{name}")
    execute(f"UPDATE pgbus_stream_{stream.pk} SET payload = %s::json", [json.dumps(MARK)])
    execute("UPDATE pgbus_stream_exceptions SET payload = %s::json WHERE payload IS NOT NULL", [json.dumps(MARK)])
    entries = EntryException.objects.filter(group__stream=stream)
    return [f"/admin/pgbus/streamlog/{stream.pk}/entry/{entry.pk}/" for entry in entries]


def mark_jobs(table):
    execute(f"UPDATE {table} SET task = 'tests.storage.jobs.noop', payload = %s WHERE event_id IS NULL", [CALL])


def mark_events():
    for table in JOB_TABLES.values():
        execute(f"UPDATE {table} SET task = %s, payload = %s WHERE event_id IS NOT NULL", [HANDLER, EVENT])


def shows_mark(client, address):
    response = client.get(address, follow=True)
    return MARK.encode() in response.getvalue()


def assert_needs(permissions, admin_client, login, more_addresses=()):
    addresses = [*more_addresses, *(page.address for page in every_page())]
    others = Permission.objects.filter(content_type__app_label="pgbus").exclude(codename__in=permissions)
    client = login(*others.values_list("codename", flat=True))
    assert any(shows_mark(admin_client, address) for address in addresses)
    assert [address for address in addresses if shows_mark(client, address)] == []


def test_the_payload_of_a_stream_entry(admin_client, login):
    seed(200)
    entry_pages = mark_entries()
    assert all(shows_mark(admin_client, address) for address in entry_pages)
    assert_needs(["view_stream_entries"], admin_client, login, entry_pages)


@pytest.mark.release
@pytest.mark.parametrize("permission", JOB_TABLES)
def test_the_arguments_of_a_job(permission, admin_client, login):
    seed(200)
    mark_jobs(JOB_TABLES[permission])
    assert_needs([permission], admin_client, login)


@pytest.mark.release
def test_the_payload_of_an_event(admin_client, login):
    seed(200)
    mark_events()
    assert_needs(JOB_TABLES, admin_client, login)


@pytest.mark.release
def test_the_arguments_of_a_schedule(admin_client, login):
    seed(200)
    execute("UPDATE pgbus_schedules SET task = 'tests.storage.jobs.noop', payload = %s", [CALL])
    assert_needs(["view_schedule"], admin_client, login)


@pytest.mark.release
def test_the_properties_of_a_batch(admin_client, login):
    seed(200)
    execute("UPDATE pgbus_batches SET properties = %s", [json.dumps({"note": MARK})])
    assert_needs(["view_batch"], admin_client, login)
