"""
Store what a worker process's code declares: its release (this version of the project) and its event subscriptions.

The consumer calls this in its thread, before it first claims. It calls again after a failure, and after each reconnection,
because a failover may have lost the write.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Final

from django_pgbus.events import subscriptions
from django_pgbus.runtime.log import logger
from django_pgbus.signals import call_safely
from django_pgbus.storage.releases import own
from django_pgbus.tasks.declarations import all_kinds
from django_pgbus.worker import inventory, sql

if TYPE_CHECKING:
    import threading
    from uuid import UUID

    from django_pgbus.worker.broken_modules import BrokenModules
    from django_pgbus.worker.config import ProcessPlan
    from django_pgbus.worker.reports import Reporter

# Storing the release must wait for the first heartbeat, which inserts the worker's row.
FIRST_HEARTBEAT_WAIT_SECONDS: Final = 2.0


class Declarer:
    """Stores the release and the subscriptions of one worker process."""

    def __init__(
        self,
        *,
        plan: ProcessPlan,
        worker: UUID,
        reporter: Reporter,
        broken_modules: BrokenModules,
        first_heartbeat: threading.Event,
        wake_heartbeat: Callable[[], None],
    ) -> None:
        self._plan = plan
        self._worker = worker
        self._reporter = reporter
        self._broken_modules = broken_modules
        self._first_heartbeat = first_heartbeat
        self._wake_heartbeat = wake_heartbeat
        # False in a process that replaces one which has already stored the subscriptions.
        self._restores_removed_subscriptions = plan.restores_subscriptions
        self.must_check_queue_names = False  # The main thread sets this in one process of each `runworker`.

    def declare(self) -> int:
        """Store this code's release and its event subscriptions, and return how many subscriptions there are."""
        own.store_for_worker(all_kinds())
        for warning in own.rename_warnings():
            logger.warning("%s", warning)

        # The subscriptions are derived from the releases that are in use, and this one counts as running once a worker's
        # row names it. So wait for the first heartbeat, which inserts that row. If it is late, the update finds no row. A
        # later heartbeat then names the release, and a sweep adds its subscriptions.
        self._first_heartbeat.wait(FIRST_HEARTBEAT_WAIT_SECONDS)
        sql.NAME_RELEASE.execute(worker=self._worker, release=own.fingerprint())

        # If the check finds that this process needs none of the modules that failed to import, the process becomes ready.
        # The heartbeat tells the supervisor so.
        self._broken_modules.check()
        self._wake_heartbeat()

        # A subscription that an operator has removed must stay so until `runworker` is started again. So restore it only
        # the first time. The report makes the supervisor turn the restoring off for this process's replacement too.
        subscription_count = subscriptions.declare_at_start(rebinds=self._restores_removed_subscriptions)
        self._restores_removed_subscriptions = False
        self._reporter.subscriptions_stored()

        # Warn once of names in `--queues` that nothing uses. That needs a connection, which the main thread lacks.
        if self.must_check_queue_names:
            self.must_check_queue_names = False
            call_safely("check of the queue names", inventory.report_unused_queues, self._plan)
        return subscription_count
