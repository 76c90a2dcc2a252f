"""Find, assign, lease and free concurrency slots. `tasks.lifecycle` combines these steps into transactions."""

from __future__ import annotations

from collections import Counter, defaultdict, deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import count, groupby, islice
from typing import Any, Final, NamedTuple

from django.db import connections

from django_pgbus import signals
from django_pgbus.concurrency import sql
from django_pgbus.conf import database, get_settings
from django_pgbus.postgres import is_connection_loss
from django_pgbus.postgres.lock_timeout import all_or_each
from django_pgbus.queues import heartbeat
from django_pgbus.queues.message import Delivery, token_arrays

BATCH: Final = 500  # keys that one promotion transaction handles
AT_ONCE: Final = 100  # jobs that one promotion transaction moves for each key
ROWS: Final = 500  # kept small, because the statement searches its arrays once for every row
ANNOUNCED: Final = 100  # per transaction; PostgreSQL's lock table is small and all sessions share it
UNLIMITED: Final = 2**31 - 1
# Stop after this many consecutive rounds that promoted no job. Another transaction then holds the semaphores, and it
# checks for free slots after its commit.
MAX_EMPTY_ROUNDS: Final = 3
ROUNDS: Final = 20  # promotion rounds per call; the periodic sweep promotes any remaining jobs


@dataclass(frozen=True, slots=True, kw_only=True)
class Terms:
    """
    The concurrency limit that this process's code declares for a parked job's task.

    `to` is None if the task no longer declares a limit. In that case `constraints` replaces the job's stored constraints.
    """

    name: str
    to: int | None
    duration: float
    constraints: str | None = None


LimitLookup = Callable[[str, str], Terms]  # called with the task's path and the job's stored constraints


class Seen(NamedTuple):
    """A slot at the time it was read: the id of its job, and the end of its lease as a PostgreSQL timestamp string."""

    message: int
    leased_until: str | None


# --- assigning slots ----------------------------------------------------------------------------------


class PromotableKey(NamedTuple):
    """A key with a parked job and a free slot. `created` is True if the key's semaphore row already exists."""

    terms: Terms
    created: bool


def look(keys: Sequence[str], get_limit: LimitLookup) -> dict[str, PromotableKey]:
    """Return the keys that have both a parked job that is due and a free slot. Takes no lock."""
    found: dict[str, PromotableKey] = {}
    for key, task, constraints, held, created in sql.LOOK.tuples(keys=sorted(keys)):
        terms = get_limit(task, constraints)
        if terms.to is None or held < terms.to:
            found[key] = PromotableKey(terms, created)
    return found


def promote(promotable: Mapping[str, PromotableKey], get_limit: LimitLookup) -> list[Any]:
    """
    Give free slots to the next parked jobs of these keys, move the jobs to their queues, and return the new rows.

    Semaphores that another transaction has locked or is creating are skipped, because that transaction checks for free
    slots after its commit. Free slots are counted in a separate statement after the lock is taken. A count in the locking
    statement would use a snapshot from before the lock.

    Locks: semaphores (SKIP LOCKED), blocked_executions (SKIP LOCKED).
    """

    def transition(keys: Sequence[str], wait: str | None) -> list[Any]:
        if missing := _missing([key for key in keys if not promotable[key].created]):
            _create({key: promotable[key].terms for key, _ in sql.TRY_TO_CREATE.tuples(keys=missing, patience=wait)})
        locked = dict(sql.LOCK_FREE.tuples(keys=list(keys)))
        return _let_in(locked, promotable, get_limit) if locked else []

    return [row for _, rows in all_or_each(sorted(promotable), transition) for row in rows or ()]


def promote_while_there_is_room(keys: Iterable[str], get_limit: LimitLookup) -> list[Any]:
    """Promote parked jobs of these keys while slots are free, and return the new rows. Takes the same locks as `promote`."""
    wanted = sorted(set(keys))
    rows: list[Any] = []
    for start in range(0, len(wanted), BATCH):
        rows += _promote_all(wanted[start : start + BATCH], get_limit)
    return rows


