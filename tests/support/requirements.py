"""Jobs that require a capability of their worker."""

from __future__ import annotations

from django_pgbus.storage.jobs import hooks
from django_pgbus.storage.jobs.constraints import Constraints
from django_pgbus.storage.jobs.outcomes import NewJob
from tests.storage.jobs import noop


def requiring(*names, count=1, queue="default", rules=()):
    job = NewJob(
        task=noop.module_path,
        payload='{"args":[],"kwargs":{}}',
        queue=queue,
        priority=0,
        backend="default",
        constraints=Constraints(requires=frozenset(names), rules=rules),
    )
    return [enqueued.id for enqueued in hooks.admit([job] * count)[0]]
