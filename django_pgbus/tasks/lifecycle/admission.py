"""The entrance of constrained tasks: the steps of `lifecycle.enter` and of a redrive, for many at once."""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import Any, Final

from django.db import transaction

from django_pgbus.concurrency import slots
from django_pgbus.conf import database
from django_pgbus.postgres.arrays import texts
from django_pgbus.queues import wake
from django_pgbus.queues.message import Level
from django_pgbus.tasks import constraints, sql
from django_pgbus.tasks.outcomes import Enqueued, Entered, HeldElsewhere, LimitReached, NewWork
from django_pgbus.uniqueness import keys

TRIES: Final = 3  # to name a holder that is gone each time


class Entrant:
    """One task at the entrance; one that is redriven brings its id, number, history and time."""

    def __init__(
        self,
        work: NewWork,
        *,
        id: int | None = None,
        delivery: int = 0,
        errors: str | None = None,
        enqueued_at: Any = None,
    ) -> None:
        self.work = work
        self.id = id
        self.delivery = delivery
        self.errors = errors
        self.enqueued_at = enqueued_at
        self.ordinal: int | None = None
        self.outcome: Entered | None = None

    @property
    def decides_at_once(self) -> bool:
        """Return whether it must have its slot now or be refused."""
        limit = self.work.constraints.limit
        return limit is not None and limit.on_conflict != "block"


class Entrance:
    """
    The steps of `enter`: reserve slots under the semaphores, take keys and store, name the holders of the rest.

    Where that has to be tried again, the try before is rolled back first. So all keys that a call holds were taken by one
    statement, in ascending order, and two calls cannot wait for each other.
    """

    def __init__(self, entrants: Sequence[Entrant]) -> None:
        self._entrants = entrants
        self._keys = {one: key for one in entrants if (key := one.work.constraints.until_executed) is not None}
        self.semaphores: set[str] = set()  # to be looked at after the commit

    def decide(self) -> list[Entered]:
        """Return what became of each, in their order."""
        # A single one that is refused without a semaphore's lock has left nothing.
        may_undo = any(one.decides_at_once for one in self._entrants) or (bool(self._keys) and len(self._entrants) > 1)
        attempt = self._try_or_undo if may_undo else self._try
        tries = 1
        while not attempt(tries):
            tries += 1
        return [entrant.outcome for entrant in self._entrants if entrant.outcome is not None]

    def _try_or_undo(self, tries: int) -> bool:
        with transaction.atomic(using=database()):
            stands = self._try(tries)
            if not (stands and any(isinstance(entrant.outcome, Enqueued) for entrant in self._entrants)):
                transaction.set_rollback(True, using=database())  # The locks go with it.
        return stands

    def _try(self, tries: int) -> bool:
        """Give each an outcome, and return whether they stand."""
        for entrant in self._entrants:
            entrant.outcome = entrant.ordinal = None
        self._store(self._admitted(looks_first=tries > 1 and len(self._entrants) > 1))
        refused = [entrant for entrant in self._entrants if entrant.outcome is None]
        if not refused:
            return True
        holders = keys.holders([self._keys[entrant].key for entrant in refused])
        full = {self._limit(entrant).key for entrant in self._entrants if isinstance(entrant.outcome, LimitReached)}
        for entrant in refused:
            key = self._keys[entrant]
            if key.key not in holders:
                if tries < TRIES:
                    return False  # Gone between the conflict and this look: it is free now.
            elif entrant.ordinal is not None and self._limit(entrant).key in full:
                return False  # Its slot goes to the next who found none.
            entrant.outcome = HeldElsewhere(key=key.name or key.key, holder=holders.get(key.key))
        return True

    def _admitted(self, *, looks_first: bool) -> list[Entrant]:
        """
        Give a slot to each that must have one now, while there are any, and return who may ask for their key.

        None goes to one whose key an earlier one of this call asks for. With `looks_first` those whose key is held are
        refused here: else a bulk would be tried again for each holder that ends meanwhile.
        """
        free = self._reserve()
        holders = keys.holders([key.key for key in self._keys.values()]) if looks_first else {}
        asked_for: set[str] = set()
        admitted = []
        for entrant in self._entrants:
            key = self._keys.get(entrant)
            limit = self._limit(entrant) if entrant.decides_at_once else None
            if limit is not None and not free.get(limit.key):
                entrant.outcome = LimitReached(key=limit.name or limit.key, to=limit.to)
            elif key is not None and key.key in holders:
                entrant.outcome = HeldElsewhere(key=key.name or key.key, holder=holders[key.key])
            elif key is None or key.key not in asked_for:
                if limit is not None:
                    entrant.ordinal = free[limit.key].popleft()
                if key is not None:
                    asked_for.add(key.key)
                admitted.append(entrant)
        return admitted

    def _reserve(self) -> dict[str, deque[int]]:
        """Return the free slots of each key, as many as must have one now."""
        limits = [self._limit(entrant) for entrant in self._entrants if entrant.decides_at_once]
        if not limits:
            return {}
        self.semaphores |= {limit.key for limit in limits}  # Whoever held a semaphore looks again.
        return slots.reserve([limit.key for limit in limits], {limit.key: limit.terms for limit in limits})

    def _store(self, entrants: Sequence[Entrant]) -> None:
        if not entrants:
            return
        due = entrants[0].work.due
        rows = sql.ENTER.rows(
            ids=[e.id for e in entrants],
            queues=[e.work.queue for e in entrants],
            priorities=[e.work.priority for e in entrants],
            tasks=[e.work.task for e in entrants],
            backends=[e.work.backend for e in entrants],
            payloads=texts([e.work.payload for e in entrants]),
            constraints=texts([e.work.constraints.text() for e in entrants]),
            deliveries=[e.delivery for e in entrants],
            errors=texts([e.errors for e in entrants]),
            enqueued_at=[e.enqueued_at for e in entrants],
            batches=[e.work.batch for e in entrants],
            unique_keys=texts([key.key if (key := e.work.constraints.until_executed) else None for e in entrants]),
            unique_names=texts([key.name if (key := e.work.constraints.until_executed) else "" for e in entrants]),
            semaphores=texts([limit.key if (limit := e.work.constraints.limit) else None for e in entrants]),
            ordinals=[e.ordinal for e in entrants],
            durations=[limit.duration if (limit := e.work.constraints.limit) else None for e in entrants],
            due_at=due if isinstance(due, datetime) else None,
            due_in=due if isinstance(due, timedelta) else None,
        )
        lowest: dict[Level, int] = {}
        soonest: dict[str, float] = {}
        for row in rows:
            entrant = entrants[row.nth - 1]
            entrant.outcome = Enqueued(row.id, row.enqueued_at)
            level = Level(row.queue, row.priority)
            if row.parks and row.due_in is None:
                # In a paused queue it is no candidate, and a look would pass over all that wait there before it.
                if not row.is_paused:
                    self.semaphores.add(self._limit(entrant).key)
            elif row.due_in is not None:
                soonest[row.queue] = min(row.due_in, soonest.get(row.queue, row.due_in))
                lowest.setdefault(level, 0)
            else:
                lowest[level] = min(row.position, lowest.get(level) or row.position)
        if lowest:
            wake.after_commit(lowest, soonest)

    @staticmethod
    def _limit(entrant: Entrant) -> constraints.BoundLimit:
        assert entrant.work.constraints.limit is not None
        return entrant.work.constraints.limit
