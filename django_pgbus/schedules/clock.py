"""Find and rewind schedules that wait too long, because their next run time was computed while the clock was ahead."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Final

from django.db import transaction

from django_pgbus import signals
from django_pgbus.conf import database
from django_pgbus.postgres import values
from django_pgbus.postgres.idle_transactions import bounded
from django_pgbus.postgres.values import from_microseconds, microseconds
from django_pgbus.schedules import sql, stats, store
from django_pgbus.schedules.firing import MAX_SCHEDULES, RETRY_AFTER_ERROR
from django_pgbus.schedules.store import StoredSchedule
from django_pgbus.schedules.timing import Timing

# Hosts with different time zone data can place one cron slot this far apart. Rewinding to it would run it twice.
MAX_ZONE_DISAGREEMENT: Final = timedelta(hours=2)
# A code version that expires this much later than our own lease allows was renewed by a wrong clock.
MAX_LEASE_DISAGREEMENT: Final = timedelta(hours=1)


@dataclass(frozen=True, slots=True, kw_only=True)
class Ahead:
    """Schedules that are due later than their timing says, and the name of one of them."""

    ids: list[int]
    name: str
    due_at: datetime


def find_ahead(now: datetime | None = None, limit: int = stats.MAX_ROWS) -> list[Ahead]:
    """
    Return those of the `limit` latest schedules that are due too late, latest first.

    `now` replaces the database's clock. Locks: none.
    """
    found = []
    for row in sql.WAITING.rows(now=now, limit=limit):
        at, due_at = from_microseconds(row.now), from_microseconds(row.due_at)
        timing = Timing(cron=row.cron, every=row.every, timezone=row.timezone)
        try:
            longest_wait = RETRY_AFTER_ERROR if row.is_retry else timing.every or timing.next_slot(at) - at
        except Exception:  # noqa: S112  # Firing records the error of a row that was edited by hand.
            continue
        if due_at - at > longest_wait:
            found.append(Ahead(ids=row.ids, name=row.name, due_at=due_at))
    return found


def rewind(now: datetime | None = None) -> bool:
    """
    Move each schedule that is due too late to its first slot that has not been fired. Return whether any was too late.

    Locks: schedules (skipping).
    """
    ids = [id for ahead in find_ahead(now) for id in ahead.ids]
    for start in range(0, len(ids), MAX_SCHEDULES):
        with transaction.atomic(using=database()), bounded():
            rows = sql.LOCK_WAITING.rows(now=now, ids=ids[start : start + MAX_SCHEDULES])
            moved = []
            for row in rows:
                stored, due_at = store.read_row(row), from_microseconds(row.due_at)
                if (slot := _right_slot(stored, from_microseconds(row.now))) < due_at:
                    moved.append((stored, slot, due_at))
            if moved:
                sql.REWIND.count(
                    ids=values.numbers(stored.id for stored, _, _ in moved),
                    next_slots=values.numbers(microseconds(slot) for _, slot, _ in moved),
                    histories=values.texts([stored.history.encode() for stored, _, _ in moved]),
                )
                store.notify_workers()
        if moved:
            stored, slot, due_at = moved[0]
            signals.schedule_rewound.send_robust(
                sender=None, name=stored.name, count=len(moved), was_due_at=due_at, slot=slot
            )
    return bool(ids)


def shorten_leases(lease: timedelta) -> None:
    """Let code versions expire that a wrong clock has renewed far ahead. Locks: schedule_versions (skipping)."""
    sql.SHORTEN_VERSIONS.count(lease=lease, margin=MAX_LEASE_DISAGREEMENT, limit=MAX_SCHEDULES)


def _right_slot(stored: StoredSchedule, now: datetime) -> datetime:
    timing, after = stored.definition.timing, now
    if timing.cron and stored.last_slot is not None and stored.last_slot <= now:
        after = max(now, stored.last_slot + MAX_ZONE_DISAGREEMENT)
    return min(stored.next_slot, stored.history.next_slot(timing, timing.next_slot(after)))
