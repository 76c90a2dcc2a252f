"""The loop that stores the batches of all inboxes of a process, on one connection."""

from __future__ import annotations

import threading
import time
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Final

from django.db import connections

from django_pgbus.brokers.config import get_config
from django_pgbus.brokers.inbox import receiving, state
from django_pgbus.conf import database
from django_pgbus.postgres.own_connection import BY_INDEX
from django_pgbus.worker.config import ProcessPlan
from django_pgbus.worker.inboxes.fetcher import BUSY_STATUS_SECONDS, IDLE_STATUS_SECONDS, Fetcher
from django_pgbus.worker.loops.connected import ConnectedLoop

STEP_SECONDS: Final = 1.0  # how often the loop looks whether a state is due to be saved; that needs no SQL


@dataclass(slots=True)
class _RunningInbox:
    fetcher: Fetcher
    unsaved: Counter[str] = field(default_factory=Counter)
    received_at: float | None = None
    saved: state.BrokerContact = field(default_factory=state.BrokerContact)
    saved_at: float = float("-inf")

    @property
    def has_news(self) -> bool:
        return bool(self.unsaved) or self.fetcher.contact.status is not self.saved.status


class InboxLoop(ConnectedLoop):
    """
    Stores what the fetchers have fetched, and records the state of each inbox.

    Only the fetchers talk to brokers, and nothing waits for their threads. A broker outage therefore cannot delay other
    inboxes, the readiness probe or the exit of the process. After a database error, the batch is stored again.
    """

    part = "inbox"

    def __init__(self, plan: ProcessPlan, on_progress: Callable[[], None]) -> None:
        super().__init__()
        self._on_progress = on_progress
        self._inboxes = [
            _RunningInbox(Fetcher(get_config().inboxes[name], self.wake, burst=plan.burst)) for name in plan.inboxes
        ]
        self._fetchers = [inbox.fetcher for inbox in self._inboxes]
        self._dead_lettered = 0
        self._is_identified = False

    @property
    def failed(self) -> int:
        """Return the number of dead letters and unavailable brokers, which make `--burst` exit with 1."""
        return self._dead_lettered + sum(fetcher.is_unavailable for fetcher in self._fetchers)

    @property
    def drained(self) -> bool:
        """Return whether `drain()` was called and all fetched messages are stored, acknowledged and counted."""
        # The broker's last status is worth saving too, but not worth waiting for a database that is down.
        return all(
            inbox.fetcher.drained and not (inbox.unsaved if self._failures else inbox.has_news)
            for inbox in self._inboxes
        )

    def is_empty_since(self, moment: float) -> bool:
        """Return whether nothing waits to be stored, and every available broker was found empty after `moment`."""
        return all(
            not fetcher.fetched and (fetcher.empty_at >= moment or fetcher.is_unavailable) for fetcher in self._fetchers
        )

    def drain(self) -> None:
        """Stop fetching, because this process is shutting down."""
        for fetcher in self._fetchers:
            fetcher.draining = True
            fetcher.wake()
        self.wake()

    def run(self) -> None:
        """Start the fetchers, and store their batches until `stop()` is called."""
        for fetcher in self._fetchers:
            threading.Thread(target=fetcher.run, name=f"pgbus-inbox-{fetcher.inbox.alias}", daemon=True).start()
        try:
            super().run()
        finally:
            for fetcher in self._fetchers:
                fetcher.stop()

    def connected(self) -> None:
        """Make the planner use indexes regardless of table statistics, and read the identities again."""
        BY_INDEX.hold()
        self._is_identified = False  # The database may have been replaced.

    def work(self) -> float:
        """Store one batch of each inbox that has one, and save the states that are due."""
        if not self._is_identified:
            for fetcher in self._fetchers:
                fetcher.identify(state.identify(fetcher.inbox.alias))
            self._is_identified = True
        for inbox in self._inboxes:
            if inbox.fetcher.fetched:
                self._store(inbox)
            self._save_if_due(inbox)
        if any(fetcher.fetched for fetcher in self._fetchers):
            return 0.0
        return STEP_SECONDS

    def _store(self, inbox: _RunningInbox) -> None:
        fetcher, batch = inbox.fetcher, receiving.ReceivedBatch()
        try:
            receiving.store(fetcher.inbox, fetcher.fetched[0], batch)
        finally:
            inbox.unsaved += batch.totals
            self._dead_lettered += batch.totals["dead_lettered"]
            # A key function or a signal receiver may have opened a connection to another database in this thread.
            for connection in connections.all(initialized_only=True):
                if connection.alias != database():
                    connection.close_if_unusable_or_obsolete()
        inbox.received_at = time.monotonic()
        self._on_progress()  # before the batch leaves `fetched`, so that `--burst` looks for its jobs
        if batch.stored:
            fetcher.stored.append(batch.stored)
        fetcher.fetched.popleft()
        fetcher.wake()

    def _save_if_due(self, inbox: _RunningInbox) -> None:
        """Save the state at once after a loss or a change of availability, soon if there is news, and otherwise rarely."""
        contact, saved = inbox.fetcher.contact, inbox.saved
        if contact.answered_at is None and contact.status is None and not contact.error:
            return
        is_urgent = (contact.failing_since, contact.lost_at) != (saved.failing_since, saved.lost_at)
        if is_urgent or (inbox.has_news and inbox.fetcher.draining):
            interval = 0.0
        elif inbox.has_news:
            interval = BUSY_STATUS_SECONDS
        else:
            interval = IDLE_STATUS_SECONDS + BUSY_STATUS_SECONDS  # The fetcher's next status normally comes first.
        if time.monotonic() >= inbox.saved_at + interval:
            state.save(inbox.fetcher.inbox.alias, contact, inbox.unsaved, inbox.received_at)
            inbox.saved, inbox.saved_at, inbox.unsaved = contact, time.monotonic(), Counter()
