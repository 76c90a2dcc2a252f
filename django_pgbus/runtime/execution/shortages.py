"""
Recognize that the database lacks something that a job needs, so that the job waits instead of failing.

A shortage is a connection limit, a read-only database, a full disk or a lack of file descriptors. None is the job's fault:

1. A job that is refused a connection waits for one in place, in `connect_patiently()`, which repeats none of its work.
2. If that does not help, or for another shortage, the error is marked with the shortage and raised in the job.
3. If the job fails with a marked error, it gets an uncounted retry. The number of these in a row is limited.

Errors are marked where they arise, on a connection of Django's `DATABASES`. An error of a connection that the task has
opened by other means has no mark, whatever its text.

A background thread here is one of the worker's own, such as the heartbeat or the completer.
"""

from __future__ import annotations

import contextlib
import random
import re
import time
from collections.abc import Callable, Iterator
from contextvars import ContextVar
from dataclasses import field
from enum import StrEnum
from typing import Any, Final

from django.db import DEFAULT_DB_ALIAS

from django_pgbus.conf import database, get_settings
from django_pgbus.exceptions import GiveUp, TaskTimeout
from django_pgbus.runtime.execution import aborting, descriptors
from django_pgbus.runtime.execution.scope import Scope
from django_pgbus.storage.postgres import idle_transactions
from django_pgbus.storage.postgres.retrying import (
    DISK_FULL,
    TRANSACTION_TIMEOUTS,
    is_busy,
    is_connection_loss,
    is_temporary,
    sqlstate,
)
from django_pgbus.storage.postgres.session_state import mark_changed, state_of
from django_pgbus.storage.queues.message import Delivery, handler_job
from django_pgbus.storage.queues.run_state import LOCAL, TO_WORKER, RunState
from django_pgbus.tasks.results import history

# How long a job waits in place for a connection, and the pause between its tries.
WAIT_SECONDS: Final = 15.0
RETRY_SECONDS: Final = 0.25
# A job that waits longer than this for a full psycopg pool counts as refused, even if it then gets a connection.
SLOW_POOL_SECONDS: Final = 1.0

# The most uncounted retries between two attempts. The delay starts at a second and doubles up to `MAX_DELAY_SECONDS`, so
# together they last about 47 minutes.
MAX_UNCOUNTED_RETRIES: Final = 12
MAX_DELAY_SECONDS: Final = 900.0

# An exception's chain of causes may be a cycle.
MAX_CAUSES_FOLLOWED: Final = 10

# After a refusal, a job or a background thread counts as waiting for a connection for this long. That exceeds the longest
# pause of a background thread between two tries, so one that keeps trying counts as waiting all the time.
DEMAND_SECONDS: Final = 2.0

# `pgbus status` shows that finished work cannot be stored once that has lasted this long, or has cost this many runs.
LASTING_SECONDS: Final = 5.0
LASTING_UNCOUNTED_RETRIES: Final = 3
# A failed write, or a thread that could not be started, stays in the status for this long.
SHOW_IN_STATUS_SECONDS: Final = 60.0

# The marks are keys in an exception's `__dict__`. The first holds a `Shortage`, and the second is True if it is there.
_SHORTAGE_MARK: Final = "pgbus_shortage"
_BOOKKEEPING_MARK: Final = "pgbus_bookkeeping"

# SQLSTATEs. PgBouncer reports its own refusals as protocol violations.
_PROTOCOL_VIOLATION: Final = "08P01"
_TOO_MANY_CONNECTIONS: Final = "53300"
_READ_ONLY_TRANSACTION: Final = "25006"


class Shortage(StrEnum):
    """What a worker's jobs lack. The worker stores the value as its `state`, which holds 20 characters."""

    # A limit has refused a connection.
    SERVER_LIMIT = "server_limit"  # PostgreSQL's `max_connections`
    ROLE_LIMIT = "role_limit"  # the CONNECTION LIMIT of the role
    DATABASE_LIMIT = "database_limit"  # the CONNECTION LIMIT of the database
    POOLER_LIMIT = "pooler_limit"  # a limit of a pooler such as PgBouncer
    POOL_LIMIT = "pool_limit"  # the size of Django's psycopg pool in this process

    # The database accepts no writes.
    READ_ONLY = "read_only"
    DISK_FULL = "disk_full"

    # Of the following, only NO_DESCRIPTORS makes the process claim fewer jobs. The others are just shown in the status.
    NO_CHILDREN = "no_children"  # The process pool cannot start a child, and backs off by itself.
    NEW_RULES = "new_rules"  # A database error has kept a job from getting its task's new limit, its slot or its key.
    NO_THREADS = "no_threads"
    NO_DESCRIPTORS = "no_descriptors"  # See `worker/descriptor_health.py`.
    DELAYED_WRITES = "delayed_writes"  # The write of finished work keeps failing, and is repeated.
    STALLED_SWEEP = "stalled_sweep"  # A sweep has run far too long, and holds up the other maintenance.

    @property
    def is_connection_limit(self) -> bool:
        """Closing idle connections can help with such a shortage."""
        return self in {
            Shortage.SERVER_LIMIT,
            Shortage.ROLE_LIMIT,
            Shortage.DATABASE_LIMIT,
            Shortage.POOLER_LIMIT,
            Shortage.POOL_LIMIT,
        }


