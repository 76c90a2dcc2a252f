"""
The loop that claims ranges (batches of consecutive stream entries) for this process, in one thread on one connection.

Each round writes the handlers' results, probes the streams if a probe is due, and claims for every consumer group with
free capacity. A probe is one read-only statement for all groups. In a backlog, the next range is claimed while one is
being handled, and each claim also commits the previous range. A busy group thus costs one statement per range. A group
that has caught up claims without a probe when it is notified, so an occasional entry costs one claim and one commit.

`claiming.py` does the claiming, `standby.py` decides when to leave it to another process, and `results.py` writes
the results.
"""

from __future__ import annotations

import threading
import time
import uuid
from collections import deque
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, Final

from django_pgbus import signals
from django_pgbus.execution.timeouts import TimeoutWatch
from django_pgbus.isolation.event_loop import EventLoopThread
from django_pgbus.isolation.thread_health import ThreadHealth
from django_pgbus.plugins.loops import BLOCKED_AFTER_SECONDS, FIRST_BACKOFF_SECONDS, ConnectedLoop, LoopPlan, backoff
from django_pgbus.postgres import lock_waits
from django_pgbus.postgres.own_connection import ASYNC_COMMIT, PIN_PLANS
from django_pgbus.postgres.retrying import is_lock_timeout
from django_pgbus.streams import groups, logs, resuming, resuming_sql, sql
from django_pgbus.streams.consumers import Consumer
from django_pgbus.streams.consuming import keys, leases
from django_pgbus.streams.consuming.claiming import StreamClaimer, StreamLoopState
from django_pgbus.streams.consuming.declaring import GroupDeclarer
from django_pgbus.streams.consuming.fence import check_session
from django_pgbus.streams.consuming.group_runner import GroupRunner
from django_pgbus.streams.consuming.results import ResultWriter
from django_pgbus.streams.consuming.standby import seconds_until_poll

# How long to keep checking for new entries after a notification from a busy producer, which suppresses its next ones.
FAST_POLL_SECONDS: Final = 0.055
FAST_POLL_PAUSE_SECONDS: Final = 0.015
PAUSE_AFTER_CLAIM_SECONDS: Final = 0.004
# While idle, check for new entries once per this many poll intervals. That keeps a process that only consumes streams
# within 1.5 statements a second.
IDLE_POLL_FACTOR: Final = 1.25
CHECKPOINT_SECONDS: Final = 1.0  # how often the finished calls of a range or backlog are stored while it runs
LOG_CHECK_SECONDS: Final = 60.0  # seconds between checks that the stream tables are configured correctly
DECLARE_RETRY_SECONDS: Final = 15.0
RESUME_RETRY_SECONDS: Final = 15.0  # seconds between checks of whether a halted group's stream is intact
MAX_GROUP_BACKOFF_SECONDS: Final = 15.0  # the longest wait for a consumer group whose statements keep failing
MAX_LOCKED_BACKOFF_SECONDS: Final = 1.0  # the longest wait for a consumer group whose rows are locked
# The time between the retries of groups that timed out, so that they leave time for the others.
LOCK_RETRY_GAP_SECONDS: Final = 0.3


