"""
Find the uniqueness keys that were taken without the middleware for tenants. Such a key applies to every tenant.

A tenant's key has the tenant's name as a prefix. Two kinds of key have no prefix: those taken without the middleware, and
those of the public schema, which must not refuse a tenant's job. To tell them apart, a job that is enqueued with the
middleware stores its key's owner, which is a schema, with its rule. A batch has no rule, so it uses its key's `delivery`
instead: that is 0 if the key has an owner, and otherwise NULL.
"""

from __future__ import annotations

from collections.abc import Collection

from django_pgbus.storage.jobs import constraints
from django_pgbus.storage.postgres.keys import stored
from django_pgbus.tasks import tenant_keys
from django_pgbus.tasks.middleware import has_tenants_by_default
from django_pgbus.uniqueness import sql


def key_to_check(prefixed_key: str) -> str | None:
    """Return a tenant's key as it is stored without a prefix, or None if no holder of that can refuse the tenant."""
    tenant = tenant_keys.tenant_of_keys()
    # In a project that lists the middleware, a key without a prefix or an owner is the public schema's.
    if tenant and has_tenants_by_default():
        return stored(prefixed_key.removeprefix(f"{tenant}:"))
    return None


def holders(keys: Collection[str]) -> dict[str, int]:
    """Return {key: id of its job or batch} for those of the keys that are held without an owner. Locks: none."""
    rows = sql.HOLDERS_FROM_ENQUEUE.rows(keys=sorted(keys))
    return {row.key: row.message_id for row in rows if not _has_owner(row.delivery, row.constraints)}


def _has_owner(delivery: int | None, stored_constraints: str | None) -> bool:
    if stored_constraints is None:  # A batch holds the key.
        return delivery is not None
    rule = constraints.parse_or_empty(stored_constraints).exclusive
    return rule is None or "tenant" in rule.terms()
