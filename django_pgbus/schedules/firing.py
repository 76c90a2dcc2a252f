"""
Enqueue a job for each slot (scheduled run time) that is due.

One transaction locks a batch of due schedules, enqueues their jobs and stores their next slots. Other workers skip the
locked rows, and a crash rolls everything back, so each slot is enqueued exactly once.

Schedules of the same task are enqueued together in one savepoint. If that fails, each is tried in its own savepoint, so a
broken schedule stops no other. It keeps its slot and is tried again later.
"""

from __future__ import annotations

import time
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from typing import Final

from django.db import connections, transaction

from django_pgbus import signals
from django_pgbus.compat import AnyTask, AnyTaskResult, task_enqueued
from django_pgbus.conf import database
from django_pgbus.exceptions import ConcurrencyLimitExceeded, InvalidPayload, JobNotUnique
from django_pgbus.execution.failures import Scrub, describe
from django_pgbus.formats import payload
from django_pgbus.postgres import is_conflict, is_connection_loss, values
from django_pgbus.postgres.after_commit import isolate_commit_hooks
from django_pgbus.postgres.idle_transactions import bounded
from django_pgbus.postgres.timeouts import BATCH_LOCK_TIMEOUT, ITEM_LOCK_TIMEOUT, set_lock_timeout
from django_pgbus.postgres.values import from_microseconds, microseconds
from django_pgbus.schedules import jobs, sql, store
from django_pgbus.schedules.definition import Target
from django_pgbus.schedules.history import TICK, History, Run
from django_pgbus.schedules.missed import (
    DueSlots,
    Reason,
    Skip,
    SlotRange,
    due_slots,
    encode_skips,
    merge_skips,
    read_skips,
)
from django_pgbus.schedules.store import StoredSchedule
from django_pgbus.tasks.create import ResultOrError
from django_pgbus.tasks.listeners import only_django_listens
from django_pgbus.tasks.masking import scrubbed

MAX_SCHEDULES: Final = 500  # per transaction
MAX_JOBS: Final = 2000  # Jobs per transaction. The schedule that reaches this limit is still enqueued in full.
# Time limit for working out the due run times of one batch, which is slow if many cron schedules are overdue.
MAX_PLANNING_SECONDS: Final = 0.5
RETRY_AFTER_LOCK: Final = timedelta(seconds=0.5)
RETRY_AFTER_ERROR: Final = timedelta(seconds=10)
EXCLUDE_TASK_SECONDS: Final = 60.0


@dataclass(slots=True, kw_only=True)
class Fired:
    """The jobs and errors of one `Firer.fire()` call. `schedules` counts those moved to their next run time or postponed."""

    schedules: int = 0
    results: list[AnyTaskResult] = field(default_factory=list)
    errors: list[BaseException] = field(default_factory=list)


@dataclass(slots=True)
class _Due:
    """A locked schedule, its run times that are due, and the results of enqueuing their jobs."""

    stored: StoredSchedule
    slots: DueSlots
    history: History  # including `slots`
    unfinished_job_id: int | None  # Only set if the schedule has overlap="skip".
    outcomes: list[ResultOrError | None] = field(default_factory=list)  # one per run time in `to_enqueue`

    @property
    def to_enqueue(self) -> Sequence[datetime]:
        if self.stored.definition.overlap != "skip":
            return self.slots.to_enqueue
        # Only the first run time gets a job, because the jobs of later ones would overlap with it.
        return () if self.unfinished_job_id else self.slots.to_enqueue[:1]


class Firer:
    """Enqueues the jobs of due schedules: those that this process's code declares, and all that were created at run time."""

    def __init__(self, version: str) -> None:
        self._version = version
        # Tasks that this process failed to import, each with the monotonic time until which its schedules are ignored.
        self._excluded_until: dict[str, float] = {}

    def next_due(self, after: datetime | None = None) -> tuple[datetime, datetime | None]:
        """Return the database's time, and when the next schedule is due. Locks: none."""
        row = sql.NEXT_DUE.row(after=after, version=self._version, excluded_tasks=self._excluded_tasks())
        return from_microseconds(row.now), None if row.due_at is None else from_microseconds(row.due_at)

    def fire(self, now: datetime | None = None) -> Fired:
        """
        Enqueue the jobs of one batch of due schedules. `now` replaces the database's clock, for tests.

        Locks: schedules (skipping), then those of an enqueue, for which it waits only briefly.
        """
        connection = connections[database()]
        # Test helpers call this inside the test's transaction, whose timeouts must not be changed.
        is_nested = connection.in_atomic_block
        with transaction.atomic(using=database()), bounded():
            rows = sql.LOCK_DUE.rows(
                now=now, version=self._version, excluded_tasks=self._excluded_tasks(), limit=MAX_SCHEDULES
            )
            if not rows:
                return Fired()
            if not is_nested:
                set_lock_timeout(BATCH_LOCK_TIMEOUT)
            batch = _Batch(from_microseconds(rows[0].now), limits_waits=not is_nested)
            batch.fire([store.read_row(row) for row in rows])
            isolate_commit_hooks(connection, _report_hook_failure)
        self._excluded_until |= dict.fromkeys(batch.unknown_tasks, time.monotonic() + EXCLUDE_TASK_SECONDS)
        batch.send_signals()
        return batch.fired

    def _excluded_tasks(self) -> list[str]:
        now = time.monotonic()
        self._excluded_until = {path: until for path, until in self._excluded_until.items() if until > now}
        return list(self._excluded_until)


