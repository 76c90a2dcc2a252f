"""
Fire schedules at a time that the test chooses.

A new or resumed schedule computes its next run time from the database's clock, which a test cannot set. So fire_schedules()
computes the next slot (run time) from the test's time for each schedule that it has not seen before. It remembers the
schedules that it has seen by marker rows in pgbus_schedule_versions, which are rolled back or flushed together with the
schedules; state in Python would leak into the next test.
"""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

from asgiref.sync import sync_to_async
from django.utils import timezone

from django_pgbus.compat import AnyTaskResult
from django_pgbus.schedules import clock, registry, stats
from django_pgbus.schedules.deploys import CodeVersion
from django_pgbus.schedules.firing import Firer
from django_pgbus.schedules.stats import ScheduleStats
from django_pgbus.storage.postgres.values import microseconds
from django_pgbus.testing import sql
from django_pgbus.utils.timezones import aware


def fire_schedules(at: datetime | None = None) -> list[AnyTaskResult]:
    """
    Enqueue the scheduled jobs that are due at a time, and return their results. run_enqueued() runs them.

    `at` defaults to timezone.now(); a naive time is in the current time zone. A schedule starts at the `at` of the first
    call that sees it, so that call enqueues a job only if `at` is exactly a slot (one of the schedule's run times). Later
    calls apply the `missed` policy to the slots since the previous call. If a schedule is broken, the others are fired and
    then its error is raised.
    """
    now = _in_utc(at)

    # Store the schedules that the code declares, as a worker does at its start. A worker also takes a lease to show that
    # its version of the code is running. A test's lease ends at once, and the test sets no timeout for locks.
    registry.autodiscover()
    version = CodeVersion(registry.registry.definitions(), lease_seconds=0)
    version.sync(lock_timeout=None)

    _set_next_slots(now)
    # An earlier call may have used a later time. Move the schedules that are now too far ahead back to their first slot
    # that has not been fired.
    clock.rewind(now)

    firer = Firer(version.fingerprint)
    results: list[AnyTaskResult] = []
    errors: list[BaseException] = []
    while True:
        fired = firer.fire(now)
        if not fired.schedules:  # No schedule was due any more.
            break
        results += fired.results
        errors += fired.errors

    _mark_schedules_as_seen()
    if errors:
        raise errors[0]
    return results


async def afire_schedules(at: datetime | None = None) -> list[AnyTaskResult]:
    """See fire_schedules()."""
    return await sync_to_async(fire_schedules, thread_sensitive=True)(at)


def _in_utc(at: object) -> datetime:
    if at is None:
        return timezone.now().astimezone(UTC)
    if not isinstance(at, datetime):
        raise TypeError(f"at must be a datetime or None, got {type(at).__name__}.")
    return aware(at).astimezone(UTC)


def _set_next_slots(now: datetime) -> None:
    """Compute the next run time from `now` for schedules new to this test, and clear the retry delay of failing ones."""
    seen_markers = {row.fingerprint for row in sql.SCHEDULE_MARKERS.rows()}
    for marker, schedule in _schedules_by_marker().items():
        if marker not in seen_markers:
            # A slot at exactly `now` counts, unless it has been fired already.
            after = now if schedule.last_slot == now else now - timedelta(microseconds=1)
            sql.SET_NEXT_SLOT.execute(id=schedule.id, slot=schedule.definition.timing.next_slot(after))
        elif schedule.state == "failing":
            # The slot stays the same, but the statement also resets `due_at`, which holds the retry delay.
            sql.SET_NEXT_SLOT.execute(id=schedule.id, slot=schedule.next_slot)


def _mark_schedules_as_seen() -> None:
    sql.DELETE_SCHEDULE_MARKERS.execute()
    sql.INSERT_SCHEDULE_MARKERS.execute(markers=list(_schedules_by_marker()))


def _schedules_by_marker() -> dict[str, ScheduleStats]:
    """
    Return the schedules that can fire.

    A marker is "t", the id and the next run time. So a schedule whose timing has changed counts as not seen.
    """
    return {
        f"t{schedule.id:x}-{microseconds(schedule.next_slot):x}": schedule
        for schedule in stats.newest(limit=stats.MAX_ROWS)
        if schedule.next_slot is not None
    }
