"""Event handlers. Only workers import this module, because its subscriptions would appear in other tests."""

from __future__ import annotations

from django_pgbus import subscribe
from tests.guarantees.project import work


@subscribe("contract.sync.once", idempotent=True)
def sync_once(event):
    work.run(event.payload)


@subscribe("contract.async.once", idempotent=True)
async def async_once(event):
    await work.arun(event.payload)


@subscribe("contract.sync.retried", idempotent=True, max_attempts=2)
def sync_retried(event):
    work.run(event.payload)


@subscribe("contract.async.retried", idempotent=True, max_attempts=2)
async def async_retried(event):
    await work.arun(event.payload)


@subscribe("contract.sync.timed", idempotent=True, timeout=work.TIMEOUT_SECONDS)
def sync_timed(event):
    work.run(event.payload)


@subscribe("contract.async.timed", idempotent=True, timeout=work.TIMEOUT_SECONDS)
async def async_timed(event):
    await work.arun(event.payload)


@subscribe("contract.decorated.retried", idempotent=True, max_attempts=2)
def decorated_retried(event):
    return work.arun(event.payload, work.sync_pool())


@subscribe("contract.decorated.timed", idempotent=True, timeout=work.TIMEOUT_SECONDS)
def decorated_timed(event):
    return work.arun(event.payload, work.sync_pool())
