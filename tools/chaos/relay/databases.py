"""The databases of a run: what the scenario reads from them, and the triggers with which it times its kills."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from typing import Any, Final

import psycopg

from tools.chaos.relay import tasks
from tools.chaos.relay.checks import Effect

# A deferred trigger runs during COMMIT. It waits there while the scenario holds the advisory lock, whatever the
# session's own limit.
HOLD: Final = """
    CREATE FUNCTION chaos_hold() RETURNS trigger LANGUAGE plpgsql SET lock_timeout = 0 AS
        $$ BEGIN PERFORM pg_advisory_xact_lock_shared({lock}); RETURN NULL; END $$;
    CREATE CONSTRAINT TRIGGER chaos_hold AFTER {event} ON {table} INITIALLY DEFERRED
        FOR EACH ROW EXECUTE FUNCTION chaos_hold()
"""
LOCK: Final = 7_000_001
HELD: Final = """
    SELECT pid, backend_xid::text FROM pg_stat_activity
    WHERE wait_event = 'advisory' AND pg_backend_pid() = ANY (pg_blocking_pids(pid))
"""
# A retry entry is deleted when it succeeds, so a trigger keeps its position.
KEEP_RETRIES: Final = """
    CREATE TABLE chaos_retries (position bigint);
    CREATE FUNCTION chaos_retry() RETURNS trigger LANGUAGE plpgsql AS
        $$ BEGIN INSERT INTO chaos_retries VALUES (NEW.position); RETURN NULL; END $$;
    CREATE TRIGGER chaos_retry AFTER INSERT ON pgbus_stream_exceptions FOR EACH ROW EXECUTE FUNCTION chaos_retry()
"""
OPEN_JOBS: Final = """
    SELECT (SELECT count(*) FROM pgbus_messages) + (SELECT count(*) FROM pgbus_delayed)
         + (SELECT count(*) FROM pgbus_blocked_executions)
"""
DEAD_LETTERS: Final = """
    SELECT format('job %s (%s): %s', id, task, left(errors::text, 300)) FROM pgbus_dead_letters
    UNION ALL
    SELECT format('entry %s: %s', position, exception) FROM pgbus_stream_exceptions WHERE status = 'dead'
"""
EFFECTS: Final = "SELECT number, date_part('epoch', began), date_part('epoch', ended) FROM chaos_effects"


class Database:
    """The scenario's own connection to one database. `origin` is that database's ORIGIN."""

    def __init__(self, origin: str, dsn: dict[str, Any]) -> None:
        self.origin = origin
        self.name = dsn["dbname"]
        self._connection = psycopg.connect(**dsn, autocommit=True)

    def close(self) -> None:
        self._connection.close()

    def column(self, statement: str, *params: Any) -> list[Any]:
        """Return the first value of each row."""
        return [row[0] for row in self._connection.execute(statement, params or None)]

    def value(self, statement: str, *params: Any) -> Any:
        return self.column(statement, *params)[0]

    def prepare_sender(self) -> None:
        """Add the triggers on the relay. It deletes a range's lease after the broker has acknowledged the range."""
        self._connection.execute(HOLD.format(lock=LOCK, event="DELETE", table="pgbus_stream_leases"))
        self._connection.execute(KEEP_RETRIES)

    def prepare_receiver(self) -> None:
        """Add the table of effects, and the trigger on the inbox."""
        self._connection.execute(HOLD.format(lock=LOCK, event="INSERT", table="pgbus_inbox_messages"))
        self._connection.execute(tasks.CREATE)

    @contextlib.contextmanager
    def holding_commits(self) -> Iterator[None]:
        """Make the commits of the relay or the inbox wait until the block ends."""
        self.value("SELECT pg_advisory_lock(%s)", LOCK)
        try:
            yield
        finally:
            self.value("SELECT pg_advisory_unlock(%s)", LOCK)

    def held_commits(self) -> dict[int, str]:
        """Return the transaction id of each waiting commit, by the pid of its session."""
        return dict(self._connection.execute(HELD).fetchall())

    def outcomes(self, transactions: list[str]) -> list[str]:
        """Return "committed", "aborted" or "in progress" for each transaction id."""
        return self.column("SELECT pg_xact_status(id::xid8) FROM unnest(%s::text[]) AS id", transactions)

    def open_jobs(self) -> int:
        return self.value(OPEN_JOBS)

    def dead_letters(self) -> list[str]:
        return [f"{self.origin}: {line}" for line in self.column(DEAD_LETTERS)]

    def effects(self) -> list[Effect]:
        return [Effect(number, self.origin, *times) for number, *times in self._connection.execute(EFFECTS)]
