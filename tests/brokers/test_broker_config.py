"""The broker settings, and the choice of transport."""

from __future__ import annotations

import sys
from datetime import timedelta

import pytest
from django.core.exceptions import ImproperlyConfigured

from django_pgbus.brokers.config import get_config
from django_pgbus.brokers.transports import get_transport
from django_pgbus.brokers.transports.memory import MemoryTransport
from django_pgbus.brokers.transports.nats import NatsTransport

SERVERS = {"SERVERS": ["nats://broker.invalid:4222"]}


def broker(**options):
    return {"BROKERS": {"default": SERVERS | options}}


def remote(**options):
    return {"REMOTES": {"warehouse": options}}


def inbox(**options):
    return {"INBOXES": {"default": options}}


@pytest.fixture
def configure(settings):
    def apply(changes):
        settings.PGBUS = {"ORIGIN": "shop", **broker(), **changes}

    return apply


def test_nothing_is_configured_by_default(settings):
    settings.PGBUS = {}
    assert get_config().brokers == get_config().remotes == get_config().inboxes == {}
    with pytest.raises(ImproperlyConfigured):
        get_transport()


def test_values_are_converted(configure):
    configure(
        broker(SERVERS="nats://a.invalid, tls://b.invalid", REPLICAS="1", MAX_AGE=timedelta(hours=1), TOKEN="")
        | remote(SHARDS=4, DATABASES={"east": range(3), "west": [3]})
        | inbox(TASKS="shop.tasks.ship")
    )
    config = get_config()
    found = config.brokers["default"]
    assert (len(found.servers), found.replicas, found.max_age, found.token) == (2, 1, 3600, None)
    assert config.remotes["warehouse"].owners == ("east", "east", "east", "west")
    assert config.inboxes["default"].subscription.subject == "pgbus.shop.>"
    assert (config.inboxes["default"].tasks, config.inboxes["default"].topics) == (("shop.tasks.ship",), ())


@pytest.mark.parametrize(
    ("changes", "names"),
    [
        ({"ORIGIN": None}, "ORIGIN"),
        ({"ORIGIN": "shop.eu"}, "ORIGIN"),
        ({"BROKERS": SERVERS}, "BROKERS"),
        ({"BROKERS": {"default": "nats://broker.invalid"}}, "default"),
        (broker(SERVERS=[]), "SERVERS"),
        (broker(SERVERS=["http://broker.invalid"]), "SERVERS"),
        (broker(SERVER="x"), "SERVER"),
        (broker(STREAM="a.b"), "STREAM"),
        (broker(PREFIX="a.>"), "PREFIX"),
        (broker(REPLICAS=True), "REPLICAS"),
        (broker(MAX_AGE=float("nan")), "MAX_AGE"),
        (broker(USER="shop"), "PASSWORD"),
        (broker(USER="shop", PASSWORD="x", TOKEN="y"), "TOKEN"),
        (broker(TLS_KEY="key.pem"), "TLS_CERT"),
        (broker(TLS_CA="-----BEGIN CERTIFICATE-----"), "TLS_CA"),
        (broker(TLS_HANDSHAKE_FIRST="no"), "TLS_HANDSHAKE_FIRST"),
        (broker(USE_IN_TESTS="no"), "USE_IN_TESTS"),
        (broker(TRANSPORT="missing.Transport"), "TRANSPORT"),
        (broker(TRANSPORT="builtins.dict"), "TRANSPORT"),
        (remote(DATABASES=["east", "west"]), "DATABASES"),
        (remote(DATABASES={"east": range(63)}), "63"),
        (remote(DATABASES={"east": range(65)}), "64"),
        (remote(DATABASES={"east": range(64), "west": [7]}), "7"),
        (remote(DATABASES=["east"], BROKER="other"), "BROKER"),
        (inbox(SUBJECT="other.>"), "SUBJECT"),
        (inbox(SUBJECT="pgbus.>.a"), "SUBJECT"),
        (inbox(TASKS=["*"]), "TASKS"),
    ],
)
def test_a_mistake_is_refused_and_named(configure, changes, names):
    configure(changes)
    with pytest.raises(ImproperlyConfigured, match=names):
        get_transport()


@pytest.mark.parametrize(
    ("first", "second", "overlap"),
    [
        ({}, {}, True),
        ({}, {"SUBJECT": "pgbus.shop.jobs.1"}, True),
        ({"SUBJECT": "pgbus.*.a"}, {"SUBJECT": "pgbus.b.*"}, True),
        ({"SUBJECT": "pgbus.*.a.b"}, {"SUBJECT": "pgbus.b.>"}, True),
        ({}, {"BROKER": "same"}, True),
        ({}, {"BROKER": "elsewhere"}, False),
        ({}, {"SUBJECT": "pgbus.shop"}, False),
        ({"SUBJECT": "pgbus.shop.jobs.>"}, {"SUBJECT": "pgbus.shop.streams.>"}, False),
        ({"SUBJECT": "pgbus.*"}, {"SUBJECT": "pgbus.*.*"}, False),
    ],
)
def test_two_inboxes_must_not_read_the_same_message(configure, first, second, overlap):
    brokers = {"default": SERVERS, "same": SERVERS, "elsewhere": {"SERVERS": ["nats://other.invalid:4222"]}}
    for inboxes in ({"a": first, "b": second}, {"b": second, "a": first}):
        configure({"BROKERS": brokers, "INBOXES": inboxes})
        if overlap:
            with pytest.raises(ImproperlyConfigured, match="SUBJECT"):
                get_config()
        else:
            assert len(get_config().inboxes) == 2


def test_a_credentials_file_requires_nkeys(configure, monkeypatch):
    monkeypatch.setitem(sys.modules, "nkeys", None)
    configure(broker(CREDENTIALS_FILE="shop.creds", USE_IN_TESTS=True))
    with pytest.raises(ImproperlyConfigured, match="nkeys"):
        get_transport()


def test_tests_use_a_real_broker_only_if_they_ask(configure):
    configure({})
    assert isinstance(get_transport(), MemoryTransport)
    assert get_transport() is get_transport()
    configure(broker(USE_IN_TESTS=True))
    assert isinstance(get_transport(), NatsTransport)
