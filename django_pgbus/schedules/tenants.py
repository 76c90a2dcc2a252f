"""
The tenants of schedules. A schedule that a tenant creates runs in that tenant, and ends with it.

The tenant is stored once, so no later call moves a schedule. A row may have a tenant without `runs_in_tenant`. That tenant
owns the name, but the jobs run in the public schema.
"""

from __future__ import annotations

from collections.abc import Collection
from functools import partial

from django.core.exceptions import ImproperlyConfigured
from django.db import transaction

from django_pgbus.conf import database
from django_pgbus.exceptions import InvalidSchedule
from django_pgbus.runtime.log import logger
from django_pgbus.schedules import sql, store
from django_pgbus.schedules.store import StoredSchedule
from django_pgbus.storage.formats.document import TENANT_ID
from django_pgbus.tasks import middleware, tenant_keys
from django_pgbus.tasks.middleware import Tenant


def lock(name: str) -> StoredSchedule | None:
    """Lock a schedule for a change, or return None if it does not exist or has just ended with its tenant."""
    stored = store.lock(name)
    if stored and stored.runs_in_tenant and middleware.tenant_middleware() and not is_callers(stored):
        return stored if contexts_of_remaining([stored]) else None
    return stored


def is_callers(stored: StoredSchedule) -> bool:
    """Return whether the selected tenant has created the schedule. Without an id, the name decides."""
    owner, caller = stored.tenant, middleware.identified_tenant()
    if owner is None or caller is None:
        return False
    return owner.id == caller.id if owner.id and caller.id else owner.name == caller.name


def may_change(stored: StoredSchedule) -> bool:
    """Return False if the schedule is another tenant's. Code without a tenant may change any."""
    return stored.tenant is None or not middleware.current_tenant() or is_callers(stored)


def require_permission(stored: StoredSchedule) -> None:
    """Keep two tenants that choose the same name from changing each other's schedule."""
    if not may_change(stored):
        raise InvalidSchedule(
            f"The schedule {stored.name!r} belongs to another tenant. Put connection.schema_name in the name.",
            field="name",
        )


def warn_if_public(stored: StoredSchedule) -> None:
    """Tell a tenant that has called schedule() if the jobs will not run in its schema."""
    if not stored.runs_in_tenant and (tenant := middleware.current_tenant()):
        logger.warning(
            "Schedule %s runs in the public schema, although the tenant %s has defined it. To move it there, call "
            "unschedule() first. To keep it and end this warning, call schedule() in the public schema.",
            stored.name,
            tenant,
        )


def contexts_of_remaining(schedules: Collection[StoredSchedule]) -> dict[int, str]:
    """
    Delete the locked schedules whose tenant is gone. Return {schedule id: the context of its jobs} for the others.

    This costs one query, and none if no schedule runs in a tenant.
    """
    tenants = {stored.id: stored.tenant for stored in schedules if stored.runs_in_tenant and stored.tenant}
    public_context = middleware.encode_context({})
    contexts = {stored.id: public_context for stored in schedules if stored.id not in tenants}
    if tenants:
        contexts |= _contexts_of_existing(tenants)
    if ended := {stored.id: stored.name for stored in schedules if stored.id not in contexts}:
        sql.DELETE.execute(ids=list(ended))
        transaction.on_commit(partial(_report_ended, list(ended.values())), using=database())
    return contexts


def _contexts_of_existing(tenants: dict[int, Tenant]) -> dict[int, str]:
    aware, member = middleware.tenant_middleware(), tenant_keys.middleware_name()
    if aware is None or member is None:
        raise ImproperlyConfigured(
            "The schedule runs in a tenant, but this process does not use django-tenants. Install it, or call unschedule()."
        )
    ids = {tenant.id for tenant in tenants.values() if tenant.id}
    names = aware.names_of(ids) if ids else {}  # A schema may have been renamed.
    contexts = {}
    for schedule_id, (name, id) in tenants.items():
        if id is None:
            contexts[schedule_id] = middleware.encode_context({member: name})
        elif id in names:
            contexts[schedule_id] = middleware.encode_context({member: names[id], TENANT_ID: id})
    return contexts


def _report_ended(names: list[str]) -> None:
    for name in names:
        logger.warning("Schedule %s was deleted, because its tenant no longer exists.", name)
