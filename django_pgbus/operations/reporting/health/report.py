"""
Read the statistics, collect the problems of all subjects, and summarize them as OK, DEGRADED or STALLED.

STALLED means that jobs are waiting and no worker can be expected to run them. DEGRADED means that jobs are being run,
but something needs an operator's attention now or soon. A backlog alone is not STALLED: the jobs may have just been
enqueued, or all workers may be busy.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import timedelta
from enum import StrEnum
from typing import Any, Final, NamedTuple

from django.db import DatabaseError, transaction
from django.utils.translation import override

from django_pgbus import conf
from django_pgbus.brokers.stats import InboxStats, RelayStats
from django_pgbus.operations.reporting.health import (
    database,
    dead_letters,
    inboxes,
    locks,
    missing_code,
    queues,
    renames,
    schedules,
    streams,
    workers,
)
from django_pgbus.operations.reporting.health.parts import PARTS, Part, Readings
from django_pgbus.operations.reporting.health.problem import SERIOUS, STALLING_CODES, Problem
from django_pgbus.storage.postgres.retrying import is_connection_loss
from django_pgbus.storage.postgres.shared_reads import shared_reads
from django_pgbus.storage.queues import stats as queue_stats
from django_pgbus.storage.queues.stats import Count, QueueStats, QueueTotals
from django_pgbus.streams import stats as stream_stats
from django_pgbus.worker.stats import WorkerStats

MAX_REASONS: Final = 50


class Status(StrEnum):
    """The overall health status."""

    OK = "OK"
    DEGRADED = "DEGRADED"
    STALLED = "STALLED"


@dataclass(frozen=True, slots=True, kw_only=True)
class HealthReport:
    """The problems (worst first) and the statistics behind them. A statistic is None if its query failed."""

    problems: Sequence[Problem]
    queues: Sequence[QueueStats] | None
    workers: Sequence[WorkerStats] | None
    parked: Count | None
    oldest_transaction: float | None  # in seconds; 0 if none is open
    relays: Sequence[RelayStats] | None
    inboxes: Sequence[InboxStats] | None
    rates: Mapping[str, float] | None = None  # runs per second, by queue
    notes: Sequence[str] = ()  # These do not affect the status.

    @property
    def status(self) -> Status:
        """Return the status, which the worst problem decides."""
        if not self.problems:
            return Status.OK
        return Status.STALLED if self.problems[0].code in STALLING_CODES else Status.DEGRADED

    @property
    def reasons(self) -> tuple[str, ...]:
        """Return the sentences of the first `MAX_REASONS` problems, and how many more there are."""
        texts = tuple(problem.text for problem in self.problems[:MAX_REASONS])
        unlisted = len(self.problems) - len(texts)
        return (*texts, f"And {unlisted:,} more reasons.") if unlisted else texts

    @property
    def totals(self) -> QueueTotals | None:
        """Return the job counts summed over all queues."""
        return None if self.queues is None else queue_stats.totals(self.queues)


class FailedPart(NamedTuple):
    """A statistic whose query has failed."""

    part: Part
    error_class: str


def health_report(dead_within: timedelta | None = None, *, strict: bool = False) -> HealthReport:
    """
    Return the health report in English. The number of queries is bounded, and a failed one does not prevent the others.

    With `dead_within`, older dead letters of jobs and streams are not reported. A key that is halted by such an old dead
    letter is still reported.

    `strict` is for the doctor, which runs once and may stop a deploy. It reads more jobs, names each queue and group on
    its own, and reports a queue without a worker at once. A monitor would then raise an alarm at every restart.
    """
    parts = dict(PARTS)
    if strict:
        parts["unknown"] = replace(parts["unknown"], read=lambda: missing_code.unknown_tasks(strict=True))
    if dead_within is not None:
        parts["dead"] = replace(parts["dead"], read=lambda: dead_letters.dead_tasks(dead_within))
        parts["alarms"] = replace(parts["alarms"], read=lambda: stream_stats.alarms(dead_within))
    readings, failed_parts = _read(parts, tolerated=Exception if strict else DatabaseError)

    # `override()` is not used as a decorator, because all threads would then share its record of the previous language.
    with override(None):
        problems = find_problems(readings, strict=strict)
        problems += [_unreadable_problem(failed) for failed in failed_parts]
        notes = list(_notes(readings))

    return HealthReport(
        problems=problems,
        queues=readings.queues,
        workers=readings.workers,
        parked=_count_parked_jobs(readings),
        oldest_transaction=_age_of_oldest_transaction(readings),
        relays=readings.relays,
        inboxes=readings.inboxes,
        rates=readings.rates,
        notes=notes,
    )


def _read(parts: Mapping[str, Part], tolerated: type[Exception]) -> tuple[Readings, list[FailedPart]]:
    """Run each part's query. Return the results, and the parts whose query has failed."""
    results: dict[str, Any] = {}
    failed_parts = []
    with shared_reads():
        for name, part in parts.items():
            try:
                # A savepoint, so that the caller's transaction survives a failure.
                with transaction.atomic(using=conf.database()):
                    results[name] = part.read()
            except tolerated as error:
                if isinstance(error, DatabaseError) and is_connection_loss(error):  # The other parts would fail too.
                    raise
                failed_parts.append(FailedPart(part, type(error).__name__))
    return Readings.from_parts(results), failed_parts


