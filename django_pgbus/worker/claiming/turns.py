"""
Decide which worker process acts on a notification, so that idle processes add little to the cost of a job.

Processes that share queues tell each other which of their queue groups are idle, in `turn` notifications. PostgreSQL
delivers those in the same order to everyone, so all agree on an order of the idle processes, the *line*. A process's *turn*
is the time at which it acts on a notification. The process that became idle last is first in line, and acts at once. The
others act later, in case the first has died. If no process is idle, all act at once.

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

# The seconds for which a process waits, by its place in the line. The last delay also applies to all later places. It is
# longer than the default poll interval, so those processes normally poll before their turn comes.
DELAYS: Final = (0.0, 0.05, 0.3, 2.5)
# The processes of one supervisor often die together, so the first process of another supervisor waits at most this long.
OTHER_WORKER_SECONDS: Final = 0.075
BUSY_SECONDS: Final = 0.03  # A group leaves the line after working for this long. Shorter jobs cost no notification.
REJOIN_SECONDS: Final = 0.05  # the least time out of the line, which limits the rate of `turn` notifications
REJOIN_IF_LATE_SECONDS: Final = 5.0  # the same, for a process that has missed its turn
HEAD_START_SECONDS: Final = 0.01  # how long a busy process waits for processes that have announced nothing yet
MAX_PEERS: Final = 1000
MAX_CACHED_QUEUES: Final = 10_000
NEVER: Final = float("inf")
LONG_AGO: Final = float("-inf")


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
    """The notifications of one piece of work that waits for this process's turn."""

    since: float  # the monotonic time of the first one
    first_position: int
    latest_position: int


@lru_cache(MAX_PEERS)
def _groups_in(queues: str) -> tuple[QueueGroupSpec, ...]:
    try:
        return parse_queues(queues, threads=1)
    except ValueError:  # The process only consumes streams, or a later release has written the text.
        return ()


def _overlap(one: QueueGroupSpec, other: QueueGroupSpec) -> bool:
    return any(one.serves(pattern) and other.serves(pattern) for pattern in (*one.queues, *other.queues))


def _is_covered(own: QueueGroupSpec, others: list[QueueGroupSpec]) -> bool:
    """Return whether one of the `others` lists all the queues of `own`, and excludes no more than `own` does."""
    return any(set(own.queues) <= set(other.queues) and set(other.excluded) <= set(own.excluded) for other in others)


