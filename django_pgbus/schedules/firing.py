"""
Fire schedules: enqueue a job for each slot that is due.

One transaction locks a batch of due schedules, enqueues their jobs and stores their next slots. Other workers skip the
locked rows, and a crash rolls everything back, so each slot is enqueued exactly once.

Schedules of the same task are enqueued together in one savepoint. If that fails, each is tried in its own savepoint, so a
broken schedule stops no other. It keeps its slot and is tried again later.
"""

from __future__ import annotations

import time
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from typing import Final

from django.db import connections, transaction

from django_pgbus import signals
from django_pgbus.compat import AnyTask, AnyTaskResult, task_enqueued
from django_pgbus.conf import database
from django_pgbus.exceptions import ConcurrencyLimitExceeded, InvalidPayload, JobNotUnique
from django_pgbus.runtime.execution.failures import Scrub, describe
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
from django_pgbus.storage.formats import payload
from django_pgbus.storage.postgres import is_conflict, is_connection_loss, values
from django_pgbus.storage.postgres.after_commit import isolate_commit_hooks
from django_pgbus.storage.postgres.idle_transactions import idle_timeout
from django_pgbus.storage.postgres.timeouts import BATCH_LOCK_TIMEOUT, ITEM_LOCK_TIMEOUT, set_lock_timeout
from django_pgbus.storage.postgres.values import from_microseconds, microseconds
from django_pgbus.tasks.create import ResultOrError
from django_pgbus.tasks.listeners import only_django_listens
from django_pgbus.tasks.masking import scrubbed

MAX_SCHEDULES: Final = 500  # per transaction
MAX_JOBS: Final = 2000  # Jobs per transaction. The schedule that reaches this limit is still enqueued in full.
# Time limit for working out the due slots of one batch, which is slow if many cron schedules are overdue.
MAX_PLANNING_SECONDS: Final = 0.5
RETRY_AFTER_LOCK: Final = timedelta(seconds=0.5)
RETRY_AFTER_ERROR: Final = timedelta(seconds=10)
EXCLUDE_TASK_SECONDS: Final = 60.0  # How long a process ignores the schedules of a task that it failed to import.


@dataclass(slots=True, kw_only=True)
class Fired:
    """The jobs and errors of one `Firer.fire()` call. `schedules` counts those moved to their next slot or postponed."""

    schedules: int = 0
    results: list[AnyTaskResult] = field(default_factory=list)
    errors: list[BaseException] = field(default_factory=list)


@dataclass(slots=True)
class _DueSchedule:
    """A locked schedule with due slots."""

    stored: StoredSchedule
    slots: DueSlots
    history: History  # the fired periods, including `slots`; stored only if the schedule advances
    unfinished_job_id: int | None  # Only set if the schedule has overlap="skip".
    # `_enqueue_or_postpone()` sets one outcome for each of `to_enqueue`.
    outcomes: list[ResultOrError | None] = field(default_factory=list)

    @property
    def to_enqueue(self) -> Sequence[datetime]:
        """The slots that the `missed` policy has chosen, without those that the `overlap` policy skips."""
        if self.stored.definition.overlap != "skip":
            return self.slots.to_enqueue
        if self.unfinished_job_id:
            return ()
        return self.slots.to_enqueue[:1]  # The jobs of later slots would overlap with the first one's.

    def new_jobs(self) -> Iterator[tuple[datetime, AnyTaskResult]]:
        """Yield (slot, result), except for a slot that a rule has refused, or for which Celery stored no job."""
        for slot, outcome in zip(self.to_enqueue, self.outcomes, strict=True):
            if outcome is not None and not isinstance(outcome, Exception):
                yield slot, outcome