class _Batch:
    """The work of one transaction: enqueue the jobs of the locked schedules and store their next run times."""

    def __init__(self, now: datetime, *, limits_waits: bool) -> None:
        self.fired = Fired()
        self.unknown_tasks: list[str] = []
        self._now = now
        self._limits_waits = limits_waits
        self._signals: list[tuple[signals.Signal, dict[str, object]]] = []

    def fire(self, schedules: Sequence[StoredSchedule]) -> None:
        done: list[_Due] = []
        for target, group in self._plan(schedules).items():
            if (task := self._load(target, [due.stored for due in group])) is not None:
                done += self._enqueue(task, group)
        if done:
            self._advance(done)

    def send_signals(self) -> None:
        for signal, named in self._signals:
            signal.send_robust(sender=None, **named)

    def _plan(self, schedules: Sequence[StoredSchedule]) -> dict[Target, list[_Due]]:
        """Work out the due run times and group the schedules by task. Stop at MAX_JOBS or MAX_PLANNING_SECONDS."""
        unfinished = jobs.unfinished_jobs(schedules)
        groups: dict[Target, list[_Due]] = defaultdict(list)
        planned, deadline = 0, time.monotonic() + MAX_PLANNING_SECONDS
        for stored in schedules:
            definition = stored.definition
            try:
                slots = _unfired_slots(stored, self._now)
                history = stored.history.with_slots(definition.timing, slots.to_enqueue)
            except Exception as error:  # The row was edited by hand, or this host lacks its time zone.
                self._record_error([stored], error, retry_at=self._now + RETRY_AFTER_ERROR)
                continue
            groups[definition.target].append(_Due(stored, slots, history, unfinished.get(stored.id)))
            planned += len(slots.to_enqueue)
            if planned >= MAX_JOBS or time.monotonic() >= deadline:
                break
        return groups

    def _load(self, target: Target, schedules: Sequence[StoredSchedule]) -> AnyTask | None:
        """Return the task of these schedules, or record why it cannot be loaded."""
        try:
            task = target.find()
        except (Exception, SystemExit) as error:
            # This process cannot import the task, but another worker may be able to, as during a deploy. So the
            # schedules stay due, and this process ignores them.
            self.unknown_tasks.append(target.path)
            self._record_error(schedules, error, retry_at=None)
            return None
        try:
            return target.apply(task)
        except Exception as error:  # The queue or backend was removed. Other schedules of the task may still work.
            self._record_error(schedules, error, retry_at=self._now + RETRY_AFTER_ERROR)
            return None

    def _enqueue(self, task: AnyTask, group: list[_Due]) -> list[_Due]:
        """Enqueue the jobs of these schedules. Return the schedules for which that worked."""
        slots = [(due.stored.definition, slot) for due in group for slot in due.to_enqueue]
        if not slots:
            return group
        try:
            with transaction.atomic(using=database()), bounded():
                outcomes = iter(jobs.enqueue_slots(task, slots))
                if not only_django_listens(task_enqueued):
                    # Check deferred constraints now. If a signal receiver violated one, the commit would otherwise fail
                    # for all schedules in this transaction.
                    connections[database()].check_constraints()
        except (Exception, SystemExit) as error:  # Key functions and signal receivers are the project's code.
            # The lost connection may be one that the project's code opened to another database, so check ours.
            if is_connection_loss(error) and not connections[database()].is_usable():
                raise
            if is_conflict(error) and self._limits_waits:
                # Shorten the lock timeout for the rest of the batch: many schedules may be blocked by the same transaction.
                set_lock_timeout(ITEM_LOCK_TIMEOUT)
            if len(group) > 1:
                return [done for due in group for done in self._enqueue(task, [due])]
            stored = group[0].stored
            # Another open transaction has locked the job's uniqueness key or concurrency limit. Try again shortly.
            if is_conflict(error):
                self.fired.schedules += sql.POSTPONE.count(
                    ids=[stored.id], error=None, retry_at=self._now + RETRY_AFTER_LOCK
                )
            else:
                self._record_error([stored], error, self._now + RETRY_AFTER_ERROR, _scrubber(task, stored))
            return []
        for due in group:
            due.outcomes = [next(outcomes) for _ in due.to_enqueue]
        return group

    def _advance(self, done: Sequence[_Due]) -> None:
        """Store each schedule's next run time, last job and skipped runs in one statement, and queue the skip signals."""
        slots: list[str | None] = []
        job_ids: list[str | None] = []
        records: list[str | None] = []
        histories: list[str] = []
        new_jobs: list[tuple[StoredSchedule, int]] = []
        for due in done:
            runs = []
            for slot, outcome in zip(due.to_enqueue, due.outcomes, strict=True):
                if outcome is not None and not isinstance(outcome, Exception):
                    self.fired.results.append(outcome)
                    new_jobs.append((due.stored, int(outcome.id)))
                    runs.append(Run(int(outcome.id), slot))
            slots.append(str(microseconds(runs[-1].slot)) if runs else None)
            job_ids.append(str(runs[-1].job_id) if runs else None)
            histories.append(due.history.encode(*runs))
            skips = merge_skips([], _skips_of(due))[::-1]
            records.append(encode_skips(merge_skips(read_skips(due.stored.skips), skips)) if skips else None)
            for skip in skips:
                named = {"name": due.stored.name, "task": due.stored.definition.target.path, "reason": skip.reason}
                self._signals.append((signals.slots_skipped, {**named, "slot": skip.last, "count": skip.count}))
        self.fired.schedules += sql.ADVANCE.count(
            ids=values.numbers(due.stored.id for due in done),
            next_slots=values.numbers(microseconds(due.slots.next_slot) for due in done),
            slots=values.texts(slots),
            job_ids=values.texts(job_ids),
            skips=values.texts(records),
            histories=values.texts(histories),
        )
        jobs.track(new_jobs)

    def _record_error(
        self,
        schedules: Sequence[StoredSchedule],
        error: BaseException,
        retry_at: datetime | None,
        scrub: Scrub | None = None,
    ) -> None:
        failure = describe(error, __name__, scrub=scrub)
        ids = [stored.id for stored in schedules]
        self.fired.schedules += sql.POSTPONE.count(ids=ids, error=failure.traceback, retry_at=retry_at)
        self.fired.errors.append(error)
        # Announce an error when it first occurs, not at every retry.
        if new := [stored for stored in schedules if _last_line(stored.error) != _last_line(failure.traceback)]:
            named = {"name": new[0].name, "task": new[0].definition.target.path, "count": len(new)}
            self._signals.append(
                (signals.schedule_failed, {**named, "traceback": failure.traceback, "exc_info": failure.exc_info})
            )


