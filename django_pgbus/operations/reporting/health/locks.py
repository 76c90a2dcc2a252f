"""The problems of keys whose parked jobs do not move: halted keys, stuck locks and open circuit breakers."""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from typing import Any, Final

from django.utils.translation import gettext, ngettext

from django_pgbus.concurrency.policy import MAX_LIMIT
from django_pgbus.concurrency.semaphore_slots import limit_for_parked, with_share_below_cap
from django_pgbus.limits.concurrency_stats import MAX_INSPECTED_PER_KEY, MAX_STEPPED_KEYS
from django_pgbus.limits.stats import StoppedKey, halting_tasks, repair_of_halt, stopped_keys
from django_pgbus.operations.reporting import forcing, formatting, holders_sql
from django_pgbus.operations.reporting.breakers import OpenBreaker, OpenBreakers
from django_pgbus.operations.reporting.health.problem import Problem, search_query
from django_pgbus.operations.reporting.health.wording import (
    CODE_ERRORS,
    MAX_LISTED_NAMES,
    MAX_NAME_CHARACTERS,
    age,
    list_names,
)
from django_pgbus.operations.reporting.key_masking import key_names_of_jobs
from django_pgbus.storage.queues.stats import Count
from django_pgbus.tasks.secret_keys import ListedKey

# A lock is stuck if its jobs have been parked this long, and it has not passed to another job in that time.
STUCK_AFTER: Final = timedelta(minutes=15)
MAX_STUCK_KEYS: Final = MAX_LISTED_NAMES
MAX_SCANNED_LOCKS: Final = 20_000


@dataclass(frozen=True, slots=True, kw_only=True)
class StuckKey(ListedKey):
    """A concurrency or uniqueness key that none of its parked jobs has got for `seconds`."""

    is_uniqueness_key: bool
    seconds: float
    needs_force: bool  # A running sync job holds the key, and a plain cancellation would not interrupt it.
    total: int  # the number of all stuck keys, of which only the first are listed


@dataclass(frozen=True, slots=True)
class HaltedKeys:
    """The first `MAX_LISTED_NAMES` keys that dead letters halt, and the number of all."""

    listed: Sequence[StoppedKey]
    total: Count
    tasks: Mapping[str, datetime] | None = None  # from `halting_tasks()`; only read if some keys are not listed


def stuck_rows() -> list[Any]:
    """Return a row of `STUCK_KEYS` for each key that is stuck, as a whole or for one of its shares, the longest first."""
    rows = holders_sql.STUCK_KEYS.rows(
        age=STUCK_AFTER,
        reach=MAX_SCANNED_LOCKS,
        max_stepped_keys=MAX_STEPPED_KEYS,
        max_inspected=MAX_INSPECTED_PER_KEY,
        limit=MAX_SCANNED_LOCKS,
    )
    # The jobs of a paused share are meant to wait, but they may hide others that are not.
    with_paused_waiter = {row.key for row in rows if row.own_cap == 0 and row.slots_of_share is None}
    only_paused = with_paused_waiter - with_share_below_cap(dict.fromkeys(with_paused_waiter, MAX_LIMIT))

    longest: dict[tuple[str, str], Any] = {}
    for row in rows:
        if row.own_cap == 0 and (row.key in only_paused or row.slots_of_share is not None):
            continue
        if row.slots_of_share is None or _is_share_at_cap(row):
            longest.setdefault((row.waits_for, row.key), row)
    return list(longest.values())


def _is_share_at_cap(row: Any) -> bool:
    limit = limit_for_parked(row.task, row.rules, row.enqueued_at)
    return bool(limit and row.slots_of_share >= (row.own_cap or limit.share_cap))


def stuck_keys() -> list[StuckKey]:
    """Return the locks that have kept jobs parked for longest without passing to another job. Names are masked."""
    all_rows = stuck_rows()
    rows = all_rows[:MAX_STUCK_KEYS]

    # A key's name may contain a secret, which only the arguments of its jobs reveal. A uniqueness key has no `holder`.
    job_ids = [job_id for row in rows for job_id in (row.holder, row.waiter) if job_id]
    masked_names = key_names_of_jobs(job_ids)
    held_by_sync_jobs = forcing.keys_that_need_force([row.key for row in rows])
    return [
        StuckKey(
            key=row.key,
            name=masked_names.get(row.key, row.name),
            is_uniqueness_key=row.waits_for == "key",
            seconds=row.seconds,
            needs_force=(row.waits_for, row.key) in held_by_sync_jobs,
            total=len(all_rows),
        )
        for row in rows
    ]


