"""
Find and rewind schedules that wait too long, because their next slot was computed while the clock was ahead.

Such a schedule is due later than the next slot of its timing. It is moved back to its first slot that has not been fired.
Test helpers pass `now` to replace the database's clock.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any, Final, NamedTuple

from django.db import transaction

from django_pgbus import signals
from django_pgbus.conf import database
from django_pgbus.schedules import sql, stats, store
from django_pgbus.schedules.firing import MAX_SCHEDULES, RETRY_AFTER_ERROR
from django_pgbus.schedules.store import StoredSchedule
from django_pgbus.schedules.timing import Timing
from django_pgbus.storage.postgres import values
from django_pgbus.storage.postgres.idle_transactions import idle_timeout
from django_pgbus.storage.postgres.values import from_microseconds, microseconds

# Hosts with different time zone data can place one cron slot this far apart. Rewinding to it would run it twice.
MAX_ZONE_DISAGREEMENT: Final = timedelta(hours=2)
# A code version that expires this much later than our own lease allows was renewed by a wrong clock.
MAX_LEASE_DISAGREEMENT: Final = timedelta(hours=1)


@dataclass(frozen=True, slots=True, kw_only=True)
class Ahead:
    """Schedules that are due too late, with the same timing and due time. `name` is that of one of them."""

    ids: list[int]
    name: str
    due_at: datetime


class _Move(NamedTuple):
    schedule: StoredSchedule
    was_due_at: datetime
    slot: datetime


def find_ahead(now: datetime | None = None, limit: int = stats.MAX_ROWS) -> list[Ahead]:
    """Check only the `limit` schedules that are due last, and return the latest first. Locks: none."""
    groups = []
    for row in sql.WAITING.rows(now=now, limit=limit):
        checked_at = from_microseconds(row.now)
        due_at = from_microseconds(row.due_at)
        try:
            longest_wait = _longest_correct_wait(row, checked_at)
        except Exception:  # noqa: S112  # Firing records the error of a row that was edited by hand.
            continue
        if due_at - checked_at > longest_wait:
            groups.append(Ahead(ids=row.ids, name=row.name, due_at=due_at))
    return groups


def _longest_correct_wait(row: Any, now: datetime) -> timedelta:
    if row.is_retry:  # Firing has failed, so the schedule is due at its next try rather than at a slot.
        return RETRY_AFTER_ERROR
    timing = Timing(cron=row.cron, every=row.every, timezone=row.timezone)
    return timing.every or timing.next_slot(now) - now


def rewind(now: datetime | None = None) -> bool:
    """Return whether any schedule was ahead, even one that was skipped as locked. Locks: schedules (skipping)."""
    ids = [id for group in find_ahead(now) for id in group.ids]
    for start in range(0, len(ids), MAX_SCHEDULES):
        with transaction.atomic(using=database()), idle_timeout():
            moves = _lock_and_move(ids[start : start + MAX_SCHEDULES], now)
        if moves:
            example = moves[0]
            signals.schedule_rewound.send_robust(
                sender=None,
                name=example.schedule.name,
                count=len(moves),
                was_due_at=example.was_due_at,
                slot=example.slot,
            )
    return bool(ids)


def _lock_and_move(ids: list[int], now: datetime | None) -> list[_Move]:
    moves = []
    for row in sql.LOCK_WAITING.rows(now=now, ids=ids):
        schedule = store.read_row(row)
        due_at = from_microseconds(row.due_at)
        slot = _first_unfired_slot(schedule, from_microseconds(row.now))
        if slot < due_at:  # Otherwise the slots until `due_at` have been fired, or the row has changed meanwhile.
            moves.append(_Move(schedule, was_due_at=due_at, slot=slot))
    if moves:
        sql.REWIND.execute(
            ids=values.numbers(move.schedule.id for move in moves),
            next_slots=values.numbers(microseconds(move.slot) for move in moves),
            histories=values.texts([move.schedule.history.encode() for move in moves]),
        )
        store.notify_workers()
    return moves


def shorten_leases(lease: timedelta) -> None:
    """Let code versions expire that a wrong clock has renewed far ahead. Locks: schedule_versions (skipping)."""
    sql.SHORTEN_VERSIONS.execute(lease=lease, margin=MAX_LEASE_DISAGREEMENT, limit=MAX_SCHEDULES)


def _first_unfired_slot(schedule: StoredSchedule, now: datetime) -> datetime:
    timing = schedule.definition.timing
    after = now
    if timing.cron and schedule.last_slot is not None and schedule.last_slot <= now:
        # A host with other time zone data may have fired the last slot earlier than this host would. Pass over the
        # slots shortly after it, or the same slot would run twice.
        after = max(now, schedule.last_slot + MAX_ZONE_DISAGREEMENT)
    future_slot = schedule.history.first_unfired(timing, timing.next_slot(after))
    # A schedule that waits for a retry keeps the earlier slot that it failed to enqueue.
    return min(schedule.next_slot, future_slot)
