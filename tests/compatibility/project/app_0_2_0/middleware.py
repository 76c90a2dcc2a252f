from contextlib import contextmanager
from contextvars import ContextVar

from django_pgbus.middleware import Middleware

tenant = ContextVar("tenant", default=None)


@contextmanager
def use_tenant(name):
    token = tenant.set(name)
    try:
        yield
    finally:
        tenant.reset(token)


class TenantMiddleware(Middleware):
    def capture(self):
        return tenant.get()

    def wrap(self, context, job):
        return use_tenant(context)