class Firer:
    """Enqueues the jobs of due schedules: those that this process's code declares, and all that were created at run time."""

    def __init__(self, version: str) -> None:
        self._code_version = version
        # Tasks that this process failed to import, each with the monotonic time until which its schedules are ignored.
        self._excluded_until: dict[str, float] = {}

    def next_due(self, after: datetime | None = None) -> tuple[datetime, datetime | None]:
        """Return the database's time, and the earliest due time that is later than `after`, if any. Locks: none."""
        row = sql.NEXT_DUE.row(after=after, version=self._code_version, excluded_tasks=self._excluded_tasks())
        due_at = None if row.due_at is None else from_microseconds(row.due_at)
        return from_microseconds(row.now), due_at

    def fire(self, now: datetime | None = None) -> Fired:
        """
        Enqueue the jobs of one batch of due schedules. `now` replaces the database's clock, for tests and `--burst`.

        Locks: schedules (skipping), then those of an enqueue, for which it waits only briefly.
        """
        connection = connections[database()]
        # Test helpers call this inside the test's transaction, whose timeouts must not be changed.
        is_nested = connection.in_atomic_block
        with transaction.atomic(using=database()), idle_timeout():
            rows = sql.LOCK_DUE.rows(
                now=now, version=self._code_version, excluded_tasks=self._excluded_tasks(), limit=MAX_SCHEDULES
            )
            if not rows:
                return Fired()
            if not is_nested:
                set_lock_timeout(BATCH_LOCK_TIMEOUT)
            batch = _FiringBatch(from_microseconds(rows[0].now), may_set_lock_timeout=not is_nested)
            batch.fire([store.read_row(row) for row in rows])
            # Signal receivers may have added on_commit hooks. One that fails must not skip those of other schedules.
            isolate_commit_hooks(connection, _report_hook_failure)
        self._excluded_until |= dict.fromkeys(batch.unknown_tasks, time.monotonic() + EXCLUDE_TASK_SECONDS)
        batch.send_signals()
        return batch.fired

    def _excluded_tasks(self) -> list[str]:
        now = time.monotonic()
        self._excluded_until = {path: until for path, until in self._excluded_until.items() if until > now}
        return list(self._excluded_until)


