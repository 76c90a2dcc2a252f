"""
Track which levels exist, and which queues are paused.

A claim must name the levels that it reads, but `--queues` names no priorities, and can be a pattern such as `*`. The
consumer therefore learns the levels from polls and notifications, and this module passes them on to the queue groups.
Only the consumer's thread uses it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence

from django_pgbus.storage.queues.message import Level
from django_pgbus.worker.pools.queue_group import QueueGroup


class KnownLevels:
    """The levels that polls and notifications have named."""

    def __init__(self, groups: Sequence[QueueGroup], requeue_paused: Callable[[set[str]], None]) -> None:
        """`requeue_paused` is given the paused queues, and requeues their claimed jobs that have not started."""
        self._groups = groups
        self._requeue_paused = requeue_paused
        self.known: dict[Level, bool] = {}  # {level: whether its queue is paused}
        self.paused_queues: set[str] = set()  # as of the last poll, including the queues that have no level yet

    def serves(self, queue: str) -> bool:
        """Return whether `--queues` covers a queue, even one that is paused or has no level yet."""
        return any(group.spec.serves(queue) for group in self._groups)

    def is_known_and_unpaused(self, level: Level) -> bool:
        """Return whether a level is known, and its queue was not paused at the last poll."""
        return level in self.known and not self.known[level]

    def served_queues(self) -> list[str]:
        """Return the queues whose delayed jobs this process makes ready when they are due."""
        queues_with_levels = {level.queue for level in self.known}
        # A queue whose first job is a delayed one may have no level yet, so add the queues that `--queues` names.
        named_queues = {name for group in self._groups for name in group.spec.names}
        return sorted(filter(self.serves, queues_with_levels | named_queues))

    def add(self, levels: Iterable[Level]) -> None:
        """Claim from these levels too, unless their queue is paused."""
        is_paused_by_new_level = {
            level: level.queue in self.paused_queues for level in levels if level not in self.known
        }
        if is_paused_by_new_level:
            self.replace(self.known | is_paused_by_new_level)

    def replace(self, is_paused_by_level: dict[Level, bool]) -> None:
        """Store the levels to claim from, and requeue the unstarted jobs of those that are paused."""
        self.known = is_paused_by_level
        for group in self._groups:
            group.claim_order.set_levels(is_paused_by_level)

        # Requeue last, because that may fail. The consumer's next round then requeues the jobs that are left.
        self._requeue_paused({level.queue for level, is_paused in is_paused_by_level.items() if is_paused})
