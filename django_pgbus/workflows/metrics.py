"""Metrics for workflows. Step names and message keys contain user data, so they are never labels."""

from __future__ import annotations

from typing import Final

from django_pgbus.runtime.plugins.families import Metric, Readings, Section
from django_pgbus.workflows import stats

WAITING: Final = Metric(
    "pgbus_workflows_waiting",
    "Suspended workflows, by the kind of step that they wait in: sleep, receive or gather.",
    ("kind",),
    bounded=True,
)
UNREAD: Final = Metric(
    "pgbus_workflow_messages_unread", "Workflow messages that are neither received nor expired.", bounded=True
)


def read(readings: Readings) -> None:
    """Set both metrics with one query, which stops counting at a limit."""
    counts = stats.counts()
    for kind, count in counts.waiting.items():
        readings.set(WAITING, count, kind)
    readings.set(UNREAD, counts.unread)


SECTIONS: Final = (Section(name="workflows", title="Workflows", metrics=(WAITING, UNREAD), read=read),)
