"""
Check that each slot of a schedule was either enqueued once or recorded as skipped.

Triggers note the first slot of each schedule, its jobs and its skips. They write in the transaction that they observe, so a
rollback takes the note with it. Jobs are counted by id, because a job that was enqueued once may run twice after a kill.

A scheduled task must take the name of its schedule as its first argument. The only cron expression allowed is `* * * * *`.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Any, Final, NamedTuple

Execute = Callable[..., list[tuple[Any, ...]]]

CREATE: Final = """
    CREATE TABLE slot_firsts (name text PRIMARY KEY, slot timestamptz NOT NULL);
    CREATE TABLE slot_jobs (
        id bigint PRIMARY KEY,
        name text NOT NULL,
        slot timestamptz NOT NULL,
        at timestamptz NOT NULL DEFAULT clock_timestamp()
    );
    CREATE TABLE slot_skips (
        name text NOT NULL,
        first timestamptz NOT NULL,
        last timestamptz NOT NULL,
        reason text NOT NULL,
        at timestamptz NOT NULL DEFAULT clock_timestamp(),
        PRIMARY KEY (name, first, last, reason)
    );
    CREATE FUNCTION slot_note_first() RETURNS trigger LANGUAGE plpgsql AS $$
    BEGIN
        INSERT INTO slot_firsts VALUES (NEW.name, NEW.next_slot) ON CONFLICT DO NOTHING;
        RETURN NULL;
    END $$;
    CREATE FUNCTION slot_note_job() RETURNS trigger LANGUAGE plpgsql AS $$
    BEGIN
        INSERT INTO slot_jobs (id, name, slot)
        VALUES (NEW.id, NEW.payload::jsonb #>> '{args,0}', (NEW.payload::jsonb ->> 'slot')::timestamptz)
        ON CONFLICT DO NOTHING;
        RETURN NULL;
    END $$;
    -- A schedule keeps only its most recent skips, so they are copied as they appear.
    CREATE FUNCTION slot_note_skips() RETURNS trigger LANGUAGE plpgsql AS $$
    BEGIN
        INSERT INTO slot_skips (name, first, last, reason)
        SELECT NEW.name, skip.first, skip.last, skip.reason
        FROM jsonb_to_recordset(NEW.skips) AS skip (first timestamptz, last timestamptz, reason text)
        ON CONFLICT DO NOTHING;
        RETURN NULL;
    END $$;
    CREATE TRIGGER slot_created AFTER INSERT ON pgbus_schedules FOR EACH ROW EXECUTE FUNCTION slot_note_first();
    CREATE TRIGGER slot_skipped AFTER UPDATE ON pgbus_schedules FOR EACH ROW
        WHEN (NEW.skips IS DISTINCT FROM OLD.skips) EXECUTE FUNCTION slot_note_skips();
    CREATE TRIGGER slot_enqueued AFTER INSERT ON pgbus_messages FOR EACH ROW
        WHEN (starts_with(NEW.payload::text, '{"slot":')) EXECUTE FUNCTION slot_note_job();
"""
SCHEDULES: Final = """
    SELECT name, coalesce(every, interval '1 minute'), slot, next_slot,
           CASE missed WHEN 'all' THEN max_missed ELSE 1 END, overlap = 'skip'
    FROM slot_firsts
    JOIN pgbus_schedules USING (name)
    ORDER BY name
"""
BEHIND: Final = "SELECT name FROM pgbus_schedules WHERE next_slot <= %s"


class Job(NamedTuple):
    """A job that a schedule enqueued, and when it did."""

    id: int
    slot: datetime
    at: datetime


class Skip(NamedTuple):
    """Consecutive slots that a schedule recorded as skipped, and when it did."""

    first: datetime
    last: datetime
    reason: str
    at: datetime


@dataclass(slots=True)
class History:
    """One schedule, from its first slot up to `next_slot`, which it has not fired."""

    name: str
    every: timedelta
    first: datetime
    next_slot: datetime
    catches_up: int  # the number of overdue slots that its `missed` policy enqueues
    skips_overlaps: bool
    jobs: list[Job] = field(default_factory=list)
    skips: list[Skip] = field(default_factory=list)

    def slots(self) -> list[datetime]:
        return [self.first + number * self.every for number in range((self.next_slot - self.first) // self.every)]

    def is_skipped(self, slot: datetime) -> bool:
        return any(skip.first <= slot <= skip.last for skip in self.skips)


def read(execute: Execute) -> list[History]:
    """Return the history of each schedule. Pause the schedules first, or call this inside one snapshot."""
    histories = {row[0]: History(*row) for row in execute(SCHEDULES)}
    for name, *job in execute("SELECT name, id, slot, at FROM slot_jobs ORDER BY id"):
        histories[name].jobs.append(Job(*job))
    for name, *skip in execute("SELECT name, first, last, reason, at FROM slot_skips ORDER BY at"):
        histories[name].skips.append(Skip(*skip))
    return list(histories.values())


def check(histories: Iterable[History], until: datetime) -> dict[str, list[str]]:
    """Return the violations by check. Each schedule must have handled its slots up to `until`."""
    wrong: dict[str, list[str]] = {"slots-doubled": [], "slots-missing": [], "slots-early": [], "slots-skipped": []}
    for history in histories:
        wrong["slots-doubled"] += _doubled(history)
        wrong["slots-missing"] += _missing(history, until)
        wrong["slots-early"] += _early(history)
        wrong["slots-skipped"] += _skipped_against_policy(history)
    return wrong


def _doubled(history: History) -> Iterator[str]:
    ids = defaultdict(list)
    for job in history.jobs:
        ids[job.slot].append(job.id)
    for slot, of_slot in ids.items():
        if len(of_slot) > 1:
            yield f"{history.name}: slot {slot} was enqueued as jobs {of_slot}"
        elif history.is_skipped(slot):
            yield f"{history.name}: slot {slot} was enqueued as job {of_slot[0]} and also recorded as skipped"


def _missing(history: History, until: datetime) -> Iterator[str]:
    enqueued = {job.slot for job in history.jobs}
    for slot in history.slots():
        if slot not in enqueued and not history.is_skipped(slot):
            yield f"{history.name}: slot {slot} was neither enqueued nor recorded as skipped"
    if history.next_slot <= until:
        yield f"{history.name}: stopped before slot {history.next_slot}, expected all slots up to {until}"


def _early(history: History) -> Iterator[str]:
    passed = set(history.slots())
    for job in history.jobs:
        if job.at < job.slot:
            yield f"{history.name}: job {job.id} was enqueued at {job.at}, before its slot {job.slot}"
        elif job.slot not in passed:
            yield f"{history.name}: job {job.id} has the time {job.slot}, which is not a slot that the schedule passed"


def _skipped_against_policy(history: History) -> Iterator[str]:
    for skip in history.skips:
        is_too_old = skip.at - skip.last >= history.catches_up * history.every
        if not {"missed": is_too_old, "overlap": history.skips_overlaps}.get(skip.reason):
            yield f"{history.name}: slots {skip.first} to {skip.last} were skipped at {skip.at} as {skip.reason!r}"
