"""
Commit the end of a Celery job: the report to the result backend, the messages that follow from it, and the job's outcome.

If the backend reads and writes the pgbus database, or stores nothing, all three are one transaction. Any other backend is
written first, and `ending.Ending.resume()` does the rest after a crash. Each step is repeated until an outage is over.

A task without `acks_late` (`at_most_once`) goes on after losing its lease, because no other run would start it. It then
takes its job back from the queue or the dead letters.

An errback is a task that Celery calls when another has failed. Its backup is a delayed job that makes the call if this
worker is killed first. A held message is one that is kept in memory, to be stored in the same transaction as the outcome.
"""

from __future__ import annotations

import itertools
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext
from functools import partial
from typing import Any, Final

from celery.backends.base import DisabledBackend
from django.db import Error, InternalError, OperationalError, connections, router, transaction
from django.db.transaction import TransactionManagementError

from django_pgbus import signals
from django_pgbus.conf import database, get_settings
from django_pgbus.contrib.celery import payloads, sending, sql
from django_pgbus.contrib.celery.errbacks import Errbacks
from django_pgbus.runtime.execution import endings, shortages, timeouts
from django_pgbus.storage.jobs import end
from django_pgbus.storage.jobs.outcomes import EXPECTED, DeadLettered, NewJob, Success
from django_pgbus.storage.postgres.idle_transactions import idle_timeout
from django_pgbus.storage.postgres.retrying import (
    DISK_FULL,
    MAX_BUSY_SECONDS,
    is_busy,
    is_conflict,
    is_connection_loss,
    is_temporary,
    sqlstate,
)
from django_pgbus.storage.queues.leases import mark_lost
from django_pgbus.storage.queues.message import Delivery
from django_pgbus.tasks import create

# Returns the outcome to commit, or None to commit only the report and its messages. The job then stays with this run, and
# its outcome is stored later. It is a function because a report that raises turns the outcome into None.
_OutcomeGetter = Callable[[], Success | DeadLettered | None]

RETRY_SECONDS: Final = 0.5
MAX_TRIES: Final = 10  # for an error that returns although the databases answer


