"""
In a tenant, the id of another tenant's job or batch counts as unknown.

Work of the public schema is visible to every tenant. A caller without a tenant sees all work, and pays no statement.
"""

from __future__ import annotations

import json
from collections.abc import Collection

from django_pgbus.storage.jobs import tenant_sql
from django_pgbus.tasks import tenant_keys
from django_pgbus.tasks.middleware import current_tenant


def visible(ids: Collection[int]) -> set[int]:
    """Return the ids that the caller may use. A tenant gets no unknown id, whose job another tenant may yet commit."""
    if not (tenant := current_tenant()):
        return set(ids)
    return {id for id, is_shown in _visibility(ids, tenant) if is_shown}


def if_visible(id: int | None) -> int | None:
    """Return the id if the caller may use it, and otherwise None, as for a malformed id."""
    return id if id is not None and visible([id]) else None


def of_other_tenants(ids: Collection[int], tenant: str | None) -> set[int]:
    """Return the ids of the stored jobs and batches that are hidden from this tenant."""
    return {id for id, is_shown in _visibility(ids, tenant) if not is_shown} if tenant else set()


def _visibility(ids: Collection[int], tenant: str) -> list[tuple[int, bool]]:
    return tenant_sql.VISIBILITY.tuples(
        ids=sorted(ids), middleware=tenant_keys.middleware_name(), tenant=tenant, tenant_json=json.dumps(tenant)
    )
