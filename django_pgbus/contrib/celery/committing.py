"""
Commit the end of a Celery job: its report to the result backend, the messages that follow from it, and its outcome.

If the backend reads and writes the pgbus database, or stores nothing, all three are one transaction. Any other backend
is written first, and `ending.Ending.resume()` does the rest after a crash. Each step is repeated until an outage is over.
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
from django_pgbus.execution import endings, shortages, timeouts
from django_pgbus.jobs import end
from django_pgbus.jobs.outcomes import EXPECTED, DeadLettered, Enqueued, NewJob, Success
from django_pgbus.postgres.idle_transactions import bounded
from django_pgbus.postgres.retrying import (
    DISK_FULL,
    MAX_BUSY_SECONDS,
    is_busy,
    is_conflict,
    is_connection_loss,
    is_temporary,
    sqlstate,
)
from django_pgbus.queues.leases import LeaseDoubt
from django_pgbus.queues.message import Delivery
from django_pgbus.tasks import create

RETRY_SECONDS: Final = 0.5
MAX_TRIES: Final = 10  # for an error that returns although the databases answer


class Commit:
    """Stores the end of one run. Messages wait in `held` until then."""

    def __init__(self, delivery: Delivery, backend: Any, worker: str | None = None) -> None:
        self.delivery, self._worker = delivery, worker
        model = getattr(backend, "TaskModel", None)
        self.results: str | None = model and router.db_for_write(model)  # the alias of django-celery-results
        # A chord reads its members' results back, and a replica cannot see those of an open transaction.
        self._reads_own_writes = model is not None and router.db_for_read(model) == self.results
        self.is_atomic = isinstance(backend, DisabledBackend) or (self._reads_own_writes and self.results == database())
        self.held: list[tuple[NewJob, str]] = []
        self.was_dead = False  # The job was taken back from the dead letters, so its failure may have been reported.
        self.stays_dead = False  # The job's dead letter is final, because its report calls errbacks.
        self.may_repeat = False  # An earlier run may have sent the same messages.
        self.sends_at_once = False
        self.errbacks: Errbacks | None = None  # Those that a transaction has postponed are left to the caller.

    def take(self, job: NewJob, headers: dict[str, Any]) -> bool:
        """Hold a message, or store it if `sends_at_once` is set. This is a function for `sending.intercept`."""
        job.batch, message = self.delivery.batch, (job, str(headers["id"]))
        if self.sends_at_once:
            tries = itertools.count()  # The reply to an earlier try may have been lost.
            self._patiently(lambda: self._send(*message, may_exist=bool(next(tries)) or self.may_repeat))
        else:
            self.held.append(message)
        return True

    def alone(self, report: Callable[[], None]) -> None:
        """Make a report from which nothing follows. That needs no statement of its own unless the lease is in doubt."""

        def step() -> None:
            is_in_doubt = self.delivery.at_most_once and self._is_in_doubt()
            with _atomic(database()) if is_in_doubt else nullcontext():
                if is_in_doubt and self.stays_dead:
                    self._require_lock()
                elif is_in_doubt:
                    self._lock()
                report()

        self._patiently(step)

    def together(
        self, report: Callable[[], None], outcome: Success | DeadLettered | None, *, keeps_part: bool = False
    ) -> None:
        """
        Make a report, and commit its messages with `outcome`. Raise `Aborted` if the job belongs to another run.

        With `keeps_part`, a report that raises is not undone, because a hook must not undo the failure that it is told
        about. The outcome is then left to the caller. A report that breaks the transaction is made again without one.
        """
        before, errors = len(self.held), list[Exception]()
        is_own = self._reads_own_writes and self.results != database()

        def reported() -> None:
            del self.held[before:], errors[:]
            try:
                postpones = self.is_atomic or is_own or (self.errbacks and self.errbacks.must_finish)
                if self.errbacks:
                    self.errbacks.calls.clear()
                with self.errbacks.postponed() if self.errbacks and postpones else nullcontext():
                    report()
            except Exception as error:
                if not keeps_part or is_temporary(error):
                    raise
                errors.append(error)

        def separately() -> None:
            with _atomic(self.results) if self.results and is_own else nullcontext():
                reported()

        def back_up() -> None:
            if self.errbacks:
                self.errbacks.back_up(self.delivery.queue)

        def atomically() -> None:
            reported()
            back_up()

        def commit(first: Callable[[], None] = lambda: None) -> None:
            self._patiently(lambda: self._commit(first, lambda: None if errors else outcome))

        tokens = sending.intercept.set(self.take), payloads.passes_on.set(lambda headers: True)
        try:
            if self.is_atomic:
                try:
                    commit(atomically)
                except Error as error:
                    if not (keeps_part or isinstance(error, TransactionManagementError | InternalError)):
                        raise
                    self.is_atomic = False  # A receiver has closed the connection, or its statement has failed.
            if not self.is_atomic:
                if self._is_in_doubt():
                    self._patiently(_atomic(database())(self._require_lock))
                self._patiently(separately)
                if self.sends_at_once:
                    self._patiently(back_up)
                    commit()
                else:
                    commit(back_up)
        except BaseException:
            del self.held[before:]
            raise
        finally:
            self.sends_at_once = False
            sending.intercept.reset(tokens[0])
            payloads.passes_on.reset(tokens[1])
        self.held.clear()
        if errors:
            raise errors[0]

    def _commit(self, first: Callable[[], None], outcome_of: Callable[[], Success | DeadLettered | None]) -> None:
        delivery = self.delivery
        try:
            with _atomic(database()):
                if not self._require_lock():
                    delivery.ended = True
                    return
                transaction.on_commit(self._stop_holding, using=database())
                first()
                for message in self.held:
                    self._send(*message, may_exist=self.may_repeat)
                if isinstance(outcome := outcome_of(), Success):
                    end.complete_transactional(outcome)
                elif outcome is not None:
                    self._store_failure(outcome)
                else:
                    self._require_lock()  # This raises if the report has aborted the transaction.
                delivery.ended = outcome is not None  # The heartbeat must not report a lost lease.
        except BaseException:
            delivery.ended = False
            raise

    def _store_failure(self, outcome: DeadLettered) -> None:
        """Store a dead letter, or report that a cancel request has archived the job. The completer will not see that."""
        is_discarded = end.dead_letter([outcome], time.monotonic()).get(self.delivery.id)
        if is_discarded and outcome.reason != EXPECTED:
            self.delivery.discard = True
            transaction.on_commit(partial(endings.discarded, type(self), self.delivery), using=database())

    def _stop_holding(self) -> None:
        """Let the later commit hooks send. A task class may defer its messages to one."""
        self.sends_at_once = True

    def _send(self, job: NewJob, task_id: str, *, may_exist: bool) -> None:
        if may_exist and any(row.job_id > self.delivery.id for row in sql.JOBS.rows(task_ids=[task_id], limit=1)):
            return
        if not isinstance(refusal := sending.store(job, task_id), Enqueued):
            create.report_drop(job, refusal)

    # --- the lease ----------------------------------------------------------------------------------------

    def _is_in_doubt(self) -> bool:
        return self.delivery.may_be_taken_over(time.monotonic())

    def _require_lock(self) -> bool:
        """Lock the job. Return False if its outcome is stored, by an earlier try whose reply was lost."""
        if self._lock():
            return True
        if end.settled_before([self.delivery]):
            return False
        LeaseDoubt.of(self.delivery).is_gone = True
        self.delivery.superseded = True
        raise timeouts.Aborted

    def _lock(self) -> bool:
        """Lock the job, and return whether it is this run's. Locks: messages, dead_letters, celery_ids."""
        delivery = self.delivery
        claim = {"id": delivery.id, "delivery": delivery.delivery, "claimed_at": delivery.claimed_at}
        if sql.LOCK_JOB.tuples(**claim) == [(True,)]:
            return True
        if not delivery.at_most_once:
            return False
        if take_back(delivery, self._worker):
            return True
        if self.stays_dead or not sql.TAKE_BACK_DEAD.count(**_claim_of(delivery, self._worker)):
            return False
        self.was_dead, delivery.batch = True, None  # The batch has counted the failure, as before a redrive.
        return True

    # --- outages ------------------------------------------------------------------------------------------

    def _patiently(self, step: Callable[[], object]) -> None:
        """Call `step` until no outage hinders it. The task has ended, so its time limits do not run meanwhile."""
        aliases, tries = {database(), self.results or database()}, 0
        began = time.monotonic()
        with timeouts.paused():
            for round in itertools.count():
                try:
                    step()
                    return
                except Error as error:
                    if connections[database()].in_atomic_block or not is_temporary(error):
                        raise
                    shortages.note_failed_write(error, began)
                    if is_conflict(error):
                        continue
                    if not round:
                        signals.database_lost.send_robust(sender=type(self), part="end of a task", exception=error)
                    time.sleep(RETRY_SECONDS if round else 0.0)
                    code = sqlstate(error)
                    is_outage = code == DISK_FULL or (code is not None and is_connection_loss(error))
                    may_pass = is_outage or (is_busy(error) and time.monotonic() < began + MAX_BUSY_SECONDS)
                    tries += all(map(_reconnects, aliases)) and not may_pass
                    if tries >= MAX_TRIES:
                        raise


@contextmanager
def _atomic(alias: str) -> Iterator[None]:
    """Like `atomic()`, but tell a lost connection from a closed one, although the first error may have been caught."""
    with transaction.atomic(using=alias), bounded(alias):
        first = connections[alias].connection
        try:
            yield
        except Exception as error:
            if connections[alias].closed_in_transaction and not getattr(first, "broken", True):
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
    return bool(sql.TAKE_BACK.count(**_claim_of(delivery, worker)))


def _claim_of(delivery: Delivery, worker: str | None) -> dict[str, Any]:
    return {name: getattr(delivery, name) for name in ("id", "delivery", "claimed_at", "attempts", "errors")} | {
        "task_id": payloads.task_id(delivery.payload),
        "worker": worker,
        "lease": f"{get_settings().VISIBILITY_TIMEOUT} seconds",
    }
