"""What operators see of relays and inboxes: the admin, metrics, health, the doctor and system checks."""

from __future__ import annotations

import json
import time
from collections import Counter
from dataclasses import replace
from datetime import timedelta
from io import StringIO

import pytest
from django.core.management import call_command
from django.db import connection
from django.test.utils import CaptureQueriesContext
from django.urls import reverse
from django.utils import timezone

from django_pgbus import Stream
from django_pgbus.brokers import checks
from django_pgbus.brokers.config import BrokerSubscription, get_config
from django_pgbus.brokers.inbox import state
from django_pgbus.brokers.models import InboxState
from django_pgbus.brokers.relays import relay
from django_pgbus.brokers.transports import BrokerStatus, Outgoing, get_transport
from django_pgbus.checks import check_project
from django_pgbus.observability import metrics
from django_pgbus.observability.mcp.tools.health import pgbus_health
from django_pgbus.operations.doctor import brokers as doctor
from django_pgbus.operations.doctor.checklist import diagnose
from django_pgbus.operations.reporting.health import health_report
from django_pgbus.runtime.plugins.findings import Grade
from tests.support import rows
from tests.support.factories import ConsumerGroupFactory, DeadEntryFactory, InboxStateFactory, WorkerFactory
from tests.support.ranges import empty_registries
from tests.support.stream_rows import a_stream

pytestmark = pytest.mark.django_db

PAGE = "admin:pgbus_inboxstate_changelist"
DAY = 86400
SECRET = "correct-horse"
EAST = BrokerSubscription("east~default", "pgbus.east.>")


@pytest.fixture
def configure(settings, memory_broker):
    original = dict(getattr(settings, "PGBUS", {}))

    def configure(broker=memory_broker, inbox=None, **more):
        ours = {"ORIGIN": "shop", "BROKERS": {"default": broker}, "INBOXES": {"default": inbox or {}}}
        settings.PGBUS = {**original, **ours, **more}

    with empty_registries():
        yield configure


def a_relay(name="ledger", entries=5, claimed=2, **options):
    stream = a_stream(name, entries=entries, **options)
    relay(name, to="east")
    return ConsumerGroupFactory(stream=stream, name="relay", cursor__claimed=claimed)


def problems():
    return [(found.grade, found.where) for found in diagnose("brokers") if found.grade is not Grade.OK]


def check_ids():
    return [message.id for message in checks.check_brokers()]


def scraped():
    return {family.metric.name: dict(family.numbers()) for family in metrics.scrape()}


def query_count(call):
    with CaptureQueriesContext(connection) as queries:
        call()
    return len(queries)


# --- the admin ------------------------------------------------------------------------------------------


def test_the_page_is_listed_only_with_a_broker(admin_client, configure):
    assert reverse(PAGE) not in admin_client.get(reverse("admin:index")).content.decode()
    configure()
    assert reverse(PAGE) in admin_client.get(reverse("admin:index")).content.decode()


def test_the_page_shows_both_ends_while_the_broker_is_down(admin_client, configure):
    databases = {"east": [0, 1, 2, 7], "west": range(3, 7)}
    configure(inbox={"TOPICS": ["orders.#"]}, REMOTES={"shipping": {"SHARDS": 8, "DATABASES": databases}})
    group = a_relay()
    DeadEntryFactory(group=group, position=1)
    now = timezone.now()
    backoff = {"backoff_since": now, "backoff_until": now, "backoff_tries": 1, "backoff_reason": "no quorum"}
    type(group).objects.filter(pk=group.pk).update(**backoff)
    InboxStateFactory(error="<b>refused</b>", accepted=7, dead_lettered=1, status={"pending": 3, "unacknowledged": 1})
    with get_transport().outage():
        response = admin_client.get(reverse(PAGE))

    (sending,) = [row for row in response.context["relays"] if row["name"] == "ledger/relay"]
    assert (sending["destination"], sending["unhandled"], sending["dead"]) == ("east", "3", "1")
    assert admin_client.get(sending["url"]).context["chosen"] == "relay"
    shards = [(row["database"], row["shards"]) for row in response.context["remotes"]]
    assert shards == [("east", "0\N{EN DASH}2, 7"), ("west", "3\N{EN DASH}6")]
    (inbox,) = response.context["inboxes"]
    assert (inbox["kind"], inbox["pending"], inbox["accepted"]) == ("lost", "4", "7")
    assert admin_client.get(inbox["dead_url"]).status_code == 200
    assert b"&lt;b&gt;refused" in response.content
    assert b"no quorum" in response.content
    assert b"orders.#" in response.content


