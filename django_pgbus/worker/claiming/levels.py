"""Track which levels (queue and priority) exist, and which queues are paused."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence

from django_pgbus.queues.message import Level
from django_pgbus.worker.pools.queue_group import QueueGroup


class KnownLevels:
    """The levels that polls and notifications have named. It keeps the queue groups informed of them."""

    def __init__(self, groups: Sequence[QueueGroup], requeue_paused: Callable[[set[str]], None]) -> None:
        self._groups = groups
        self._requeue_paused = requeue_paused
        self.known: dict[Level, bool] = {}  # whether each level is paused
        self.paused_queues: set[str] = set()  # as of the last poll, including the queues that have no level yet

    def serves(self, queue: str) -> bool:
        """Return whether any group of this process serves a queue."""
        return any(group.spec.serves(queue) for group in self._groups)

    def is_active(self, level: Level) -> bool:
        """Return whether a level is known and not paused."""
        return level in self.known and not self.known[level]

    def served_queues(self) -> list[str]:
        """Return the queues whose delayed jobs this process makes ready when they are due."""
        queues = {level.queue for level in self.known} | {name for group in self._groups for name in group.spec.names}
        return sorted(filter(self.serves, queues))

    def add(self, levels: Iterable[Level]) -> None:
        """Claim from these levels too."""
        new = {level: level.queue in self.paused_queues for level in levels if level not in self.known}
        if new:
            self.replace(self.known | new)

    def replace(self, levels: dict[Level, bool]) -> None:
        """Store the levels to claim from, and requeue the unstarted jobs of those that are paused."""
        self.known = levels
        for group in self._groups:
            group.set_levels(levels)
        # Requeue last, because that may fail. The consumer's next round then requeues the jobs that are left.
        self._requeue_paused({level.queue for level, is_paused in levels.items() if is_paused})
