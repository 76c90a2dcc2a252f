"""`backoff`, `key` and `event_id` accept plain values wherever they are options."""

from __future__ import annotations

from datetime import timedelta
from uuid import UUID, uuid4

import pytest
from django.core.files.uploadedfile import SimpleUploadedFile
from django.urls import reverse

import django_pgbus as pgbus
from django_pgbus.compat import InvalidTask
from django_pgbus.events.handlers import handlers
from django_pgbus.limits import checks
from django_pgbus.models import Delayed, Message
from django_pgbus.streams.consumers import consumers
from django_pgbus.tasks import rules
from django_pgbus.testing import run_enqueued
from tests.events.examples import many_handlers
from tests.support.ranges import empty_registries

pytestmark = [pytest.mark.django_db, pytest.mark.usefixtures("nobody_subscribed")]


def plain(order_id):
    pass


@pgbus.task(backoff=timedelta(days=2))
def fails(value=None):
    raise OSError


@pgbus.ensures_uniqueness(key="plain-unique")
@pgbus.limits_concurrency(to=1, key="plain-limit")
@pgbus.limits_rate(to=100, per=1, key="plain-rate")
@pgbus.circuit_breaker(on=OSError, key="plain-breaker")
@pgbus.task(sensitive=["token"])
def ruled(token):
    pass


@pgbus.debounce(key="all", wait=60)
@pgbus.task
def debounced(number):
    return number


def test_a_job_waits_for_its_fixed_backoff():
    job = fails.using(priority=1).enqueue()
    run_enqueued(raise_failures=False)
    assert (Delayed.objects.get().due_at - job.enqueued_at).days == 2


@pytest.mark.parametrize(("backoff", "seconds"), [(0, 0), (1.5, 1.5), (timedelta(minutes=1), 60)])
def test_handlers_and_consumers_take_a_fixed_backoff(backoff, seconds):
    pgbus.subscribe("orders", backoff=backoff)(plain)
    assert handlers.pop(f"{__name__}.plain").policy.backoff(OSError(), None) == seconds
    with empty_registries():
        pgbus.consume("ledger", group="totals", backoff=backoff)(plain)
        assert consumers["ledger", "totals"].backoff(OSError(), None) == seconds


@pytest.mark.parametrize("backoff", [-1, float("nan"), float("inf"), timedelta.max, True])
def test_an_impossible_backoff_is_refused(backoff):
    with pytest.raises(InvalidTask):
        pgbus.task(backoff=backoff)(plain)


def test_every_rule_takes_a_constant_key():
    keys = {rule.key for rule in rules.bind(ruled, ["one"], {}).rules}
    assert keys == {"plain-unique", "plain-limit", "plain-rate", "plain-breaker"}
    ruled.enqueue("one")
    with pytest.raises(pgbus.JobNotUnique):
        ruled.enqueue("two")
    debounced.enqueue(1)
    debounced.enqueue(2)
    assert {job.return_value for job in run_enqueued(include_delayed=True)} == {None, 2}


@pytest.mark.parametrize("key", ["order_id", "order-{order_id}", "order-{}", "order-%s", "", "a\x00"])
def test_a_key_that_is_no_constant_is_refused(key):
    with pytest.raises(InvalidTask):
        pgbus.task(pgbus.ensures_uniqueness(key=key)(plain))


def test_checks_compare_constant_keys(monkeypatch):
    limits = {"a": pgbus.Limit(to=1, key="k"), "b": pgbus.Limit(to=1, key=lambda: "k", ordered=True)}
    monkeypatch.setattr(checks, "limits", limits)
    assert [error.id for error in checks.check_order()] == ["pgbus.E030"]


@pytest.mark.parametrize(("payload", "warnings"), [({"account": 1}, 0), ("all", 0), ({"all": 1}, 2)])
def test_consumers_and_relays_take_a_constant_key_and_warn_once_if_it_names_a_field(payload, warnings, caplog):
    entry = pgbus.Entry(stream="ledger", position=1, payload=payload)
    with empty_registries():
        pgbus.consume("ledger", group="totals", key="all")(plain)
        relay = pgbus.relay("ledger", to="east", key="all")
        assert [one.key(entry) for one in (relay, *consumers.values())] == ["all"] * 3
    assert [record.levelname for record in caplog.records] == ["WARNING"] * warnings


def test_a_consumer_refuses_a_template_as_its_key():
    with empty_registries(), pytest.raises(pgbus.InvalidHandler):
        pgbus.consume("ledger", group="totals", key="account-{id}")(plain)


def stored_ids(*given):
    Message.objects.all().delete()
    pgbus.publish_many([("orders", None)] * len(given), event_ids=given)
    return list(Message.objects.order_by("id").values_list("event_id", flat=True))


def test_each_string_has_its_own_lasting_event_id():
    many_handlers(1, "orders")
    id = uuid4()
    assert stored_ids(id, str(id), str(id).upper(), id.hex) == [id] * 4
    texts = ["evt_1", "EVT_1", "é", "\\xe9", "\x00", "\ud800", "x" * 100_000, f"-{id}", f"{id}-"]
    assert len(set(stored_ids(*texts, *texts))) == len(texts)
    assert stored_ids("evt_1") == [UUID("d976227c-ee9c-5abd-a402-424583c3cc1c")]  # Stored claims depend on this value.


@pytest.mark.parametrize("page", ["subscription", "message"])
def test_the_admin_finds_an_event_by_its_string(page, admin_client, monkeypatch):
    many_handlers(1, "orders")
    with monkeypatch.context() as patch:
        patch.setattr("django_pgbus.tasks.tenant_keys.current_tenant", iter([None, "east"]).__next__)
        ids = stored_ids("evt_1", "evt_1")
    for text, expected in {"evt_1": ids[:1], "east:evt_1": ids[1:], "evt_2": []}.items():
        html = admin_client.get(reverse(f"admin:pgbus_{page}_changelist"), {"q": text}).content.decode()
        assert [id for id in ids if str(id) in html] == expected


def test_an_upload_as_an_argument_gets_advice():
    with pytest.raises(pgbus.InvalidPayload, match="FileField"):
        fails.enqueue(SimpleUploadedFile("orders.csv", b"1,2"))


def test_each_tenant_has_its_own_event_ids(monkeypatch):
    many_handlers(1, "orders")
    monkeypatch.setattr("django_pgbus.tasks.tenant_keys.current_tenant", iter(["east", "west", "east"]).__next__)
    east, west, east_again = stored_ids("order-1", "order-1", "order-1")
    assert east == east_again != west