class Commit:
    """Stores the end of one run."""

    def __init__(self, delivery: Delivery, backend: Any, worker: str | None = None) -> None:
        self.delivery = delivery
        self._worker = worker

        result_model = getattr(backend, "TaskModel", None)  # Only the backend of django-celery-results has one.
        self.results_alias: str | None = result_model and router.db_for_write(result_model)
        # A chord reads its members' results back during the report. If a router sends that read to a replica, it would
        # miss a result that is not committed, so such a backend's report gets no transaction.
        self._reads_results_from_primary = (
            result_model is not None and router.db_for_read(result_model) == self.results_alias
        )
        shares_transaction = self._reads_results_from_primary and self.results_alias == database()
        self.reports_in_transaction = shares_transaction or isinstance(backend, DisabledBackend)

        self.held_messages: list[tuple[NewJob, str]] = []  # They wait for the commit, each with its Celery id.
        self.stores_at_once = False  # set by a report whose messages must not wait for the commit
        self.skips_already_sent = False  # set if an earlier run may have sent the same messages
        self.has_left_dead_letters = False  # This run has taken its job back, whose failure may have been reported.
        # Set for a task with errbacks. Once its job is a dead letter, another worker may have called them, which cannot be
        # undone, so this run must not take the job back from there.
        self.must_not_leave_dead_letters = False
        self.errbacks: Errbacks | None = None  # The caller makes the calls that a report has postponed.

    def hold_or_store(self, job: NewJob, headers: dict[str, Any]) -> bool:
        """Hold a message for the commit, or store it now. Return True, so that `sending.send()` does not store it."""
        job.batch = self.delivery.batch
        task_id = str(headers["id"])
        if not self.stores_at_once:
            self.held_messages.append((job, task_id))
            return True

        try_numbers = itertools.count()

        def send() -> None:
            is_repeated = next(try_numbers) > 0  # The reply to an earlier try may have been lost.
            self._send(job, task_id, may_exist=is_repeated or self.skips_already_sent)

        self._retry_through_outages(send)
        return True

    def report_only(self, report: Callable[[], None]) -> None:
        """Make a report from which no message follows. The completer then stores the job's outcome."""

        def make_report() -> None:
            if not (self.delivery.at_most_once and self._may_have_lost_lease()):
                report()
                return
            # Another worker may have failed the job as lost, so try to take it back first.
            with _atomic(database()):
                if self.must_not_leave_dead_letters:
                    # If the job has failed, the other worker calls its errbacks. Raise rather than report a second end.
                    self._lock_unfinished_job_or_abort()
                else:
                    # Report even if the job cannot be taken back, because only this run knows how the task has ended.
                    self._lock_or_take_back()
                report()

        self._retry_through_outages(make_report)

    def report_and_commit(
        self, report: Callable[[], None], outcome: Success | DeadLettered | None, *, keep_partial_report: bool = False
    ) -> None:
        """
        Make a report, and commit its messages with `outcome`. Raise `Aborted` if the job belongs to another run.

        If `outcome` is None, as for a retry, the job stays with this run, and the completer stores its outcome later.

        With `keep_partial_report`, a report that raises is not undone, because a hook must not undo the failure that it is
        told about. Its error is raised after the commit, and the outcome is left to the caller.
        """
        held_before = len(self.held_messages)
        report_errors: list[Exception] = []

        def make_report() -> None:
            # An outage repeats this function, so forget what the previous try has left.
            del self.held_messages[held_before:]
            report_errors.clear()
            try:
                self._report_postponing_errbacks(report)
            except Exception as error:
                if not keep_partial_report or is_temporary(error):
                    raise
                report_errors.append(error)

        def outcome_to_store() -> Success | DeadLettered | None:
            return None if report_errors else outcome

        intercept_reset_token = sending.intercept.set(self.hold_or_store)
        # The task's work is done and no caller could handle a refusal, so no message of the report is too large.
        size_reset_token = payloads.is_exempt_from_size_limit.set(lambda headers: True)
        try:
            if self.reports_in_transaction:
                try:
                    self._report_inside_commit(make_report, outcome_to_store)
                except Error as error:
                    if not (keep_partial_report or isinstance(error, TransactionManagementError | InternalError)):
                        raise
                    # A signal's receiver has closed the connection, or its statement has failed. The rollback has undone
                    # the whole report, even a partial one that was to be kept, so make it again without a transaction.
                    self.reports_in_transaction = False
            if not self.reports_in_transaction:
                self._report_before_commit(make_report, outcome_to_store)
        except BaseException:
            del self.held_messages[held_before:]
            raise
        finally:
            self.stores_at_once = False
            sending.intercept.reset(intercept_reset_token)
            payloads.is_exempt_from_size_limit.reset(size_reset_token)
        self.held_messages.clear()
        if report_errors:
            raise report_errors[0]

    def _report_inside_commit(self, make_report: Callable[[], None], get_outcome: _OutcomeGetter) -> None:
        def report_and_store_backups() -> None:
            make_report()
            self._store_errback_backups()

        self._retry_through_outages(lambda: self._commit(get_outcome, first_step=report_and_store_backups))

    def _report_before_commit(self, make_report: Callable[[], None], get_outcome: _OutcomeGetter) -> None:
        def report_to_backend() -> None:
            with (
                _atomic(self.results_alias)
                if self.results_alias and self._has_separate_transaction()
                else nullcontext()
            ):
                make_report()

        # No rollback can undo this report, so first make sure that the job is this run's.
        if self._may_have_lost_lease():
            # The lock is released at once. Only the `Aborted` for a lost job matters here.
            self._retry_through_outages(_atomic(database())(self._lock_unfinished_job_or_abort))
        self._retry_through_outages(report_to_backend)

        # `report()` sets `stores_at_once` if a crash before the commit must not lose its messages. Such a crash must not
        # lose the calls of its errbacks either, so their backups are then stored before the commit too.
        if self.stores_at_once:
            self._retry_through_outages(self._store_errback_backups)
            self._retry_through_outages(lambda: self._commit(get_outcome))
        else:
            self._retry_through_outages(lambda: self._commit(get_outcome, first_step=self._store_errback_backups))

    def _has_separate_transaction(self) -> bool:
        """Return whether django-celery-results stores the report in a transaction on another database."""
        return self._reads_results_from_primary and self.results_alias != database()

    def _report_postponing_errbacks(self, report: Callable[[], None]) -> None:
        """
        Call `report`. If its errbacks must wait, only collect their calls in `self.errbacks.calls`.

        They must not run in a transaction, which may be rolled back and repeated, nor before their backups are stored.
        """
        if not self.errbacks:
            report()
            return
        self.errbacks.calls.clear()  # A try that an outage has cut short may have collected some.
        must_wait = self.reports_in_transaction or self._has_separate_transaction() or self.errbacks.need_backups
        with self.errbacks.postponed() if must_wait else nullcontext():
            report()

    def _store_errback_backups(self) -> None:
        """Store the delayed jobs that call the errbacks if this worker is killed."""
        if self.errbacks:
            self.errbacks.store_backups(self.delivery.queue)

    def _commit(self, get_outcome: _OutcomeGetter, *, first_step: Callable[[], None] = lambda: None) -> None:
        """In one transaction, lock the job, call `first_step`, and store the held messages and the outcome, if any."""
        delivery = self.delivery
        try:
            with _atomic(database()):
                is_unfinished = self._lock_unfinished_job_or_abort()
                if not is_unfinished:
                    # An earlier try has committed all of this, and only its reply was lost.
                    delivery.ended = True
                    return
                transaction.on_commit(self._stop_holding, using=database())
                first_step()
                for job, task_id in self.held_messages:
                    self._send(job, task_id, may_exist=self.skips_already_sent)
                outcome = get_outcome()
                if isinstance(outcome, Success):
                    end.complete_transactional(outcome)
                elif outcome is not None:
                    self._store_failure(outcome)
                else:
                    # Say a statement of the report has failed, and its error was caught. COMMIT would then roll back
                    # without an error. Any further statement raises instead, so repeat the harmless one that locks the job.
                    self._lock_unfinished_job_or_abort()
                # Set this before the commit removes the job, or the heartbeat could take that for a lost lease.
                delivery.ended = outcome is not None
        except BaseException:
            delivery.ended = False
            raise

    def _store_failure(self, outcome: DeadLettered) -> None:
        """
        Store a dead letter. A job with a cancel request is archived instead.

        The completer never sees this outcome, so announce such a cancellation here. An expected error is also archived,
        but is no cancellation.
        """
        is_discarded = end.dead_letter([outcome], time.monotonic()).get(self.delivery.id)
        if is_discarded and outcome.reason != EXPECTED:
            self.delivery.discard = True
            transaction.on_commit(partial(endings.discarded, type(self), self.delivery), using=database())

    def _stop_holding(self) -> None:
        """Store later messages at once. One that is sent from an `on_commit()` hook has no commit left to wait for."""
        self.stores_at_once = True

    def _send(self, job: NewJob, task_id: str, *, may_exist: bool) -> None:
        if may_exist and self._was_sent(task_id):
            return
        create.report_drops([(job, sending.store(job, task_id))])

    def _was_sent(self, task_id: str) -> bool:
        # An older job may have had the same Celery id, so only a job that is newer than the running one counts.
        return any(row.job_id > self.delivery.id for row in sql.JOBS.rows(task_ids=[task_id], limit=1))

    # --- the lease ----------------------------------------------------------------------------------------

    def _may_have_lost_lease(self) -> bool:
        return self.delivery.may_be_taken_over(time.monotonic())

    def _lock_unfinished_job_or_abort(self) -> bool:
        """
        Lock the job and return True, or raise `Aborted` if this run has lost the job and cannot take it back.

        Return False if the job is gone because this run's own outcome is stored, by an earlier try whose reply was lost.
        """
        if self._lock_or_take_back():
            return True
        if end.settled_before([self.delivery]):
            return False
        # Record the loss as the heartbeat would, so that the worker treats the run as superseded and not as failed.
        mark_lost(self.delivery)
        raise timeouts.Aborted

    def _lock_or_take_back(self) -> bool:
        """Lock the job, and return whether it is this run's. Locks: messages, dead_letters, celery_ids."""
        delivery = self.delivery
        identity = {"id": delivery.id, "delivery": delivery.delivery, "claimed_at": delivery.claimed_at}
        if sql.LOCK_JOB.tuples(**identity) == [(True,)]:
            return True
        if not delivery.at_most_once:
            return False
        if take_back(delivery, self._worker):
            return True
        if self.must_not_leave_dead_letters or not sql.TAKE_BACK_DEAD.execute(
            **_take_back_parameters(delivery, self._worker)
        ):
            return False
        self.has_left_dead_letters = True
        delivery.batch = None  # The batch has counted the failure, as before a redrive.
        return True

    # --- outages ------------------------------------------------------------------------------------------

    def _retry_through_outages(self, step: Callable[[], object]) -> None:
        """
        Call `step`, and repeat it after a temporary database error. The task's time limits do not run meanwhile.

        A conflict, such as a deadlock, is retried at once, and an outage for as long as it lasts. An error that returns
        although the databases answer may never pass, so it is raised after `MAX_TRIES` such tries.
        """
        aliases = {database(), self.results_alias or database()}
        counted_tries = 0
        began = time.monotonic()
        with timeouts.paused():
            for try_number in itertools.count():
                try:
                    step()
                    return
                except Error as error:
                    # An enclosing transaction has failed too, and only its owner can repeat it.
                    if connections[database()].in_atomic_block or not is_temporary(error):
                        raise
                    shortages.note_failed_write(error, began)  # `pgbus status` shows the delay if it lasts.
                    if is_conflict(error):
                        continue
                    if try_number == 0:
                        signals.database_lost.send_robust(sender=type(self), part="end of a task", exception=error)
                    time.sleep(RETRY_SECONDS if try_number else 0.0)
                    is_worth_waiting = _is_worth_waiting_for(error, began)
                    databases_answer = all(map(_reconnects, aliases))
                    if databases_answer and not is_worth_waiting:
                        counted_tries += 1
                    if counted_tries >= MAX_TRIES:
                        raise


