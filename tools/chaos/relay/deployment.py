"""The servers and workers of a run: one sending database, two receiving databases and three NATS nodes."""

from __future__ import annotations

import contextlib
import signal
import subprocess
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import Any, Final

from django.db import connection
from django.test import override_settings

from django_pgbus import Stream
from django_pgbus.brokers.config import BrokerSubscription, get_config
from django_pgbus.brokers.remote import GROUP
from django_pgbus.brokers.remote import STREAM as OUTBOX
from django_pgbus.brokers.transports import BrokerUnavailable, get_transport, reset_transports
from tests.processes.support.harness import RunWorker, signal_if_there, started, until
from tests.processes.support.server import SETTINGS, Server, own_server
from tests.support.nats_cluster import NatsCluster
from tools.chaos.relay.databases import Database
from tools.chaos.relay.tasks import TASKS
from tools.chaos.run import SERVER

SENDER: Final = "shop"
REMOTE: Final = "warehouse"
SHARDS: Final = {"east": list(range(32)), "west": list(range(32, 64))}
STREAM: Final = "pgbus"  # in the broker
LEASE: Final = 5.0
ACK_WAIT: Final = 10.0
START_SECONDS: Final = 180.0  # on a loaded machine
# With this backoff, all five attempts of an entry would be used up within about five seconds of an outage.
PGBUS: Final = {"VISIBILITY_TIMEOUT": LEASE, "MAX_ATTEMPTS": 5, "BACKOFF_BASE": 0.3, "BACKOFF_CAP": 3.0}
ROLES: Final = {
    "relay": ("--streams=*", "--processes=2"),
    "inbox": ("--queues=unused", "--processes=2"),  # It runs no jobs, so a kill hits only the inbox.
    "jobs": ("--queues=*", "--inboxes=", "--processes=1", "--threads=8"),
}


class Deployment:
    """The databases, their workers and the broker. The current process is the sending application."""

    def __init__(self, cluster: NatsCluster, databases: list[Database], start: Callable[..., RunWorker]) -> None:
        self.cluster = cluster
        self.databases = databases
        self.sender, *self.receivers = databases
        self._start = start
        self._workers: dict[tuple[Database, str], RunWorker] = {}
        self._subscriptions = {database: self._subscription(database) for database in self.receivers}

    def settings(self, database: Database) -> dict[str, Any]:
        """Return the PGBUS setting of a database."""
        common = {
            **PGBUS,
            "ORIGIN": database.origin,
            "BROKERS": {"default": self.cluster.broker_settings(STREAM=STREAM, ACK_WAIT=ACK_WAIT)},
        }
        if database is self.sender:
            return {**common, "REMOTES": {REMOTE: {"SHARDS": 64, "DATABASES": SHARDS}}}
        return {**common, "INBOXES": {"default": {"TASKS": [task.module_path for task in TASKS.values()]}}}

    def _subscription(self, database: Database) -> BrokerSubscription:
        with override_settings(PGBUS=self.settings(database)):
            return get_config().inboxes["default"].subscription

    def start_workers(self) -> None:
        """Start all workers, and wait until the relay and the inboxes exist."""
        self.start(self.sender, "relay")
        for database in self.receivers:
            self.start(database, "inbox")
            self.start(database, "jobs")
        until(lambda: self.sender.column("SELECT 1 FROM pgbus_stream_cursors"), START_SECONDS)
        for database in self.receivers:
            until(lambda: database.column("SELECT 1 FROM pgbus_inboxes WHERE contacted_at IS NOT NULL"), START_SECONDS)  # noqa: B023

    def start(self, database: Database, role: str) -> None:
        self._workers[database, role] = self._start(
            *ROLES[role],
            f"--worker-id={database.origin}-{role}",
            pgbus=self.settings(database),
            database_more={"NAME": database.name, "CONN_MAX_AGE": None},
        )

    def kill(self, database: Database, role: str) -> None:
        """Send SIGKILL to a worker's processes and to its supervisor."""
        worker = self._workers.pop((database, role))
        for pid in worker.children():  # These come first, because they shut down cleanly if the supervisor dies.
            signal_if_there(pid, signal.SIGKILL)
        worker.end()

    def stop_workers(self) -> list[str]:
        """Stop all workers, and describe those that had already exited or did not stop cleanly."""
        running = {key: worker.process.poll() is None for key, worker in self._workers.items()}
        for worker in self._workers.values():
            worker.send(signal.SIGTERM)
        problems = []
        for (database, role), worker in self._workers.items():
            name = f"The {role} worker of {database.origin}"
            try:
                code = worker.wait()
            except subprocess.TimeoutExpired:
                problems.append(f"{name} ignored SIGTERM.")
            else:
                if code or not running[database, role]:
                    problems.append(f"{name} exited unexpectedly with code {code}.")
        return problems

    def leader(self) -> int:
        """Return the index of the node that leads the stream."""
        return self.cluster.leader(STREAM)

    def restart_nodes(self, nodes: Iterable[int]) -> None:
        for node in nodes:
            self.cluster.restart(node)

    def replicas_are_current(self) -> bool:
        """Return whether both followers have caught up, so that the stream can lose any one node."""
        try:
            info = self.cluster.request(f"$JS.API.STREAM.INFO.{STREAM}", timeout=1)
        except OSError:
            return False
        return sum(replica["current"] for replica in info.get("cluster", {}).get("replicas", ())) == 2

    def relay_is_sending(self) -> bool:
        return bool(self.sender.column("SELECT 1 FROM pgbus_stream_leases"))

    def relay_lag(self) -> int:
        return Stream(OUTBOX).lag(GROUP).entries

    def backlog(self) -> dict[str, int]:
        """Return the unfinished work in each place. Places are read in the order of a job's path, so that none is missed."""
        backlog = {"relay": self.relay_lag()}
        for database, subscription in self._subscriptions.items():
            try:
                status = get_transport().status(subscription)
            except BrokerUnavailable:
                backlog[f"{database.origin} inbox (the broker does not answer)"] = 1
            else:
                backlog[f"{database.origin} inbox"] = status.pending + status.unacknowledged
            backlog[f"{database.origin} jobs"] = database.open_jobs()
        return backlog


@contextlib.contextmanager
def deployed(folder: Path, logs: Path) -> Iterator[Deployment]:
    """Start everything on the loopback interface, and stop it when the block ends."""
    with contextlib.ExitStack() as stack:
        server = stack.enter_context(own_server(options={**SETTINGS, **SERVER}))
        databases = [stack.enter_context(contextlib.closing(database)) for database in _create_databases(server)]
        cluster = stack.enter_context(NatsCluster(3, folder))
        deployment = Deployment(cluster, databases, stack.enter_context(started(logs, server.settings, tell=False)))
        stack.enter_context(override_settings(PGBUS=deployment.settings(deployment.sender)))
        stack.callback(reset_transports)
        deployment.start_workers()
        yield deployment


def _create_databases(server: Server) -> list[Database]:
    """Use the server's migrated database as the sender, and copy it for each receiver."""
    dsn = server.postgres.dsn
    with connection.cursor() as cursor:
        for name in SHARDS:
            cursor.execute(f"CREATE DATABASE {name} TEMPLATE {dsn['dbname']}")
    sender = Database(SENDER, dsn)
    sender.prepare_sender()
    receivers = [Database(name, {**dsn, "dbname": name}) for name in SHARDS]
    for receiver in receivers:
        receiver.prepare_receiver()
    return [sender, *receivers]
