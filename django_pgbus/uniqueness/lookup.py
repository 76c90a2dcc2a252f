"""Tell an application which job holds a uniqueness key."""

from __future__ import annotations

from typing import Any

from asgiref.sync import sync_to_async
from django.core.exceptions import SynchronousOnlyOperation

from django_pgbus.compat import DEFAULT_TASK_BACKEND_ALIAS, AnyTaskResult
from django_pgbus.storage.jobs import operations
from django_pgbus.storage.postgres.keys import check_key, stored
from django_pgbus.tasks import default_keys, results, tenant_ids, tenant_keys
from django_pgbus.tasks.calls import suggest_awaiting
from django_pgbus.tasks.middleware import identified_tenant
from django_pgbus.uniqueness import keys
from django_pgbus.uniqueness.policy import Unique


def holder(key: str) -> AnyTaskResult | None:
    """
    Return the `TaskResult` of the job that holds a uniqueness key, or None if no job does.

    `key` is the string that the key function returns, or the task's path if the rule has no key. An invalid key raises
    InvalidKey. A tenant passes the key without its prefix, and sees only its own jobs. So does the public schema.

    An "until_executed" job holds its key from the enqueue. A "while_executing" job holds it only while it runs, or is
    next to run after waiting for the key. A batch is not a job, so the result is None for a key that a batch holds.

    Nothing is locked, so the answer can change at once. To prevent a duplicate, enqueue the job and let its rule decide.
    """
    check_key(key)
    try:
        resolved_key = default_keys.meant_by(key, Unique.option)  # A task's path stands for the task's default key.
        stored_key = stored(tenant_keys.prefixed(resolved_key))
        holder_id = keys.holders([stored_key]).get(stored_key)
    except SynchronousOnlyOperation as error:
        suggest_awaiting(error, "holder", "uniqueness.aholder(...)")
        raise
    job = None if holder_id is None else operations.find(int(holder_id))
    # The job may have ended, and freed the key, between the two statements.
    if job is None or job.finished_at is not None or not is_visible(job):
        return None
    return results.stored(job, DEFAULT_TASK_BACKEND_ALIAS)


async def aholder(key: str) -> AnyTaskResult | None:
    """Asynchronous version of `holder()`."""
    return await sync_to_async(holder, thread_sensitive=True)(key)


def is_visible(job: Any) -> bool:
    """Return whether a job's row belongs to the selected tenant. In a project without tenants, every row does."""
    owner, caller = tenant_keys.stored_tenant(job.payload), identified_tenant()
    if owner is None or caller is None:
        return owner == caller
    return owner.name == caller.name and not tenant_ids.differ(owner.id, caller.id)
