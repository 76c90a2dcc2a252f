"""Tenants without django-tenants: a middleware that carries a name."""

from contextlib import contextmanager
from contextvars import ContextVar

from django_pgbus.tasks.middleware import TenantAware

MIDDLEWARE = [f"{__name__}.Tenant"]
selected = ContextVar("selected", default=None)


@contextmanager
def tenant(name):
    token = selected.set(name)
    try:
        yield
    finally:
        selected.reset(token)


class Tenant(TenantAware):
    name = "tenant"

    def capture(self):
        return selected.get()

    def wrap(self, context, job):
        return tenant(context)
