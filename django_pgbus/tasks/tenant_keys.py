"""Give each tenant its own keys for duplicates, because the same id names a different row in each tenant."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Final

from django_pgbus.formats.document import context_in
from django_pgbus.tasks.middleware import TenantAware, current_tenant, installed

_payload: Final[ContextVar[str | None]] = ContextVar("pgbus_keyed_payload", default=None)


def prefixed(key: str) -> str:
    """Return the key with the prefix of its tenant, if there is one. Outside `of_job()`, that is the selected tenant."""
    if (payload := _payload.get()) is None:
        tenant = current_tenant()
    else:
        names = (name for name, one in installed().items() if isinstance(one, TenantAware))
        tenant = next((context_in(payload).get(name) for name in names), None)
    return f"{tenant}:{key}" if tenant else key


@contextmanager
def of_job(payload: str) -> Iterator[None]:
    """Inside the block, prefix keys with the tenant in a job's stored payload. This does not select that tenant."""
    token = _payload.set(payload)
    try:
        yield
    finally:
        _payload.reset(token)
