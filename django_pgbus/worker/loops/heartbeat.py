"""The heartbeat thread. It renews this process's leases and updates its worker row, on a dedicated connection."""

from __future__ import annotations

import os
import socket
import time
from typing import Any, Protocol
from uuid import UUID

import django_pgbus
from django_pgbus import signals
from django_pgbus.execution import sampling, shortages
from django_pgbus.jobs import hooks
from django_pgbus.plugins.loops import ConnectedLoop
from django_pgbus.postgres import is_connection_loss
from django_pgbus.postgres.own_connection import PIN_PLANS, STATEMENT_TIMEOUT
from django_pgbus.postgres.stall_detection import STALL_SECONDS
from django_pgbus.queues import leases, requirements, stacks
from django_pgbus.queues.leases import HeldDeliveries
from django_pgbus.queues.message import Delivery
from django_pgbus.releases import own
from django_pgbus.worker import sql
from django_pgbus.worker.config import ProcessPlan

LEADER_ROLE = "dispatcher"


class Process(Protocol):
    """The worker process that the heartbeat describes and informs."""

    def stored_status(self) -> dict[str, Any]:
        """Return the columns of the worker's row that change."""

    def stop_run(self, delivery: Delivery) -> None:
        """Stop the run of a job that was discarded or has lost its lease."""

    def on_fleet_seen(self, peers: list[list[str]], *, has_schedules: bool) -> None:
        """Take note of the other workers, and of whether any schedule is stored."""

    def on_heartbeat(self, *, confirmed: bool) -> None:
        """Take note of a heartbeat that has succeeded or failed."""

    def on_unresponsive(self) -> None:
        """Stop claiming, because the heartbeat hangs."""

    def on_refused(self) -> None:
        """Have another loop call `stand_in()`, because a limit refuses the heartbeat its connection."""

    def on_elected(self) -> None:
        """Begin the work of the dispatcher."""


class StreamLeases(Protocol):
    """The leases of the process's consumer groups."""

    @property
    def names(self) -> str:
        """Return the groups' names, as the worker's row stores them."""

    def renew(self) -> None:
        """Renew the leases."""

    def expire_unconfirmed(self) -> None:
        """Give up the leases that were not renewed in time."""


