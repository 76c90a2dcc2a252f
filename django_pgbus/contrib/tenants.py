"""Middleware for projects that use django-tenants."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager
from contextvars import ContextVar
from importlib import import_module
from typing import Any, Final

from asgiref.sync import sync_to_async
from django.db import connections

from django_pgbus.exceptions import GiveUp
from django_pgbus.middleware import JobInfo
from django_pgbus.postgres.tenants import has_tenants, in_tenant_schema, selection
from django_pgbus.tasks.middleware import TenantAware, current_tenant, installed

__all__ = ["TenantMiddleware"]

# The connection on which `awrap()` has selected the job's tenant. Another event loop has another connection.
_connection_of_async_job: Final[ContextVar[Any]] = ContextVar("pgbus_tenant_connection", default=None)


class TenantMiddleware(TenantAware):
    """
    Runs a job in the tenant that was selected when it was enqueued, or in the public schema if there was none.

    It is installed automatically with django-tenants. If the tenant no longer exists, the job fails without a retry.
    """

    name = "django_tenants"

    def capture(self) -> str | None:
        """Return the name of the selected tenant's schema, or None in the public schema."""
        connection = _connection()
        return connection.schema_name if in_tenant_schema(connection) else None

    @contextmanager
    def wrap(self, context: Any, job: JobInfo) -> Iterator[None]:
        """Select the captured tenant. Raise GiveUp if it no longer exists."""
        previous_selection = _select(_find_tenant(context))
        try:
            yield
        finally:
            _restore(previous_selection)

    @asynccontextmanager
    async def awrap(self, context: Any, job: JobInfo) -> AsyncIterator[None]:
        """Select the captured tenant for an async job."""
        # The ORM uses the connection of asgiref's thread, while `connection.tenant` in a coroutine reads another one.
        tenant = await sync_to_async(_find_tenant)(context)
        thread_selection = await sync_to_async(_select)(tenant)
        loop_selection = _select(tenant)
        reset_token = _connection_of_async_job.set(_connection())
        try:
            yield
        finally:
            _connection_of_async_job.reset(reset_token)
            _restore(loop_selection)
            await sync_to_async(_restore)(thread_selection)


def is_unknown_to_coroutine() -> bool:
    """
    Return whether the calling coroutine cannot tell which tenant it works for.

    Its connection begins in the public schema, whatever the thread of its request or job has selected.
    """
    if not any(isinstance(one, TenantMiddleware) for one in installed().values()) or current_tenant() is not None:
        return False
    connection = _connection()
    if not has_tenants(connection) or connection is _connection_of_async_job.get():
        return False
    return not isinstance(connection.tenant, _utils().get_tenant_model())  # The public schema can have a tenant too.


def _utils() -> Any:
    return import_module("django_tenants.utils")  # It reads the settings when it is imported.


def _connection() -> Any:
    return connections[_utils().get_tenant_database_alias()]


def _find_tenant(schema_name: str | None) -> Any:
    """Return the tenant of a schema, or None for the public schema."""
    if schema_name is None:
        return None
    # Name the alias, because a replica may not have a new tenant yet.
    tenants = _utils().get_tenant_model().objects.using(_connection().alias)
    if (tenant := tenants.filter(schema_name=schema_name).first()) is None:
        # PostgreSQL skips a missing schema in the search path, so the job would use the public tables.
        raise GiveUp(f"The job was enqueued in the schema {schema_name!r}, but no tenant has that schema.")
    return tenant


def _select(tenant: Any) -> tuple[Any, bool] | None:
    """Select a tenant, or the public schema for None. Return the previous selection."""
    connection = _connection()
    if tenant is None and not has_tenants(connection):  # The app is installed without its backend, as in some tests.
        return None
    previous_selection = selection(connection)
    if tenant is None:
        connection.set_schema_to_public()
    else:
        connection.set_tenant(tenant)
    return previous_selection


def _restore(previous_selection: tuple[Any, bool] | None) -> None:
    if previous_selection is not None:
        _connection().set_tenant(*previous_selection)