# libpq reports a refused connection only as text, without a SQLSTATE.
_REFUSAL_MESSAGES: Final = {
    Shortage.ROLE_LIMIT: re.compile(r"too many connections for role"),
    Shortage.DATABASE_LIMIT: re.compile(r"too many connections for database"),
    Shortage.SERVER_LIMIT: re.compile(r"too many clients already|remaining connection slots are reserved"),
    Shortage.POOLER_LIMIT: re.compile(
        r"no more connections allowed|client connections exceeded|query_wait_timeout|max client.* reached", re.I
    ),
    Shortage.POOL_LIMIT: re.compile(r"couldn't get a connection after|has already \d+ requests waiting"),
    # A full disk can refuse a connection too, because a new session may have to write a cache file.
    Shortage.DISK_FULL: re.compile(r"FATAL: .*No space left on device"),
}

# `waiting_at_most()` sets it. None means that the usual wait applies.
_wait_seconds_in_block: Final[ContextVar[float | None]] = ContextVar("pgbus_patience", default=None)
# `announce()` calls each of these with the shortage, and with whether this is the first refusal of one wait.
listeners: Final[list[Callable[[Shortage, bool], None]]] = []
# A job calls these before it tries to get a scarce connection.
unused_connection_closers: Final[set[Callable[[], None]]] = set()


class ConnectionWait(RunState):
    """How a run waits for connections."""

    # How long each thread of the run waits for a connection, instead of `WAIT_SECONDS`.
    seconds: float | None = field(default=None, metadata=LOCAL)
    # The limit that has made the run wait, if any. If the run then times out, the limit is blamed and not the job.
    waited_for: Shortage | None = field(default=None, metadata=TO_WORKER)


class UncountedRetries(RunState):
    """Whether a failure that a shortage or a stop signal has caused may run the job again, without using an attempt."""

    # False once a task that decides about its own retries has started.
    are_allowed: bool = field(default=True, metadata=TO_WORKER)


class Demand:
    """
    Who in this process is waiting for a connection or a file descriptor.

    The times are monotonic. Each refusal moves the end of a wait `DEMAND_SECONDS` ahead, so nobody has to report it.
    """

    anyone_waits_until = 0.0  # Until then, idle connections are closed.
    background_thread_waits_until = 0.0  # Until then, jobs let it connect first.
    lacks_descriptors_until = 0.0  # Until then, a job's failure may be blamed on the lack.


def is_connection_awaited() -> bool:
    """While a job or a background thread is waiting for a connection, none should be kept idle."""
    return time.monotonic() < Demand.anyone_waits_until


def _lacks_descriptors() -> bool:
    """
    Return whether file descriptors are scarce, or have just been announced to be.

    Say many jobs fail together for lack of descriptors. The first failure makes the worker close idle connections, which
    frees some. The other jobs must still get their uncounted retries, so a recent announcement counts too.
    """
    return knows_of_lack_of_descriptors() or descriptors.are_scarce()


def knows_of_lack_of_descriptors() -> bool:
    """A lack is known for `DEMAND_SECONDS` after it was last announced."""
    return time.monotonic() < Demand.lacks_descriptors_until


def refusal_in(error: BaseException) -> Shortage | None:
    """Return the shortage that an error from opening a connection names, if any."""
    message = str(error)
    for shortage, pattern in _REFUSAL_MESSAGES.items():
        if pattern.search(message):
            return shortage
    return None


def note_worker_error(error: BaseException) -> None:
    """Announce the shortage behind a background thread's error, if any."""
    if sqlstate(error) == DISK_FULL:
        announce(Shortage.DISK_FULL, is_first=False)
        return

    # A refused connection raises the same kind of error as a lost one. Only its message names the limit.
    shortage = refusal_in(error) if is_connection_loss(error) else None
    if shortage is None:
        return

    # The thread was refused a connection. For a while, jobs let it have the next free one, because they depend
    # on it, for example to renew their leases.
    starts_new_wait = time.monotonic() >= Demand.background_thread_waits_until
    Demand.background_thread_waits_until = time.monotonic() + DEMAND_SECONDS
    announce(shortage, is_first=starts_new_wait)