def _promote_all(keys: Sequence[str], get_limit: LimitLookup) -> list[Any]:
    rows: list[Any] = []
    empty_rounds = 0
    for _ in range(ROUNDS):
        promotable = look(keys, get_limit)
        if not promotable or empty_rounds == MAX_EMPTY_ROUNDS:
            break
        try:
            moved = promote(promotable, get_limit)
        except Exception as error:
            if is_connection_loss(error) or connections[database()].in_atomic_block:
                raise
            # Promotion failed for at least one key. Retry each key separately, so that the other keys still make
            # progress.
            moved = _one_by_one(promotable, get_limit)
        empty_rounds = 0 if moved else empty_rounds + 1
        rows += moved
    return rows


def _one_by_one(promotable: Mapping[str, PromotableKey], get_limit: LimitLookup) -> list[Any]:
    rows: list[Any] = []
    for key, promotable_key in promotable.items():
        try:
            rows += promote({key: promotable_key}, get_limit)
        except Exception as error:
            if is_connection_loss(error):
                raise
            signals.promotion_failed.send_robust(sender=None, key=key, exception=error)
    return rows


def _let_in(locked: dict[str, int], promotable: Mapping[str, PromotableKey], get_limit: LimitLookup) -> list[Any]:
    limits = [promotable[key].terms.to or UNLIMITED for key in locked]
    candidates = sql.CANDIDATES.rows(keys=list(locked), limits=limits, at_once=AT_ONCE)
    candidates.sort(key=lambda candidate: (candidate.key, -candidate.priority, candidate.id))
    chosen: list[tuple[int, int | None, float | None, str | None]] = []
    declared: dict[str, int] = {}
    for key, of_key in groupby(candidates, lambda candidate: candidate.key):
        waiting = list(of_key)
        held = set(waiting[0].ordinals)
        free = _lowest_free(held)
        for candidate in waiting:
            terms = get_limit(candidate.task, candidate.constraints)
            if terms.to is None:
                chosen.append((candidate.id, None, None, terms.constraints))
                continue
            declared[key] = terms.to
            if len(held) >= terms.to:
                break  # This job is next in order. Later jobs must not overtake it, even if their limit is higher.
            chosen.append((candidate.id, next(free), terms.duration, None))
    if changed := {key: to for key, to in declared.items() if locked[key] != to}:
        sql.SET_CAPACITY.count(keys=list(changed), capacities=list(changed.values()))
    rows: list[Any] = []
    for start in range(0, len(chosen), ROWS):
        ids, ordinals, durations, constraints = map(list, zip(*chosen[start : start + ROWS], strict=True))
        rows += sql.PROMOTE.rows(ids=ids, ordinals=ordinals, durations=durations, constraints=constraints)
    return rows


def _held(keys: Iterable[str]) -> dict[str, set[int]]:
    held: dict[str, set[int]] = defaultdict(set)
    for key, ordinal in sql.HELD.tuples(keys=list(keys)):
        held[key].add(ordinal)
    return held


def _lowest_free(held: set[int]) -> Iterator[int]:
    """
    Yield the lowest free slot number and add it to `held`, repeatedly.

    While fewer slots are held than the limit allows, the lowest free number is never above the limit.
    """
    for ordinal in count(1):
        if ordinal not in held:
            held.add(ordinal)
            yield ordinal


def _missing(keys: Sequence[str]) -> list[str]:
    return [key for (key,) in sql.MISSING.tuples(keys=sorted(keys))] if keys else []


def _create(missing: Mapping[str, Terms]) -> None:
    if missing:
        sql.CREATE.count(
            keys=list(missing),
            names=[terms.name for terms in missing.values()],
            capacities=[terms.to or 1 for terms in missing.values()],
        )