class _FiringBatch:
    """The work of one transaction: enqueue the jobs of the locked schedules and store their next slots."""

    def __init__(self, now: datetime, *, may_set_lock_timeout: bool) -> None:
        self.fired = Fired()
        self.unknown_tasks: list[str] = []
        self._now = now
        self._may_set_lock_timeout = may_set_lock_timeout
        self._signals: list[tuple[signals.Signal, dict[str, object]]] = []

    def fire(self, schedules: Sequence[StoredSchedule]) -> None:
        fired_schedules: list[_DueSchedule] = []
        for target, group in self._plan(schedules).items():
            if (task := self._load_or_record_error(target, [due.stored for due in group])) is not None:
                fired_schedules += self._enqueue_or_postpone(task, group)
        if fired_schedules:
            self._advance(fired_schedules)

    def send_signals(self) -> None:
        for signal, arguments in self._signals:
            signal.send_robust(sender=None, **arguments)

    def _plan(self, schedules: Sequence[StoredSchedule]) -> dict[Target, list[_DueSchedule]]:
        unfinished_job_ids = jobs.refresh_tracking(schedules)
        groups: dict[Target, list[_DueSchedule]] = defaultdict(list)
        job_count = 0
        deadline = time.monotonic() + MAX_PLANNING_SECONDS
        for stored in schedules:
            definition = stored.definition
            try:
                slots = _unfired_slots(stored, self._now)
                history = stored.history.with_slots(definition.timing, slots.to_enqueue)
            except Exception as error:  # The row was edited by hand, or this host lacks its time zone.
                self._record_error([stored], error, retry_at=self._now + RETRY_AFTER_ERROR)
                continue
            groups[definition.target].append(_DueSchedule(stored, slots, history, unfinished_job_ids.get(stored.id)))
            job_count += len(slots.to_enqueue)
            if job_count >= MAX_JOBS or time.monotonic() >= deadline:
                break  # The other schedules stay due, for the next transaction.
        return groups

    def _load_or_record_error(self, target: Target, schedules: Sequence[StoredSchedule]) -> AnyTask | None:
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

    def _enqueue_or_postpone(self, task: AnyTask, group: list[_DueSchedule]) -> list[_DueSchedule]:
        """Return the schedules that may advance to their next slot. The others are postponed."""
        slots = [(due.stored, slot) for due in group for slot in due.to_enqueue]
        if not slots:
            return group
        try:
            with transaction.atomic(using=database()), idle_timeout():
                outcomes = iter(jobs.enqueue_slots(task, slots))
                if not only_django_listens(task_enqueued):
                    # The project has a receiver of its own, which may have violated a deferred constraint. Check that
                    # now, because the commit would otherwise fail for all schedules in this transaction.
                    connections[database()].check_constraints()
        except (Exception, SystemExit) as error:  # Key functions and signal receivers are the project's code.
            # The lost connection may be one that the project's code opened to another database, so check ours.
            if is_connection_loss(error) and not connections[database()].is_usable():
                raise
            if is_conflict(error) and self._may_set_lock_timeout:
                # Shorten the lock timeout for the rest of the batch: many schedules may be blocked by the same transaction.
                set_lock_timeout(ITEM_LOCK_TIMEOUT)
            if len(group) > 1:
                return [fired for due in group for fired in self._enqueue_or_postpone(task, [due])]
            self._postpone(task, group[0].stored, error)
            return []
        for due in group:
            due.outcomes = [next(outcomes) for _ in due.to_enqueue]
        return group

    def _postpone(self, task: AnyTask, stored: StoredSchedule, error: BaseException) -> None:
        if is_conflict(error):
            # Another open transaction has locked the job's uniqueness key or concurrency limit. Try again shortly.
            retry_at = self._now + RETRY_AFTER_LOCK
            self.fired.schedules += sql.POSTPONE.execute(ids=[stored.id], error=None, retry_at=retry_at)
        else:
            self._record_error([stored], error, retry_at=self._now + RETRY_AFTER_ERROR, scrub=_scrubber(task, stored))

    def _advance(self, fired_schedules: Sequence[_DueSchedule]) -> None:
        """Store each schedule's next slot, last job, history and skipped slots, with one statement for all."""
        # One list for each column. None keeps the stored value.
        last_slots: list[str | None] = []
        last_job_ids: list[str | None] = []
        skip_records: list[str | None] = []
        histories: list[str] = []
        new_jobs: list[tuple[StoredSchedule, int]] = []
        for due in fired_schedules:
            runs = []
            for slot, result in due.new_jobs():
                self.fired.results.append(result)
                new_jobs.append((due.stored, int(result.id)))
                runs.append(Run(int(result.id), slot))
            last_slots.append(str(microseconds(runs[-1].slot)) if runs else None)
            last_job_ids.append(str(runs[-1].job_id) if runs else None)
            histories.append(due.history.encode(*runs))
            skip_records.append(self._record_skips(due))
        self.fired.schedules += sql.ADVANCE.execute(
            ids=values.numbers(due.stored.id for due in fired_schedules),
            next_slots=values.numbers(microseconds(due.slots.next_slot) for due in fired_schedules),
            slots=values.texts(last_slots),
            job_ids=values.texts(last_job_ids),
            skips=values.texts(skip_records),
            histories=values.texts(histories),
        )
        jobs.track(new_jobs)

    def _record_skips(self, due: _DueSchedule) -> str | None:
        """Queue signals for the slots that got no job. Return the new value of the `skips` column, or None if it stays."""
        # Merge the new skips among themselves first, so that consecutive slots with one reason send one signal.
        newest_first = merge_skips([], _skips_of(due))
        if not newest_first:
            return None
        oldest_first = newest_first[::-1]
        for skip in oldest_first:
            self._queue_signal(signals.slots_skipped, due.stored, reason=skip.reason, slot=skip.last, count=skip.count)
        return encode_skips(merge_skips(read_skips(due.stored.skips), oldest_first))

    def _record_error(
        self,
        schedules: Sequence[StoredSchedule],
        error: BaseException,
        retry_at: datetime | None,
        scrub: Scrub | None = None,
    ) -> None:
        """Store the error in the rows. With `retry_at=None`, the schedules stay due, so another worker can fire them."""
        failure = describe(error, __name__, scrub=scrub)
        ids = [stored.id for stored in schedules]
        self.fired.schedules += sql.POSTPONE.execute(ids=ids, error=failure.traceback, retry_at=retry_at)
        self.fired.errors.append(error)
        # Announce an error when it first occurs, not at every retry.
        newly_failing = [stored for stored in schedules if _last_line(stored.error) != _last_line(failure.traceback)]
        if newly_failing:
            self._queue_signal(
                signals.schedule_failed,
                newly_failing[0],
                count=len(newly_failing),
                traceback=failure.traceback,
                exc_info=failure.exc_info,
            )

    def _queue_signal(self, signal: signals.Signal, stored: StoredSchedule, **arguments: object) -> None:
        self._signals.append((signal, {"name": stored.name, "task": stored.definition.target.path, **arguments}))


