"""
Decide whether a concurrency key that a tenant names is its own, or one that all tenants share.

A tenant names both without a prefix. Only the limit that gives the key says which it is, with `per_tenant`.
"""

from __future__ import annotations

from typing import NamedTuple

from django_pgbus import features
from django_pgbus.concurrency import key_shapes
from django_pgbus.concurrency.policy import Limit
from django_pgbus.exceptions import InvalidKey
from django_pgbus.storage.postgres.keys import StoredKey
from django_pgbus.storage.releases import first_names
from django_pgbus.storage.releases.kinds import Kind
from django_pgbus.tasks import tenant_keys
from django_pgbus.tasks.declarations import TASKS
from django_pgbus.tasks.lookup import MODULES, autodiscover
from django_pgbus.tasks.registry import task_rules
from django_pgbus.utils.reprs import first_few


class DeclaredLimit(NamedTuple):
    """A limit, with the kind and the name of the task or event handler that declares it."""

    kind: Kind
    name: str
    limit: Limit


def declared_limits() -> list[DeclaredLimit]:
    """Return the limits of the imported tasks and event handlers."""
    declared = [DeclaredLimit(TASKS, path, limit) for path, limit in sorted(task_rules[Limit.option].items())]
    for limits_of_feature in features.attributes("declarations", "declared_limits"):
        declared += limits_of_feature()
    return declared


def meant_by(key: str) -> str:
    """Return the key that the caller means: with its tenant's prefix, unless it is shared. Raise InvalidKey if unclear."""
    if isinstance(key, StoredKey) or not tenant_keys.tenant_of_keys():
        return key
    return tenant_keys.prefixed(key) if _is_per_tenant(key) else key


def may_give(declared: DeclaredLimit, key: str) -> bool:
    """Return False if the limit evidently has other keys. `key` may have a tenant's prefix."""
    return declared.limit.is_per_tenant or _known_start(declared, key) is not None


def _is_per_tenant(key: str) -> bool:
    autodiscover(("tasks", *MODULES), send_signal=False)  # A web process may not have imported the key's limit.
    declared = declared_limits()
    if not any(one.limit.per_tenant for one in declared):
        return False

    # Limits that share a key must agree, so those that fit it best speak for the others that might give it.
    fitting = [(one, length) for one in declared if (length := _known_start(one, key)) is not None]
    longest = max((length for _, length in fitting), default=0)
    givers = [one for one, length in fitting if length == longest]
    separate = [one.name for one in givers if one.limit.per_tenant]
    shared = [one.name for one in givers if not one.limit.per_tenant]
    if separate and shared:
        raise InvalidKey(
            f"The concurrency key may be the tenant's own ({first_few(separate)}) or shared by all tenants "
            f"({first_few(shared)}). Let these key functions return f-strings that begin with different words. Or make "
            f"this call in the public schema, and put {tenant_keys.prefixed('')!r} before the key if it is the tenant's."
        )
    return not shared  # A key that no limit gives must not reach another tenant's, such as "acme:order-1".


def _known_start(declared: DeclaredLimit, key: str) -> int | None:
    """Return how many of the key's first characters the limit spells out, or None if it cannot give the key."""
    kind, name, limit = declared
    constant = first_names.of(kind, name) if limit.key is None else key_shapes.constant(name, limit)
    if constant:
        return len(key) if key == constant else None
    pattern = key_shapes.pattern(limit) or key_shapes.ANY_TEXT
    return pattern.index(key_shapes.ANY_TEXT) if key_shapes.fits(key, pattern) else None
