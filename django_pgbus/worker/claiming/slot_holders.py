"""
Keep a concurrency key's slots busy while this process parks a burst of jobs for it.

An event handler's job gets its key only after its claim, and so does a job whose limit was deployed after its enqueue. A
burst of them is therefore parked from the front of its queue, while a job that gets a slot joins the end.

So a job that is parked in this way gives its turn to a ready job of its level that holds a slot of its key. Two bounds
protect the level's other jobs: one job goes ahead for each parked one, and those that do always leave a thread to the rest.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from django_pgbus.storage.queues.leases import HeldDeliveries
from django_pgbus.storage.queues.message import Delivery, Level
from django_pgbus.worker.pools.queue_group import QueueGroup


class ParkedJob(NamedTuple):
    """A job that was parked when it got its concurrency key."""

    level: Level
    task: str
    key: str


class WantedHolders(NamedTuple):
    """What to claim for a queue group: up to `limit` jobs that hold slots of these keys, each in the level beside it."""

    group: QueueGroup
    levels_and_keys: set[tuple[Level, str]]
    limit: int


@dataclass(kw_only=True, eq=False, repr=False)
class SlotHolders:
    """Decides which holders of slots are claimed ahead of their turn."""

    groups: Sequence[QueueGroup]
    held: HeldDeliveries
    parked: deque[ParkedJob] = field(default_factory=deque)  # The completer's thread appends to this.
    _gone_ahead: dict[Delivery, QueueGroup] = field(default_factory=dict)

    def take_wanted(self) -> list[WantedHolders]:
        """Use up the turns of the jobs that were parked since the last call. A turn that finds no taker is not kept."""
        if not self.parked and not self._gone_ahead:
            return []
        parked = [self.parked.popleft() for _ in range(len(self.parked))]
        self._gone_ahead = {
            job: group for job, group in self._gone_ahead.items() if not job.ended and self.held.has(job)
        }
        wanted = []
        for group in self.groups:
            levels = set(group.claim_order.levels())  # These leave out paused queues and suspects.
            turns = [job for job in parked if job.level in levels and group.accepts(job.task)]
            gone_ahead = [job for job, its_group in self._gone_ahead.items() if its_group is group]
            if (limit := min(len(turns), group.room_ahead(gone_ahead))) > 0:
                wanted.append(WantedHolders(group, {(job.level, job.key) for job in turns}, limit))
                parked = [job for job in parked if job.level not in levels or not group.accepts(job.task)]
        return wanted

    def on_claimed(self, group: QueueGroup, deliveries: Sequence[Delivery]) -> None:
        """Count these jobs against the group's threads until they end."""
        self._gone_ahead |= dict.fromkeys(deliveries, group)
