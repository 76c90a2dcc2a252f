"""Tenants for tests: those of django-tenants under `tenant_settings.py`, and otherwise a middleware that carries a name."""

from contextlib import contextmanager
from contextvars import ContextVar
from itertools import count

import pytest
from django.apps import apps
from django.conf import settings

from django_pgbus import GiveUp
from django_pgbus.tasks.middleware import TenantAware

IS_REAL = "django_tenants" in settings.INSTALLED_APPS
MIDDLEWARE = [] if IS_REAL else [f"{__name__}.Tenant"]
selected = ContextVar("selected", default=None)
ids = {}  # by name, for the tenants that `create_tenant()` has made
new_ids = map(str, count(1))


@contextmanager
def tenant(name):
    if IS_REAL:
        from django_tenants.utils import schema_context

        with schema_context(name or "public"):
            yield
        return
    token = selected.set(name)
    try:
        yield
    finally:
        selected.reset(token)


class Tenant(TenantAware):
    name = "tenant"

    def capture(self):
        return selected.get()

    def id_of(self, context, run_query):
        return ids.get(context)

    def names_of(self, wanted):
        return {id: name for name, id in ids.items() if id in wanted}

    def wrap(self, context, job):
        if getattr(context, "id", None) not in (None, ids.get(context)):
            raise GiveUp("The tenant is gone.")
        return tenant(context)


def clients():
    return apps.get_model(settings.TENANT_MODEL).objects


def create_tenant(name):
    if IS_REAL:
        clients().bulk_create([clients().model(schema_name=name)])  # save() would migrate a schema, which no test uses.
    else:
        ids[name] = next(new_ids)


def delete_tenant(name):
    if IS_REAL:
        clients().filter(schema_name=name).delete()
    else:
        del ids[name]


def rename_tenant(name, new_name):
    if IS_REAL:
        clients().filter(schema_name=name).update(schema_name=new_name)
    else:
        ids[new_name] = ids.pop(name)


def replace_tenant(name):
    delete_tenant(name)
    create_tenant(name)


@pytest.fixture
def two_tenants(db, settings):
    """Create the tenants acme and globex."""
    settings.PGBUS = {"MIDDLEWARE": MIDDLEWARE}
    create_tenant("acme")
    create_tenant("globex")
    yield
    ids.clear()