def note_failed_write(error: BaseException, since: float) -> None:
    """
    Make `pgbus status` show that finished work cannot be stored, if that has lasted for `LASTING_SECONDS`.

    Code that repeats such a write calls this after each failure. `since` is the monotonic time of its first try. Only the
    refusal of a reachable database counts.
    """
    if is_temporary(error) and not is_connection_loss(error) and time.monotonic() - since >= LASTING_SECONDS:
        announce(Shortage.DELAYED_WRITES, is_first=False)


@contextlib.contextmanager
def listening(listener: Callable[[Shortage, bool], None]) -> Iterator[None]:
    """`announce()` calls `listener` during the block."""
    listeners.append(listener)
    try:
        yield
    finally:
        listeners.remove(listener)


def announce(shortage: Shortage, *, is_first: bool) -> None:
    """
    Tell this process of a shortage. Depending on its kind, the process claims fewer jobs and closes its idle connections.

    A waiting job is refused several times a second. Only its first refusal (`is_first`) lowers the number of jobs that may
    run, and the later ones just keep that number from rising.
    """
    # While anyone waits, idle connections are closed. That helps with descriptors too, because each holds one.
    if shortage.is_connection_limit or shortage is Shortage.NO_DESCRIPTORS:
        Demand.anyone_waits_until = time.monotonic() + DEMAND_SECONDS
    if shortage is Shortage.NO_DESCRIPTORS:
        Demand.lacks_descriptors_until = time.monotonic() + DEMAND_SECONDS

    for listener in listeners.copy():  # Another thread may add or remove a listener meanwhile.
        listener(shortage, is_first)


# --- Wait for a connection ----------------------------------------------------------------------------------


@contextlib.contextmanager
def waiting_at_most(seconds: float | None) -> Iterator[None]:
    """Set how long the block waits for each connection. None stands for the usual wait, and 0 for a single try."""
    reset_token = _wait_seconds_in_block.set(seconds)
    try:
        yield
    finally:
        _wait_seconds_in_block.reset(reset_token)


def connect_patiently(scope: Scope, connection: Any, connect: Callable[[], Any]) -> Any:
    """
    Call `connect`, which opens the Django `connection` for a job, and try again for a while if a limit refuses it.

    This runs in the job's thread. If the job gets no connection, the last error is marked with the shortage and raised.
    """
    # `scope.job` is a task's job, and `handler_job` an event handler's. A consumer group's handler has neither.
    job = scope.job or handler_job.get()
    wait_seconds = _seconds_to_wait(job, connection)
    deadline = time.monotonic() + wait_seconds
    was_refused = False

    def may_wait() -> bool:
        must_end_soon = job is not None and _must_end_soon(job)
        return time.monotonic() < deadline and not scope.stopped and not must_end_soon

    def note_refusal(shortage: Shortage) -> None:
        if job is not None:  # If the run times out later, the limit is blamed and not the job.
            ConnectionWait.of(job).waited_for = shortage
        announce(shortage, is_first=not was_refused)

    while True:
        _let_background_threads_connect_first(job, connection, may_wait)

        # After a refusal, make room by closing unused connections. With a psycopg pool, do so before the first try too,
        # because a pool reports a refusal only after its timeout.
        if was_refused or _uses_pool(connection):
            for close_unused_connections in unused_connection_closers.copy():
                close_unused_connections()

        began = time.monotonic()
        try:
            return connect()
        except Exception as error:
            shortage = refusal_in(error)
            if shortage is None:
                # No limit has refused the connection. libpq reports no errno, so check here for a lack of descriptors.
                if _lacks_descriptors():
                    vars(error)[_SHORTAGE_MARK] = Shortage.NO_DESCRIPTORS
                raise

            # A psycopg pool gives the same error if its server is down. For a replica or a foreign database, that must not
            # pass for a shortage.
            if shortage is Shortage.POOL_LIMIT and not _is_main(connection.alias):
                raise

            note_refusal(shortage)
            was_refused = True
            if not may_wait():
                # Record that the job has waited in vain, so that async jobs that have queued behind it for this connection
                # do not wait again. With `wait_seconds` of 0, it has only had a single try.
                if wait_seconds:
                    connection.pgbus_gave_up_at = time.monotonic()
                vars(error)[_SHORTAGE_MARK] = shortage
                raise
        finally:
            # A full pool makes its callers wait instead of refusing them, so a long wait counts even if it has succeeded.
            if time.monotonic() - began > SLOW_POOL_SECONDS and _has_full_pool(connection):
                note_refusal(Shortage.POOL_LIMIT)

        time.sleep(RETRY_SECONDS * random.uniform(0.5, 1.0))  # noqa: S311  (jitter, not cryptography)


