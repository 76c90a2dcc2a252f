"""
Read-only statistics about relays and inboxes, for the admin, the metrics and the health report.

Nothing here contacts a broker. An inbox is described by what its workers last wrote to `pgbus_inboxes`.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from django_pgbus.brokers import sql
from django_pgbus.brokers.config import InboxConfig, get_config
from django_pgbus.brokers.relays import Relay, declared
from django_pgbus.conf import get_settings
from django_pgbus.streams import stats as stream_stats
from django_pgbus.streams.stats import GroupState, StreamState

MAX_RELAYS: Final = 200
# Workers report at least once a minute. After three missed reports, an inbox counts as having no worker.
MAX_REPORT_AGE_SECONDS: Final = 180.0


class InboxHealth(StrEnum):
    """The state that the admin, the metrics and the health report show for an inbox."""

    READING = "reading"
    FAILING = "failing"  # Its workers cannot use the broker.
    NO_WORKER = "no_worker"


@dataclass(frozen=True, slots=True, kw_only=True)
class InboxStats:
    """An inbox and its last report. Ages are in seconds, and are None if the event has not happened."""

    config: InboxConfig
    error: str = ""
    accepted: int = 0
    duplicates: int = 0
    rejected: int = 0
    dead_lettered: int = 0
    pending: int | None = None  # messages at the broker that the inbox has not acknowledged
    dropped: int = 0  # The broker deleted at most this many unread messages, in a loss noticed within the last day.
    lost: bool = False  # Within the last day, the broker was found to have lost an unknown number of messages.
    read_sequence: int = 0  # No message up to this number in the broker's stream waits for its first delivery.
    report_age: float | None = None
    contact_age: float | None = None
    message_age: float | None = None
    failing_for: float | None = None

    @property
    def name(self) -> str:
        """The inbox's key in `INBOXES`."""
        return self.config.alias

    @property
    def health(self) -> InboxHealth:
        """The inbox's state. The error in an old report is ignored, because no worker is left to clear it."""
        if self.report_age is None or self.report_age > MAX_REPORT_AGE_SECONDS:
            return InboxHealth.NO_WORKER
        return InboxHealth.FAILING if self.error else InboxHealth.READING


@dataclass(frozen=True, slots=True, kw_only=True)
class RelayStats:
    """A declared relay. `stream` and `group` are None until `migrate` or a worker has stored them."""

    relay: Relay
    stream: StreamState | None
    group: GroupState | None

    @property
    def name(self) -> str:
        """The name of the relay's consumer group, since a relay has none of its own."""
        return f"{self.relay.stream}/{self.relay.group}"

    @property
    def lag(self) -> int:
        """The number of stream positions that have not been sent."""
        if self.group is not None:
            return self.group.lag
        return 0 if self.stream is None else self.stream.head


def has_inboxes() -> bool:
    """Return whether `INBOXES` is set, without validating its entries."""
    return bool(get_settings().INBOXES)


def inboxes() -> list[InboxStats]:
    """Return the configured inboxes by name. This takes one query, or none if there are no inboxes."""
    if not has_inboxes():
        return []
    configs = get_config().inboxes
    reports = {row.name: row._asdict() for row in sql.INBOXES.rows(names=list(configs))}
    for report in reports.values():
        del report["name"]  # The other columns are the fields of InboxStats.
    return [InboxStats(config=configs[name], **reports.get(name, {})) for name in sorted(configs)]


def declared_relays() -> list[Relay]:
    """Return the relays that this process has imported, by stream and group. This takes no query."""
    return declared() if get_settings().BROKERS else []


def relays() -> list[RelayStats]:
    """Return the first `MAX_RELAYS` relays with the state of their consumer groups, in a fixed number of queries."""
    declarations = declared_relays()[:MAX_RELAYS]
    if not declarations:
        return []
    stream_names = {relay.stream for relay in declarations}
    streams = {stream.name: stream for stream in stream_stats.with_names(stream_names)}
    groups = {(stream.name, group.name): group for stream in streams.values() for group in stream.groups}
    return [
        RelayStats(relay=relay, stream=streams.get(relay.stream), group=groups.get((relay.stream, relay.group)))
        for relay in declarations
    ]
