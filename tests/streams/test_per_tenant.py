"""In a project with tenants, a consumer must confirm that entries have no tenant."""

from __future__ import annotations

from unittest import mock

import pytest

from django_pgbus import InvalidHandler, consume
from django_pgbus.brokers.relays import relay
from django_pgbus.conf import TENANT_MIDDLEWARE
from django_pgbus.streams import checks
from django_pgbus.streams.consumers import consumers
from django_pgbus.streams.stream import streams


def lock(entry): ...


@pytest.fixture(autouse=True)
def with_tenants(settings):
    settings.PGBUS = {"MIDDLEWARE": [TENANT_MIDDLEWARE]}
    with mock.patch.dict(consumers, clear=True), mock.patch.dict(streams):
        yield


@pytest.mark.parametrize("options", [{}, {"route_to": "locks"}])
def test_a_consumer_is_refused_until_it_has_per_tenant(settings, options):
    consume("leavers", group="lock", per_tenant=False, **options)(lock)
    assert not list(checks.check_tenants())
    consume("leavers", group="lock", **options)(lock)
    assert [error.id for error in checks.check_tenants()] == ["pgbus.E046"]
    settings.PGBUS = {}
    assert not list(checks.check_tenants())


def test_a_relay_needs_no_declaration():
    relay("leavers", to="leavers")
    assert consumers
    assert not list(checks.check_tenants())


@pytest.mark.parametrize("value", [True, 0, "no"])
def test_only_false_exists(value):
    with pytest.raises(InvalidHandler, match="per_tenant"):
        consume("leavers", group="lock", per_tenant=value)(lock)
