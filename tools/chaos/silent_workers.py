"""Stop a worker for good inside a transaction, and watch what the server does with its sessions."""

from __future__ import annotations

import signal
import time
from collections.abc import Callable
from random import Random
from typing import Final

from tests.processes.support.harness import RunWorker, session_members, signal_if_there
from tools.chaos.bystanders import OUR_BOUND, Silence, Transaction
from tools.chaos.deck import now
from tools.chaos.proxy import Proxy
from tools.chaos.recording import patiently

CATCH_SECONDS: Final = 20.0  # After this time, the worker stops wherever it is.
IN_FLIGHT_SECONDS: Final = 0.2  # for statements that the worker sent just before it stopped
LOOK_EVERY: Final = 0.25  # seconds
OVERTIME: Final = 2 * OUR_BOUND  # A transaction that misses its deadline is kept this long, so that waits show too.
# A transaction on a job's connection is ours once it has written the outcome of a job, a step or a stream entry.
TRANSACTIONS: Final = r"""
    SELECT pid,
           application_name,
           left(btrim(regexp_replace(query, '\s+', ' ', 'g')), 200),
           starts_with(application_name, 'pgbus') OR pid IN (
               SELECT pid FROM pg_locks
               WHERE mode = 'RowExclusiveLock'
                 AND relation = ANY ('{pgbus_archive, pgbus_steps, pgbus_stream_leases}'::regclass[])
           ),
           backend_xid IS NOT NULL,
           CASE WHEN wait_event_type = 'Lock' THEN statement_timestamp() ELSE state_change END,
           statement_timestamp()
    FROM pg_stat_activity
    WHERE client_port = ANY (%s::int[]) AND xact_start IS NOT NULL
"""


class SilentWorker:
    """A worker that never runs again, and the proxy that only this worker uses."""

    def __init__(self, fault: str, worker: RunWorker, proxy: Proxy) -> None:
        self.worker, self.proxy = worker, proxy
        self.silence = Silence(fault, now())
        self._next_look = 0.0

    def catch(self, random: Random, meanwhile: Callable[[], None]) -> None:
        """Stop and continue the worker until it has stopped inside a transaction that the fault is meant for."""
        deadline = time.monotonic() + CATCH_SECONDS
        while True:
            self._signal(signal.SIGSTOP)
            self.silence.since = now()
            if self._is_caught():
                time.sleep(IN_FLIGHT_SECONDS)
                if self._is_caught():
                    return
            if time.monotonic() > deadline:
                return
            self._signal(signal.SIGCONT)
            meanwhile()
            # A worker that hardly runs would lose all jobs to the others.
            next_try = time.monotonic() + random.uniform(0.02, 0.2)
            while time.monotonic() < next_try and not self._is_caught():
                time.sleep(0.005)

    def is_over(self) -> bool:
        """Record the open transactions. Return whether each that has a bound has ended or is long overdue."""
        if time.monotonic() < self._next_look:
            return False
        self._next_look = time.monotonic() + LOOK_EVERY
        found = self._transactions()
        self.silence.transactions |= found
        return not any(
            (deadline := self.silence.deadline(one)) and one.seen < deadline + OVERTIME for one in found.values()
        )

    def processes(self) -> list[int]:
        """Return the supervisor, the worker processes and those of their pools."""
        return session_members(self.worker.pid)

    def _signal(self, number: int) -> None:
        signal_if_there(self.worker.pid, number)  # first, so that it starts no process meanwhile
        for pid in self.processes():
            signal_if_there(pid, number)

    def _is_caught(self) -> bool:
        found = self._transactions().values()
        return any(map(self.silence.is_aim, found)) and all(map(self.silence.deadline, found))

    def _transactions(self) -> dict[int, Transaction]:
        return {pid: Transaction(*rest) for pid, *rest in patiently(TRANSACTIONS, self.proxy.upstream_ports())}
