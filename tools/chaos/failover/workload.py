"""Place orders, each a business row and its work in one transaction, and read back what became of them."""

from __future__ import annotations

import contextlib
import itertools
import threading
import time
import uuid
from collections import Counter
from typing import Any, Final

from django.db import Error, connection, transaction

from django_pgbus import Batch, JobNotUnique, publish, workflows
from django_pgbus.streams.logs_sql import log_table
from tools.chaos.failover import tasks
from tools.chaos.failover.checks import BATCH_MEMBERS, STEADY_KINDS, Commit, Order, Records
from tools.chaos.failover.handlers import ledger

PRODUCERS: Final = 3
PAUSE_SECONDS: Final = 0.04  # between two orders of a producer
CREATE: Final = """
    CREATE TABLE failover_orders (token text PRIMARY KEY, kind text NOT NULL, jobs bigint[] NOT NULL, pays text UNIQUE);
    CREATE TABLE failover_effects (token text NOT NULL, name text NOT NULL);
"""
# The name of a WAL file begins with its timeline, which is 1 on the old primary.
WAL_POSITION: Final = """
    SELECT left(pg_walfile_name(pg_current_wal_lsn()), 8)::int, (pg_current_wal_insert_lsn() - '0/0')::bigint
"""
UNPAID: Final = """
    SELECT token FROM failover_orders AS unpaid
    WHERE kind = 'workflow' AND NOT EXISTS (SELECT FROM failover_orders WHERE pays = unpaid.token)
    LIMIT 1
"""
LEFTOVERS: Final = {
    "ready or running jobs": "pgbus_messages",
    "delayed jobs": "pgbus_delayed",
    "parked jobs": "pgbus_blocked_executions",
    "concurrency slots": "pgbus_semaphore_slots WHERE message_id IS NOT NULL",
    "uniqueness keys": "pgbus_uniqueness_keys",
    "unfinished batches": "pgbus_batches WHERE finished_at IS NULL",
    "stream leases": "pgbus_stream_leases",
    "entries to retry": "pgbus_stream_exceptions WHERE status <> 'dead'",
    "cursors behind the log": "pgbus_stream_cursors WHERE committed < (SELECT max(position) FROM {log})",
    "waiting steps": "pgbus_steps WHERE state = 'waiting'",
    "unread messages": "pgbus_workflow_messages",
}
DEAD_LETTERS: Final = """
    SELECT 'job ' || id || ': ' || reason FROM pgbus_dead_letters
    UNION ALL
    SELECT 'entry ' || position || ': ' || exception FROM pgbus_stream_exceptions WHERE status = 'dead'
"""


def execute(text: str, *params: Any) -> list[tuple[Any, ...]]:
    """Run a statement and return its rows."""
    with connection.cursor() as cursor:
        cursor.execute(text, params or None)
        return cursor.fetchall() if cursor.description else []


class Workload:
    """The producers, and their record of acknowledged commits, which is kept outside the database."""

    def __init__(self) -> None:
        execute(CREATE)
        self.commits: list[Commit] = []
        self._log = log_table(ledger.id())
        self._stopping = threading.Event()
        self._threads: list[threading.Thread] = []

    def start(self) -> None:
        """Start the producers."""
        self._stopping.clear()
        self._threads = [threading.Thread(target=self._produce, args=[n], daemon=True) for n in range(PRODUCERS)]
        for thread in self._threads:
            thread.start()

    def stop(self) -> None:
        """Tell the producers to stop after their current order."""
        self._stopping.set()

    def join(self) -> None:
        """Wait until the producers have stopped."""
        for thread in self._threads:
            thread.join()

    def _produce(self, number: int) -> None:
        for kind in itertools.islice(itertools.cycle(STEADY_KINDS), 3 * number, None):
            if self._stopping.wait(PAUSE_SECONDS):
                break
            self.place(kind)
        connection.close()

    def place(self, kind: str) -> Commit | None:
        """Place one order. Return None if it was rejected, or if its commit was not acknowledged."""
        token, commit = uuid.uuid4().hex, None
        try:
            with contextlib.suppress(JobNotUnique):
                with transaction.atomic():
                    pays = None
                    if kind == "message":
                        if not (unpaid := execute(UNPAID)):
                            return None
                        ((pays,),) = unpaid
                    jobs = [int(result.id) for result in _start_work(kind, token, pays)]
                    execute("INSERT INTO failover_orders VALUES (%s, %s, %s::bigint[], %s)", token, kind, jobs, pays)
                    ((timeline, before),) = execute(WAL_POSITION)
                commit = Commit(token, kind, jobs, timeline, before, at=time.monotonic())
                self.commits.append(commit)
                ((later_timeline, after),) = execute(WAL_POSITION)
                if later_timeline == timeline:
                    commit.lsn_after = after
        except Error:
            connection.close()
        return commit

    def pay_one(self) -> bool:
        """Send the message that one workflow still needs, and return whether all workflows have theirs."""
        self.place("message")
        return not execute(UNPAID)

    def leftovers(self) -> dict[str, int]:
        """Count what is still queued, held or unfinished."""
        counts = ", ".join(f"(SELECT count(*) FROM {rows.format(log=self._log)})" for rows in LEFTOVERS.values())
        return {name: count for name, count in zip(LEFTOVERS, execute(f"SELECT {counts}")[0], strict=True) if count}

    def read_into(self, records: Records) -> None:
        """Add the final state of the database to the records."""
        records.commits = self.commits
        records.leftovers = self.leftovers()
        records.orders = [Order(*row) for row in execute("SELECT token, kind, jobs FROM failover_orders")]
        records.effects = Counter(execute("SELECT token, name FROM failover_effects"))
        records.results = dict(
            execute("SELECT id, result::jsonb #>> '{}' FROM pgbus_archive WHERE outcome = 'succeeded'")
        )
        records.failed_once = {id for (id,) in execute("SELECT id FROM pgbus_archive WHERE errors IS NOT NULL")}
        records.dead_letters = [text for (text,) in execute(DEAD_LETTERS)]


def _start_work(kind: str, token: str, pays: str | None) -> list[Any]:
    """Start the work of an order, and return the results of the jobs that will return its token."""
    match kind:
        case "batch":
            with Batch(properties={"token": token}, on_finish=tasks.finish_batch):
                return [tasks.transactional.enqueue(token, name) for name in BATCH_MEMBERS]
        case "event":
            publish("orders.created", token)
        case "entry":
            ledger.append(token)
        case "message":
            workflows.send(f"payment-{pays}", token)
        case _:
            return [getattr(tasks, kind).enqueue(token)]
    return []
