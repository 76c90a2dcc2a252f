"""Write the results of stream handlers to the database, and send the signals that report them."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from django_pgbus import signals
from django_pgbus.streams import retry_entries
from django_pgbus.streams.consuming import backing_off, handling, leases
from django_pgbus.streams.consuming.claiming import StreamLoopState
from django_pgbus.streams.consuming.executing import Ending
from django_pgbus.streams.consuming.group_runner import GroupRunner, WorkResult
from django_pgbus.streams.consuming.leases import EntryFailure, Range
from django_pgbus.streams.retry_entries import RetryEntry, RetryOutcome


def _has_succeeded(handled: handling.RangeOutcome | RetryOutcome | None) -> bool:
    if isinstance(handled, handling.RangeOutcome):
        return handled.entries > 0 and handled.backoff is None
    return handled == RetryOutcome.DONE


class ResultWriter:
    """Stores the results of stream handlers. It uses the thread and the connection that claim stream entries."""

    def __init__(self, shared: StreamLoopState) -> None:
        self._shared = shared

    def store_progress(self, runner: GroupRunner, lease: Range | RetryEntry) -> None:
        """Store the calls that have finished under a lease that has not ended, and report their failures."""
        progress = lease.progress
        if progress is None:
            return
        # The thread of a transactional handler stores each call itself.
        checkpoint = None if runner.consumer.transactional else progress.interim_checkpoint()
        if checkpoint is not None and handling.store_checkpoint(lease, checkpoint, renews=False):
            progress.confirm(checkpoint)
        self._report_failures(runner, lease, progress.stored_failures)

    def write(self, runner: GroupRunner, ended: WorkResult) -> None:
        """Mark the stream entries that a handler finished as done, give back those it did not reach, and send signals."""
        lease, handled = ended.item.lease, ended.handled
        runner.on_result()
        if handled is None or (isinstance(handled, handling.RangeOutcome) and handled.lost):
            self.store_progress(runner, lease)  # The token is still valid if no other worker has taken over.
        if runner.backoff_in is not None and _has_succeeded(handled):
            self.end_backoff(runner)
        if isinstance(handled, handling.RangeOutcome) and handled.backoff is not None:
            self._back_off(runner, ended, handled, handled.backoff)
            return
        if isinstance(lease, RetryEntry):
            self._write_retry(runner, lease, handled, ended.seconds)
            return
        if not isinstance(handled, handling.RangeOutcome):  # The outcome is unknown, so let the lease expire.
            runner.drop(lease)
            return
        if handled.unknown:
            # The reply to a COMMIT may have been lost, so the lease shows which entries are left. That counts like a
            # takeover after a crash, because the handler itself may be breaking the connection every time.
            runner.drop(lease)
            if (found := leases.resume_range(lease.group, lease.token)) is not None:
                self._shared.resume(runner, found, lease.confirmed_at)
            if handled.entries or handled.failures:
                self._report_handled(runner, lease, handled, ended.seconds)
            return
        stored = not handled.lost
        if handled.ended or handled.lost:
            self._shared.release(runner, lease, ended=stored)
        elif handled.upto < lease.high or handled.failures or runner.consumer.key is not None:
            stored = self._settle(runner, lease, handled)
        else:
            # Avoid adding the lease twice: write() is called again for this result if the connection is lost below.
            if lease not in runner.done:
                runner.done.append(lease)
            while len(runner.done) > 1:
                self.commit_done(runner)
        self._report_handled(
            runner, lease, handled if stored else handling.stored_outcome_of(lease, Ending.LOST), ended.seconds
        )

    def _settle(self, runner: GroupRunner, lease: Range | RetryEntry, handled: handling.RangeOutcome) -> bool:
        """Store the outcome, end the lease and stop tracking it. Return False if the lease was lost."""
        write = partial(handling.end_lease, lease, handled.upto, handled.failures)
        stored = leases.settle(lease, write, dead=leases.dead_positions(handled.failures))
        self._shared.release(runner, lease, ended=stored)
        return stored

    def _back_off(
        self,
        runner: GroupRunner,
        ended: WorkResult,
        handled: handling.RangeOutcome,
        request: backing_off.BackoffRequest,
    ) -> None:
        """Make the group wait because its handler raised TryLater, and hand the unfinished entries back."""
        lease = ended.item.lease
        if runner.backoff_in is not None and handled.entries:  # The service worked in between, so a new backoff begins.
            self.end_backoff(runner)
        backing_off.begin(runner.consumer, lease, request)
        stored = self._settle(runner, lease, handled)
        if isinstance(lease, RetryEntry) and not stored:
            retry_entries.release(lease)
        if not stored:
            handled = handling.stored_outcome_of(lease, Ending.LOST)
        if handled.entries or handled.failures:
            self._report_handled(runner, lease, handled, ended.seconds)

    def end_backoff(self, runner: GroupRunner) -> None:
        """End the group's backoff, unless a handler has asked for another wait meanwhile."""
        if runner.group is not None:
            backing_off.end(runner.consumer.stream, runner.consumer.group, runner.group.id)
        runner.backoff_in, self._shared.next_probe = None, 0.0

    def _write_retry(
        self,
        runner: GroupRunner,
        lease: RetryEntry,
        handled: handling.RangeOutcome | RetryOutcome | None,
        seconds: float,
    ) -> None:
        """
        Report the outcome of a retried entry, and of any later entries with the same key that were handled with it.

        The handler thread has already stored the outcome.
        """
        if isinstance(handled, handling.RangeOutcome):
            lost, unknown = handled.lost, handled.unknown
        else:
            lost, unknown = handled == RetryOutcome.LOST, handled == RetryOutcome.UNKNOWN
        # Release the unhandled entries at once, instead of waiting for their lease to expire.
        if lost or unknown:
            retry_entries.release(lease)
        self._shared.release(runner, lease, ended=not lost)
        if lease.key is not None:
            runner.on_key_freed(lease.key)
        if isinstance(handled, handling.RangeOutcome):
            self._report_handled(runner, lease, handled, seconds)
        else:
            self._shared.failed += handled in {RetryOutcome.RESCHEDULED, RetryOutcome.DEAD}
        self._shared.next_probe = 0.0

    def _report_handled(
        self, runner: GroupRunner, lease: Range | RetryEntry, handled: handling.RangeOutcome, seconds: float
    ) -> None:
        self._report_failures(runner, lease, handled.failures)
        signals.range_handled.send_robust(
            sender=self._shared.sender,
            stream=runner.consumer.stream,
            group=runner.consumer.group,
            entries=handled.entries,
            failed=sum(failure.attempts for failure in handled.failures),
            seconds=seconds,
        )

    def _report_failures(
        self, runner: GroupRunner, lease: Range | RetryEntry, failures: Sequence[EntryFailure]
    ) -> None:
        if lease.progress is not None:
            failures = lease.progress.unannounced(failures)
        named = {"sender": self._shared.sender, "stream": runner.consumer.stream, "group": runner.consumer.group}
        for failure in failures:
            error = {"exception": failure.exception, "traceback": failure.traceback, "exc_info": failure.exc_info}
            if failure.dead is not None:
                signals.entry_dead_lettered.send_robust(position=failure.position, **error, **named)
            elif failure.attempts:
                signals.entry_failed.send_robust(position=failure.position, delay=failure.delay, **error, **named)
        self._shared.failed += sum(failure.attempts for failure in failures)
        if failures:
            runner.on_entries_failed()

    def commit_done(self, runner: GroupRunner) -> bool:
        """
        Mark handled stream entries as done in the database now.

        Normally the statement that claims the next entries does that.
        """
        while runner.done:
            lease = runner.done[0]
            ended = leases.settle(lease, partial(leases.commit, lease.token))
            runner.done.popleft()
            self._shared.release(runner, lease, ended=ended)
        return False
