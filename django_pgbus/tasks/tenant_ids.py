"""
In a tenant, the id of another tenant's job or batch counts as unknown, even if that tenant had the same name.

Work of the public schema is visible to every tenant. A caller without a tenant sees all work, and pays no statement.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Any

from django_pgbus.storage.jobs import tenant_sql
from django_pgbus.tasks import tenant_keys
from django_pgbus.tasks.middleware import Tenant, identified_tenant, tenant_middleware, tenant_params


def visible(ids: Collection[int]) -> set[int]:
    """Return the ids that the caller may use. A tenant gets no unknown id, whose job another tenant may yet commit."""
    if not (tenant := identified_tenant()):
        return set(ids)
    return {id for id, is_shown in _visibility(ids, tenant) if is_shown}


def if_visible(id: int | None) -> int | None:
    """Return the id if the caller may use it, and otherwise None, as for a malformed id."""
    return id if id is not None and visible([id]) else None


def of_other_tenants(ids: Collection[int], tenant: Tenant | None) -> set[int]:
    """Return the ids of the stored jobs and batches that are hidden from this tenant."""
    return {id for id, is_shown in _visibility(ids, tenant) if not is_shown} if tenant else set()


def of_predecessors(holders: Mapping[int, Tenant | None]) -> set[int]:
    """
    Return those holders of uniqueness keys that work for a deleted tenant. `holders` is {id: tenant that wants the key}.

    A key begins with its tenant's name, so a holder that is hidden from that tenant is of another one of the name.
    Only one of the two still exists.
    """
    ids_by_tenant: dict[Tenant, list[int]] = {}
    for id, tenant in holders.items():
        if tenant and tenant.id:
            ids_by_tenant.setdefault(tenant, []).append(id)
    stale: set[int] = set()
    for tenant, ids in ids_by_tenant.items():
        if (hidden := of_other_tenants(ids, tenant)) and _exists(tenant):
            stale |= hidden
    return stale


def _exists(tenant: Tenant) -> bool:
    middleware = tenant_middleware()
    return bool(middleware and tenant.id and middleware.names_of([tenant.id]).get(tenant.id) == tenant.name)


def differ(tenant_id: str | None, other_id: str | None) -> bool:
    """Return whether two ids are known to be those of different tenants."""
    return bool(tenant_id and other_id and tenant_id != other_id)


def comparing(tenant: Tenant | None) -> dict[str, Any]:
    """Return the parameters of `tenant_sql.IS_OF_TENANT`. None is the public schema."""
    name, id = tenant or Tenant("")
    return {
        "middleware": tenant_keys.middleware_name(),
        "names": tenant_sql.spellings(name),
        "tenant_ids": tenant_sql.spellings(id) if id else None,
    }


def _visibility(ids: Collection[int], tenant: Tenant) -> list[tuple[int, bool]]:
    return tenant_sql.VISIBILITY.tuples(ids=sorted(ids), **comparing(tenant), **tenant_params(tenant))
