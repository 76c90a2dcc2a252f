"""In a project with tenants, a stream or its consumer must confirm that entries have no tenant."""

from __future__ import annotations

from unittest import mock

import pytest

from django_pgbus import InvalidHandler, InvalidStream, Stream, consume
from django_pgbus.brokers.relays import relay
from django_pgbus.conf import TENANT_MIDDLEWARE
from django_pgbus.streams import checks
from django_pgbus.streams.consumers import consumers
from django_pgbus.streams.stream import streams


def lock(entry): ...


@pytest.fixture(autouse=True)
def with_tenants(settings):
    settings.PGBUS = {"MIDDLEWARE": [TENANT_MIDDLEWARE]}
    with mock.patch.dict(consumers, clear=True), mock.patch.dict(streams, clear=True):
        yield


@pytest.mark.parametrize("options", [{}, {"route_to": "locks"}])
def test_a_consumer_is_refused_until_it_has_per_tenant(settings, options):
    consume("leavers", group="lock", per_tenant=False, **options)(lock)
    assert not list(checks.check_tenants())
    consume("leavers", group="lock", **options)(lock)
    assert [error.id for error in checks.check_tenants()] == ["pgbus.E046"]
    settings.PGBUS = {}
    assert not list(checks.check_tenants())


@pytest.mark.parametrize(
    "confirm",
    [lambda: Stream("leavers", per_tenant=False), lambda: consume("leavers", group="lock", per_tenant=False)(lock)],
)
def test_a_stream_is_refused_until_it_or_a_consumer_has_per_tenant(confirm):
    Stream("leavers")
    assert [error.id for error in checks.check_shared_by_tenants()] == ["pgbus.E046"]
    confirm()
    Stream("leavers")
    assert not list(checks.check_shared_by_tenants())


def test_a_stream_needs_no_confirmation_without_tenants(settings):
    settings.PGBUS = {}
    Stream("leavers")
    assert not list(checks.check_shared_by_tenants())


def test_a_relay_confirms_nothing_for_a_stream():
    relay(Stream("leavers"), to="leavers")
    assert [error.id for error in checks.check_shared_by_tenants()] == ["pgbus.E046"]


def test_a_relay_needs_no_declaration():
    relay("leavers", to="leavers")
    assert consumers
    assert not list(checks.check_tenants())


@pytest.mark.parametrize("value", [True, 0, "no"])
def test_only_false_exists(value):
    with pytest.raises(InvalidHandler, match="per_tenant"):
        consume("leavers", group="lock", per_tenant=value)(lock)
    with pytest.raises(InvalidStream, match="per_tenant"):
        Stream("leavers", per_tenant=value)