class Turns:
    """
    Holds notified work until this process's *turn*, which comes later the more idle processes are ahead of it in line.

    Only the consumer's thread uses this class, except where noted.
    """

    def __init__(
        self,
        worker: UUID,
        groups: Sequence[QueueGroup],
        reserved: Callable[[QueueGroup], int],
        find_peers: Callable[[], None],
    ) -> None:
        """`reserved` counts the claimed jobs that a group has yet to get. `find_peers` asks for a call of `set_peers()`."""
        self._id = str(worker)
        # A group's *number* is its index in this list. A group with child processes is left out, because its *sibling*,
        # the group that serves the same queues with threads, stands for both.
        self._groups = [group for group in groups if not group.has_children]
        self._reserved = reserved
        self._find_peers = find_peers
        self._peers: dict[str, Peer] = {}
        self._rivals: set[str] = set()  # the other processes that share a queue with this one
        # The numbers of each process's idle groups, in reverse order: the last entry is first in line. A process that
        # has left the line keeps an empty list, unlike one that has announced nothing yet.
        self._line: dict[str, list[int]] = {}
        self._offered: list[int] = []  # the groups that this process last announced as idle
        self._is_active = False  # whether this process takes turns; if not, it acts at once
        self._must_announce = False  # send a `turn` notification even if nothing has changed
        self._busy_since: dict[int, float] = {}  # by group number
        self._rejoin_at = 0.0  # when a group that has left the line may join it again
        self._head_start_until = 0.0  # until then, processes that have announced nothing yet may act first
        self._waiting: dict[Work, _Waiting] = {}
        self._taken: dict[Work, _Waiting] = {}  # the work that the latest `take()` has returned
        self._late: set[str] = set()  # the processes that have missed their turn, until that is announced
        self._emptied_position = 0  # the position in the latest notification for which a claim has left no job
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
        self._rivals = {id for id, peer in peers.items() if id != self._id and self._shares_queue_with(peer)}
        self._ahead.cache_clear()

    def _shares_queue_with(self, peer: Peer) -> bool:
        return any(_overlap(spec, own.spec) for spec in peer.groups for own in self._groups)

    def on_turn(self, id: str, idle: list[int], late: list[str], emptied_position: int, *, needs_all: bool) -> None:
        """
        Apply a notification that `announce()` has sent, in this process or another.

        id: the sender, which moves to the front of the line.
        idle: the numbers of its idle groups.
        late: the processes that have missed their turn, and so leave the line.
        emptied_position: the position of a notified job that the sender has claimed, leaving none behind it; or 0.
        needs_all: the sender has more jobs than it can take, so every process is to act at once.
        """
        if id not in self._line and id not in self._peers:
            self._find_peers()
        # The dict's last entry is first in line, so remove the sender's entry and append it again.
        self._line.pop(id, None)
        self._line[id] = idle
        if len(self._line) > MAX_PEERS:
            last_in_line = next(iter(self._line))
            del self._line[last_in_line]
        # A process without idle groups is out of the line.
        self._line.update({other: [] for other in self._line if other in late})
        if self._id in late:
            self._offered = []
            self._rejoin_at = time.monotonic() + REJOIN_IF_LATE_SECONDS
            # An earlier announcement of this process may still arrive and put it back in line, so send a newer one.
            self._must_announce = True
        self._ahead.cache_clear()
        if id not in self._rivals:
            return
        if emptied_position:  # The sender has done this work, so stop waiting for a turn at it.
            self._waiting = {
                work: one for work, one in self._waiting.items() if one.latest_position != emptied_position
            }
        if needs_all:
            # Backdate all work, so that its turn is now. Without a first position, `on_claimed()` reports nobody as late.
            self._waiting = {
                work: one._replace(since=LONG_AGO, first_position=0) for work, one in self._waiting.items()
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
        """Return the processes before this one in the line that have an idle group for a queue."""
        ahead = []
        for id, idle in reversed(self._line.items()):
            if id == self._id:
                specs = [self._groups[number].spec for number in self._offered if number in idle]
                if self._covers(specs, queue):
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
        return all(_is_covered(own.spec, specs) for own in self._groups)

    def _turn_at(self, work: Work) -> float:
        """Return the monotonic time at which to act on a notification. Idle processes ahead of this one act first."""
        place = self.place(work.queue)
        if place == 0:
            return self._head_start_until
        delay = DELAYS[min(place, len(DELAYS) - 1)]
        if self._is_behind_one_other_worker(work.queue):
            delay = min(delay, OTHER_WORKER_SECONDS)
        return self._waiting[work].since + delay

    def _is_behind_one_other_worker(self, queue: str | None) -> bool:
        """Return whether all processes ahead of this one belong to a single other supervisor."""
        supervisors = {self._peers[id].supervisor for id in self._ahead(queue)}
        own = self._peers.get(self._id)
        return len(supervisors) == 1 and own is not None and own.supervisor not in supervisors

    # --- the work ---------------------------------------------------------------------------------------

    def add(self, work: Work, position: int = 0, *, since: float | None = None) -> None:
        """Defer notified work until `take()` returns it. A repeated notification keeps the due time of the first."""
        if known := self._waiting.get(work):
            self._waiting[work] = _Waiting(known.since, known.first_position, latest_position=position)
        else:
            since = time.monotonic() if since is None else since
            self._waiting[work] = _Waiting(since, first_position=position, latest_position=position)

    def holds(self, work: Work) -> bool:
        """Return whether a turn is already planned for this work. Any thread may call this."""
        return work in self._waiting

    def discard(self, kind: type[Work]) -> None:
        """Drop all work of one kind, because a poll has looked for it."""
        self._waiting = {work: one for work, one in self._waiting.items() if not isinstance(work, kind)}

    def take(self, *, is_active: bool) -> dict[Work, int]:
        """
        Remove and return the work on which this process must act now.

        Each item maps to the position of the notified job, or to 0 if another process may have claimed that job. If
        `is_active` is false, this process does not wait for the idle processes ahead of it.
        """
        self._is_active = is_active and bool(self._rivals)
        now = time.monotonic()
        if self._waiting:
            self._pass_turn_if_busy(now)
        due = [work for work in self._waiting if self._turn_at(work) <= now]
        self._taken = {work: self._waiting.pop(work) for work in due}
        expected = {}
        for work, waiting in self._taken.items():
            is_first_to_act = self.place(work.queue) == 0 and now - waiting.since <= BUSY_SECONDS
            expected[work] = waiting.latest_position if is_first_to_act else 0
        return expected

    def _pass_turn_if_busy(self, now: float) -> None:
        """
        Announce that a group is no longer idle if it is first in line for new work while it runs a job.

        An idle process then takes the new job, which need not share a CPU with the running one.
        """
        busy = [number for number in self._offered if not self._is_idle(number)]
        if not busy:
            return
        first_in_line_for = {work.queue for work in self._waiting if self.place(work.queue) == 0}
        passing = [number for number in busy if self._serves_any(number, first_in_line_for)]
        if not passing:
            return
        self._send(idle=[number for number in self._offered if number not in passing])
        unannounced = self._rivals - self._line.keys()
        if unannounced:  # These processes may be idle.
            self._head_start_until = now + HEAD_START_SECONDS

    def _serves_any(self, number: int, queues: Iterable[str | None]) -> bool:
        """Return whether a group serves one of these queues. None stands for any queue."""
        return any(queue is None or self._groups[number].spec.serves(queue) for queue in queues)

    def levels(self) -> list[Level]:
        """Return the levels that wait for their turn. Every claim must include them, as they may have a higher priority."""
        return [work for work in self._waiting if isinstance(work, Level)]

    def on_claimed(self, deliveries: list[Delivery]) -> None:
        """Record a claim's jobs. If this process had left one to the processes ahead of it, note those processes as late."""
        if not self._is_active or not self._taken:
            return
        for job in deliveries:
            taken = self._taken.get(job.level)
            if taken and taken.first_position == job.position:
                self._late.update(self._ahead(job.queue)[:100])  # A notification holds at most 8,000 bytes.
                return

    def on_emptied(self, levels: Iterable[Level], has_claimed: Callable[[Level, int], bool]) -> None:
        """Record that a claim has left no job in these levels."""
        if not self._is_active or not (self._waiting or self._taken):
            return
        for level in levels:
            notified = self._waiting.pop(level, None) or self._taken.get(level)
            if notified and has_claimed(level, notified.latest_position):
                self._emptied_position = notified.latest_position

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
        now = time.monotonic()
        next_at = NEVER
        idle = []
        needs_all = False
        groups = self._groups if self._is_active else []
        for number, group in enumerate(groups):
            is_offered = number in self._offered
            if self._is_idle(number):
                self._busy_since.pop(number, None)
                if is_offered or now >= self._rejoin_at:
                    idle.append(number)
                else:
                    next_at = min(next_at, self._rejoin_at)
            elif not is_offered:
                continue  # The group is busy, and has already left the line.
            elif full := [one for one in (group, group.sibling) if one and one in behind]:
                # The group had no room for all ready jobs, so it leaves the line of idle groups at once. If it holds
                # several jobs, many more may be queued. `needs_all` then makes all processes claim at once, because one
                # after another would be too slow.
                needs_all |= any(one.running + one.threads.buffered > 1 for one in full)
            else:  # The group keeps its place during a short job.
                leaves_at = self._busy_since.setdefault(number, now) + BUSY_SECONDS
                if now < leaves_at:
                    idle.append(number)
                    next_at = min(next_at, leaves_at)
        if idle != self._offered or self._late or (self._must_announce and self._is_active):
            self._send(idle, needs_all=needs_all)
        for work in self._waiting:
            next_at = min(next_at, self._turn_at(work))
        return max(0.0, next_at - now)

    def before_claim(self) -> None:
        """Note the groups that are idle, so that a series of short jobs does not count as one long one."""
        if self._busy_since:
            self._busy_since = {number: at for number, at in self._busy_since.items() if not self._is_idle(number)}

    def leave(self) -> None:
        """Leave the line, because this process claims no more jobs."""
        self._is_active = False
        self._waiting.clear()

    def _is_idle(self, number: int) -> bool:
        """Return whether a group has no jobs and could take one, both in its threads and in any children (`sibling`)."""
        group = self._groups[number]
        return all(one.empty and one.room() > self._reserved(one) for one in (group, group.sibling) if one)

    def _send(self, idle: list[int], *, needs_all: bool = False) -> None:
        """Send a `turn` notification. `on_turn()` describes its fields."""
        leaving = set(self._offered).difference(idle)
        if leaving:
            self._rejoin_at = time.monotonic() + REJOIN_SECONDS
        notification = ["turn", self._id, idle, sorted(self._late), self._emptied_position, needs_all]
        self._offered = idle
        self._late = set()
        self._emptied_position = 0
        self._must_announce = False
        self._ahead.cache_clear()
        try:
            wake.notify([notification])
        except DatabaseError as error:  # A full notification queue must not keep this process from claiming.
            if is_connection_loss(error):
                raise
            signals.wake_failed.send_robust(sender=None, exception=error)
