"""Enqueue the remote jobs of a run, in transactions of which some are rolled back."""

from __future__ import annotations

import itertools
from collections.abc import Iterator
from random import Random
from typing import Final

from django.db import transaction

from django_pgbus import remote
from tools.chaos.relay.checks import Job, Records
from tools.chaos.relay.deployment import REMOTE
from tools.chaos.relay.tasks import TASKS

CUSTOMERS: Final = 1000  # keys of plain jobs
HOT_KEYS: Final = 16  # keys of each of the kinds `limited` and `alone`
ROLL_BACK_EVERY: Final = 10  # transactions


class Producer:
    """Sends jobs and records which of them were committed."""

    def __init__(self, records: Records, seed: int) -> None:
        self._records = records
        self._random = Random(seed)
        self._numbers = itertools.count()
        self._transactions = itertools.count(1)

    def send(self, limit: int) -> None:
        """Run one transaction with at most `limit` jobs."""
        jobs = [Job(next(self._numbers), kind, key) for kind, key in itertools.islice(self._workload(), limit)]
        roll_back = next(self._transactions) % ROLL_BACK_EVERY == 0
        with transaction.atomic():
            for kind, group in itertools.groupby(jobs, lambda job: job.kind):
                # The other kinds are routed by their own concurrency or uniqueness key.
                target = remote(TASKS[kind], to=REMOTE, key=(lambda number, key: key) if kind == "plain" else None)
                first, *others = group
                target.enqueue(first.number, first.key)
                target.enqueue_many([((job.number, job.key), {}) for job in others])
            transaction.set_rollback(roll_back)
        (self._records.rolled_back if roll_back else self._records.committed).extend(jobs)

    def _workload(self) -> Iterator[tuple[str, str]]:
        """Yield the kind and key of each job of one transaction. Constrained jobs come in bursts, so that they compete."""
        random = self._random
        kind, burst = random.choice([("limited", 4), ("alone", 2), ("unique", 2)])
        # A unique key is never reused, so that the checker can demand an effect for each.
        suffix = random.getrandbits(64) if kind == "unique" else random.randrange(HOT_KEYS)
        yield from [(kind, f"{kind}-{suffix}")] * burst
        for _ in range(random.randrange(20, 80)):
            yield "plain", f"customer-{random.randrange(CUSTOMERS)}"
