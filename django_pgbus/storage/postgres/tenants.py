"""Recognise the connections of django-tenants, without importing that optional package in a project that lacks it."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from django.conf import settings
from django.db import connections

from django_pgbus.storage.postgres.statement import Statement

# The tenants' schemas that have their own copy of the pgbus tables, which would hide the shared ones.
SHADOWING_SCHEMAS = Statement(
    sql="""
    SELECT nspname FROM pg_class JOIN pg_namespace ON pg_namespace.oid = relnamespace
    WHERE relname = 'pgbus_messages' AND nspname <> %(public)s::name
    ORDER BY nspname
    """
)


def public_schema() -> str:
    """Return the name of the schema that all tenants share."""
    return getattr(settings, "PUBLIC_SCHEMA_NAME", "public")


def tenant_alias() -> str:
    """Return the alias of the database on which django-tenants selects tenants."""
    return getattr(settings, "TENANT_DB_ALIAS", "default")


def has_tenants(connection: Any) -> bool:
    """Return whether the connection uses the backend of django-tenants."""
    return hasattr(connection, "set_schema_to_public")


def in_tenant_schema(connection: Any) -> bool:
    """Return whether a tenant is selected on the connection. The pgbus tables belong in the public schema only."""
    return has_tenants(connection) and connection.schema_name != public_schema()


def serves_tenant() -> bool:
    """Return whether this thread works for a tenant, as it does in a request on a tenant's domain."""
    return any(map(in_tenant_schema, connections.all(initialized_only=True)))


def selection(connection: Any) -> tuple[Any, bool]:
    """Return the connection's tenant, and whether the public schema is searched too."""
    return connection.tenant, connection.include_public_schema


@contextmanager
def selected(connection: Any, new_selection: tuple[Any, bool]) -> Iterator[None]:
    """Switch to a tenant that `selection()` has recorded earlier, and back afterwards."""
    previous_selection = selection(connection)
    connection.set_tenant(*new_selection)
    try:
        yield
    finally:
        connection.set_tenant(*previous_selection)


@contextmanager
def outside_tenant(connection: Any) -> Iterator[None]:
    """Select the public schema inside the block, because PostgreSQL creates tables in the first schema of the path."""
    if not in_tenant_schema(connection):
        yield
        return
    previous_selection = selection(connection)
    connection.set_schema_to_public()
    try:
        yield
    finally:
        connection.set_tenant(*previous_selection)
