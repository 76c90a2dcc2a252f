"""
Claim new stream entries and due retries for a consumer group. A group with `route_to` has them enqueued as jobs.

The stream loop (`loop.py`) calls `StreamClaimer.claim()` for each group in each round. The group's `GroupRunner` knows
from the loop's last probe what there may be to claim, and queues the claimed entries for the handler thread.

The probe is the statement that reads the state of all groups. A range is a run of consecutive entries under one lease. To
commit a range is to delete that lease, which marks its entries as handled.
"""

from __future__ import annotations

import time
import uuid
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Final

from django.db import transaction

from django_pgbus import signals
from django_pgbus.conf import database
from django_pgbus.runtime.plugins.loops import LoopPlan
from django_pgbus.storage.postgres.idle_transactions import idle_timeout
from django_pgbus.streams.consuming import handling, keys, leases, routing
from django_pgbus.streams.consuming.group_runner import GroupRunner, WorkItem
from django_pgbus.streams.consuming.leases import SPLIT_AFTER_CLAIMS, Range, StreamLease
from django_pgbus.streams.retry_entries import RetryEntry


class StreamClaimer:
    """Claims stream entries for consumer groups. It runs in the thread of `StreamLoop` and uses that thread's connection."""

    def __init__(self, shared: StreamLoopState) -> None:
        self._shared = shared

    def claim(self, runner: GroupRunner) -> bool:
        """Claim as many stream entries as the consumer group's handler can accept, and return whether any were found."""
        # A routing group runs no handler here. It first routes what is left from before it had `route_to`, then new entries.
        if runner.consumer.route_to is not None:
            return self._route_claimed(runner) or self._route(runner)

        # After handler calls have failed here, wait before a claim, so that other processes can claim first.
        has_work = runner.may_have_work or runner.has_expired_range or runner.retries_due_at <= time.monotonic()
        if not runner.standby.has_turn(time.monotonic(), has_work=has_work):
            return False
        if has_work:
            runner.start_threads()  # Do this before the claim, so that no entries are leased if a thread cannot start.

        # Alternate between retries and ranges, so that entries which keep failing cannot starve new ones.
        has_claimed = False
        ranges_are_next = runner.claimed_retries_last and (runner.may_have_work or runner.has_expired_range)
        if runner.capacity and runner.retries_due_at <= time.monotonic() and not ranges_are_next:
            runner.claimed_retries_last = self._claim_retries(runner)
            has_claimed |= runner.claimed_retries_last

        # Ranges that have expired or were handed back come before new ones, which keeps the entries in order.
        if runner.capacity and runner.has_expired_range:
            runner.has_expired_range = False  # `_reclaim()` sets it again if it finds one.
            runner.claimed_retries_last = False
            has_claimed |= self._reclaim(runner)
        if runner.capacity and runner.may_have_work and not runner.has_expired_range:
            runner.claimed_retries_last = False
            has_claimed |= self._claim_range(runner)

        # A process whose handler calls are failing waits before it claims, so that healthy ones can claim first. Start that
        # wait again after every claim if others are seen at work, and otherwise once this process runs out of work.
        if runner.standby.claims_singly or not (has_claimed or runner.busy):
            runner.standby.step_back.end_turn()
        return has_claimed

    def _claim_range(self, runner: GroupRunner) -> bool:
        """
        Claim the next range of consecutive entries and queue it for the handler. Return whether the group's cursor moved.

        If the group has no `key` function, the same statement commits a range that the handler has finished. If it has one,
        the claim's transaction also stores the keys of the new entries.
        """
        assert runner.group is not None

        # Set `end_was_sent` first. If the reply is lost, the next attempt may find the finished range's lease deleted by
        # this one, and must not conclude that another worker has taken it.
        finished_range = runner.finished_ranges[0] if runner.finished_ranges and runner.consumer.key is None else None
        end_was_sent_before = finished_range is not None and finished_range.end_was_sent
        if finished_range is not None:
            finished_range.end_was_sent = True

        runner.prepare_claim()
        token = uuid.uuid4()
        runner.unanswered_claim_token = token  # It stays set after an error, for `find_lost_claim()`.
        sent_at = time.monotonic()
        key_by_position: dict[int, str | None] = {}
        if runner.consumer.key is None:
            claim = self._send_claim(runner, token, finished_range)
        else:
            # The keys are stored while the cursor is still locked, so the next claim sees them.
            with transaction.atomic(using=database()), idle_timeout():
                claim = self._send_claim(runner, token, finished_range=None, is_first=True)
                if claim.range is not None:
                    key_by_position = keys.keys_of_range(runner.consumer, claim.range)
                    range_keys = (key for key in key_by_position.values() if key is not None)
                    keys.hold(runner.group, claim.range.lease, range_keys)

                    # No heartbeat can see the lease before the commit, and a slow key function may have used it up. So
                    # renew it here if more than a heartbeat's interval has passed.
                    now = time.monotonic()
                    if now > sent_at + self._shared.plan.beat:
                        leases.renew(claim.range.lease_ids, self._shared.plan.lease)
                        sent_at = now
        runner.unanswered_claim_token = None

        if claim.has_committed_range:
            self._shared.forget_lease(runner, runner.finished_ranges.popleft(), was_lost=False)
        elif finished_range is not None:
            # This statement has not committed the range, though an earlier one may have. A later claim or
            # `ResultWriter.commit_finished_ranges()` tries again.
            finished_range.end_was_sent = end_was_sent_before

        if claim.needs_probe:  # The cursor was not as expected, for example after a pause or a rewind.
            runner.may_have_work = False
            self._shared.request_probe()
            return False

        cursor_has_moved = runner.advance(claim)  # Another process may have moved it.
        if not claim.has_moved:  # This claim has found nothing, or a gap. A probe shows which.
            self._shared.request_probe()
        if claim.range is not None:
            self._shared.start_lease(claim.range, sent_at)
            runner.put(WorkItem(claim.range, key_by_position))
            self._shared.idle = False
        return cursor_has_moved

    def _send_claim(
        self, runner: GroupRunner, token: uuid.UUID, finished_range: Range | None, *, is_first: bool = False
    ) -> leases.RangeClaim:
        """Claim a range and commit `finished_range`. `is_first` says that the caller has just opened a transaction."""
        assert runner.group is not None
        return leases.claim(
            runner.group,
            runner.fence,
            runner.claimed,  # where this process last saw the cursor
            system=self._shared.system,
            # If handler calls fail here while another process is at work, this one may be broken. Risk only one entry.
            limit=1 if runner.standby.claims_singly else runner.consumer.limit,
            worker=self._shared.worker,
            lease=self._shared.plan.lease,
            token=token,
            done=None if finished_range is None else finished_range.token,
            is_first=is_first,
        )

    def find_lost_claim(self, runner: GroupRunner) -> None:
        """After the database's reply to a claim was lost, check whether the claim committed. If so, handle its entries."""
        if runner.unanswered_claim_token is None or runner.group is None:
            return

        claimed_range = leases.find(runner.group, runner.unanswered_claim_token)
        if claimed_range is not None:
            # The time of the claim was not kept, so assume that half of the lease is used up.
            confirmed_at = time.monotonic() - self._shared.plan.lease / 2
            self._shared.take_over(runner, claimed_range, confirmed_at)
        runner.unanswered_claim_token = None

    def _reclaim(self, runner: GroupRunner) -> bool:
        """Take over a range of stream entries whose lease has expired. Return whether there was one."""
        assert runner.group is not None
        token = uuid.uuid4()
        runner.unanswered_claim_token = token  # It stays set after an error, for `find_lost_claim()`.
        sent_at = time.monotonic()
        expired_range = leases.reclaim(
            runner.group, worker=self._shared.worker, lease=self._shared.plan.lease, token=token
        )
        runner.unanswered_claim_token = None
        if expired_range is None:
            return False

        # A range that was only handed back, as at a shutdown, counts no reclaim and needs no signal.
        if expired_range.reclaims > 0:
            signals.range_reclaimed.send_robust(
                sender=self._shared.sender,
                **self._shared.signal_args(runner, expired_range),
                reclaims=expired_range.reclaims,
            )
        runner.has_expired_range = True  # More leases may have expired, so look again.
        self._shared.take_over(runner, expired_range, sent_at)
        return True

    def _claim_retries(self, runner: GroupRunner) -> bool:
        """Claim the retry entries that are due, and queue them for the handler. Return whether there were any."""
        sent_at = time.monotonic()
        retries = runner.claim_retries(
            sent_at, lease_seconds=self._shared.plan.lease, poll_seconds=self._shared.plan.poll
        )
        for retry in retries:
            self._shared.start_lease(retry, sent_at)
            runner.put(WorkItem(retry))

        if retries:
            self._shared.idle = False
            self._shared.request_probe()  # It shows when the next retry is due.
        return bool(retries)

    def _route_claimed(self, runner: GroupRunner) -> bool:
        """
        Enqueue unfinished entries as jobs, after a consumer group was switched from running a handler to `route_to`.

        These are the entries that were claimed, or were waiting for a retry, before the switch. Return whether there were
        any.
        """
        now = time.monotonic()
        retries_are_due = runner.retries_due_at <= now
        if not (runner.has_expired_range or retries_are_due):
            return False

        assert runner.group is not None
        runner.has_expired_range = False  # The next probe sets it again if another range has expired.
        has_routed = routing.route_claimed(
            runner.consumer, runner.group, worker=self._shared.worker, lease=self._shared.plan.lease
        )
        if retries_are_due:  # Look for them again after one poll interval.
            runner.on_retries_routed(found=has_routed, next_at=now + self._shared.plan.poll)
        if has_routed:
            self._shared.request_probe()  # It shows whether more such entries are left.
            self._shared.schedule_progress_write(now)
            self._shared.on_progress()
        return has_routed

    def _route(self, runner: GroupRunner) -> bool:
        """Enqueue new stream entries as jobs, as the group's `route_to` option asks. Return whether there may be more."""
        if not runner.may_have_work:
            return False

        assert runner.group is not None
        step = routing.route(runner.consumer, runner.group, runner.fence, system=self._shared.system)
        runner.may_have_work = False  # Each routing transaction needs a probe before it.
        if step is None:  # The cursor was not as expected, for example after a pause.
            self._shared.request_probe()
            return False

        runner.claimed = step.claimed

        # Whichever process advances the group keeps it under light load, and the others stand by (`standby.py`).
        runner.standby.see_cursor(step.claimed, is_own_move=step.has_advanced)
        # If this process still stands by for another one, the step has found nothing to route. Wait before the next try.
        if runner.standby.is_standing_by:
            runner.standby.wait_again(time.monotonic())
        self._shared.on_progress()
        return step.has_more