def test_more_relays_take_no_more_queries(admin_client, configure):
    configure()
    a_relay()
    admin_client.get(reverse(PAGE))
    one = query_count(lambda: admin_client.get(reverse(PAGE)))
    a_relay("audit")
    relay("not-created", subject=lambda entry: "pgbus.east.x")
    assert query_count(lambda: admin_client.get(reverse(PAGE))) == one <= 25


@pytest.mark.parametrize(
    ("fields", "alerts"),
    [
        ({}, 0),
        (None, 1),
        ({"error": "refused"}, 1),
        ({"updated_at": timezone.now() - timedelta(minutes=10)}, 1),
        ({"dropped": 2, "dropped_at": timezone.now()}, 1),
        ({"dropped": 2, "dropped_at": timezone.now() - timedelta(days=2)}, 0),
        ({"status": {"lost_at": timezone.now().isoformat()}}, 1),
        ({"status": {"lost_at": (timezone.now() - timedelta(days=2)).isoformat()}}, 0),
    ],
    ids=["healthy", "never read", "failing", "abandoned", "dropped", "dropped long ago", "lost", "lost long ago"],
)
def test_the_overview_and_the_health_report_agree_about_an_inbox(admin_client, configure, fields, alerts):
    before = len(health_report().reasons)
    configure()
    if fields is not None:
        InboxStateFactory(**fields)
    warnings = admin_client.get(reverse("admin:app_list", args=["pgbus"])).context["warnings"]
    assert sum(warning["url"].startswith(reverse(PAGE)) for warning in warnings) == alerts
    assert len(health_report().reasons) - before == alerts


# --- metrics and health ---------------------------------------------------------------------------------


def test_metrics_show_both_ends(configure):
    configure()
    a_relay()
    InboxStateFactory(accepted=7, duplicates=2, dropped=1, dropped_at=timezone.now(), status={"pending": 3})
    found = scraped()
    assert found["pgbus_relay_info"] == {("ledger", "relay", "default"): 1}
    assert found["pgbus_stream_group_lag_entries"]["ledger", "relay"] == 3
    assert found["pgbus_inbox_up"] == found["pgbus_inbox_dropped_messages"] == {("default",): 1}
    assert found["pgbus_inbox_pending_messages"] == {("default",): 3}
    assert found["pgbus_inbox_messages_total"]["default", "duplicate"] == 2
    InboxState.objects.update(error="refused")
    assert scraped()["pgbus_inbox_up"] == {("default",): 0}


def test_a_loss_is_still_reported_after_the_broker_has_reset_its_number(configure):
    configure()
    for dropped in (0, 5, 0):
        state.save("default", state.BrokerContact(status=BrokerStatus(dropped_unread=dropped)), Counter(), None)
    assert scraped()["pgbus_inbox_dropped_messages"] == {("default",): 5}
    assert problems() == [(Grade.WARN, "default")]


def test_lost_data_is_still_reported_after_another_worker_has_saved_its_status(configure):
    configure()
    for lost_at in (None, time.monotonic(), None):
        state.save("default", state.BrokerContact(status=BrokerStatus(), lost_at=lost_at), Counter(), None)
    assert scraped()["pgbus_inbox_broker_lost_data"] == {("default",): 1}
    assert problems() == [(Grade.WARN, "default")]


