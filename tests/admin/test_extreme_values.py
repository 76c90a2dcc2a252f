"""Whatever enqueue() and publish() accept can be read back by get_result(), the admin and the MCP server."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from functools import reduce

import pytest
from django.utils import timezone

from django_pgbus import Batch, Limit, Unique, publish, task
from django_pgbus.models import Delayed, Message, QueueState
from django_pgbus.testing import run_enqueued
from tests.admin.crawling import crawl
from tests.events import examples
from tests.observability.mcp.asking import ask

DEEP = reduce(lambda inner, _: [inner], range(95), [])
VALUE = {"huge": 10**4000, "float": 1e308, "tiny": 5e-324, "deep": DEEP, "": "\\u0000 \\ud800 \uffff\u2028\x01%s{}"}
QUEUES = ("a/b?c#d%00", "..", "_2F'\"<ü>\u202e", "q" * 200)


@task(max_attempts=2**31 - 1, timeout=1e9 - 1)
def echo(value):
    return value


@task(unique=Unique(key=str), limit=Limit(to=1, key=str))
def keyed(value): ...


@pytest.mark.django_db
def test_the_last_possible_time_is_shown_east_of_greenwich(admin_client, settings):
    settings.TIME_ZONE = "Pacific/Kiritimati"
    last = datetime.max.replace(tzinfo=UTC)
    clamped, stored = (echo.using(run_after=last).enqueue(1) for _ in range(2))
    assert timezone.localtime(Delayed.objects.get(pk=clamped.id).due_at).year == 9999
    Delayed.objects.filter(pk=stored.id).update(due_at=last)  # a stored time that was not clamped
    crawl(admin_client, "delayed")


@pytest.mark.django_db
def test_a_queue_named_like_a_parent_directory_can_be_paused(admin_client):
    echo.using(queue_name="..").enqueue(1)
    (address,) = (address for address in crawl(admin_client, "queuestate") if address.endswith("/pause/"))
    admin_client.post(address, {"post": "yes"})
    assert QueueState.objects.get().queue == ".."
    assert admin_client.get(address.replace("/pause/", "/history/")).status_code == 200


@pytest.mark.release
@pytest.mark.django_db(transaction=True)
@pytest.mark.parametrize("zone", ["Pacific/Kiritimati", "America/Adak"])
@pytest.mark.parametrize("use_tz", [True, False])
def test_every_reader_can_show_extreme_values(admin_client, settings, zone, use_tz):
    settings.TIME_ZONE, settings.USE_TZ, settings.PGBUS = zone, use_tz, {"MCP_PAYLOADS": True}
    examples.declare()
    results = [echo.enqueue(VALUE)]
    run_enqueued()
    last, first = datetime.max.replace(tzinfo=UTC), datetime.min.replace(tzinfo=UTC)
    times = (last, first, last - datetime.now(UTC) - timedelta(minutes=5), None)
    with Batch("\u202e%s" * 1000, properties=VALUE, on_finish=echo.using(run_after=times[2])) as batch:
        results += [echo.using(queue_name=q, run_after=at).enqueue(VALUE) for q, at in zip(QUEUES, times, strict=True)]
        results += [keyed.using(run_after=at).enqueue({**VALUE, "": n}) for n, at in enumerate((last, first))]
    assert publish("examples.note", VALUE, headers=VALUE, correlation_id="%s" * 1000)
    publish("examples.note", headers={"correlation_id": VALUE, "causation_id": [1]}, delay=1e9 - 1)
    copies = list(Message.objects.filter(event_id__isnull=False))

    for result in results:
        found = result.task.get_result(result.id)
        assert found.args == result.args
        assert repr(found)
    for id in (*(result.id for result in results), *(copy.id for copy in copies)):
        ask("pgbus_job", id=id, include_payload=True)
        ask("pgbus_why", id=id)
    for tool in ("jobs", "queues", "locks", "concurrency", "events", "health"):
        ask(f"pgbus_{tool}")
    for queue in QUEUES:
        ask("pgbus_queue", name=queue)
    ask("pgbus_batches", id=batch.id)
    ask("pgbus_event", id=str(copies[0].event_id), include_payload=True)
    crawl(admin_client, "message", "queuestate", "batch", "delayed", "semaphore", "subscription")