# ------------------------------------------------------------------------------------------------------------
# The state and lease operations shared by the code that claims stream entries and the code that stores their results.

# Seconds between writes of each consumer group's progress: the position up to which all entries are handled.
PROGRESS_WRITE_SECONDS: Final = 1.0


@dataclass(slots=True, eq=False)
class StreamLoopState:
    """State that applies to all consumer groups of a process. Each `GroupRunner` holds the state of one group."""

    plan: LoopPlan
    worker: uuid.UUID
    sender: type  # the sender of the stream signals
    on_progress: Callable[[], None]  # called after a handler's result was written or entries were enqueued as jobs
    server_silence: Callable[[], float]  # returns for how many seconds the loop's running statement has had no reply
    idle: bool  # The last probe found no work, and nothing has been claimed since.
    system: str = ""  # the identifier of the PostgreSQL cluster
    server: str | None = None  # the server's identity (`sql.SERVER`), which a restart or failover changes
    next_probe: float = 0.0  # the monotonic time of the next probe
    # When to store the groups' progress, or infinity if there is none to store.
    next_progress_write: float = float("inf")
    failed: int = 0  # number of failed entries

    def request_probe(self) -> None:
        """Make the loop read the state of all groups at its next opportunity."""
        self.next_probe = 0.0

    def probe_by(self, deadline: float) -> None:
        """Make the loop read the state of all groups no later than at the monotonic time `deadline`."""
        self.next_probe = min(self.next_probe, deadline)

    def schedule_progress_write(self, now: float) -> None:
        """Make sure that each consumer group's position in its stream is stored within `PROGRESS_WRITE_SECONDS`."""
        self.next_progress_write = min(self.next_progress_write, now + PROGRESS_WRITE_SECONDS)

    def start_lease(self, lease: StreamLease, sent_at: float) -> None:
        """Record that a lease began at `sent_at`, the monotonic time at which the claim was sent, and on which server."""
        lease.confirmed_at = sent_at
        lease.lasts = self.plan.lease
        lease.server = self.server
        # The handler thread uses this to start no call while the server leaves the stream loop without a reply.
        lease.server_silence = self.server_silence

    def take_over(self, runner: GroupRunner, held: Range, confirmed_at: float) -> None:
        """Pass a range that was claimed before to the handler. If it keeps crashing workers, retry its entries singly."""
        self.start_lease(held, confirmed_at)
        try:
            # The key function may be slow, so the heartbeat must renew the lease meanwhile.
            with runner.renewing(held):
                key_by_position = keys.keys_of_range(runner.consumer, held) if runner.consumer.key is not None else {}
        except Exception:
            # The key function, or the record of its failure, has met a lock. Hand the range back, because nothing would
            # renew its lease, and an expiry counts like a crash.
            leases.requeue(held.token, held.low)
            raise

        if held.reclaims >= SPLIT_AFTER_CLAIMS:  # Each reclaim stands for a worker that did not finish the range.
            # Turn each entry into a retry entry, so that only the one which crashes the worker uses up its attempts.
            keys_to_store = {position: key for position, key in key_by_position.items() if key is not None}
            count = leases.split(held, keys_to_store, reason="")
            signals.range_taken_apart.send_robust(
                sender=self.sender,
                **self.signal_args(runner, held),
                count=count,
            )
            runner.on_range_split()
        else:
            runner.put(WorkItem(held, key_by_position))
        self.idle = False

    def forget_lease(self, runner: GroupRunner, lease: Range | RetryEntry, *, was_lost: bool) -> None:
        """Stop tracking a lease that has ended. `was_lost` says that its outcome could not be stored."""
        if was_lost:
            handling.release_lost(lease)  # After a failover or a rewind, part of the lease may still exist.
        runner.drop(lease)

        # A probe finds the entries that were handed back or not loaded, and what is left of a lost lease.
        _, high = lease.span
        may_have_left_entries = lease.must_hand_back or was_lost or lease.loaded_upto < high
        if may_have_left_entries:
            self.request_probe()

        if was_lost:
            signals.range_lost.send_robust(sender=self.sender, **self.signal_args(runner, lease))
        self.schedule_progress_write(time.monotonic())

    @staticmethod
    def signal_args(runner: GroupRunner, lease: StreamLease) -> dict[str, Any]:
        """Return the stream, group and positions of a lease, as arguments for the `range_*` signals."""
        low, high = lease.span
        return {"stream": runner.consumer.stream, "group": runner.consumer.group, "low": low, "high": high}