def stuck_key_problems(keys: Sequence[StuckKey]) -> Iterator[Problem]:
    """Yield a problem for each of the first stuck locks, and one with their number if there are more."""
    for key in keys:
        cause = gettext("Jobs have been parked behind this lock for %(age)s, and it has not been released.")
        cause %= {"age": age(key.seconds)}
        if key.needs_force:
            action = gettext("See where its holder waits.") + f" {forcing.ADVICE}"
        else:
            action = gettext("See where its holder waits, and cancel that job if it hangs.")
        yield Problem.about(
            [key.label],
            code="stuck_lock",
            cause=cause,
            action=action,
            page="uniquenesskey" if key.is_uniqueness_key else "semaphore",
            query=search_query(key.reference),
        )

    if keys and (total := keys[0].total) > len(keys):
        cause = ngettext("In total, %(number)s lock is stuck.", "In total, %(number)s locks are stuck.", total)
        cause %= {"number": formatting.number(total)}
        yield Problem(code="stuck_lock", subject=gettext("Locks"), cause=cause, action="", page="semaphore")


def halted_keys(total: Count) -> HaltedKeys:
    """Return the first of the `total` halted keys, with masked names. If there is none, this makes no query."""
    if not total:
        return HaltedKeys([], total)
    keys = [key for key in stopped_keys(None, MAX_LISTED_NAMES) if key.job]  # The others are paused.
    masked_names = key_names_of_jobs([key.job for key in keys if key.job])
    listed = [replace(key, name=masked_names.get(key.key, key.name)) for key in keys]
    return HaltedKeys(listed, total, halting_tasks() if total.number > MAX_LISTED_NAMES else None)


def halted_key_problems(halted: HaltedKeys) -> Iterator[Problem]:
    """Yield a problem for each halted key, or one for all if there are many."""
    if halted.tasks:
        yield _many_halted_keys_problem(halted, halted.tasks)
        return
    for key in halted.listed:
        yield Problem.about(
            [key.label],
            code="halted_keys",
            cause=gettext("The key is halted by dead letter %(job)s, and its later jobs wait.") % {"job": key.job},
            action=repair_of_halt(key.job),
            page="semaphore",
            query="#stopped",
        )


def _many_halted_keys_problem(halted: HaltedKeys, tasks: Mapping[str, datetime]) -> Problem:
    cause = ngettext(
        "%(number)s key is halted by a dead letter, and its jobs wait.",
        "%(number)s keys are halted by dead letters, and their jobs wait.",
        halted.total.number,
    ) % {"number": formatting.count(halted.total)}
    # An older dead letter halts nothing. The later jobs of its key have run, so a retry would run it out of order.
    commands = "; ".join(
        f"pgbus retry --task {shlex.quote(task)} --since {since.astimezone(UTC):%Y-%m-%dT%H:%M:%SZ}"
        for task, since in tasks.items()
    )
    return Problem(
        code="halted_keys",
        subject=list_names([key.label for key in halted.listed], halted.total.number),
        cause=cause,
        action=gettext("Fix the cause, then retry them all (%(commands)s).") % {"commands": commands},
        page="semaphore",
        query="#stopped",
    )


def breaker_problems(breakers: OpenBreakers) -> Iterator[Problem]:
    """Yield a problem for each of the first open breakers, and one with their number if there are more."""
    for breaker in breakers.listed[:MAX_LISTED_NAMES]:
        cause = _describe_breaker(breaker)
        action = _advice_for_breakers([breaker])
        yield Problem.about(
            [breaker.label], code="open_breaker", cause=cause, action=action, page="semaphore", query="#stopped"
        )

    total = breakers.total
    if total.number > MAX_LISTED_NAMES:
        cause = ngettext("%(number)s circuit breaker is open.", "%(number)s circuit breakers are open.", total.number)
        cause %= {"number": formatting.count(total)}
        yield Problem(
            code="open_breaker",
            subject=gettext("Locks"),
            cause=cause,
            action=_advice_for_breakers(breakers.listed),
            page="semaphore",
            query="#stopped",
        )


def _advice_for_breakers(breakers: Sequence[OpenBreaker]) -> str:
    if all((breaker.exception or "").rpartition(".")[2] in CODE_ERRORS for breaker in breakers):
        return gettext("Deploy a fix. The jobs then continue by themselves.")
    return gettext("Restore the service. The jobs then continue by themselves.")


def _describe_breaker(breaker: OpenBreaker) -> str:
    description = ngettext(
        "The key's circuit breaker has been open for %(age)s, with %(number)s parked job.",
        "The key's circuit breaker has been open for %(age)s, with %(number)s parked jobs.",
        breaker.parked.number,
    ) % {"age": age(breaker.seconds), "number": formatting.count(breaker.parked)}

    # Name only the exception's class. Its message is for those who may view the job, and is among the errors.
    if breaker.exception:
        error = breaker.exception.rpartition(".")[2]
        task = breaker.task[:MAX_NAME_CHARACTERS]
        description += " " + gettext("It was opened by %(error)s in %(task)s.") % {"error": error, "task": task}

    if breaker.excused_for:
        warning = gettext(
            "Failures during the outage use no attempts, but a job that keeps failing for more than %(age)s "
            "can become a dead letter."
        )
        description += " " + warning % {"age": age(breaker.excused_for)}
    return description