def _seconds_to_wait(job: Delivery | None, connection: Any) -> float:
    """`waiting_at_most()` overrides the run's own wait, and that overrides the default."""
    seconds_in_block = _wait_seconds_in_block.get()
    if seconds_in_block is not None:
        return seconds_in_block
    if job is None:  # The caller is not a job, but for example a consumer group's handler.
        return WAIT_SECONDS

    wait_of_run = ConnectionWait.find(job)
    if wait_of_run is not None and wait_of_run.seconds is not None:
        return wait_of_run.seconds

    # Async jobs share a connection. Say ten of them need it, and the first waits in vain while the others queue behind it.
    # They have then waited too, so a job that started before the last futile wait ended gets only a single try.
    if job.started_at < getattr(connection, "pgbus_gave_up_at", 0.0):
        return 0.0
    return WAIT_SECONDS


def _must_end_soon(job: Delivery) -> bool:
    if aborting.stop_of(job) is not None:
        return True

    # The process is shutting down, and another worker can run the job. A job that must not run twice keeps waiting.
    return job.draining and not job.at_most_once


def _let_background_threads_connect_first(job: Delivery | None, connection: Any, may_wait: Callable[[], bool]) -> None:
    while _is_needed_by_background_thread(connection) and may_wait():
        # Record the wait, so that a timeout is not blamed on the job. Which limit has refused the thread is not known here.
        if job is not None and ConnectionWait.of(job).waited_for is None:
            ConnectionWait.of(job).waited_for = Shortage.SERVER_LIMIT
        time.sleep(RETRY_SECONDS)


def _is_needed_by_background_thread(connection: Any) -> bool:
    if time.monotonic() >= Demand.background_thread_waits_until:
        return False

    alias_of_background_threads = get_settings().LISTEN_DATABASE or database()
    return bool(connection.alias == alias_of_background_threads)


def _uses_pool(connection: Any) -> bool:
    return bool(connection.settings_dict["OPTIONS"].get("pool"))


def _has_full_pool(connection: Any) -> bool:
    """Only the psycopg pool of a main database counts."""
    if not _uses_pool(connection) or not _is_main(connection.alias):
        return False
    if not getattr(connection, "pool", None):  # The option is set, but the database backend provides no pool.
        return False

    stats = connection.pool.get_stats()
    return bool(stats) and stats["pool_size"] >= stats["pool_max"]


def _is_main(alias: str) -> bool:
    """The default alias and that of django-pgbus are meant for writing. Any other may be a replica or a foreign database."""
    return alias in {DEFAULT_DB_ALIAS, database()}


# --- Grant an uncounted retry -------------------------------------------------------------------------------


def mark_statement_error(error: BaseException, session: Any) -> None:
    """Mark the error of a job's statement if a shortage has caused it. `session` is the psycopg connection."""
    code = sqlstate(error)
    session_state = state_of(session)
    if session_state is None:  # The job has opened this connection without Django.
        return
    if not _is_main(session_state.alias):  # On a replica, for example, a refused write is the job's own mistake.
        return

    shortage = None
    if code == DISK_FULL:
        shortage = Shortage.DISK_FULL
    elif code in {_PROTOCOL_VIOLATION, _TOO_MANY_CONNECTIONS}:
        # A pooler connects to the server only when it receives a statement, so a statement can be refused a connection.
        shortage = refusal_in(error)
    elif code == _READ_ONLY_TRANSACTION and not session_state.changed and _is_read_only(session):
        # A job that had changed its session, as with SET, could have made it read-only itself.
        shortage = Shortage.READ_ONLY
        # Have the session closed after the job, because it would stay read-only after the database has become writable.
        mark_changed(session)

    if shortage is not None:
        vars(error)[_SHORTAGE_MARK] = shortage


def _is_read_only(session: Any) -> bool:
    """Return whether all of the session's transactions are read-only, and not just one that the job has declared so."""
    # The server reports these settings to the client by itself, so reading them costs no statement.
    setting = session.info.parameter_status
    return bool(setting("default_transaction_read_only") == "on" or setting("in_hot_standby") == "on")