@pytest.mark.usefixtures("configure")  # It hides the relays that other modules have declared.
def test_a_scrape_without_brokers_runs_no_statement_for_them(monkeypatch):
    with_section = query_count(metrics.scrape)
    monkeypatch.setattr(metrics, "SECTIONS", [section for section in metrics.SECTIONS if section.name != "brokers"])
    assert query_count(metrics.scrape) == with_section


def test_status_and_mcp_show_both_ends(configure):
    configure()
    a_relay()
    InboxStateFactory(status={"pending": 4})
    health = pgbus_health()
    assert (health.relay_lag, health.inbox_pending) == (3, 4)
    assert any("ledger/relay" in reason for reason in health.reasons)
    WorkerFactory(streams="ledger/relay")
    assert not any("ledger/relay" in reason for reason in pgbus_health().reasons)

    document, lines = StringIO(), StringIO()
    call_command("pgbus", "status", "--json", stdout=document)
    call_command("pgbus", "status", stdout=lines)
    assert json.loads(document.getvalue())["inboxes"] == [{"name": "default", "health": "reading", "pending": 4}]
    assert "ledger/relay" in lines.getvalue()


# --- the doctor -----------------------------------------------------------------------------------------


def test_the_doctor_reports_an_outage_without_secrets(configure, memory_broker):
    configure({**memory_broker, "TOKEN": SECRET})
    InboxStateFactory()
    assert problems() == []
    with get_transport().outage(f"Bad token {SECRET}"):
        assert problems() == [(Grade.FAIL, "default")]
        assert SECRET not in repr(list(diagnose("brokers")))


def test_the_doctor_reports_an_inbox_that_no_worker_reads(configure):
    configure()
    assert problems() == [(Grade.FAIL, "default")]
    assert get_transport().subscriptions() == []


@pytest.mark.parametrize(
    ("changes", "where"),
    [
        ({"replicas": 1}, "default"),
        ({"max_age": 3600}, "default"),
        ({"max_messages": 1000}, "default"),
        ({"max_bytes": 1000}, "default"),
        ({"max_bytes": 1000, "discards_old": False}, None),
        ({"max_bytes": 1000, "bytes": 900, "discards_old": False}, "default"),
        ({"needs_subscription": True}, "default"),
        ({"max_messages_per_subject": 10}, "default"),
        ({"is_volatile": True}, "default"),
        ({"max_age": 31 * DAY}, "INBOX_RETENTION"),
        ({"max_age": None}, "INBOX_RETENTION"),
    ],
    ids=str,
)
def test_the_doctor_judges_the_options_of_the_stream(configure, monkeypatch, changes, where):
    configure()
    InboxStateFactory()
    status = replace(get_transport().status(), **changes)
    monkeypatch.setattr(get_transport(), "status", lambda subscription=None: status)
    assert problems() == ([(Grade.WARN, where)] if where else [])


def test_the_doctor_follows_a_message_that_the_target_never_reads(configure):
    configure(INBOXES={}, REMOTES={"shipping": {"DATABASES": ["east"]}})
    transport = get_transport()
    assert problems() == [(Grade.WARN, "east")]
    transport.status(EAST)
    transport.send([Outgoing("1", "pgbus.east.jobs.0", b"{}")])
    assert problems() == []
    transport.advance(6 * DAY)
    assert problems() == [(Grade.WARN, EAST.name)]
    transport.advance(2 * DAY)
    assert problems() == [(Grade.WARN, EAST.name)]
    assert doctor.REMEDY_FOR_DELETED in [found.remedy for found in diagnose("brokers")]


@pytest.mark.parametrize(("retention", "warns"), [(None, True), (31 * DAY, True), (7 * DAY, False)])
def test_the_doctor_compares_a_relayed_stream_with_inbox_retention(configure, retention, warns):
    configure(INBOXES={})
    get_transport().status(EAST)
    a_relay(retention=retention)
    assert problems() == ([(Grade.WARN, "ledger")] if warns else [])