def _unreadable_problem(failed: FailedPart) -> Problem:
    return Problem(
        code="unreadable",
        subject="Database",
        cause=f"The {failed.part.label} could not be read ({failed.error_class}).",
        action="Check the migrations, the role's privileges and the locks on the tables.",
        page=failed.part.pages[0],
    )


def _notes(readings: Readings) -> Iterator[str]:
    yield from workers.notes_on_gone_workers(readings.workers or ())
    yield from queues.notes_on_held_slots(readings.queues or (), readings.held_slots or {})


def _count_parked_jobs(readings: Readings) -> Count | None:
    if readings.parked is None:
        return None
    return sum((parked.number for parked in readings.parked.values()), Count(0))


def _age_of_oldest_transaction(readings: Readings) -> float | None:
    if readings.transactions is None:
        return None
    return max((open_transaction.seconds for open_transaction in readings.transactions), default=0.0)


def find_problems(readings: Readings, *, name_workers: bool = True, strict: bool = False) -> list[Problem]:
    """
    Return the problems that the readings show, worst first, without a query.

    Turn `name_workers` off for a user who may not view workers. The problems of queues then do not name a worker. The
    problems of the Workers page still do, and the overview hides them from that user.
    """
    problems = _problems_by_subject(readings, name_workers=name_workers, strict=strict)
    # Stalling problems come first, then serious ones. The sort is stable, so each kind keeps the order of the subjects.
    return sorted(problems, key=lambda problem: (problem.code not in STALLING_CODES, problem.code not in SERIOUS))


def _problems_by_subject(readings: Readings, *, name_workers: bool, strict: bool) -> Iterator[Problem]:
    """Yield the problems in the order in which equally serious ones are shown."""
    unserved_relays: list[str] = []
    if readings.workers is not None:  # Without the list of workers, all work would seem to lack one.
        yield from queues.service_problems(
            readings.queues or (),
            readings.subscriptions or (),
            readings.workers,
            name_workers=name_workers,
            strict=strict,
        )
        yield from workers.problems(readings.workers)
        unserved_relays = streams.find_unserved_relays(readings.relays or (), readings.workers)
        yield from streams.relay_problems(unserved_relays)

    yield from renames.problems(readings.likely_renames or ())
    yield from dead_letters.problems(readings.dead_tasks or ())
    yield from queues.pause_problems(readings.queues or (), readings.held_slots or {}, strict=strict)
    yield from missing_code.problems(
        readings.awaited_code or (), readings.parked or {}, readings.unknown_tasks or {}, strict=strict
    )

    if readings.halted_keys is not None:
        yield from locks.halted_key_problems(readings.halted_keys)
    yield from locks.stuck_key_problems(readings.stuck_keys or ())
    if readings.breakers is not None:
        yield from locks.breaker_problems(readings.breakers)

    yield from schedules.problems(readings.troubled_schedules or ())
    if readings.stream_alarms is not None:
        yield from streams.group_problems(readings.stream_alarms, unserved_relays, strict=strict)
    for inbox in readings.inboxes or ():
        yield from inboxes.problems(inbox)

    yield from database.transaction_problems(readings.transactions or ())
    yield from database.vacuum_problems(readings.tables or (), readings.rates or {})