def behind(error: BaseException | None, links_left: int = MAX_CAUSES_FOLLOWED) -> Shortage | None:
    """Return the shortage that has caused `error`, if any. A job may wrap an error, so search its causes too."""
    if error is None or links_left == 0:  # The chain of causes has ended, or is too long and may be a cycle.
        return None
    if isinstance(error, GiveUp):  # The job has ruled out a retry, whatever the cause.
        return None

    # A group counts only if shortages have caused all its members. Otherwise the job has a failure of its own too.
    if isinstance(error, BaseExceptionGroup):
        member_shortages = [behind(member, links_left - 1) for member in error.exceptions]
        return None if None in member_shortages else member_shortages[0]

    # Any code can fail for lack of descriptors, so such an error is marked here and not where it arises. The lack must have
    # outlasted the error: a job that has opened too many files and closed them again has only itself to blame.
    if descriptors.can_explain(error) and _lacks_descriptors():
        # The mark keeps the answer the same for later callers, even if a descriptor becomes free meanwhile.
        vars(error)[_SHORTAGE_MARK] = Shortage.NO_DESCRIPTORS

    marked_shortage: Shortage | None = vars(error).get(_SHORTAGE_MARK)
    if marked_shortage is not None:
        return marked_shortage
    return behind(error.__cause__ or error.__context__, links_left - 1)


def reason_for_uncounted_retry(delivery: Delivery, error: BaseException) -> Shortage | None:
    """Return the shortage for which the run that raised `error` gets an uncounted retry, or None if it gets none."""
    # Say a job with a timeout of 10 s spends them waiting for a connection. Its TaskTimeout has no mark, but the limit
    # that made it wait is to blame.
    limit_waited_for = ConnectionWait.of(delivery).waited_for if isinstance(error, TaskTimeout) else None

    shortage = behind(error) or limit_waited_for
    if shortage is None or not _has_uncounted_retries_left(delivery):
        return None
    # A job gets only one retry for a lack of descriptors, because it may have taken them itself.
    if shortage is Shortage.NO_DESCRIPTORS and _was_excused_for(shortage, delivery):
        return None
    return shortage


def _was_excused_for(shortage: Shortage, delivery: Delivery) -> bool:
    return any(entry.get("shortage") == shortage for entry in history(delivery.errors).entries)


def mark_bookkeeping_error(error: BaseException) -> None:
    """Mark the error of a statement that records finished work, such as a checkpoint, so that it may cost no attempt."""
    if not is_temporary(error):
        return
    if sqlstate(error) in TRANSACTION_TIMEOUTS:  # The job itself has kept its transaction open for too long.
        return
    vars(error)[_BOOKKEEPING_MARK] = True


def is_uncounted_bookkeeping_error(delivery: Delivery, error: BaseException, *, would_dead_letter: bool) -> bool:
    """Return whether the run gets an uncounted retry, because the database could not record its work."""
    # Say a C function has held the GIL for so long that no thread of this process could keep its transaction alive, and the
    # server has ended the session. The job is not to blame for that.
    if is_connection_loss(error) and idle_transactions.was_silent_since(delivery.started_at):
        return _has_uncounted_retries_left(delivery)

    if _BOOKKEEPING_MARK not in vars(error):
        return False

    # A statement that timed out, or a server without resources, never costs an attempt. The job itself may have caused a
    # deadlock or a lost connection, so those do cost one, unless that would end the job.
    return (would_dead_letter or is_busy(error)) and _has_uncounted_retries_left(delivery)


def _has_uncounted_retries_left(delivery: Delivery) -> bool:
    """The limit keeps a job that causes a shortage from looping."""
    if not UncountedRetries.of(delivery).are_allowed:
        return False
    return uncounted_retries_used(delivery) < MAX_UNCOUNTED_RETRIES


def uncounted_retries_used(delivery: Delivery) -> int:
    """Return how many uncounted retries in a row the job has had for shortages, since its last attempt."""
    # Each of them stores its number in its error, under "shortages". Any other error lacks that key, so the count restarts.
    match history(delivery.errors).entries:
        case [*_, {"shortages": int(count)}]:
            return count
    return 0


def delay_after(retry_number: int) -> float:
    """Return the seconds until a job's nth uncounted retry in a row: about 1, 2, 4 and so on, up to a limit."""
    delay = min(2.0 ** (retry_number - 1), MAX_DELAY_SECONDS)
    return delay * random.uniform(0.75, 1.0)  # noqa: S311  (jitter, not cryptography)