def test_the_doctor_reads_a_real_broker_and_creates_nothing(configure, nats_broker, nats_server, monkeypatch):
    monkeypatch.setattr(doctor, "MAX_TIMEOUT_SECONDS", 29)  # A loaded machine must not look like an outage.
    monkeypatch.setattr(doctor, "MIN_REPLICAS", 1)
    configure(nats_broker)
    InboxStateFactory()
    transport, name = get_transport(), nats_broker["STREAM"]
    assert problems() == [(Grade.WARN, "default")]
    assert transport.subscriptions() is None
    transport.status()
    assert problems() == []
    assert transport.subscriptions() == []

    subscription = get_config().inboxes["default"].subscription
    transport.status(subscription)
    assert transport.subscriptions() == [subscription]
    options = nats_server.request(f"$JS.API.STREAM.INFO.{name}", timeout=30)["config"]
    nats_server.request(f"$JS.API.STREAM.UPDATE.{name}", {**options, "max_msgs": 1, "discard": "old"}, timeout=30)
    transport.send([Outgoing(id, f"{name}.shop.jobs.0", b"{}") for id in "abc"])
    assert problems() == [(Grade.WARN, "default"), (Grade.WARN, subscription.name)]


# --- system checks --------------------------------------------------------------------------------------


def test_invalid_broker_settings_fail_the_system_checks(configure):
    configure(ORIGIN=None)
    assert "pgbus.E017" in [message.id for message in check_project()]


def test_a_missing_transport_is_an_error(configure, monkeypatch):
    configure({"TRANSPORT": "shop.missing.Transport"})
    assert check_ids() == ["pgbus.E018"]
    configure({"SERVERS": ["nats://127.0.0.1:1"]})
    assert check_ids() == []
    monkeypatch.setattr(checks, "find_spec", lambda name: None)
    assert check_ids() == ["pgbus.E018"]


def test_an_allowed_task_must_be_importable(configure):
    configure(inbox={"TASKS": [rows.TASK, "shop.missing.ship"]})
    assert check_ids() == ["pgbus.W017"]


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ({"to": "shop"}, ["pgbus.E019"]),
        ({"subject": "pgbus.shop.anything"}, ["pgbus.E019"]),
        ({"to": "east"}, []),
        ({"to": "shop", "topic": "ledger.changed"}, []),
        ({"to": "shop", "broker": "other"}, ["pgbus.W019"]),
    ],
    ids=str,
)
def test_a_relay_must_not_feed_its_own_stream(configure, options, expected):
    configure(inbox={"STREAMS": ["ledger"]})
    relay("ledger", **options)
    assert check_ids() == expected


@pytest.mark.parametrize(
    ("server", "options", "warns"),
    [
        ("nats://broker.invalid:4222", {"TOKEN": SECRET}, True),
        ("nats://broker.invalid:4222", {}, False),
        ("nats://broker.invalid:4222", {"TOKEN": SECRET, "TLS_CA": __file__}, False),
        ("tls://broker.invalid:4222", {"TOKEN": SECRET}, False),
        ("nats://[::1]:1", {"TOKEN": SECRET}, False),
        ("nats://localhost:1", {"TOKEN": SECRET}, False),
    ],
)
def test_credentials_for_another_host_need_tls(configure, server, options, warns):
    configure({"SERVERS": [server], **options})
    assert check_ids() == (["pgbus.W018"] if warns else [])


def test_an_allowed_stream_must_be_declared(configure):
    configure(inbox={"STREAMS": ["arrivals"]})
    assert check_ids() == ["pgbus.W017"]
    Stream("arrivals")
    assert check_ids() == []


def test_a_missing_tls_file_is_named(configure, tmp_path):
    path = tmp_path / "ca.pem"
    configure({"SERVERS": ["tls://broker.invalid:4222"], "TLS_CA": path})
    assert [(found.id, str(path) in found.msg) for found in checks.check_brokers()] == [("pgbus.W020", True)]
    path.touch()
    assert check_ids() == []
