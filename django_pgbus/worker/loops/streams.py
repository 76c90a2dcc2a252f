"""
Following the streams of this process, in one thread and on one connection.

Each round: write what became of ranges, claim for whoever has room, look around. A look is one statement for all groups,
which only reads. The next range is claimed while the last one is handled, and a claim frees the range before: so a busy
group costs one statement a range.
"""

from __future__ import annotations

import time
import uuid
from collections import deque
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, Final

from django.db import transaction

from django_pgbus import signals
from django_pgbus.conf import database
from django_pgbus.postgres.own_connection import PIN_PLANS, SessionSettings
from django_pgbus.streams import groups, logs, retry_entries, sql
from django_pgbus.streams.consumers import Consumer
from django_pgbus.streams.consuming import handling, keys, leases, routing
from django_pgbus.streams.consuming.fence import check_session
from django_pgbus.streams.consuming.leases import TAKEN_APART_AFTER, Failure, Lease, Range
from django_pgbus.streams.retry_entries import Alone
from django_pgbus.tasks.execution.timeouts import Watch
from django_pgbus.worker.config import ProcessPlan
from django_pgbus.worker.loops.base import FIRST_BACKOFF, backoff
from django_pgbus.worker.loops.connected import ConnectedLoop
from django_pgbus.worker.loops.group_runner import Ended, Job, Lane

HUNT: Final = 0.055  # seconds of looking on after a wake-up: a producer that has just woken does not wake again
HUNT_PAUSE: Final = 0.015
HUNT_PAUSE_AFTER_A_FIND: Final = 0.004
BLOCKED: Final = (0.005, 0.25)  # seconds between looks at a hole: a twentieth of how long it is there, within these
# A process that follows streams and nothing else stays within one and a half statements a second.
RARER: Final = 1.25  # intervals between two looks that nothing has asked for
ALONE: Final = 20  # entries on their own, claimed at once
SLOW_SEARCH: Final = 0.02  # seconds; one for entries on their own that takes longer has passed over a key's backlog
SEARCH_RESTS: Final = 10  # times as long as it took, but
LONGEST_SEARCH_REST: Final = 2.0  # seconds at most: it may have waited for somebody's lock
CHECK: Final = 60.0  # seconds between looks at whether the logs are as they should be
DECLARE_AGAIN: Final = 15.0
LONGEST_REST: Final = 15.0  # seconds that a group is left alone whose statements fail
ROLL: Final = 1.0  # seconds between two writes of how far a group is done

# What is lost by a crash of the server are claims and commits of ranges: those are handled again, as after any crash.
RELAXED = SessionSettings(sql="SELECT set_config('synchronous_commit', 'off', false)")