class HeartbeatLoop(ConnectedLoop):
    """
    Each heartbeat renews all job leases in one statement and updates the worker row in another.

    A job whose lease has not been renewed for one lease period is treated as superseded (lost to another worker), because a
    process that cannot reach the database cannot know whether another worker has claimed it. The period is measured on the
    monotonic clock, from just before the last successful renewal was sent. `execution/aborting.py` spares such a run if a
    later renewal succeeds.
    """

    part = "heart"

    def __init__(
        self,
        *,
        plan: ProcessPlan,
        worker: UUID,
        supervisor: UUID | None,
        name: str,
        held: HeldDeliveries,
        process: Process,
        streams: StreamLeases,
        children: int = 0,
    ) -> None:
        # Use short network timeouts. This thread must notice when leases could not be renewed, so it must not hang on a
        # database host that does not respond.
        stall_seconds = max(1.0, min(STALL_SECONDS, plan.beat / 2))
        super().__init__(
            connect_timeout=3, tcp_user_timeout=int(plan.renewal_timeout * 1000), stall_seconds=stall_seconds
        )
        self._plan = plan
        self._worker = worker
        self._supervisor = supervisor
        self._name = name
        self._held = held
        self._process = process
        self._is_refused = False  # a connection limit keeps this thread from reconnecting
        self._stand_in_at = 0.0  # when `stand_in()` sends its next heartbeat
        self._last_heartbeat_at = float("inf")
        self._streams = streams
        self._capacity = plan.threads + children
        self._sampler = sampling.Sampler(plan.lease)
        self.is_dispatcher = False
        self.alive = False

    def connected(self) -> None:
        """Limit the time of each statement, so that a stuck lease renewal is retried before the lease ends."""
        PIN_PLANS.hold()
        STATEMENT_TIMEOUT.hold(milliseconds=str(int(self._plan.renewal_timeout * 1000)))
        self._is_refused = False

    def work(self) -> float:
        """Send one heartbeat."""
        began = time.monotonic()
        unrepeatable = (one for one in self._held.all() if one.at_most_once and not one.ended)
        if doubtful := [one for one in unrepeatable if one.may_be_taken_over(began)]:
            hooks.take_back(doubtful, str(self._worker))
        beat = leases.renew(self._held, self._plan.lease)
        for delivery in (*beat.superseded, *beat.discarded):
            self._process.stop_run(delivery)
        self._streams.renew()
        was_dispatcher = self.is_dispatcher
        self._write_heartbeat()
        self._expire_unconfirmed()
        self._last_heartbeat_at = time.monotonic()
        self.alive = True
        self._process.on_heartbeat(confirmed=True)
        # Wake the loop that runs the maintenance sweeps if this process has just become the leader. This must follow
        # setting `alive`, which that loop checks.
        if self.is_dispatcher and not was_dispatcher:
            self._process.on_elected()
        self._store_stacks()
        return began + self._plan.beat - time.monotonic()

    def stand_in(self) -> None:
        """Send a heartbeat on the calling loop's connection, if one is due and a limit refuses this thread its own."""
        if self._is_refused and time.monotonic() >= self._stand_in_at:
            self.work()
            self._stand_in_at = time.monotonic() + self._plan.beat / 2

    def on_error(self, error: BaseException) -> float:
        """Mark the leases that have not been renewed for a whole lease period as lost, and retry soon."""
        self._is_refused = is_connection_loss(error) and shortages.refusal_in(error) is not None
        if not (self._is_refused and time.monotonic() < self._stand_in_at + self._plan.beat):
            self.alive = False
            self._process.on_heartbeat(confirmed=False)
        self._expire_unconfirmed()
        if self._is_refused:
            self._process.on_refused()
        return min(super().on_error(error), self._plan.beat / 4)

    def check(self) -> float:
        """
        Mark the leases that were not renewed in time as lost, and return the seconds until the next check.

        The deadline thread calls this, because the heartbeat thread can hang: a pooler that has lost its server accepts a
        statement and never replies, and no timeout ends that wait.
        """
        if self.alive and time.monotonic() - self._last_heartbeat_at > self._plan.lease:
            self.alive = False
            self._process.on_unresponsive()
            # Wake the heartbeat thread. If that thread has just recovered, its next heartbeat sets `alive` again.
            self.wake()
        self._expire_unconfirmed()
        return self._plan.beat / 10

    def leave(self) -> None:
        """
        Delete this process's row from the workers table, and resign as the leader that runs maintenance.

        Call this in the heartbeat thread.
        """
        if self._connection is None:
            return
        try:
            self._deregister()
        except Exception as error:
            if not is_connection_loss(error):
                raise
            self.disconnect()  # The connection was lost after the last heartbeat.
            self.connect()
            self._deregister()

    def _deregister(self) -> None:
        sql.DELETE_WORKER.count(worker=self._worker)
        if self.is_dispatcher:
            sql.RELEASE_LEADERSHIP.count(worker=self._worker)

    def run(self) -> None:
        """Send heartbeats until `stop()` is called, then delete the worker row."""
        try:
            super(ConnectedLoop, self).run()
            try:
                self.leave()
            except Exception as error:
                # If the database is unreachable, the missed heartbeats show that this worker is gone.
                if not is_connection_loss(error):
                    signals.loop_failed.send_robust(sender=type(self), part=self.part, exception=error)
        finally:
            self.disconnect()

    def _write_heartbeat(self) -> None:
        """Update this process's row in the workers table. If no process is the maintenance leader, try to become it."""
        row = sql.HEARTBEAT.row(
            id=self._worker,
            supervisor=self._supervisor,
            name=self._name,
            host=socket.gethostname()[:255],
            pid=os.getpid(),
            version=django_pgbus.__version__,
            features=",".join(sorted(requirements.supported())),
            release=own.fingerprint(),
            queues=self._plan.queues_text,
            streams=self._streams.names,
            capacity=self._capacity,
            lease=f"{self._plan.lease} seconds",
            **self._process.stored_status(),
        )
        self._process.on_fleet_seen(row.peers, has_schedules=row.has_schedules)
        was_dispatcher = self.is_dispatcher
        if row.is_vacant and not row.is_dispatcher:
            term = f"{self._plan.lease} seconds"
            self.is_dispatcher = bool(sql.ACQUIRE_LEADERSHIP.rows(office=LEADER_ROLE, worker=self._worker, term=term))
        else:
            self.is_dispatcher = row.is_dispatcher
        if self.is_dispatcher and not was_dispatcher:
            signals.elected.send_robust(sender=type(self), worker=self._worker)

    def _store_stacks(self) -> None:
        """Record where the long jobs are. A failure must not count as a missed heartbeat, which would stop the claims."""
        try:
            stacks.store(self._sampler.sample(self._held.all()), str(self._worker))
        except Exception as error:
            if is_connection_loss(error):
                raise
            signals.report_error("recording of the stacks of long jobs", error)

    def _expire_unconfirmed(self) -> None:
        lease = self._plan.lease
        cutoff = time.monotonic() - lease
        for delivery in self._held.all():
            if delivery.at_most_once:
                continue  # No other worker would run it, so it goes on, and the next heartbeat takes it back.
            if leases.last_confirmed(delivery.confirmed_at, lease) < cutoff and not delivery.superseded:
                leases.LeaseDoubt.of(delivery).was_overdue = True
                delivery.superseded = True
                self._process.stop_run(delivery)
        self._streams.expire_unconfirmed()