class StreamLoop(ConnectedLoop):
    """Claims new stream entries and due retries, passes them to each group's handler thread and writes the results."""

    part = "follower"

    def __init__(
        self,
        *,
        plan: LoopPlan,
        worker: uuid.UUID,
        consumers: Sequence[Consumer],
        watch: TimeoutWatch,
        on_deadline_set: Callable[[], None],
        on_progress: Callable[[], None],
        on_lease_lost: Callable[[], None],
        event_loop: EventLoopThread | None = None,
    ) -> None:
        super().__init__()
        self._shared = StreamLoopState(plan, worker, type(self), on_progress, self.silent_for, idle=not consumers)
        self._claimer = StreamClaimer(self._shared)
        self._results = ResultWriter(self._shared)
        self._key_failures = keys.FailureReview()
        event_loop = event_loop or EventLoopThread("streams")
        self._runners = [
            GroupRunner(
                consumer.decorated(), watch, on_deadline_set, self.wake, event_loop, may_stand_by=not plan.burst
            )
            for consumer in consumers
        ]
        self.thread_health: list[ThreadHealth] = [event_loop.health, *(runner.health for runner in self._runners)]
        self._on_lease_lost = on_lease_lost
        self._notifications: deque[tuple[int, bool]] = deque()  # (stream id, whether to keep polling)
        self._probed_at = 0.0
        self._poll_at = 0.0  # the next poll, which all processes make at the same time
        self._unblocked_at = time.monotonic()  # when the last round ended without a lock timeout
        self._last_lock_retry_at = 0.0
        self._next_check = 0.0
        self._declare_at = 0.0
        self._declarer = GroupDeclarer(self._report_undeclared)
        self._draining = False
        self._flushes: deque[threading.Event] = deque()
        self.drained = not consumers
        # Monotonic start time of the last check that found no entries to handle.
        self.empty_at = 0.0 if consumers else float("inf")
        self.may_claim = True

    # --- called from other threads ----------------------------------------------------------------------

    def on_notifications(self, streams: list[int], *, keep_polling: bool = True) -> None:
        """
        Record that entries were appended to the streams with these ids.

        keep_polling: the producer may append more entries in the next moments without another notification.
        """
        if self._runners and not self._draining:  # A loop that is not claiming would never read them.
            self._notifications.extend((stream, keep_polling) for stream in streams)
            self.wake()

    def catch_up(self) -> None:
        """Check all consumer groups for new entries now, because notifications may have been missed."""
        self._poll_at = 0.0
        self._shared.next_probe = 0.0
        self.wake()

    def drain(self) -> None:
        """Stop claiming, and stop each handler after its current entry or batch. `drained` becomes True afterwards."""
        self._draining = True
        for runner in self._runners:
            runner.stop()
        self.wake()

    def flush(self, deadline: float) -> None:
        """After `drain()`, wait until the calls that have finished are stored, or until the monotonic time `deadline`."""
        if not self.drained:
            stored = threading.Event()
            self._flushes.append(stored)
            self.wake()
            stored.wait(max(0.0, deadline - time.monotonic()))

    @property
    def idle(self) -> bool:
        """Return whether the last check of the streams found no work, and nothing has been claimed since."""
        return self._shared.idle

    @property
    def failed(self) -> int:
        """Return the number of stream entries whose handler has failed in this process."""
        return self._shared.failed

    @property
    def names(self) -> str:
        """Return the names of this process's consumer groups, separated by commas."""
        return ", ".join(sorted(runner.consumer.name for runner in self._runners))

    @property
    def busy(self) -> int:
        """Return the number of consumer groups that have work in progress."""
        return sum(runner.busy for runner in self._runners)

    def renew(self) -> None:
        """Renew the stream leases of this process, and interrupt the handlers whose leases were lost. Thread-safe."""
        held = [lease for runner in self._runners for lease in runner.held()]
        if not held:
            return
        sent = time.monotonic()
        lost = leases.renew([one for lease in held for one in lease.holds], self._shared.plan.lease)
        for lease in held:
            if lease.needs_any(lost):
                lease.doubt.is_gone = True
                lease.superseded = True
            else:
                lease.confirmed_at = sent
        if lost:
            self._on_lease_lost()
        if advancing := [lease for runner in self._runners if runner.take_progress() for lease in runner.held()]:
            leases.record_progress(advancing)

    def expire_unconfirmed(self) -> None:
        """Mark each lease on stream entries as lost if no heartbeat has renewed it in time."""
        overdue = [
            lease for runner in self._runners for lease in runner.held() if lease.is_lost and not lease.superseded
        ]
        for lease in overdue:
            lease.doubt.was_overdue = True
            lease.superseded = True
        if overdue:
            self._on_lease_lost()

    # --- the loop's own thread --------------------------------------------------------------------------

    def connected(self) -> None:
        """Apply the session settings and discard the cached stream positions, which a restart or failover can invalidate."""
        # Identify the server first, so that a failover during the checks below is detected by the next `_probe()`.
        server = sql.SERVER.row().server
        self._shared.system = check_session()
        PIN_PLANS.hold()
        ASYNC_COMMIT.hold()
        lock_waits.limit()
        if self._shared.server not in {None, server}:
            self._forget_server()
        self._shared.server = server
        for runner in self._runners:
            runner.fence.forget()
            runner.fence.server = server
            runner.may_have_work = True
            runner.backoff_until = 0.0
        self._repeat_periodic_steps()

    def _repeat_periodic_steps(self) -> None:
        # An error came before the ids of all consumer groups had been looked up.
        if self._declare_at < float("inf"):
            self._declare_at = 0.0
        # Run all periodic steps at once. That includes writing each group's progress, because a killed worker may have
        # finished entries without recording it.
        self._shared.next_probe = self._next_check = self._shared.next_progress_write = 0.0

    def _forget_server(self) -> None:
        """After a failover, look up the groups again, hand the leases back, and stop the handlers that have lost theirs."""
        logs.forget()
        self._declare_at = 0.0
        for runner in self._runners:
            runner.forget_server()
        self.renew()

    def disconnect(self) -> None:
        """Also hand back the entries that have not started, because a restart would repeat every call from now on."""
        for runner in self._runners:
            runner.recall()
        super().disconnect()

    def run(self) -> None:
        """Run until `stop()` is called, then let each handler thread exit after its queued items."""
        try:
            super().run()
        finally:
            for runner in self._runners:
                runner.end()

    def step(self) -> float:
        """Call `work()`, unless this process has no consumer groups. In that case, do not open a connection."""
        if not self._runners:
            return 3600.0
        try:
            wait = super().step()
        except Exception as error:
            # A migration can briefly lock a table that all groups need.
            if not is_lock_timeout(error) or time.monotonic() - self._unblocked_at > BLOCKED_AFTER_SECONDS:
                raise
            self._repeat_periodic_steps()
            return FIRST_BACKOFF_SECONDS
        self._unblocked_at = time.monotonic()
        return wait

    def work(self) -> float:
        """Store the handlers' results and claim more stream entries. Return the seconds to wait before doing so again."""
        self._find_groups()
        if self._draining:
            return self._finish()
        for runner in self._runners:
            self._run_isolated(runner, self._settle)
        self._read_notifications()
        self._check_logs()
        began = time.monotonic()
        found_nothing = began >= self._shared.next_probe and not self._probe()
        claimed = False
        for runner in self._runners:
            claimed |= self._run_isolated(runner, self._advance)
        if found_nothing and not claimed and not self._declarer.is_waiting:
            self._shared.idle = not any(runner.busy or runner.done for runner in self._runners)
            self.empty_at = began
        self._roll_forward()
        return 0.0 if claimed else self._seconds_until_work()

    def _run_isolated(self, runner: GroupRunner, step: Callable[[GroupRunner], bool]) -> bool:
        """Run `step` for one consumer group. If it fails, only that group backs off."""
        if time.monotonic() < runner.backoff_until:
            return False
        try:
            return step(runner)
        except Exception as error:
            if self.is_loss(error):
                raise
            if is_lock_timeout(error):
                self._back_off(runner, MAX_LOCKED_BACKOFF_SECONDS)
                runner.backoff_until = max(runner.backoff_until, self._last_lock_retry_at + LOCK_RETRY_GAP_SECONDS)
                self._last_lock_retry_at = runner.backoff_until
                return False
            self._back_off(runner, MAX_GROUP_BACKOFF_SECONDS)
            signals.loop_failed.send_robust(
                sender=type(self), part=f"{self.part} of {runner.consumer.name}", exception=error
            )
            return False

    def _back_off(self, runner: GroupRunner, longest: float) -> None:
        runner.failures += 1
        runner.backoff_until = time.monotonic() + backoff(runner.failures, first=FIRST_BACKOFF_SECONDS, longest=longest)

    def _settle(self, runner: GroupRunner) -> bool:
        self._claimer.find_lost_claim(runner)
        if runner.stopping():
            runner.hand_back_stranded()
        now = time.monotonic()
        if runner.ended or not runner.busy:  # A range that ends within the interval needs no checkpoint.
            runner.checkpoint_at = now + CHECKPOINT_SECONDS
        while runner.ended:
            self._results.write(runner, runner.ended[0])
            runner.ended.popleft()
            self._shared.on_progress()
        if self._draining or now >= runner.checkpoint_at:
            for lease in runner.held():
                self._results.store_progress(runner, lease)
            runner.checkpoint_at = now + CHECKPOINT_SECONDS
        return False

    def _advance(self, runner: GroupRunner) -> bool:
        # After an error, mark the handled entries as done separately. The next claim would normally do that, but it may be
        # the statement that fails.
        if runner.failures:
            self._results.commit_done(runner)
            # Do not wait for the same lock again, because the timeouts of many groups would add up.
            if runner.group is not None and not resuming_sql.TRY_LOCK_CURSOR.tuples(group=runner.group.id):
                self._back_off(runner, FIRST_BACKOFF_SECONDS if runner.busy else MAX_LOCKED_BACKOFF_SECONDS)
                return False
        claims = self.may_claim and runner.group is not None and not runner.refused and not runner.paused
        claims = claims and not runner.backs_off and not self._key_failures.is_unfinished(runner.consumer)
        was_notified, runner.notified = runner.notified, False
        claimed = claims and self._claimer.claim(runner)
        # More entries may follow without a notification, unless this claim answered a producer that announces each one.
        if claimed and (not was_notified or self._probed_at < runner.fast_poll_until):
            self._shared.next_probe = min(self._shared.next_probe, time.monotonic() + PAUSE_AFTER_CLAIM_SECONDS)
        if runner.done and not (claims and runner.may_have_work and runner.capacity):
            self._results.commit_done(runner)
        runner.failures = 0
        return claimed

    def _seconds_until_work(self) -> float:
        """Return the seconds until any consumer group needs attention."""
        now = time.monotonic()
        waits = [self._shared.next_probe - now, self._shared.next_progress_write - now, self._declarer.due_at - now]
        for runner in self._runners:
            if now < runner.backoff_until:
                waits.append(runner.backoff_until - now)
                continue
            if runner.busy:  # A pause or a rewind must reach the handler within one poll.
                waits.append(self._probed_at + self._shared.plan.poll - now)
                waits.append(runner.checkpoint_at - now)
            if runner.backs_off:  # The probe has set `next_probe` to the end of the wait.
                continue
            if now < (turn_at := runner.standby.step_back.turn_at) < float("inf"):
                waits.append(turn_at - now)
                continue
            # After a notification, keep checking for entries until one check has started after `fast_poll_until`.
            if runner.capacity and self._probed_at < runner.fast_poll_until:
                waits.append(runner.fast_poll_until - now if runner.standby.is_active else FAST_POLL_PAUSE_SECONDS)
            if runner.capacity:
                waits.append(runner.gap_probe_interval(now))
            if self.may_claim and runner.capacity and runner.group is not None:
                waits.append(runner.due_at - now)
                waits.append(runner.standby.takes_over_at - now)
        wait = max(0.0, min(waits))
        # Make sure that the streams are checked for new entries when this wait ends, whichever of the timers above is the
        # shortest.
        self._shared.next_probe = min(self._shared.next_probe, now + wait)
        return wait

    def _find_groups(self) -> None:
        """Store the consumer groups that the project declares, and look up their ids. Retry later until all are found."""
        if time.monotonic() >= self._declare_at:
            self._declare_at = time.monotonic() + DECLARE_RETRY_SECONDS
            self._declarer.start(runner.consumer for runner in self._runners)
        if time.monotonic() < self._declarer.due_at:
            return
        self._declarer.run_round()
        found = groups.stored([(runner.consumer.stream, runner.consumer.group) for runner in self._runners])
        for runner in self._runners:
            group = found.get((runner.consumer.stream, runner.consumer.group))
            if group != runner.group:  # Check its stream and its cursor before the first claim.
                self._next_check = 0.0
                self._shared.next_probe = 0.0
            runner.group = group
        if all(runner.group is not None for runner in self._runners):
            self._declare_at = float("inf")
        else:
            self._declare_at = min(self._declare_at, time.monotonic() + DECLARE_RETRY_SECONDS)

    def _report_undeclared(self, error: Exception) -> None:
        if self.is_loss(error):
            raise error
        signals.loop_failed.send_robust(sender=type(self), part=self.part, exception=error)

    def _check_logs(self) -> None:
        """Halt the consumer groups whose stream table is misconfigured in a way that could make them skip entries."""
        if time.monotonic() < self._next_check:
            return
        self._next_check = time.monotonic() + LOG_CHECK_SECONDS
        streams = {runner.group.stream for runner in self._runners if runner.group is not None}
        found = logs.faults(*streams) if streams else {}
        for runner in self._runners:
            if runner.group is not None:
                faults = found.get(runner.consumer.stream, [])
                if faults or runner.refused in runner.log_faults:
                    runner.log_faults = faults
                    self._set_halted(runner, faults[0] if faults else None)

    def _set_halted(self, runner: GroupRunner, reason: str | None) -> None:
        """Halt a group for `reason`, or resume it if `reason` is None. Each change sends one signal."""
        named = {"stream": runner.consumer.stream, "group": runner.consumer.group}
        if reason is not None and reason != runner.refused:
            signals.group_refused.send_robust(sender=type(self), reason=reason, **named)
        elif reason is None and runner.refused is not None:
            signals.group_accepted.send_robust(sender=type(self), **named)
        runner.refused = reason

    def _read_notifications(self) -> None:
        while self._notifications:
            stream, keep_polling = self._notifications.popleft()
            for runner in self._runners:
                if runner.group is None or runner.group.stream != stream or runner.paused or runner.refused:
                    continue
                if runner.backs_off:
                    continue
                if runner.standby.is_active:  # One late probe shows whether the other process has taken the entries.
                    runner.fast_poll_until = time.monotonic() + FAST_POLL_SECONDS
                    self._shared.next_probe = min(self._shared.next_probe, runner.fast_poll_until)
                    continue
                if keep_polling:
                    runner.fast_poll_until = time.monotonic() + FAST_POLL_SECONDS
                elif runner.consumer.route_to is None:  # A routing group needs a probe after each of its transactions.
                    runner.notified = True
                if not keep_polling and runner.notified and runner.may_claim_without_probe:
                    runner.may_have_work = True
                else:
                    self._shared.next_probe = 0.0

    # --- probing ----------------------------------------------------------------------------------------

    def _probe(self) -> bool:
        """Read the state of all consumer groups, and return whether there may be stream entries to claim."""
        runners = {runner.group.id: runner for runner in self._runners if runner.group is not None}
        previous = self._probed_at
        self._probed_at = now = time.monotonic()
        is_poll = now >= self._poll_at
        self._poll_at = now + seconds_until_poll(self._shared.plan.poll * IDLE_POLL_FACTOR)
        self._shared.next_probe = self._poll_at
        failing = [id for id, runner in runners.items() if runner.standby.step_back.failures]
        rows = groups.probe(list(runners), self._shared.system, failing=failing, worker=self._shared.worker)
        # The server has changed. A connection pooler kept this connection open during a failover.
        if rows and rows[0].server != self._shared.server:
            self.connected()
            return True
        for row in rows:
            runner = runners[row.id]
            if runner.group is not None and runner.group.matches(row):
                del runners[row.id]
                if is_poll or previous < runner.fast_poll_until or runner.has_backlog or not runner.standby.is_active:
                    runner.standby.announce(row.head)
                self._run_isolated(runner, partial(self._apply_probe, row=row, now=now))
        # These consumer groups were deleted, or a restore has given their ids to others. When one is found again, it may
        # read a different stream table.
        for runner in runners.values():
            runner.group, self._declare_at = None, 0.0
            runner.may_have_work = False
            runner.fence.forget()
        return any(
            runner.may_have_work or runner.has_expired_range or runner.busy or runner.has_claimable_retries(now)
            for runner in self._runners
        )

    def _apply_probe(self, runner: GroupRunner, row: Any, now: float) -> bool:
        if not row.same_epoch and now >= runner.resume_at:
            runner.resume_at = now + RESUME_RETRY_SECONDS
            resuming.resume(row.id)
            (row,) = groups.probe([row.id], self._shared.system)  # Another worker may have resumed the group.
        if runner.was_rewound(row):
            self.renew()  # It stops the handler if the rewind has taken its lease.
        runner.apply_probe(row, now)
        if (reason := groups.halt_reason(runner.consumer.name, row)) or runner.refused not in runner.log_faults:
            self._set_halted(runner, reason)
        self._apply_backoff(runner, row, now)
        if runner.refused or runner.paused or runner.backs_off:
            runner.suspend()
            return False
        runner.observe(row, now)
        assert runner.group is not None
        self._key_failures.run(runner.consumer, runner.group, row.key_failed_at)
        if self._key_failures.is_unfinished(runner.consumer):
            runner.on_result()  # Entries that waited for the shared key may have become claimable.
            self._shared.next_probe = 0.0
        return runner.may_have_work

    def _apply_backoff(self, runner: GroupRunner, row: Any, now: float) -> None:
        """Follow a backoff that this or another worker began after TryLater."""
        runner.backoff_in = row.backoff_in
        if row.backoff_in is None:
            return
        runner.on_result()  # The last claim may have been empty because of the backoff, not a busy ordering key.
        if row.backoff_in > 0:
            runner.recall()
            self._shared.next_probe = min(self._shared.next_probe, now + row.backoff_in)
        elif runner.consumer.route_to is not None or (
            row.committed >= row.head and row.due_in is None and row.expires_in is None
        ):
            self._results.end_backoff(runner)  # No handler call is left that could succeed.

    # --- progress and shutdown --------------------------------------------------------------------------

    def _roll_forward(self) -> None:
        """Store the position up to which each consumer group has handled all entries, if that write is due."""
        if time.monotonic() >= self._shared.next_progress_write:
            self._shared.next_progress_write = float("inf")
            groups.roll_forward([runner.group.id for runner in self._runners if runner.group is not None])
            for runner in self._runners:
                if runner.group is not None and runner.consumer.key is not None:
                    leases.purge_ahead(runner.group)

    def _finish(self) -> float:
        """Keep committing results during shutdown, and set `drained` once no handler is running."""
        flushes = len(self._flushes)
        for runner in self._runners:
            if flushes:  # This is the last chance.
                runner.backoff_until = 0.0
            self._run_isolated(runner, self._settle)
            self._run_isolated(runner, self._results.commit_done)
        for _ in range(flushes):
            self._flushes.popleft().set()
        if self.busy or any(runner.done for runner in self._runners):
            return 0.1
        if not self.drained:
            self._shared.next_progress_write = 0.0
            self._roll_forward()
            self.drained = True
            self._shared.on_progress()
        return 3600.0