def _is_worth_waiting_for(error: Error, began: float) -> bool:
    """
    Return whether an error does not count towards `MAX_TRIES`, because it passes with time.

    A lost connection qualifies only if the server has sent a code for it, as it does when it shuts down.
    """
    code = sqlstate(error)
    is_outage = code == DISK_FULL or (code is not None and is_connection_loss(error))
    return is_outage or (is_busy(error) and time.monotonic() < began + MAX_BUSY_SECONDS)


@contextmanager
def _atomic(alias: str) -> Iterator[None]:
    """
    Like `atomic()`, but tell a lost connection from one that a signal's receiver has closed.

    The block may have caught the first error, so the one that it raises can be a mere consequence.
    """
    with transaction.atomic(using=alias), idle_timeout(alias):
        session_at_start = connections[alias].connection
        try:
            yield
        except Exception as error:
            if connections[alias].closed_in_transaction and not getattr(session_at_start, "broken", True):
                raise TransactionManagementError("A receiver closed the connection during the transaction.") from error
            session = connections[alias].connection
            if not is_temporary(error) and (session is None or getattr(session, "closed", False)):
                raise OperationalError("The connection was lost during the transaction.") from error
            raise


def _reconnects(alias: str) -> bool:
    """Replace a connection, which may lead to a former primary, and return whether the new one works."""
    connection = connections[alias]
    if connection.in_atomic_block:  # The caller's transaction decides about this one.
        return True
    try:
        connection.close()
        connection.ensure_connection()
    except Error:
        return False
    return connection.is_usable()


def take_back(delivery: Delivery, worker: str | None) -> bool:
    """Restore the lease of a started task that no other run would start again. Locks: messages (skipping)."""
    return bool(sql.TAKE_BACK.execute(**_take_back_parameters(delivery, worker)))


def _take_back_parameters(delivery: Delivery, worker: str | None) -> dict[str, Any]:
    return {
        "id": delivery.id,
        "delivery": delivery.delivery,
        "claimed_at": delivery.claimed_at,
        "attempts": delivery.attempts,
        "errors": delivery.errors,
        "task_id": payloads.task_id(delivery.payload),
        "worker": worker,
        "lease": f"{get_settings().VISIBILITY_TIMEOUT} seconds",
    }