def _unfired_slots(stored: StoredSchedule, now: datetime) -> DueSlots:
    """Return the due slots of a schedule, without those that it fired while the clock was wrong."""
    definition, first, missed = stored.definition, stored.next_slot, None
    timing = definition.timing
    if passed := stored.history.last_passed(first, now):
        # Catch up only from the end of that period. The slots before it may be those of a clock that was behind.
        if first < passed[0]:
            missed = SlotRange(first=first, last=passed[0] - TICK, count=None)
        first = timing.next_slot(passed[1])
    if first > now:
        return DueSlots(to_enqueue=(), missed=missed, next_slot=stored.history.next_slot(timing, first))
    slots = due_slots(timing, first, now, definition.missed, definition.max_missed)
    return replace(slots, missed=slots.missed or missed, next_slot=stored.history.next_slot(timing, slots.next_slot))


def _skips_of(due: _Due) -> list[Skip]:
    """Return the run times of a schedule that got no job, each with the reason, oldest first."""
    last_job_id, skips = due.stored.last_job_id, []

    def skip(slot: datetime, reason: Reason, job_id: int | None = None) -> None:
        skips.append(Skip(first=slot, last=slot, count=1, reason=reason, job_id=job_id, after_job_id=last_job_id))

    if missed := due.slots.missed:
        skips.append(
            Skip(first=missed.first, last=missed.last, count=missed.count, reason="missed", after_job_id=last_job_id)
        )
    for slot, outcome in zip(due.to_enqueue, due.outcomes, strict=True):
        if isinstance(outcome, JobNotUnique):
            skip(slot, "not_unique", int(outcome.holder) if outcome.holder else None)
        elif isinstance(outcome, ConcurrencyLimitExceeded):
            skip(slot, "concurrency_limit")
        elif outcome is not None:
            last_job_id = int(outcome.id)
    for slot in due.slots.to_enqueue[len(due.to_enqueue) :]:
        skip(slot, "overlap", due.unfinished_job_id or last_job_id)
    return skips


def _scrubber(task: AnyTask, stored: StoredSchedule) -> Scrub | None:
    """Return a function that masks the schedule's sensitive arguments in an error."""
    try:
        args, kwargs = payload.decode_leniently(stored.definition.payload)
    except InvalidPayload:
        return None
    return lambda text: scrubbed(text, task, args, kwargs)


def _last_line(traceback: str) -> str:
    return traceback.rstrip().rpartition("\n")[2]


def _report_hook_failure(error: Exception) -> None:
    signals.loop_failed.send_robust(sender=None, part="on_commit() hook of a scheduled job", exception=error)
