"""
Detect connections that stay open but never respond, as when a proxy has lost its server.

TCP keepalives miss this case because the proxy acknowledges them. A plain timeout would also abort statements that are
slow or waiting for a lock. So after `stall_seconds` without a response, the waiting thread opens a second connection,
the probe, and checks whether the server is running the statement:

- If it is, the thread keeps waiting and checks again later.
- If it is not, the connection is closed and the statement raises OperationalError, as for any lost connection. The
  server session is terminated to release its locks.
- If `MAX_FAILED_CHECKS` checks in a row fail, the connection is also treated as lost.

Waiting time is summed over psycopg's polls of the socket, so time during which this process was suspended does not
count.
"""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable, Generator
from enum import Enum, auto
from typing import Any, Final

import psycopg

from django_pgbus.storage.postgres.idle_transactions import is_late_ping
from django_pgbus.storage.postgres.statement import Statement

STALL_SECONDS: Final = 5.0
MAX_FAILED_CHECKS: Final = 3
# psycopg polls the socket every 0.1 s, so a longer gap means that this process was not running.
MAX_POLL_SECONDS: Final = 0.2
FINAL_WAIT_SHARE_OF_STALL: Final = 0.2
CONNECT_TIMEOUT_SECONDS: Final = 3

# The probe runs this to find the stalled session. A session that is idle or waits for its client is not working.
#
# `probe_pid` is the pid that the probe was told at login. If that is its real pid, there is no pooler, and the stalled
# session has the pid `pid`. A pid can be reused, or belong to another server, so the session must also be `age` seconds
# old. The client and the server measure that by different clocks, so allow a difference of a minute plus 1 %.
#
# Behind a pooler the pid is unknown. Any session of the same application name then matches, if its last statement began
# more than `slow` seconds ago.
FIND_SESSION = Statement(
    sql="""
    SELECT pid, state NOT LIKE 'idle%%' AND wait_event_type IS DISTINCT FROM 'Client' AS is_working
    FROM pg_stat_activity
    WHERE datname = current_database() AND usename = session_user AND pid <> pg_backend_pid()
      AND application_name = current_setting('application_name')
      AND CASE WHEN pg_backend_pid() = %(probe_pid)s::bigint
               THEN pid = %(pid)s::bigint
                    AND abs(extract(epoch FROM statement_timestamp() - backend_start) - %(age)s::float8)
                        < 60 + %(age)s::float8 / 100
               ELSE statement_timestamp() - query_start > make_interval(secs => %(slow)s::float8)
          END
    """
)
END_SESSION = Statement(sql="SELECT pg_terminate_backend(%(pid)s::int) AS ended")


class NoAnswer(psycopg.OperationalError):
    """The connection was closed because a statement got no answer."""


class _SessionActivity(Enum):
    WORKING = auto()
    NOT_WORKING = auto()
    UNKNOWN = auto()


class StallDetector:
    """Applies stall detection to every statement of one database session, including COMMIT."""

    def __init__(
        self,
        session: psycopg.Connection[Any],
        open_probe: Callable[..., psycopg.Connection[Any]] | None,
        stall_seconds: float = STALL_SECONDS,
    ) -> None:
        """`open_probe(**options)` opens the second connection. Without it, `stall_seconds` is a plain timeout."""
        self.silent_for = 0.0  # Other threads read it, to report a loop that is blocked.
        self._pgconn = session.pgconn
        self._open_probe = open_probe
        self._stall_seconds = stall_seconds
        self._pid = session.info.backend_pid
        self._opened_at = time.monotonic()
        self._wait = session.wait
        session.wait = self._watched_wait  # type: ignore[method-assign]

    def _watched_wait(self, gen: Any, *args: Any, **kwargs: Any) -> Any:
        # Another thread pings idle transactions to keep them alive. Drop a ping whose transaction has just ended. Only
        # here, under psycopg's lock, is it certain that the session's owner sends nothing meanwhile.
        if is_late_ping(self._pgconn):
            return None
        try:
            return self._wait(self._watched(gen), *args, **kwargs)
        except NoAnswer:
            self._pgconn.finish()
            raise
        finally:
            self.silent_for = 0.0

    def _watched(self, gen: Generator[Any, Any, Any]) -> Generator[Any, Any, Any]:
        """
        Wrap the generator with which psycopg waits for a reply, to measure how long the server has been silent.

        psycopg sends the generator a false value each time its poll of the socket times out.
        """
        silence = None
        try:
            awaited_event = next(gen)
            while True:
                ready_event = yield awaited_event
                # Any data from the server ends the silence.
                if ready_event:
                    silence = None
                else:
                    silence = silence or self._raise_if_silence_means_dead()
                    next(silence)
                awaited_event = gen.send(ready_event)
        except StopIteration as end:
            return end.value

    def _raise_if_silence_means_dead(self) -> Generator[None]:
        """Yield each time a poll of the socket times out, and raise `NoAnswer` once the connection is found to be dead."""
        self.silent_for = 0.0
        failed_checks = 0
        while failed_checks < MAX_FAILED_CHECKS:
            yield from self._polls_for(self._stall_seconds)
            activity = self._ask_server(terminate=False)
            if activity is _SessionActivity.NOT_WORKING:
                # The response may have been sent during the check, so wait a little and ask once more.
                yield from self._polls_for(self._stall_seconds * FINAL_WAIT_SHARE_OF_STALL)
                if self._ask_server(terminate=True) is not _SessionActivity.WORKING:
                    break
            # UNKNOWN means that the probe itself has failed. Only such failures in a row count.
            failed_checks = failed_checks + 1 if activity is _SessionActivity.UNKNOWN else 0
        raise NoAnswer(f"no answer for {self.silent_for:.0f} s, and no sign that the server is running the statement")

    def _polls_for(self, seconds: float) -> Generator[None]:
        until = self.silent_for + seconds
        while self.silent_for < until:
            before = time.monotonic()
            yield
            self.silent_for += min(time.monotonic() - before, MAX_POLL_SECONDS)

    def _ask_server(self, *, terminate: bool) -> _SessionActivity:
        """
        Open a second connection and check whether the server is running the unanswered statement.

        If it is not and `terminate` is true, end the stalled server session to release its locks.
        """
        # This detector watches a probe, which gets no probe of its own. Its silence alone counts as a dead connection.
        if self._open_probe is None:
            return _SessionActivity.NOT_WORKING
        try:
            # Use the session's current name, which a `connection_created` receiver may have changed.
            name = (self._pgconn.parameter_status(b"application_name") or b"").decode()
            probe = self._open_probe(connect_timeout=CONNECT_TIMEOUT_SECONDS, application_name=name)
            with contextlib.closing(probe):
                probe.autocommit = True
                # The probe may stall too. Creating a detector attaches it to the session.
                StallDetector(probe, None, min(self._stall_seconds, CONNECT_TIMEOUT_SECONDS))
                session_filter = {
                    "probe_pid": probe.info.backend_pid,
                    "pid": self._pid,
                    "age": time.monotonic() - self._opened_at,
                    "slow": self._stall_seconds / 2,
                }
                is_working_by_pid = dict(probe.execute(FIND_SESSION.sql.encode(), session_filter).fetchall())
                if any(is_working_by_pid.values()):
                    return _SessionActivity.WORKING
                # Behind a pooler, our pid is made up and so is not among these. The right session is then unknown.
                if terminate and self._pid in is_working_by_pid:
                    probe.execute(END_SESSION.sql.encode(), {"pid": self._pid})
        except psycopg.Error:
            return _SessionActivity.UNKNOWN
        return _SessionActivity.NOT_WORKING
