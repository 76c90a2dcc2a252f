"""Describe waits that follow from a task's declaration. They may surprise an operator, but do not affect the health."""

from __future__ import annotations

from typing import Final

from django_pgbus.limits import concurrency_stats
from django_pgbus.limits.concurrency_stats import RetryingKey
from django_pgbus.reporting.formatting import timestamp

MAX_NOTED_KEYS: Final = 3


def retry_notes() -> list[str]:
    """Return a note for each of the first keys whose parked jobs wait only for the retries of other jobs."""
    found = concurrency_stats.held_by_retries(MAX_NOTED_KEYS + 1)
    notes = [_retry_note(key) for key in found[:MAX_NOTED_KEYS]]
    if len(found) > MAX_NOTED_KEYS:
        notes.append("The parked jobs of further keys also wait only for retries.")
    return notes


def _retry_note(key: RetryingKey) -> str:
    note = (
        f"Jobs are parked for the concurrency key {key.label!r}, whose slots are all held by jobs that wait for a retry. "
        f"The next retry is due at {timestamp(key.next_retry)}."
    )
    if key.ordered:
        return f"{note} The key is ordered, so no later job may run first."
    return (
        f'{note} To let other jobs run meanwhile, pass on_retry="release" to limits_concurrency(). '
        "Once that is deployed, each of these jobs gives up its slot at its next failure."
    )
