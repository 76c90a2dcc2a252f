"""The list of metric sections. A section is the group of metrics of one pgbus component, read by one function."""

from __future__ import annotations

from typing import Final

from django_pgbus.batches import metrics as batches
from django_pgbus.brokers import metrics as brokers
from django_pgbus.events import metrics as events
from django_pgbus.insights import metrics as runs
from django_pgbus.limits import metrics as limits
from django_pgbus.observability import core_metrics
from django_pgbus.observability.families import Section
from django_pgbus.schedules import metrics as schedules
from django_pgbus.streams import metrics as streams
from django_pgbus.workflows import metrics as workflows

SECTIONS: Final[tuple[Section, ...]] = (
    core_metrics.QUEUES_SECTION,
    limits.CONCURRENCY_SECTION,
    limits.UNIQUENESS_SECTION,
    events.EVENTS_SECTION,
    events.IDEMPOTENCY_SECTION,
    streams.SECTION,
    brokers.SECTION,
    batches.SECTION,
    workflows.SECTION,
    schedules.SECTION,
    runs.SECTION,
    core_metrics.ARCHIVE_SECTION,
    core_metrics.WORKERS_SECTION,
    core_metrics.DATABASE_SECTION,
)
