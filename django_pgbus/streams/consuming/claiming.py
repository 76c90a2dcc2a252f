"""Claim new stream entries and due retries for a consumer group. A group with `route_to` has them enqueued as jobs."""

from __future__ import annotations

import time
import uuid
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Final

from django.db import transaction

from django_pgbus import signals
from django_pgbus.conf import database
from django_pgbus.plugins.loops import LoopPlan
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
        found = False
        if runner.consumer.route_to is not None:
            return self._route_claimed(runner) or self._route(runner)
        has_work = runner.may_have_work or runner.has_expired_range or runner.due_at <= time.monotonic()
        if not runner.standby.has_turn(time.monotonic(), has_work=has_work):
            return False
        if has_work:
            runner.start()
        ranges_are_next = runner.claimed_retries_last and (runner.may_have_work or runner.has_expired_range)
        if runner.capacity and runner.due_at <= time.monotonic() and not ranges_are_next:
            # Alternate between retries and new entries, so that entries which keep failing cannot starve new ones.
            runner.claimed_retries_last = self._claim_retries(runner)
            found |= runner.claimed_retries_last
        if runner.capacity and runner.has_expired_range:
            runner.has_expired_range = runner.claimed_retries_last = False
            found |= self._reclaim(runner)
        # Ranges that were handed back come before new ones.
        if runner.capacity and runner.may_have_work and not runner.has_expired_range:
            runner.claimed_retries_last = False
            found |= self._claim_range(runner)
        if runner.standby.claims_singly or not (found or runner.busy):
            runner.standby.step_back.end_turn()
        return found

    def _claim_range(self, runner: GroupRunner) -> bool:
        """
        Claim the next range of consecutive entries and queue it for the handler. Return whether the group's position moved.

        If the group has no `key` function, the same statement marks the previous range as handled. If it has one, the
        claim's transaction also reserves the keys of the new entries.
        """
        assert runner.group is not None
        done = runner.done[0] if runner.done and runner.consumer.key is None else None
        in_doubt = done is not None and done.in_doubt
        if done is not None:
            done.in_doubt = True
        runner.prepare_claim()
        runner.pending_token = token = uuid.uuid4()
        sent = time.monotonic()
        known: dict[int, str | None] = {}
        if runner.consumer.key is None:
            claim = self._send_claim(runner, token, done)
        else:
            with transaction.atomic(using=database()):
                claim = self._send_claim(runner, token, None, is_first=True)
                if claim.range is not None:
                    known = keys.keys_of_range(runner.consumer, claim.range)
                    keys.hold(runner.group, claim.range.lease, (key for key in known.values() if key is not None))
                    # No heartbeat can see the lease before the commit, and a slow key function may have used it up.
                    if (now := time.monotonic()) > sent + self._shared.plan.beat:
                        leases.renew(claim.range.holds, self._shared.plan.lease)
                        sent = now
        runner.pending_token = None
        if claim.freed:
            self._shared.release(runner, runner.done.popleft(), ended=True)
        elif done is not None:  # `ResultWriter.commit_done()` finds out what has become of it.
            done.in_doubt = in_doubt
        if claim.elsewhere:
            runner.may_have_work, self._shared.next_probe = False, 0.0
            return False
        moved = runner.advance(claim)
        if not claim.has_moved:
            self._shared.next_probe = 0.0
        if claim.range is not None:
            self._shared.start_lease(claim.range, sent)
            runner.put(WorkItem(claim.range, known))
            self._shared.idle = False
        return moved

    def _send_claim(
        self, runner: GroupRunner, token: uuid.UUID, done: Range | None, *, is_first: bool = False
    ) -> leases.RangeClaim:
        assert runner.group is not None
        return leases.claim(
            runner.group,
            runner.fence,
            runner.claimed,
            system=self._shared.system,
            limit=1 if runner.standby.claims_singly else runner.consumer.limit,
            worker=self._shared.worker,
            lease=self._shared.plan.lease,
            token=token,
            done=None if done is None else done.token,
            is_first=is_first,
        )

    def find_lost_claim(self, runner: GroupRunner) -> None:
        """After the database's reply to a claim was lost, check whether the claim committed. If so, handle its entries."""
        if runner.pending_token is None or runner.group is None:
            return
        found = leases.find(runner.group, runner.pending_token)
        if found is not None:
            self._shared.resume(runner, found, time.monotonic() - self._shared.plan.lease / 2)
        runner.pending_token = None

    def _reclaim(self, runner: GroupRunner) -> bool:
        """Take over a range of stream entries whose lease has expired. Return whether there was one."""
        assert runner.group is not None
        runner.pending_token = token = uuid.uuid4()
        sent = time.monotonic()
        found = leases.reclaim(runner.group, worker=self._shared.worker, lease=self._shared.plan.lease, token=token)
        runner.pending_token = None
        if found is None:
            return False
        if found.reclaims > 0:
            signals.range_reclaimed.send_robust(
                sender=self._shared.sender,
                **self._shared.signal_args(runner, found),
                reclaims=found.reclaims,
            )
        runner.has_expired_range = True  # More leases may have expired, so look again.
        self._shared.resume(runner, found, sent)
        return True

    def _claim_retries(self, runner: GroupRunner) -> bool:
        """Claim the stream entries that are due for a retry, and queue them for the handler."""
        sent = time.monotonic()
        found = runner.claim_retries(sent, lease_seconds=self._shared.plan.lease, poll_seconds=self._shared.plan.poll)
        for entry in found:
            self._shared.start_lease(entry, sent)
            runner.put(WorkItem(entry))
        if found:
            self._shared.idle = False
            self._shared.next_probe = 0.0
        return bool(found)

    def _route_claimed(self, runner: GroupRunner) -> bool:
        """
        Enqueue unfinished entries as jobs, after a consumer group was switched from running a handler to `route_to`.

        These are the entries that were claimed, or were waiting for a retry, before the switch.
        """
        now = time.monotonic()
        is_due = runner.due_at <= now
        if not (runner.has_expired_range or is_due):
            return False
        assert runner.group is not None
        runner.has_expired_range = False
        found = routing.route_claimed(
            runner.consumer, runner.group, worker=self._shared.worker, lease=self._shared.plan.lease
        )
        if is_due:
            runner.on_retries_routed(found=found, next_at=now + self._shared.plan.poll)
        if found:
            self._shared.next_probe = 0.0
            self._shared.schedule_progress_write(now)
            self._shared.on_progress()
        return found

    def _route(self, runner: GroupRunner) -> bool:
        """Enqueue new stream entries as jobs, as the group's `route_to` option asks. Return whether there may be more."""
        if not runner.may_have_work:
            return False
        assert runner.group is not None
        moved = routing.route(runner.consumer, runner.group, runner.fence, runner.claimed, system=self._shared.system)
        runner.may_have_work = False
        if moved is None:
            self._shared.next_probe = 0.0
            return False
        runner.claimed = moved.claimed
        runner.standby.see_cursor(moved.claimed, is_own_move=moved.has_advanced)
        if runner.standby.is_active:
            runner.standby.wait_again(time.monotonic())
        self._shared.on_progress()
        return moved.has_more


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
    server_silence: Callable[[], float]
    idle: bool
    system: str = ""  # the identifier of the PostgreSQL cluster
    server: str | None = None  # `sql.SERVER`
    # Monotonic time of the next probe (the status query for all groups). 0 requests one in the next round.
    next_probe: float = 0.0
    next_progress_write: float = float("inf")
    failed: int = 0  # number of failed entries

    def schedule_progress_write(self, now: float) -> None:
        """Make sure that each consumer group's position in its stream is stored within `PROGRESS_WRITE_SECONDS`."""
        self.next_progress_write = min(self.next_progress_write, now + PROGRESS_WRITE_SECONDS)

    def start_lease(self, lease: StreamLease, sent: float) -> None:
        """Record that a lease began at `sent`, the monotonic time at which the claim was sent."""
        lease.confirmed_at, lease.lasts = sent, self.plan.lease
        lease.server = self.server
        lease.server_silence = self.server_silence

    def resume(self, runner: GroupRunner, found: Range, confirmed_at: float) -> None:
        """Pass previously claimed stream entries to the handler. If they keep crashing workers, retry them one by one."""
        self.start_lease(found, confirmed_at)
        try:
            with runner.renewing(found):
                known = keys.keys_of_range(runner.consumer, found) if runner.consumer.key is not None else {}
        except Exception:  # The key function, or the record of its failure, has met a lock.
            leases.requeue(found.token, found.low)
            raise
        if found.reclaims >= SPLIT_AFTER_CLAIMS:
            held = {position: key for position, key in known.items() if key is not None}
            count = leases.split(found, held, "")
            signals.range_taken_apart.send_robust(
                sender=self.sender,
                **self.signal_args(runner, found),
                count=count,
            )
            runner.on_range_split()
        else:
            runner.put(WorkItem(found, known))
        self.idle = False

    def release(self, runner: GroupRunner, lease: Range | RetryEntry, *, ended: bool) -> None:
        """Stop tracking a lease on stream entries. Send `range_lost` if it was lost before they were marked as done."""
        if not ended:
            handling.release_lost(lease)
        runner.drop(lease)
        _, high = lease.span
        if lease.recalled or not ended or lease.loaded_upto < high:
            self.next_probe = 0.0
        if not ended:
            signals.range_lost.send_robust(sender=self.sender, **self.signal_args(runner, lease))
        self.schedule_progress_write(time.monotonic())

    @staticmethod
    def signal_args(runner: GroupRunner, lease: StreamLease) -> dict[str, Any]:
        """Return the stream, group and positions of a lease, as arguments for the `range_*` signals."""
        low, high = lease.span
        return {"stream": runner.consumer.stream, "group": runner.consumer.group, "low": low, "high": high}
