"""
Track the order in which idle worker processes get the chance to claim a notified job.

Each process announces which of its queue groups are idle, by their indexes, and so becomes the first in the order. A process
whose last job has failed, or that is stopping, goes last instead. PostgreSQL delivers the announcements to everyone in the
same sequence, so all processes agree. `turns.py` sends them, and decides how long to wait for the processes ahead.

The process that worked last acts first. Occasional jobs thus stay in one process, and the others can close the database
connections of their job threads.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from functools import lru_cache
from typing import Final, NamedTuple

from django_pgbus.worker.config import QueueGroupSpec, parse_queues

MAX_PEERS: Final = 1000  # A heartbeat lists no more than this either.
MAX_CACHED_QUEUES: Final = 10_000


class Peer(NamedTuple):
    """A live worker process."""

    supervisor: str | None
    groups: tuple[QueueGroupSpec, ...]


@lru_cache(MAX_PEERS)
def _parse_groups(queues: str) -> tuple[QueueGroupSpec, ...]:
    """Parse the `--queues` text of a process. Return no groups if the text is not valid here."""
    try:
        return parse_queues(queues, threads=1)  # Only the queues matter, so any number of threads will do.
    except ValueError:  # The process only consumes streams, or a newer pgbus version has written the text.
        return ()


def _share_a_queue(first: QueueGroupSpec, second: QueueGroupSpec) -> bool:
    # A group lists patterns, so its queues are not known. Try each pattern as if it were a queue's name: the groups "*"
    # and "mail" both serve "mail".
    patterns = (*first.queues, *second.queues)
    return any(first.serves(pattern) and second.serves(pattern) for pattern in patterns)


def _is_covered(own: QueueGroupSpec, others: list[QueueGroupSpec]) -> bool:
    """Return whether one of the `others` lists all the queues of `own`, and excludes no more than `own` does."""
    return any(set(own.queues) <= set(other.queues) and set(other.excluded) <= set(own.excluded) for other in others)


class IdleOrder:
    """Knows which idle processes act on a notification before this one. The latest to announce itself acts first."""

    def __init__(self, own_id: str, own_groups: Sequence[QueueGroupSpec], request_peers: Callable[[], None]) -> None:
        self._own_id = own_id
        self._own_groups = own_groups
        self._request_peers = request_peers

        self._processes_by_id: dict[str, Peer] = {}
        self.queue_peers: set[str] = set()  # the other live processes that share a queue with this one
        # {process id: the indexes of its idle groups}, from the last in the order to the first.
        self._announcements: dict[str, list[int]] = {}
        self._going_last: set[str] = set()
        self.announced_idle_indexes: list[int] = []

        # `processes_ahead(queue)` caches its results. Every method that changes a field above must clear the cache.
        self.processes_ahead = lru_cache(MAX_CACHED_QUEUES)(self._find_processes_ahead)

    def set_peers(self, rows: Iterable[Sequence[str]]) -> None:
        """Replace the list of live processes. Each row is [id, supervisor, the text of `--queues`]."""
        peers = {id: Peer(supervisor, _parse_groups(queues)) for id, supervisor, queues in rows}
        if peers == self._processes_by_id:
            return

        # Drop only the processes that were listed before. A new one can announce itself before a heartbeat lists it.
        for id in self._processes_by_id.keys() - peers.keys():
            self._announcements.pop(id, None)
        self._going_last &= self._announcements.keys()

        self._processes_by_id = peers
        self.queue_peers = {id for id, peer in peers.items() if id != self._own_id and self._shares_queue_with(peer)}
        self.processes_ahead.cache_clear()

    def _shares_queue_with(self, peer: Peer) -> bool:
        return any(_share_a_queue(spec, own) for spec in peer.groups for own in self._own_groups)

    def put(self, id: str, idle_group_indexes: list[int], *, goes_last: bool) -> None:
        """Store a process's announcement of its idle groups. It becomes the first to act, or the last if `goes_last`."""
        if id not in self._announcements and id not in self._processes_by_id:
            self._request_peers()  # The process is new, so its queues are not known yet.

        # Remove the old entry, or it would keep its place.
        self._announcements.pop(id, None)
        if goes_last:
            self._announcements = {id: idle_group_indexes, **self._announcements}
            self._going_last.add(id)
        else:
            self._announcements[id] = idle_group_indexes
            self._going_last.discard(id)

        if len(self._announcements) > MAX_PEERS:
            last_id = next(iter(self._announcements))
            del self._announcements[last_id]
        self.processes_ahead.cache_clear()

    def mark_busy(self, ids: list[str]) -> None:
        """Treat these processes as having no idle group, until their next announcement."""
        # Each process keeps its place, and one that has announced nothing gets no entry.
        self._announcements.update({id: [] for id in self._announcements if id in ids})
        self.processes_ahead.cache_clear()

    def set_announced_idle(self, idle_group_indexes: list[int]) -> None:
        """Store the groups that this process announces as idle, before PostgreSQL delivers that announcement."""
        self.announced_idle_indexes = idle_group_indexes
        self.processes_ahead.cache_clear()

    def clear(self) -> None:
        """Forget the announcements received. The list of peers stays, because it comes from heartbeats."""
        self._announcements.clear()
        self._going_last.clear()
        self.processes_ahead.cache_clear()

    def unannounced_peers(self) -> set[str]:
        """Return the queue peers that have no place in the order. They may be idle or busy."""
        return self.queue_peers - self._announcements.keys()

    def has_peer_to_go_first(self) -> bool:
        """Return whether another process shares a queue with this one, and has not announced that it goes last."""
        return not self.queue_peers.issubset(self._going_last)

    def has_peer_going_last(self) -> bool:
        """Return whether a queue peer has announced that its last job has failed, or that it is stopping."""
        return not self.queue_peers.isdisjoint(self._going_last)

    def serves_all_own_queues(self, id: str) -> bool:
        """Return whether the process `id` is a queue peer that serves every queue of this one."""
        return id in self.queue_peers and self._any_serves(list(self._processes_by_id[id].groups), queue=None)

    def peers_serving(self, queue: str) -> set[str]:
        """Return the other processes that serve `queue`, which must be one of this process's queues."""
        return {id for id in self.queue_peers if any(spec.serves(queue) for spec in self._processes_by_id[id].groups)}

    def _find_processes_ahead(self, queue: str | None) -> list[str]:
        """
        Return the processes that have an idle group for a queue, and act on its notifications before this one.

        The latest process to announce acts first, so read the announcements from the newest back to this process's own. If
        this process has no idle group for the queue, it has no place in the order, and the search goes on to the end.
        """
        ahead = []
        for id, idle_group_indexes in reversed(self._announcements.items()):
            if id == self._own_id:
                # A process receives its own announcements after a delay. Count a group as idle only if both the last one
                # sent and the last one received say so.
                idle_groups = [
                    self._own_groups[index] for index in self.announced_idle_indexes if index in idle_group_indexes
                ]
                if self._any_serves(idle_groups, queue):
                    break  # The remaining processes act after this one.
            elif id in self.queue_peers:
                peer_yields_to_this_process = id in self._going_last and self._own_id not in self._going_last
                if peer_yields_to_this_process:  # It may be broken, so it yields even if this process is busy.
                    continue
                peer_groups = self._processes_by_id[id].groups
                idle_groups = [spec for index, spec in enumerate(peer_groups) if index in idle_group_indexes]
                if self._any_serves(idle_groups, queue):
                    ahead.append(id)
        return ahead

    def _any_serves(self, specs: list[QueueGroupSpec], queue: str | None) -> bool:
        """
        Return whether one of these groups serves `queue`.

        None stands for a notification that names no queue. It may concern any queue of this process, so the groups must
        serve them all.
        """
        if queue is not None:
            return any(spec.serves(queue) for spec in specs)
        return all(_is_covered(own, specs) for own in self._own_groups)

    def is_behind_one_other_supervisor(self, queue: str | None) -> bool:
        """
        Return whether all processes ahead of this one belong to a single other supervisor.

        They may then all have died together, so `turns.py` waits only briefly for them.
        """
        supervisors_ahead = {self._processes_by_id[id].supervisor for id in self.processes_ahead(queue)}
        this_process = self._processes_by_id.get(self._own_id)
        if this_process is None:  # No heartbeat has listed it yet, so its supervisor is not known here.
            return False
        return len(supervisors_ahead) == 1 and this_process.supervisor not in supervisors_ahead
