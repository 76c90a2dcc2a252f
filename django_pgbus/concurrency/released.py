"""
A job whose slot an operator has released waits for the earlier jobs that could take the slot.

Without shares, that is every earlier job in an unpaused queue, and `parked_sql.MAKE_DUE` checks it. With shares, a cap may
keep all of them from a slot. Only the running code knows the cap, because a deploy may have changed it.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final

from django_pgbus.concurrency import released_sql as sql
from django_pgbus.concurrency.semaphore_slots import limit_for_parked
from django_pgbus.storage.postgres import retrying
from django_pgbus.storage.postgres.values import numbers

MAX_ROWS: Final = 1000  # the released jobs, and the lines of waiting jobs, that are read for one key


def pass_capped_shares(key: str) -> None:
    """
    End the wait of a key's released jobs if the earlier jobs cannot use every slot. They become due at their next check.

    Locks: blocked_executions (skipping).
    """
    jobs = sql.FIRST_OF_THEIR_SHARES.rows(key=key, limit=MAX_ROWS)
    if not jobs:
        return
    lines = sql.LINES.rows(key=key, limit=MAX_ROWS)
    must_wait = {
        released_at: _can_use_every_slot([line for line in lines if line.since < released_at])
        for released_at in {job.parked_at for job in jobs}
    }
    if ids := [job.id for job in jobs if not must_wait[job.parked_at]]:
        retrying(lambda: sql.STOP_WAITING.execute(ids=numbers(ids)))


def _can_use_every_slot(lines: Sequence[Any]) -> bool:
    """Return whether these rows of `sql.LINES` have a job that could take whichever slot is free next."""
    slots_by_capped_share: dict[str, int] = {}
    for line in lines:
        limit = limit_for_parked(line.task, line.rules, line.enqueued_at)
        if limit is None or line.slots_held < (line.own_cap or limit.share_cap):
            return True
        # A share at its cap can take only a slot that it frees itself.
        slots_by_capped_share[line.share] = line.slots_held
        if sum(slots_by_capped_share.values()) >= limit.allowed(line.override):
            return True
    return False