class Follower(ConnectedLoop):
    """Fills the lanes; `drain` empties them again."""

    part = "follower"

    def __init__(
        self,
        *,
        plan: ProcessPlan,
        worker: uuid.UUID,
        consumers: Sequence[Consumer],
        watch: Watch,
        armed: Callable[[], None],
        told: Callable[[], None],
        lost: Callable[[], None],
    ) -> None:
        super().__init__()
        self._plan = plan
        self._worker = worker
        self._lanes = [Lane(consumer.decorated(), watch, armed, self.wake) for consumer in consumers]
        self._told = told
        self._lost = lost
        self._system = ""
        self._server: str | None = None
        self._notes: deque[int] = deque()
        self._next_look = 0.0
        self._looked_at = 0.0
        self._next_check = 0.0
        self._next_roll = float("inf")
        self._declare_at = 0.0
        self._draining = False
        self.drained = self.idle = not consumers
        self.empty_at = 0.0 if consumers else float("inf")  # when the last look began that found nothing
        self.failed = 0  # entries that failed
        self.may_claim = True

    # --- from other threads ---------------------------------------------------------------------------

    def hear(self, streams: list[int]) -> None:
        """Take note that something was appended to these streams."""
        if self._lanes and not self._draining:  # Else nobody reads them.
            self._notes.extend(streams)
            self.wake()

    def catch_up(self) -> None:
        """Look at everything once: notifications may have been missed."""
        self._next_look = 0.0
        self.wake()

    def drain(self) -> None:
        """Stop claiming, and let handlers end after the entry or batch they are at; `drained` says when."""
        self._draining = True
        for lane in self._lanes:
            lane.stop()
        self.wake()

    @property
    def names(self) -> str:
        """Return the groups it follows, as people write them."""
        return ", ".join(sorted(lane.consumer.name for lane in self._lanes))

    @property
    def busy(self) -> int:
        """Return how many handlers run."""
        return sum(lane.busy for lane in self._lanes)

    def renew(self) -> None:
        """Renew what this process holds, and have stopped what it has lost; from any thread."""
        held = [what for lane in self._lanes for what in lane.held()]
        if not held:
            return
        sent = time.monotonic()
        holds = {what: what.holds for what in held}
        gone = leases.renew([one for ones in holds.values() for one in ones], self._plan.lease)
        for what in held:
            if not gone.isdisjoint(holds[what]):
                what.superseded = True
            else:
                what.confirmed_at = sent
        if gone:
            self._lost()

    def give_up_unconfirmed(self) -> None:
        """Count as lost what no beat has renewed for a lease."""
        overdue = [what for lane in self._lanes for what in lane.held() if what.is_lost and not what.superseded]
        for what in overdue:
            what.superseded = True
        if overdue:
            self._lost()

    # --- the round ------------------------------------------------------------------------------------

    def connected(self) -> None:
        """Pin the plans, and conclude nothing from before: observations hold on the server they were made on."""
        server = sql.SERVER.row().server  # First: if it changes during the checks, the next look notices.
        self._system = check_session()
        PIN_PLANS.hold()
        RELAXED.hold()
        if self._server not in {None, server}:
            self._forget_server()
        self._server = server
        for lane in self._lanes:
            lane.fence.forget()
            lane.fence.server = server
            lane.hungry = True
            lane.rests_until = 0.0
        if self._declare_at < float("inf"):  # It was lost while they were looked for.
            self._declare_at = 0.0
        # One that was killed may have ended ranges, and not written that they are done with.
        self._next_look = self._next_check = self._next_roll = 0.0

    def _forget_server(self) -> None:
        """Look up the groups again, and stop the handlers whose leases did not reach the new server."""
        logs.forget()
        self._declare_at = 0.0
        for lane in self._lanes:
            lane.forget_server()
        self.renew()

    def run(self) -> None:
        """Follow until `stop`, then let the threads of the lanes end when they have nothing to do."""
        try:
            super().run()
        finally:
            for lane in self._lanes:
                lane.end()

    def step(self) -> float:
        """Do nothing, and connect to nothing, where there is no group to follow."""
        return super().step() if self._lanes else 3600.0

    def work(self) -> float:
        """Do one round."""
        self._find_groups()
        for lane in self._lanes:
            self._apart(lane, self._settle)
        if self._draining:
            return self._finish()
        self._read_notes()
        self._check_logs()
        began = time.monotonic()
        looked_in_vain = began >= self._next_look and not self._look()
        claimed = False
        for lane in self._lanes:
            claimed |= self._apart(lane, self._go_on)
        if looked_in_vain and not claimed:
            self.idle = not any(lane.busy or lane.done for lane in self._lanes)
            self.empty_at = began
        self._roll_forward()
        if claimed:
            self._next_look = min(self._next_look, time.monotonic() + HUNT_PAUSE_AFTER_A_FIND)
            return 0.0
        return self._pause()

    def _apart(self, lane: Lane, step: Callable[[Lane], bool]) -> bool:
        """Do a step for one group; where it fails, this group rests for a while, and the others go on."""
        if time.monotonic() < lane.rests_until:
            return False
        try:
            done = step(lane)
        except Exception as error:
            if self.is_loss(error):
                raise
            lane.failures += 1
            lane.rests_until = time.monotonic() + backoff(lane.failures, first=FIRST_BACKOFF, longest=LONGEST_REST)
            signals.loop_failed.send_robust(
                sender=type(self), part=f"{self.part} of {lane.consumer.name}", exception=error
            )
            return False
        return done

    def _settle(self, lane: Lane) -> bool:
        self._find_lost_claim(lane)
        while lane.ended:
            self._write(lane, lane.ended[0])
            lane.ended.popleft()
            self._told()
        return False

    def _go_on(self, lane: Lane) -> bool:
        if lane.failures:  # A claim may be what fails.
            self._free(lane)
        claims = self.may_claim and lane.group is not None and not lane.refused and not lane.paused
        claimed = claims and self._claim(lane)
        if lane.done and not (claims and lane.hungry and lane.room):
            self._free(lane)
        lane.failures = 0
        return claimed

    def _pause(self) -> float:
        """Return how long there is nothing to do."""
        now = time.monotonic()
        waits = [self._next_look - now, self._next_roll - now]
        for lane in self._lanes:
            if now < lane.rests_until:
                waits.append(lane.rests_until - now)
                continue
            if lane.room and self._looked_at < lane.hunt_until:  # The last look begins after its end.
                waits.append(HUNT_PAUSE)
            if lane.blocked_since is not None and lane.room:
                shortest, longest = BLOCKED
                waits.append(min(longest, max(shortest, (now - lane.blocked_since) / 20)))
            if self.may_claim and lane.room and lane.group is not None:
                waits.append(lane.due_at - now)
        wait = max(0.0, min(waits))
        # The next round looks, whatever it was that it waited for.
        self._next_look = min(self._next_look, now + wait)
        return wait

    def _find_groups(self) -> None:
        """Write the groups of this code once, and find where their numbers stand; what is in the way is tried again."""
        if time.monotonic() < self._declare_at:
            return
        self._declare_at = time.monotonic() + DECLARE_AGAIN
        for lane in self._lanes:
            try:
                groups.declare([lane.consumer])
            except Exception as error:
                if self.is_loss(error):
                    raise
                signals.loop_failed.send_robust(sender=type(self), part=self.part, exception=error)
        found = groups.stored([(lane.consumer.stream, lane.consumer.group) for lane in self._lanes])
        for lane in self._lanes:
            lane.group = found.get((lane.consumer.stream, lane.consumer.group))
        if all(lane.group is not None for lane in self._lanes):
            self._declare_at = float("inf")

    def _check_logs(self) -> None:
        """Refuse groups whose log is not what the proof rests on."""
        if time.monotonic() < self._next_check:
            return
        self._next_check = time.monotonic() + CHECK
        for lane in self._lanes:
            if lane.group is not None:
                faults = logs.faults(lane.group.stream).get(lane.consumer.stream, [])
                if faults or lane.refused in lane.log_faults:
                    lane.log_faults = faults
                    self._refuse(lane, faults[0] if faults else None)

    def _refuse(self, lane: Lane, reason: str | None) -> None:
        """Let a group claim nothing, for a reason that is announced once; or let it claim again."""
        named = {"stream": lane.consumer.stream, "group": lane.consumer.group}
        if reason is not None and reason != lane.refused:
            signals.group_refused.send_robust(sender=type(self), reason=reason, **named)
        elif reason is None and lane.refused is not None:
            signals.group_accepted.send_robust(sender=type(self), **named)
        lane.refused = reason

    def _read_notes(self) -> None:
        while self._notes:
            stream = self._notes.popleft()
            for lane in self._lanes:
                if lane.group is not None and lane.group.stream == stream and not (lane.paused or lane.refused):
                    lane.hunt_until = time.monotonic() + HUNT
                    self._next_look = 0.0

    # --- looking --------------------------------------------------------------------------------------

    def _look(self) -> bool:
        """Look at all groups, and return whether there may be something to claim."""
        lanes = {lane.group.id: lane for lane in self._lanes if lane.group is not None}
        self._looked_at = now = time.monotonic()
        self._next_look = now + self._plan.poll * RARER
        rows = groups.probe(list(lanes), self._system)
        if rows and rows[0].server != self._server:  # A pooler has kept the connection through a failover.
            self.connected()
            return True
        for row in rows:
            lane = lanes[row.id]
            if lane.group is not None and lane.group.stream == row.stream_id:
                del lanes[row.id]
                self._apart(lane, partial(self._note, row=row, now=now))
        for lane in lanes.values():  # Its row is gone: what there will be is another log.
            lane.group, self._declare_at = None, 0.0
            lane.hungry = False
            lane.fence.forget()
        return any(
            lane.hungry or lane.lapsed or lane.busy or (lane.due_at <= now and not lane.waits_for_keys)
            for lane in self._lanes
        )

    def _note(self, lane: Lane, row: Any, now: float) -> bool:
        if lane.epoch != row.epoch:  # made anew, or repaired
            lane.epoch = row.epoch
            lane.fence.forget()
        lane.paused = row.paused
        lane.hungry = lane.lapsed = False
        lane.due_at = now + min((d for d in (row.due_in, row.lapses_in) if d is not None), default=float("inf"))
        if (reason := groups.why_refused(lane.consumer.name, row)) or lane.refused not in lane.log_faults:
            self._refuse(lane, reason)
        if lane.refused or lane.paused:
            lane.blocked_since = None
            lane.due_at = float("inf")
            if lane.refused:
                lane.fence.forget()
            return False
        fence = lane.fence
        if row.head < fence.head:  # The same server went back in time: a snapshot of its machine was restored.
            fence.forget()
        fence.head = max(fence.head, row.head)
        fence.settled = max(fence.settled, row.settled_head)
        fence.prove(row.xmin, (row.pending_head, row.pending_xid))
        lane.claimed = row.claimed
        lane.lapsed = row.lapsed
        if row.head <= row.claimed:
            lane.blocked_since = None
        elif self._may_pass(lane) or fence.wants_more or self._next_is_there(lane):
            lane.hungry = True
        elif lane.blocked_since is None:
            lane.blocked_since = now
        return lane.hungry

    @staticmethod
    def _may_pass(lane: Lane) -> bool:
        """Return whether the next claim can pass a hole, if there is one."""
        assert lane.group is not None
        if lane.fence.settled <= lane.claimed:
            return False
        return leases.may_pass(lane.group, lane.fence) or lane.fence.passable > lane.claimed

    def _next_is_there(self, lane: Lane) -> bool:
        assert lane.group is not None
        return bool(sql.NEXT_IS_THERE.of(lane.group.stream).tuples(position=lane.claimed + 1)[0][0])

    # --- claiming -------------------------------------------------------------------------------------

    def _claim(self, lane: Lane) -> bool:
        """Claim what a lane has room for, and return whether anything was found."""
        found = False
        if lane.consumer.route_to is not None:
            return self._route_what_was_claimed(lane) or self._route(lane)
        ranges_are_next = lane.was_alone and (lane.hungry or lane.lapsed)
        if lane.room and lane.due_at <= time.monotonic() and not ranges_are_next:
            lane.was_alone = self._claim_alone(lane)  # In turn with ranges, however many fail again and again.
            found |= lane.was_alone
        if lane.room and lane.lapsed:
            lane.lapsed = lane.was_alone = False
            found |= self._reclaim(lane)
        if lane.room and lane.hungry:
            lane.was_alone = False
            found |= self._claim_range(lane)
        return found

    def _claim_range(self, lane: Lane) -> bool:
        assert lane.group is not None
        done = lane.done[0] if lane.done and lane.consumer.key is None else None
        in_doubt = done is not None and done.in_doubt
        if done is not None:
            done.in_doubt = True
        if lane.at_hole:
            self._may_pass(lane)
        lane.asked = token = groups.new_token()
        sent = time.monotonic()
        known: dict[int, str | None] = {}
        if lane.consumer.key is None:
            claim = self._ask(lane, token, done)
        else:
            with transaction.atomic(using=database()):
                claim = self._ask(lane, token, None, is_first=True)
                if claim.range is not None:
                    known = handling.keys_of(lane.consumer, claim.range.rows)
                    keys.hold(lane.group, claim.range.lease, (key for key in known.values() if key is not None))
        lane.asked = None
        if done is not None:
            lane.done.popleft()
            self._is_done(lane, done, ended=claim.freed or in_doubt)
        if claim.elsewhere:
            lane.hungry, self._next_look = False, 0.0
            return False
        assert claim.claimed is not None
        moved = claim.claimed > lane.claimed
        lane.claimed = claim.claimed
        # As long as it gets on: the next one may find more. A hole is looked at anew.
        lane.hungry = moved and lane.fence.head > lane.claimed
        lane.at_hole = lane.hungry and (claim.range is None or len(claim.range.rows) < lane.consumer.limit)
        if moved:
            lane.blocked_since = None
        else:
            self._next_look = 0.0
        if claim.range is not None:
            self._confirm(claim.range, sent)
            lane.put(Job(claim.range, known))
            self.idle = False
        return moved

    def _confirm(self, what: Lease, sent: float) -> None:
        """Start the clock of a lease at the time when its claim was sent."""
        what.confirmed_at, what.lasts = sent, self._plan.lease

    def _ask(self, lane: Lane, token: uuid.UUID, done: Range | None, *, is_first: bool = False) -> leases.Claim:
        assert lane.group is not None
        return leases.claim(
            lane.group,
            lane.fence,
            lane.claimed,
            system=self._system,
            limit=lane.consumer.limit,
            worker=self._worker,
            lease=self._plan.lease,
            token=token,
            done=None if done is None else done.token,
            is_first=is_first,
        )

    def _find_lost_claim(self, lane: Lane) -> None:
        """Look for the range of a claim whose answer was lost with the connection."""
        if lane.asked is None or lane.group is None:
            return
        found = leases.find(lane.group, lane.asked)
        lane.asked = None
        if found is not None:
            self._put(lane, found, time.monotonic() - self._plan.lease / 2)

    def _reclaim(self, lane: Lane) -> bool:
        """Take over a range of a worker that has fallen silent."""
        assert lane.group is not None
        lane.asked = token = groups.new_token()
        sent = time.monotonic()
        found = leases.reclaim(lane.group, worker=self._worker, lease=self._plan.lease, token=token)
        lane.asked = None
        if found is None:
            return False
        if found.reclaims > 0:
            signals.range_reclaimed.send_robust(sender=type(self), **self._named(lane, found), reclaims=found.reclaims)
        lane.lapsed = True  # There may be more.
        self._put(lane, found, sent)
        return True

    def _put(self, lane: Lane, found: Range, confirmed_at: float) -> None:
        """Hand on a range that was claimed before, or take it apart if it ends every process that has it."""
        self._confirm(found, confirmed_at)
        known = handling.keys_of(lane.consumer, found.rows) if lane.consumer.key is not None else {}
        if found.reclaims >= TAKEN_APART_AFTER:
            held = {position: key for position, key in known.items() if key is not None}
            count = leases.take_apart(found, held, "")
            signals.range_taken_apart.send_robust(sender=type(self), **self._named(lane, found), count=count)
            lane.due_at, lane.waits_for_keys = 0.0, False
        else:
            lane.put(Job(found, known))
        self.idle = False

    def _claim_alone(self, lane: Lane) -> bool:
        """
        Claim entries on their own.

        A search from the beginning that has passed over a backlog is not repeated for a while. Meanwhile it is carried on to
        its end, and then the keys go on that have just been worked on.
        """
        assert lane.group is not None
        sent = time.monotonic()
        lane.due_at = sent + self._plan.poll
        if anew := sent >= lane.searches_at:
            lane.freed_keys.clear()
        if anew or lane.searched_to:
            after = 0 if anew else lane.searched_to
            found = retry_entries.claim(
                lane.group, after=after, limit=ALONE, token=uuid.uuid4(), lease=self._plan.lease
            )
            lane.searched_to = found[-1].position if len(found) == ALONE else 0
        else:
            freed, lane.freed_keys = lane.freed_keys, set()
            found = retry_entries.claim_next(lane.group, freed, token=uuid.uuid4(), lease=self._plan.lease)
        if not anew:
            lane.due_at = min(lane.due_at, lane.searches_at)
        elif (took := time.monotonic() - sent) > SLOW_SEARCH:
            lane.searches_at = sent + took + min(SEARCH_RESTS * took, LONGEST_SEARCH_REST)
        for alone in found:
            self._confirm(alone, sent)
            lane.put(Job(alone))
        if anew or found:
            lane.waits_for_keys = not found
        if found:
            self.idle = False
            self._next_look = 0.0
        return bool(found)

    def _route_what_was_claimed(self, lane: Lane) -> bool:
        """Route what the group had claimed before its code said to route: ranges that were left, entries on their own."""
        now = time.monotonic()
        is_due = lane.due_at <= now
        if not (lane.lapsed or is_due):
            return False
        assert lane.group is not None
        lane.lapsed = False
        found = routing.route_claimed(lane.consumer, lane.group, worker=self._worker, lease=self._plan.lease)
        if is_due:
            lane.due_at, lane.waits_for_keys = now + self._plan.poll, not found
        if found:
            self._next_look, self._next_roll = 0.0, min(self._next_roll, now + ROLL)
            self._told()
        return found

    def _route(self, lane: Lane) -> bool:
        """Route what is there into queues; return whether there may be more."""
        if not lane.hungry:
            return False
        assert lane.group is not None
        moved = routing.route(lane.consumer, lane.group, lane.fence, lane.claimed, system=self._system)
        lane.hungry = False
        if moved is None:
            self._next_look = 0.0
            return False
        lane.claimed, more = moved
        self._told()
        return more

    # --- what became of it ----------------------------------------------------------------------------

    def _write(self, lane: Lane, ended: Ended) -> None:
        what, handled = ended.job.what, ended.handled
        lane.waits_for_keys = False  # It may have freed a key, or left an entry that is due.
        if isinstance(what, Alone):
            self._write_alone(lane, what, handled, ended.seconds)
            return
        if not isinstance(handled, handling.Handled):  # Its thread broke: nothing is known, so it lapses.
            lane.drop(what)
            return
        if handled.unknown:
            # Without an answer to the commit: the lease is there still, or it was committed.
            # It counts as claimed again: a handler may be what ends the connection each time.
            lane.drop(what)
            if (found := leases.begin_again(what.group, what.token)) is not None:
                self._put(lane, found, what.confirmed_at)
            return
        stored = not handled.lost
        dead = leases.dead_positions(handled.failures)
        if handled.ended or handled.lost:
            self._is_done(lane, what, ended=stored)
        elif handled.upto < what.high:
            hand_back = partial(leases.hand_back, what.token, handled.upto, handled.failures)
            stored = leases.settle(what, hand_back, dead=dead)
            self._is_done(lane, what, ended=stored)
        elif handled.failures or lane.consumer.key is not None:
            stored = leases.settle(what, partial(leases.commit, what.token, handled.failures), dead=dead)
            self._is_done(lane, what, ended=stored)
        else:
            if what not in lane.done:  # This step is repeated if the connection is lost below.
                lane.done.append(what)
            while len(lane.done) > 1:
                self._free(lane)
        self._say_handled(lane, handled if stored else handling.Handled(upto=what.low, lost=True), ended.seconds)

    def _write_alone(self, lane: Lane, what: Alone, handled: handling.Handled | str | None, seconds: float) -> None:
        """Report the outcome of a single entry or a backlog, which its thread has stored."""
        if isinstance(handled, handling.Handled):
            lost, unknown = handled.lost, handled.unknown
        else:
            lost, unknown = handled == "lost", handled == "unknown"
        if lost or unknown:  # Like a range, what is left of it need not wait for its lease to expire.
            retry_entries.release(what)
        self._is_done(lane, what, ended=not lost)
        if what.key is not None:
            lane.freed_keys.add(what.key)
        if isinstance(handled, handling.Handled):
            self._say_handled(lane, handled, seconds)
        else:
            self.failed += handled in {"put off", "dead"}
        self._next_look = 0.0

    def _say_handled(self, lane: Lane, handled: handling.Handled, seconds: float) -> None:
        self._say_failures(lane, handled.failures)
        signals.range_handled.send_robust(
            sender=type(self),
            stream=lane.consumer.stream,
            group=lane.consumer.group,
            entries=handled.entries,
            failed=len(handled.failures),
            seconds=seconds,
        )

    def _say_failures(self, lane: Lane, failures: Sequence[Failure]) -> None:
        named = {"sender": type(self), "stream": lane.consumer.stream, "group": lane.consumer.group}
        for failure in failures:
            error = {"exception": failure.exception, "traceback": failure.traceback, "exc_info": failure.exc_info}
            if failure.dead is not None:
                signals.entry_dead_lettered.send_robust(position=failure.position, **error, **named)
            elif failure.attempts:
                signals.entry_failed.send_robust(position=failure.position, delay=failure.delay, **error, **named)
        self.failed += sum(failure.attempts for failure in failures)
        if failures:
            lane.due_at = 0.0

    def _free(self, lane: Lane) -> bool:
        """End ranges that are handled, without a claim to do it with."""
        while lane.done:
            what = lane.done[0]
            ended = leases.settle(what, partial(leases.commit, what.token))
            lane.done.popleft()
            self._is_done(lane, what, ended=ended)
        return False

    def _is_done(self, lane: Lane, what: Range | Alone, *, ended: bool) -> None:
        lane.drop(what)
        if not ended:
            signals.range_lost.send_robust(sender=type(self), **self._named(lane, what))
        self._next_roll = min(self._next_roll, time.monotonic() + ROLL)

    @staticmethod
    def _named(lane: Lane, what: Lease) -> dict[str, Any]:
        low, high = what.span
        return {"stream": lane.consumer.stream, "group": lane.consumer.group, "low": low, "high": high}

    def _roll_forward(self) -> None:
        """Write how far the groups are done, now and then while something is."""
        if time.monotonic() >= self._next_roll:
            self._next_roll = float("inf")
            groups.roll_forward([lane.group.id for lane in self._lanes if lane.group is not None])

    def _finish(self) -> float:
        """Write what is still done, until no handler runs."""
        for lane in self._lanes:
            self._apart(lane, self._free)
        if not self.busy and not self.drained:
            self._next_roll = 0.0
            self._roll_forward()
            self.drained = True
            self._told()
        return 0.1 if any(lane.ended for lane in self._lanes) else 3600.0