def _unfired_slots(stored: StoredSchedule, now: datetime) -> DueSlots:
    """
    Return the due slots of a schedule, without those that it has already fired.

    Fired slots are due again only after a wrong clock. The history then has a period that overlaps the due slots.
    """
    definition = stored.definition
    timing = definition.timing
    first_slot = stored.next_slot
    missed_before_period = None
    if fired_period := stored.history.latest_period_between(first_slot, now):
        period_start, period_end = fired_period
        # A clock that was behind leaves `next_slot` far in the past, so the slots before the fired period may never have
        # been due. Record them as missed, and catch up only from the end of that period.
        if first_slot < period_start:
            missed_before_period = SlotRange(first=first_slot, last=period_start - TICK, count=None)
        first_slot = timing.next_slot(period_end)
    if first_slot > now:
        next_slot = stored.history.first_unfired(timing, first_slot)
        return DueSlots(to_enqueue=(), missed=missed_before_period, next_slot=next_slot)
    slots = due_slots(timing, first_slot, now, definition.missed, definition.max_missed)
    next_slot = stored.history.first_unfired(timing, slots.next_slot)
    # Only one range of missed slots can be recorded, and the later one wins.
    return replace(slots, missed=slots.missed or missed_before_period, next_slot=next_slot)


def _skips_of(due: _DueSchedule) -> list[Skip]:
    """
    Return the due slots that got no job, with the reason, oldest first.

    Each names the job before it, so that two skips are not merged if a job was enqueued between them.
    """
    last_job_id = due.stored.last_job_id
    skips = []

    def skip(slot: datetime, reason: Reason, job_id: int | None = None) -> None:
        skips.append(Skip(first=slot, last=slot, count=1, reason=reason, job_id=job_id, after_job_id=last_job_id))

    if missed := due.slots.missed:
        skips.append(
            Skip(first=missed.first, last=missed.last, count=missed.count, reason="missed", after_job_id=last_job_id)
        )
    for slot, outcome in zip(due.to_enqueue, due.outcomes, strict=True):
        if isinstance(outcome, JobNotUnique):
            skip(slot, "not_unique", job_id=int(outcome.holder) if outcome.holder else None)
        elif isinstance(outcome, ConcurrencyLimitExceeded):
            skip(slot, "concurrency_limit")
        elif outcome is not None:  # A slot that got no job for another reason is not recorded as a skip.
            last_job_id = int(outcome.id)
    # With overlap="skip", at most the first slot was enqueued. The others were skipped because of an unfinished job:
    # an earlier one, or else the one that was just enqueued.
    for slot in due.slots.to_enqueue[len(due.to_enqueue) :]:
        skip(slot, "overlap", job_id=due.unfinished_job_id or last_job_id)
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
