"""The actions that an operator takes on jobs and queues, in the admin or from code."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from datetime import datetime
from typing import Any, Final

from django.db import transaction

from django_pgbus import signals
from django_pgbus.batches import counts
from django_pgbus.concurrency import parked, slots
from django_pgbus.conf import database
from django_pgbus.idempotency import claims
from django_pgbus.postgres import retrying
from django_pgbus.postgres.keys import stored
from django_pgbus.queues import queue, sql, wake
from django_pgbus.tasks.lifecycle.recovery import _evict, hand_back
from django_pgbus.tasks.lifecycle.releasing import let_in_after_commit
from django_pgbus.tasks.outcomes import Discarded, RunNow
from django_pgbus.tasks.sql import FIND
from django_pgbus.uniqueness import keys

MOST_SLOTS: Final = 10_000  # of one key, in one release
DISCARDS: Final = 500  # parked tasks in one transaction


def run_now(ids: Iterable[int]) -> RunNow:
    """
    Let tasks that wait for their time wait no longer, and return where each is now.

    What is delayed goes into the line as if it were due: fresh position, attempts and history as they are, with the slot
    and the key that it kept. One that is parked until it is due asks for its slot or key now. Others are left alone.
    Locks: delayed, blocked_executions.
    """
    asked = frozenset(ids)
    wanted = sorted(asked)

    def transition() -> tuple[list[Any], set[int]]:
        with transaction.atomic(using=database()):
            moved = sql.RUN_NOW.rows(ids=wanted)
            candidates, semaphores, unique_keys = parked.make_due_now(wanted)
            let_in_after_commit(semaphores, unique_keys)
            return moved, candidates

    moved, candidates = retrying(transition)
    wake.wake_after_commit((row.queue, row.priority, row.suspect, row.position) for row in moved)
    in_line = frozenset(row.id for row in moved)
    return RunNow(in_line=in_line, parked=frozenset(candidates), left=asked - in_line - candidates)


def hand_back_running(ids: Iterable[int], seen_at: datetime | None = None) -> list[int]:
    """
    Take tasks from the workers that run them and put them back into the line, no attempt counted; return which.

    Their runs are fenced out: they can store nothing, and stop where they can once their worker's next beat tells it. Until
    then another run may go on beside them. What was claimed after `seen_at` (a time of the database) is left alone, and
    so is what is being discarded.
    Locks: messages, semaphore_slots, uniqueness_keys.
    """
    rows = retrying(lambda: sql.RUNNING_AS_SEEN.rows(ids=sorted(set(ids)), seen_at=seen_at))
    return hand_back([(row.id, row.delivery, row.claimed_at) for row in rows], even_running=True)


def release(key: str, *, even_running: bool = False, only: Collection[tuple[int, int]] | None = None) -> int:
    """
    Free the slots of a key whose holders are not running under a lease, let in who waits, and return how many were freed.

    With `even_running` all of them: a run that holds one is fenced out first and its job goes back into the line, but
    it may go on computing until it learns of it, and another starts beside it. `only` names the (message, delivery) of
    the runs that this was decided about; others keep their slots.
    Locks: messages (skipping), semaphore_slots, uniqueness_keys.
    """
    return _evict(slots.of_key(stored(key), MOST_SLOTS), even_running=even_running, only=only)


def discard(ids: Iterable[int]) -> Discarded:
    """
    Settle waiting tasks as discarded and mark running ones, and return which is which.

    A running one is told with its worker's next beat. A task that moves meanwhile is looked for again.
    Locks: messages, delayed, semaphore_slots, blocked_executions, uniqueness_keys, processed_events.
    """
    asked = frozenset(ids)
    wanted = sorted(asked)
    gone: set[int] = set()
    marked: set[int] = set()
    for _ in range(3):
        if not wanted:
            break
        now_gone, now_marked = retrying(lambda: _discard_once(wanted))  # noqa: B023
        gone |= now_gone
        marked |= now_marked
        if wanted := sorted(asked - gone - marked):
            # Looked for without a lock: a second round would lock messages after others, so only if one has moved.
            wanted = [row.id for row in sql.WAITING_OR_RUNNING.rows(ids=wanted)]
    return Discarded(settled=frozenset(gone), marked=frozenset(marked - gone), gone=asked - gone - marked)


def _discard_once(wanted: list[int]) -> tuple[set[int], set[int]]:
    with transaction.atomic(using=database()):
        waiting = sql.DISCARD_READY.rows(ids=wanted)
        marked = {row.id for row in sql.MARK_DISCARD.rows(ids=wanted)}
        waiting += sql.DISCARD_DELAYED.rows(ids=wanted)
        constrained = sorted(row.id for row in waiting if row.constrained)
        freed = slots.free(constrained)
        discarded = parked.discard([id for id in wanted if id not in marked])
        batches = [*(row.batch_id for row in waiting), *discarded.values()]
        unique_keys = keys.free(sorted([*constrained, *discarded]))
        claims.release([(row.id, row.delivery) for row in waiting if row.event_id is not None and row.constrained])
        let_in_after_commit(freed, unique_keys, counts.settled(failed=batches))
        return {*(row.id for row in waiting), *discarded}, marked


def discard_parked(
    key: str, *, waits_for: str = "semaphore", up_to: int | None = None, seen_at: str | None = None
) -> int:
    """
    Settle the parked tasks of one key as discarded, and return how many; they never run.

    Up to the highest id that was seen, and none parked since (`seen_at` is a time of the database), passing over what
    somebody else has locked, each batch in a transaction of its own.
    Locks: blocked_executions (skipping), uniqueness_keys.
    """
    highest = 2**63 - 1 if up_to is None else up_to

    def transition() -> int:
        with transaction.atomic(using=database()):
            gone = parked.discard(parked.of_key(waits_for, stored(key), highest, DISCARDS, seen_at))
            let_in_after_commit((), keys.free(sorted(gone)), counts.settled(failed=gone.values()))
            return len(gone)

    total = 0
    while count := retrying(transition):
        total += count
    return total


def discard_dead(ids: Iterable[int]) -> list[int]:
    """Settle dead letters as discarded and return those that were there. Locks: dead_letters."""
    wanted = sorted(set(ids))
    return [row.id for row in retrying(lambda: sql.DISCARD_DEAD.rows(ids=wanted))]


def find(id: int) -> Any:
    """Return where a task is and what is known of it, or None."""
    return FIND.row(id=id)


def pause_queue(name: str, by: str = "") -> None:
    """Stop claims from a queue within a second. Locks: queue_states."""
    queue.pause(name, by)
    wake.once_committed(lambda: wake.notify([["queue", name]]))
    signals.queue_paused.send_robust(sender=None, queue=name, by=by)


def resume_queue(name: str, by: str = "") -> bool:
    """Let a queue be claimed from again and return whether it was paused. Locks: queue_states."""
    was_paused = queue.resume(name)
    wake.once_committed(lambda: wake.notify([["queue", name]]))
    signals.queue_resumed.send_robust(sender=None, queue=name, by=by)
    return was_paused
