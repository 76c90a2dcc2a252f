"""The list of metric sections. A section is the group of metrics of one pgbus component, read by one function."""

from __future__ import annotations

from typing import Final

from django_pgbus.observability.families import Section
from django_pgbus.observability.sections import (
    archive,
    batches,
    brokers,
    concurrency,
    database,
    events,
    idempotency,
    queues,
    runs,
    schedules,
    streams,
    uniqueness,
    workers,
    workflows,
)

SECTIONS: Final[tuple[Section, ...]] = (
    queues.SECTION,
    concurrency.SECTION,
    uniqueness.SECTION,
    events.SECTION,
    idempotency.SECTION,
    streams.SECTION,
    brokers.SECTION,
    batches.SECTION,
    workflows.SECTION,
    schedules.SECTION,
    runs.SECTION,
    archive.SECTION,
    workers.SECTION,
    database.SECTION,
)
