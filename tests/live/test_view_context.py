"""Each update starts with the view's language and time zone."""

import pytest
from django.db import connections
from django.utils import timezone, translation

from django_pgbus.live.rendering import ViewContext


def active():
    return translation.get_language(), timezone.get_current_timezone_name()


def test_an_update_does_not_inherit_what_an_earlier_one_activated():
    with translation.override("de"), timezone.override("Asia/Tokyo"):
        view = ViewContext()
    assert view.run(active) == view.run(active) == ("de", "Asia/Tokyo")
    view.run(translation.activate, "fr")
    view.run(timezone.activate, "Europe/Paris")
    assert view.run(active) == view.run(active) == ("de", "Asia/Tokyo")


def test_an_update_runs_in_the_tenant_of_the_view_and_restores_the_current_one(monkeypatch):
    """The connection imitates the backend of django-tenants. tests/real_site/test_routing.py uses the real one."""
    connection = connections["default"]

    def set_tenant(tenant, include_public=True):
        monkeypatch.setattr(connection, "tenant", tenant, raising=False)
        monkeypatch.setattr(connection, "include_public_schema", include_public, raising=False)

    def selection():
        return connection.tenant, connection.include_public_schema

    monkeypatch.setattr(connection, "set_tenant", set_tenant, raising=False)
    monkeypatch.setattr(connection, "set_schema_to_public", lambda: set_tenant("public"), raising=False)
    set_tenant("acme", include_public=False)
    view = ViewContext()
    set_tenant("globex")

    assert view.run(selection) == view.run(selection) == ("acme", False)
    assert selection() == ("globex", True)
    with pytest.raises(ZeroDivisionError):
        view.run(lambda: 1 / 0)
    assert selection() == ("globex", True)