def reserve(wanted: Sequence[str], terms: Mapping[str, Terms]) -> dict[str, deque[int]]:
    """
    Return free slot numbers for each key: one per occurrence in `wanted`, as far as the key's limit allows.

    Parked jobs count towards the limit, so that a new job cannot overtake them. The semaphores stay locked until the
    caller's transaction ends. Other transactions that reserve the same key wait until then.

    Locks: semaphores.
    """
    keys = sorted(set(wanted))
    while True:
        if missing := _missing(keys):
            sql.WAIT_TO_CREATE.tuples(keys=missing, most=ANNOUNCED)
            _create({key: terms[key] for key in missing})
        locked = dict(sql.LOCK.tuples(keys=keys))
        if len(locked) == len(keys):
            break  # Otherwise a sweep deleted a semaphore in the meantime, so create it again.
    if changed := {key: to for key in keys if (to := terms[key].to or 1) != locked[key]}:
        sql.SET_CAPACITY.count(keys=list(changed), capacities=list(changed.values()))
    held = _held(keys)
    limits = [terms[key].to or 1 for key in keys]
    parked = dict(sql.PARKED_BEFORE.tuples(keys=keys, limits=limits))
    free: dict[str, deque[int]] = {}
    for key, times in Counter(wanted).items():
        available = (terms[key].to or 1) - (len(held[key]) + parked.get(key, 0))
        free[key] = deque(islice(_lowest_free(held[key]), max(0, min(times, available))))
    return free


# --- leases of running jobs ---------------------------------------------------------------------------


def min_lease_seconds() -> float:
    """Return the minimum length of a slot's lease in seconds: one job lease plus one heartbeat interval."""
    settings = get_settings()
    return settings.VISIBILITY_TIMEOUT + settings.beat_interval


def start_leases(ids: Sequence[int]) -> set[int]:
    """
    Start the slot leases of jobs that are about to run, and return the ids of the jobs that have a slot.

    Locks: semaphore_slots.
    """
    return {id for (id,) in sql.START_LEASES.tuples(ids=list(ids), least=min_lease_seconds())} if ids else set()


def renew_leases(deliveries: Sequence[Delivery]) -> None:
    """
    Renew the slot leases of jobs whose own leases the heartbeat has just renewed.

    Locks: semaphore_slots (SKIP LOCKED).
    """
    tasks = [delivery for delivery in deliveries if delivery.event is None]  # Event handlers never hold slots.
    if tasks:
        sql.RENEW.count(**token_arrays(tasks), least=min_lease_seconds())


heartbeat.on_renewed.append(renew_leases)


def stop_leases(ids: Sequence[int]) -> None:
    """
    Clear the slot leases of jobs that are waiting to run again.

    The jobs keep their slots. A waiting job gets no heartbeats, so a lease would expire and free the slot.

    Locks: semaphore_slots.
    """
    if ids:
        sql.STOP_LEASES.count(ids=list(ids))


# --- freeing ------------------------------------------------------------------------------------------


def free(ids: Sequence[int]) -> list[str]:
    """Free the slots of jobs that have ended or were parked, and return the slots' keys. Locks: semaphore_slots."""
    return [key for (key,) in sql.FREE.tuples(ids=list(ids))] if ids else []


def free_seen(seen: Sequence[Seen]) -> list[tuple[int, str]]:
    """
    Free the slots whose lease has not changed since they were read, and return (job id, key) pairs.

    Locks: semaphore_slots.
    """
    if not seen:
        return []
    rows: list[Any] = sql.FREE_SEEN.tuples(
        ids=[slot.message for slot in seen], leases=[slot.leased_until for slot in seen]
    )
    return rows


def silent(limit: int) -> list[Seen]:
    """Return the slots whose lease has expired because their running job has missed its heartbeats."""
    lease = f"{get_settings().VISIBILITY_TIMEOUT} seconds"
    return [Seen(*row) for row in sql.SILENT.tuples(lease=lease, limit=limit)]


def of_key(key: str, limit: int) -> list[Seen]:
    """Return up to `limit` held slots of a key."""
    return [Seen(*row) for row in sql.OF_KEY.tuples(key=key, limit=limit)]
