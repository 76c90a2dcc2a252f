"""Middleware for projects that use django-tenants."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Collection, Iterator
from contextlib import AbstractContextManager, asynccontextmanager, contextmanager, nullcontext
from functools import lru_cache
from importlib import import_module
from typing import Any, Final
from weakref import WeakKeyDictionary

from asgiref.sync import sync_to_async
from django.db import connections
from django.db.models import Model

from django_pgbus.contrib import content_types
from django_pgbus.exceptions import GiveUp
from django_pgbus.middleware import JobInfo
from django_pgbus.runtime.execution.threads import calling_job, running_task_or_handler
from django_pgbus.runtime.log import logger
from django_pgbus.storage.postgres import tenant_selection
from django_pgbus.storage.postgres.tenants import has_tenants, in_tenant_schema, public_schema, selection, tenant_alias
from django_pgbus.tasks.middleware import TenantAware, TenantName

__all__ = ["TenantMiddleware"]

MAX_WARNED_CALLS: Final = 10_000
# For the threads that a job starts, which get neither its connection nor its context variables.
_tenants_of_jobs: Final[WeakKeyDictionary[JobInfo, Any]] = WeakKeyDictionary()


class TenantMiddleware(TenantAware):
    """
    Runs a job in the tenant that was selected when it was enqueued, or in the public schema if there was none.

    It is installed automatically with django-tenants. If the tenant no longer exists, the job fails without a retry.
    """

    name = "django_tenants"

    def capture(self) -> str | None:
        """Return the name of the selected tenant's schema, or None in the public schema."""
        tenant = _callers_tenant()
        return None if tenant is None else str(tenant.schema_name)

    def id_of(self, context: Any, run_query: Callable[..., Any]) -> str | None:
        """Return the tenant's primary key. After `schema_context()`, which knows only a name, that costs one query."""
        tenant = _callers_tenant()
        if tenant is None or tenant.schema_name != context:  # A subclass has captured something else.
            return None
        if isinstance(tenant, Model) and not tenant._state.adding:
            return str(tenant._meta.pk.to_python(tenant.pk))
        if not hasattr(tenant, "pgbus_id"):  # The object stands for the tenant until its block ends.
            # In a data migration, the table may lack some of the model's columns.
            if (id := run_query(_tenants_named(context).values_list("pk", flat=True).first)) is None:
                return None
            tenant.pgbus_id = id
        return str(tenant.pgbus_id)

    def names_of(self, ids: Collection[str]) -> dict[str, str]:
        """Return {primary key: schema name} for the tenants that exist, also those that the default manager hides."""
        tenants = _utils().get_tenant_model()._base_manager.using(tenant_alias()).filter(pk__in=ids)
        return {str(id): name for id, name in tenants.values_list("pk", "schema_name")}

    def warn_if_unselected(self, call: str) -> None:
        """Warn once for each task or function if a thread that has selected nothing calls it, in a web process."""
        if tenant_selection.serves_tenants.is_set() and not _has_selected():
            _warn_once(call)

    def is_selected_here(self, context: Any) -> bool:
        """Return whether both the caller and this thread's connection are in the captured tenant."""
        return super().is_selected_here(context) and _is_on_connection(_callers_tenant())

    def in_callers_tenant(self) -> AbstractContextManager[Any]:
        """Select the caller's tenant on this thread's connection."""
        tenant = _callers_tenant()
        return nullcontext() if _is_on_connection(tenant) else _selected(tenant)

    @contextmanager
    def wrap(self, context: Any, job: JobInfo) -> Iterator[None]:
        """Select the captured tenant. Raise GiveUp if it no longer exists."""
        tenant = _find_tenant(context)
        _prepare_run(job, tenant)
        with _selected(tenant):
            yield

    @asynccontextmanager
    async def awrap(self, context: Any, job: JobInfo) -> AsyncIterator[None]:
        """Select the captured tenant for an async job."""
        # The ORM uses the connection of asgiref's thread, while `connection.tenant` in a coroutine reads another one.
        tenant = await sync_to_async(_find_tenant)(context)
        _prepare_run(job, tenant)
        thread_selection = await sync_to_async(tenant_selection.enter_block)(_select, tenant)
        try:
            with _selected(tenant):
                yield
        finally:
            await sync_to_async(tenant_selection.exit_block)(_restore, thread_selection)


def _callers_tenant() -> Any:
    """
    Return the tenant that the caller works for, or None for the public schema.

    It is the one that the calling code has selected last. A thread that has selected none works for the tenant of its job.
    """
    connection = _connection()
    if not has_tenants(connection):
        return None
    tenant = tenant_selection.latest(connection)
    if tenant is None and in_tenant_schema(connection):
        tenant = connection.tenant
    if tenant is None and (job := _callers_job()):
        tenant = _tenants_of_jobs.get(job)
    return None if tenant is None or tenant.schema_name == public_schema() else tenant


def _has_selected() -> bool:
    connection = _connection()
    return bool(tenant_selection.latest(connection) or in_tenant_schema(connection) or _callers_job())


@lru_cache(maxsize=MAX_WARNED_CALLS)
def _warn_once(call: str) -> None:
    logger.warning(
        "%s was called in the public schema, by a thread that has selected no schema. A thread does not inherit a request's "
        "tenant. Put the call in tenant_context(), or in schema_context() to confirm the public schema.",
        call,
    )


def _callers_job() -> JobInfo | None:
    delivery = running_task_or_handler() or calling_job()  # A task's thread may outlive it.
    return delivery.info if delivery else None


def _prepare_run(job: JobInfo, tenant: Any) -> None:
    if has_tenants(_connection()):
        content_types.separate_by_connection()
    if (running := _callers_job()) and running is job:  # Otherwise the caller has only entered a job's context.
        _tenants_of_jobs[job] = tenant


def _utils() -> Any:
    return import_module("django_tenants.utils")  # It reads the settings when it is imported.


def _connection() -> Any:
    return connections[tenant_alias()]


def _find_tenant(schema_name: str | None) -> Any:
    """Return the tenant of a schema, or None for the public schema."""
    if schema_name is None:
        return None
    if (tenant := _tenants_named(str(schema_name)).first()) is None:
        # PostgreSQL skips a missing schema in the search path, so the job would use the public tables.
        raise GiveUp(f"The job was enqueued in the schema {schema_name!r}, but no tenant has that schema.")
    if isinstance(schema_name, TenantName) and schema_name.id != str(tenant.pk):
        raise GiveUp(
            f"The job was enqueued for the tenant {schema_name.id}, but the schema {schema_name!r} now belongs to the "
            f"tenant {tenant.pk}. If the job is meant for that one, enqueue it there."
        )
    return tenant


def _tenants_named(schema_name: str) -> Any:
    # Name the alias, because a replica may not have a new tenant yet.
    return _utils().get_tenant_model().objects.using(tenant_alias()).filter(schema_name=schema_name)


def _is_on_connection(tenant: Any) -> bool:
    connection = _connection()
    return not in_tenant_schema(connection) if tenant is None else connection.schema_name == tenant.schema_name


@contextmanager
def _selected(tenant: Any) -> Iterator[None]:
    previous_selection = tenant_selection.enter_block(_select, tenant)
    try:
        yield
    finally:
        tenant_selection.exit_block(_restore, previous_selection)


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
