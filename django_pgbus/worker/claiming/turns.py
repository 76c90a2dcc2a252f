"""
Decide which worker process acts on a notification, so that idle processes add little to the cost of a job.

Processes that share queues tell each other which of their queue groups are idle, in `turn` notifications. PostgreSQL
delivers those in the same order to everyone, so all agree on a *line*. The process that became idle last is first, and
acts at once. The others act later, in case it is dead. If no process is idle, all act at once.

The line is only a hint. A process that knows too little of it acts early, and the poll ignores it.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Container, Iterable, Sequence
from functools import lru_cache
from typing import Final, NamedTuple
from uuid import UUID

from django.db import DatabaseError

from django_pgbus import signals
from django_pgbus.postgres.retrying import is_connection_loss
from django_pgbus.queues import wake
from django_pgbus.queues.message import Delivery, Level
from django_pgbus.worker.config import QueueGroupSpec, parse_queues
from django_pgbus.worker.pools.queue_group import QueueGroup

# The seconds for which a process waits, by its place in the line. The last is longer than the default poll interval, so
# the poll does the work of all further processes.
DELAYS: Final = (0.0, 0.05, 0.3, 2.5)
# The processes of a worker often die together, so the first one of another worker waits only this long.
OTHER_WORKER_SECONDS: Final = 0.075
BUSY_SECONDS: Final = 0.03  # A group leaves the line after working for this long. Shorter jobs cost no notification.
REJOIN_SECONDS: Final = 0.05  # the least time out of the line, which limits the rate of `turn` notifications
REJOIN_IF_LATE_SECONDS: Final = 5.0  # the same, for a process that has missed its turn
HEAD_START_SECONDS: Final = 0.01  # that a busy process gives to those of which it does not know whether they are idle
MAX_PEERS: Final = 1000
MAX_CACHED_QUEUES: Final = 10_000
NEVER: Final = float("inf")


class Due(NamedTuple):
    """The delayed jobs of a queue that are due."""

    queue: str


class Rates(NamedTuple):
    """The jobs that have begun to wait for rate limits. Their notification names no queue."""

    queue: None = None


Work = Level | Due | Rates


class Peer(NamedTuple):
    """A live worker process."""

    supervisor: str | None
    groups: tuple[QueueGroupSpec, ...]


class _Waiting(NamedTuple):
    since: float
    first: int  # the positions in the first and the latest notification
    latest: int


@lru_cache(MAX_PEERS)
def _groups_in(queues: str) -> tuple[QueueGroupSpec, ...]:
    try:
        return parse_queues(queues, threads=1)
    except ValueError:  # The process only consumes streams, or a later release has written the text.
        return ()


def _overlap(one: QueueGroupSpec, other: QueueGroupSpec) -> bool:
    return any(one.serves(pattern) and other.serves(pattern) for pattern in (*one.queues, *other.queues))


class Turns:
    """Holds notified work until it is this process's turn. Only the consumer's thread uses it, except where noted."""

    def __init__(
        self,
        worker: UUID,
        groups: Sequence[QueueGroup],
        reserved: Callable[[QueueGroup], int],
        find_peers: Callable[[], None],
    ) -> None:
        """`reserved` counts the claimed jobs that a group has yet to get. `find_peers` asks for a call of `set_peers()`."""
        self._id = str(worker)
        self._groups = [group for group in groups if not group.has_children]
        self._reserved = reserved
        self._find_peers = find_peers
        self._peers: dict[str, Peer] = {}
        self._rivals: set[str] = set()  # the other processes that share a queue with this one
        self._line: dict[str, list[int]] = {}  # the numbers of each process's idle groups; the first in line comes last
        self._offered: list[int] = []  # the groups that this process last announced as idle
        self._is_active = self._must_announce = False
        self._busy_since: dict[int, float] = {}
        self._rejoin_at = self._head_start_until = 0.0
        self._waiting: dict[Work, _Waiting] = {}
        self._taken: dict[Work, _Waiting] = {}  # released in this round
        self._late: set[str] = set()  # the processes that have missed their turn, until that is announced
        self._done = 0  # the position in the latest notification for which a claim has left no job
        self._ahead = lru_cache(MAX_CACHED_QUEUES)(self._find_ahead)

    # --- the line ---------------------------------------------------------------------------------------

    def set_peers(self, rows: Iterable[Sequence[str]]) -> None:
        """Store the id, supervisor and queues of every live process."""
        peers = {id: Peer(supervisor, _groups_in(queues)) for id, supervisor, queues in rows}
        if peers == self._peers:
            return
        for id in self._peers.keys() - peers.keys():
            self._line.pop(id, None)
        self._peers = peers
        self._rivals = {
            id
            for id, peer in peers.items()
            if id != self._id and any(_overlap(spec, own.spec) for spec in peer.groups for own in self._groups)
        }
        self._ahead.cache_clear()

    def on_turn(self, id: str, idle: list[int], late: list[str], done: int, *, needs_all: bool) -> None:
        """Apply a notification that `announce()` has sent, in this process or another."""
        if self._line.pop(id, None) is None and id not in self._peers:
            self._find_peers()
        self._line[id] = idle
        if len(self._line) > MAX_PEERS:
            del self._line[next(iter(self._line))]
        self._line.update({other: [] for other in self._line if other in late})
        if self._id in late:
            self._offered, self._rejoin_at = [], time.monotonic() + REJOIN_IF_LATE_SECONDS
            self._must_announce = True  # An announcement that lists idle groups may be on its way.
        self._ahead.cache_clear()
        if id in self._rivals:
            self._waiting = {
                work: _Waiting(-NEVER, 0, one.latest) if needs_all else one
                for work, one in self._waiting.items()
                if not done or one.latest != done
            }

    def forget(self) -> None:
        """Start again, because notifications may have been lost."""
        self._line.clear()
        self._ahead.cache_clear()
        self._must_announce = bool(self._rivals)

    def place(self, queue: str | None) -> int:
        """Return the number of idle processes that act on a queue's notifications before this one."""
        return len(self._ahead(queue)) if self._is_active else 0

    def _find_ahead(self, queue: str | None) -> list[str]:
        ahead = []
        for id, idle in reversed(self._line.items()):
            if id == self._id:
                if self._covers([self._groups[number].spec for number in self._offered if number in idle], queue):
                    break
            elif id in self._rivals:
                specs = [spec for number, spec in enumerate(self._peers[id].groups) if number in idle]
                if self._covers(specs, queue):
                    ahead.append(id)
        return ahead

    def _covers(self, specs: list[QueueGroupSpec], queue: str | None) -> bool:
        """Return whether these groups serve a queue, or with None, all queues of this process."""
        if queue is not None:
            return any(spec.serves(queue) for spec in specs)
        return all(
            any({*own.spec.queues} <= {*spec.queues} and {*spec.excluded} <= {*own.spec.excluded} for spec in specs)
            for own in self._groups
        )

    def _turn_at(self, work: Work) -> float:
        if not (place := self.place(work.queue)):
            return self._head_start_until
        delay = DELAYS[min(place, len(DELAYS) - 1)]
        supervisors = {self._peers[id].supervisor for id in self._ahead(work.queue)}
        if len(supervisors) == 1 and (own := self._peers.get(self._id)) and own.supervisor not in supervisors:
            delay = min(delay, OTHER_WORKER_SECONDS)
        return self._waiting[work].since + delay

    # --- the work ---------------------------------------------------------------------------------------

    def add(self, work: Work, position: int = 0, *, since: float | None = None) -> None:
        """Hold work until `take()` returns it. Several notifications share one turn."""
        known = self._waiting.get(work) or _Waiting(time.monotonic() if since is None else since, position, position)
        self._waiting[work] = _Waiting(known.since, known.first, position)

    def holds(self, work: Work) -> bool:
        """Return whether a turn is already planned for this work. Any thread may call this."""
        return work in self._waiting

    def discard(self, kind: type[Work]) -> None:
        """Drop all work of one kind, because a poll has looked for it."""
        self._waiting = {work: one for work, one in self._waiting.items() if not isinstance(work, kind)}

    def take(self, *, is_active: bool) -> dict[Work, int]:
        """
        Remove and return the work to do now, with the position of the job to expect, or 0 if another process may have it.

        A group that is running a job passes its turn on, because another process would not share a CPU with that job.
        """
        self._is_active = is_active and bool(self._rivals)
        now = time.monotonic()
        if self._waiting and (busy := [number for number in self._offered if not self._is_idle(number)]):
            mine = {work.queue for work in self._waiting if not self.place(work.queue)}
            if passing := [n for n in busy if any(one is None or self._groups[n].spec.serves(one) for one in mine)]:
                self._send([number for number in self._offered if number not in passing])
                if self._rivals - self._line.keys():
                    self._head_start_until = now + HEAD_START_SECONDS
        self._taken = {work: self._waiting.pop(work) for work in list(self._waiting) if self._turn_at(work) <= now}
        return {
            work: 0 if self.place(work.queue) or now - one.since > BUSY_SECONDS else one.latest
            for work, one in self._taken.items()
        }

    def levels(self) -> list[Level]:
        """Return the levels that wait for their turn. Every claim must include them, as they may have a higher priority."""
        return [work for work in self._waiting if isinstance(work, Level)]

    def on_claimed(self, deliveries: list[Delivery]) -> None:
        """Record a claim's jobs. If this process has waited for one of them, those ahead of it have missed their turn."""
        for job in deliveries if self._is_active and self._taken else ():
            if (one := self._taken.get(job.level)) and one.first == job.position:
                self._late.update(self._ahead(job.queue)[:100])  # A notification holds at most 8,000 bytes.
                return

    def on_emptied(self, levels: Iterable[Level], has_claimed: Callable[[Level, int], bool]) -> None:
        """Record that a claim has left no job in these levels."""
        for level in levels if self._is_active and (self._waiting or self._taken) else ():
            if (one := self._waiting.pop(level, None) or self._taken.get(level)) and has_claimed(level, one.latest):
                self._done = one.latest

    # --- this process's own place -----------------------------------------------------------------------

    @property
    def could_rejoin(self) -> bool:
        """Return whether a group that has left the line is idle again. Any thread may read this."""
        return self._is_active and any(n not in self._offered and self._is_idle(n) for n in range(len(self._groups)))

    def announce(self, behind: Container[QueueGroup]) -> float:
        """
        Tell the other processes if a group has become idle or busy. Return the seconds until the next round is needed.

        `behind` has the groups that may have left jobs in their queues.
        """
        now, next_at = time.monotonic(), NEVER
        idle, needs_all = [], False
        for number, group in enumerate(self._groups if self._is_active else ()):
            is_offered = number in self._offered
            if self._is_idle(number):
                self._busy_since.pop(number, None)
                if is_offered or now >= self._rejoin_at:
                    idle.append(number)
                else:
                    next_at = min(next_at, self._rejoin_at)
            elif full := [one for one in (group, group.sibling) if one and one in behind]:
                # Passing the turn from one process to the next would be too slow for a large number of jobs.
                needs_all |= is_offered and any(one.running + one.threads.buffered > 1 for one in full)
            elif is_offered and now < (leaves_at := self._busy_since.setdefault(number, now) + BUSY_SECONDS):
                idle.append(number)
                next_at = min(next_at, leaves_at)
        if idle != self._offered or self._late or (self._must_announce and self._is_active):
            self._send(idle, needs_all=needs_all)
        return max(0.0, min([next_at, *map(self._turn_at, self._waiting)]) - now)

    def before_claim(self) -> None:
        """Note the groups that are idle, so that a series of short jobs does not count as one long one."""
        if self._busy_since:
            self._busy_since = {number: at for number, at in self._busy_since.items() if not self._is_idle(number)}

    def leave(self) -> None:
        """Leave the line, because this process claims no more jobs."""
        self._is_active = False
        self._waiting.clear()

    def _is_idle(self, number: int) -> bool:
        group = self._groups[number]
        return all(one.empty and one.room() > self._reserved(one) for one in (group, group.sibling) if one)

    def _send(self, idle: list[int], *, needs_all: bool = False) -> None:
        if set(self._offered).difference(idle):
            self._rejoin_at = time.monotonic() + REJOIN_SECONDS
        notification = ["turn", self._id, idle, sorted(self._late), self._done, needs_all]
        self._offered, self._late, self._done, self._must_announce = idle, set(), 0, False
        self._ahead.cache_clear()
        try:
            wake.notify([notification])
        except DatabaseError as error:  # A full notification queue must not keep this process from claiming.
            if is_connection_loss(error):
                raise
            signals.wake_failed.send_robust(sender=None, exception=error)
