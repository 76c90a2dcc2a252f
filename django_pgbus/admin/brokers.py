"""The brokers page: relays, the shards of remote jobs, and inboxes. It reads only the database."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, Final

from django.http import HttpRequest
from django.utils.translation import gettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.base import SinglePageAdmin
from django_pgbus.admin.entries import BrokersEntry
from django_pgbus.admin.streams import labels as stream_labels
from django_pgbus.brokers import stats
from django_pgbus.brokers.config import RemoteConfig, get_config
from django_pgbus.brokers.inbox import RECEIVE_AGAIN
from django_pgbus.brokers.relays import Relay
from django_pgbus.brokers.stats import InboxHealth, InboxStats, RelayStats
from django_pgbus.conf import get_settings
from django_pgbus.operations.reporting import job_status
from django_pgbus.operations.reporting.formatting import path_html
from django_pgbus.operations.reporting.health import dropped_text
from django_pgbus.operations.reporting.job_status import DisplayStatus, SystemSnapshot, Text
from django_pgbus.operations.reporting.streams import STATUS_LABELS, GroupStatus
from django_pgbus.storage.queues.models import DeadLetter
from django_pgbus.streams.models import StreamLog

MAX_ERROR_CHARACTERS: Final = 500
HEALTH_LABELS: Final[dict[InboxHealth, tuple[str, Text]]] = {
    InboxHealth.READING: ("ready", _("connected")),
    InboxHealth.FAILING: ("lost", _("broker unavailable")),
    InboxHealth.NO_WORKER: ("lost", _("no worker")),
}


class BrokersAdmin(SinglePageAdmin, BrokersEntry):
    """A single read-only page. The admin lists it only if a broker is configured."""

    page_template = "brokers.html"

    def page_context(self, request: HttpRequest) -> dict[str, Any]:
        """Return the three tables, or only a title if no broker is configured."""
        if not get_settings().BROKERS:
            return {"title": _("Brokers")}
        config = get_config()
        relays = stats.relays()
        snapshot = job_status.read_snapshot()
        dead_url = self.url_if_permitted(request, DeadLetter, q=RECEIVE_AGAIN)
        return {
            "title": _("Brokers"),
            "origin": config.origin,
            "relays": [self._relay_row(request, relay, snapshot) for relay in relays],
            "most": formatting.number(len(relays)) if len(stats.declared_relays()) > len(relays) else "",
            "remotes": [row for remote in config.remotes.values() for row in _shard_rows(remote)],
            "inboxes": [_inbox_row(inbox, dead_url) for inbox in stats.inboxes()],
        }

    def _relay_row(self, request: HttpRequest, relay_stats: RelayStats, snapshot: SystemSnapshot) -> dict[str, Any]:
        """A relay is a consumer group, so its status is that of the group."""
        stream = relay_stats.stream
        group = relay_stats.group
        row = {
            "name": relay_stats.name,
            "broker": relay_stats.relay.broker,
            "destination": _destination(relay_stats.relay),
            # A relay that is not stored yet has no group whose entries could be counted, so show its lag in positions.
            "unhandled": formatting.count(group.unhandled) if group else formatting.number(relay_stats.lag),
        }
        if stream is None or group is None:
            # The code declares the relay, but neither `migrate` nor a worker has stored it yet.
            kind, state, reason = STATUS_LABELS[GroupStatus.NOT_STARTED]
            return {**row, "standing": DisplayStatus(kind=kind, state=state, reason=reason)}
        return {
            **row,
            "url": self.url_if_permitted(request, StreamLog, "change", stream.id, group=group.name),
            "standing": stream_labels.standing(stream, group, snapshot.workers),
            "holds": list(stream_labels.holds(group, snapshot)),
            "age": "" if group.lag_seconds is None else formatting.age(group.lag_seconds),
            "dead": formatting.count(group.dead) if group.dead else "",
            "many_dead": group.dead.number,  # selects the plural form
        }


def _destination(relay: Relay) -> str:
    """Return where a relay sends its entries: to another database (`to`), or to a subject in the broker."""
    if relay.to:
        return relay.to
    # Only the relay of remote jobs has neither, because each job names its own destination.
    if relay.subject is None:
        return gettext("remote jobs, by shard")
    if isinstance(relay.subject, str):
        return formatting.printable(relay.subject)
    return gettext("chosen for each entry")  # The subject is a function.


def _shard_rows(remote: RemoteConfig) -> Iterator[dict[str, str]]:
    """Yield a row for each database of a remote, with the shards that it owns."""
    shards_by_database: dict[str, list[int]] = {}
    for shard, database in enumerate(remote.owners):
        shards_by_database.setdefault(database, []).append(shard)
    for database, shards in shards_by_database.items():
        yield {
            "name": remote.alias,
            "broker": remote.broker,
            "database": database,
            "shards": ", ".join(formatting.ranges(shards, "\N{EN DASH}")),
            "share": formatting.percent(len(shards) / remote.shards),
        }


def _inbox_row(inbox: InboxStats, dead_url: str) -> dict[str, Any]:
    config = inbox.config
    kind, state = HEALTH_LABELS[inbox.health]
    return {
        "name": inbox.name,
        "broker": config.broker,
        "subject": formatting.printable(config.subscription.subject),
        "kind": kind,
        "state": state,
        "details": list(_inbox_details(inbox)),
        # The broker has deleted messages before the inbox read them: at most `dropped`, or an unknown number if `lost`.
        "dropped": dropped_text(inbox) if inbox.dropped or inbox.lost else "",
        "pending": formatting.EMPTY_VALUE if inbox.pending is None else formatting.number(inbox.pending),
        "accepted": formatting.number(inbox.accepted),
        "duplicates": formatting.number(inbox.duplicates),
        "rejected": formatting.number(inbox.rejected),
        "dead": formatting.number(inbox.dead_lettered),
        "dead_url": dead_url if inbox.dead_lettered else "",
        # What the inbox accepts from other databases, in three columns.
        "allowed": [
            [path_html(task) for task in config.tasks],
            [formatting.printable(topic) for topic in config.topics],
            [formatting.printable(stream) for stream in config.streams],
        ],
    }


def _inbox_details(inbox: InboxStats) -> Iterator[str]:
    if inbox.error:
        yield formatting.shortened(inbox.error, MAX_ERROR_CHARACTERS)
    if inbox.contact_age is None:
        yield gettext("No worker has reached the broker yet.")
    else:
        yield gettext("Last contact: %(age)s ago.") % {"age": formatting.age(inbox.contact_age)}
    if inbox.message_age is not None:
        yield gettext("Last message: %(age)s ago.") % {"age": formatting.age(inbox.message_age)}
