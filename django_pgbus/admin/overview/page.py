"""
The overview on the admin's pgbus index page: current statistics and anything that needs attention.

Data is queried only for the pages that the user may view. Each part is read separately, so if one query fails the page
reports that and still shows the other parts.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any, Final

from django.db.models import Model
from django.utils import timezone
from django.utils.translation import gettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.sections import LoadedSections, read
from django_pgbus.admin.overview import alerts, cards, tables
from django_pgbus.admin.schedules.states import count_problems
from django_pgbus.brokers import stats as broker_stats
from django_pgbus.brokers.models import InboxState
from django_pgbus.concurrency import stats as concurrency_stats
from django_pgbus.concurrency.models import BlockedExecution
from django_pgbus.diagnostics import job_status, problems
from django_pgbus.diagnostics.job_status import Text
from django_pgbus.events import stats as event_stats
from django_pgbus.events.models import Subscription
from django_pgbus.insights import stats as insights
from django_pgbus.insights.models import RunCount
from django_pgbus.insights.stats import Window
from django_pgbus.queues import stats
from django_pgbus.queues.models import DeadLetter, Delayed, Message, QueueState
from django_pgbus.schedules.models import Schedule
from django_pgbus.streams import stats as stream_stats
from django_pgbus.streams.models import StreamLog
from django_pgbus.worker.models import Worker

HOUR_SECONDS: Final = 3600.0
MAX_STREAMS: Final = 20


@dataclass(frozen=True, slots=True, kw_only=True)
class OverviewQuery:
    """One query of the overview. It runs only if the user may view at least one of the models in `pages`."""

    label: Text
    ask: Callable[[], Any]
    pages: tuple[type[Model], ...]


PARTS: Final[dict[str, OverviewQuery]] = {
    "queues": OverviewQuery(
        label=_("queues"), ask=lambda: stats.queues(), pages=(Message, Delayed, DeadLetter, QueueState)
    ),
    "situation": OverviewQuery(
        label=_("workers"),
        ask=lambda: job_status.read_snapshot(),
        pages=(Worker, QueueState, StreamLog, Subscription),
    ),
    "parked": OverviewQuery(label=_("parked jobs"), ask=lambda: concurrency_stats.parked(), pages=(BlockedExecution,)),
    "delays": OverviewQuery(label=_("retrying jobs"), ask=lambda: stats.delays(), pages=(Delayed,)),
    "died": OverviewQuery(
        label=_("dead letters in the last hour"),
        ask=lambda: stats.recent_dead_letters(HOUR_SECONDS),
        pages=(DeadLetter,),
    ),
    "subscriptions": OverviewQuery(
        label=_("subscriptions"), ask=lambda: event_stats.subscriptions(), pages=(Subscription,)
    ),
    "streams": OverviewQuery(
        label=_("streams"), ask=lambda: stream_stats.overview(MAX_STREAMS + 1), pages=(StreamLog,)
    ),
    "alarms": OverviewQuery(label=_("stream alerts"), ask=lambda: stream_stats.alarms(), pages=(StreamLog,)),
    "inboxes": OverviewQuery(label=_("inboxes"), ask=lambda: broker_stats.inboxes(), pages=(InboxState,)),
    "schedules": OverviewQuery(label=_("schedules"), ask=count_problems, pages=(Schedule,)),
    "unknown": OverviewQuery(label=_("tasks of waiting jobs"), ask=lambda: problems.unknown_tasks(), pages=(Message,)),
    "series": OverviewQuery(
        label=_("runs in the last hour"), ask=lambda: insights.series(Window.HOUR), pages=(RunCount,)
    ),
    "rates": OverviewQuery(label=_("queue throughput"), ask=lambda: insights.rates(), pages=(RunCount,)),
    "tables": OverviewQuery(label=_("tables"), ask=lambda: problems.tables(), pages=(Worker,)),
    "held": OverviewQuery(label=_("open transactions"), ask=lambda: problems.long_transactions(), pages=(Worker,)),
}


def overview(app_list: Sequence[dict[str, Any]]) -> dict[str, Any]:
    """Return the overview's template context. `app_list` is the admin's list of the models that the user may view."""
    pages = {
        listed["model"]: listed["admin_url"]
        for app in app_list
        for listed in app["models"]
        if listed.get("admin_url") and listed["model"]._meta.app_label == "pgbus"
    }
    loaders = {name: part.ask for name, part in PARTS.items() if any(model in pages for model in part.pages)}
    if not loaders:
        return {}
    found = read(loaders)
    return {
        "now": formatting.clock(timezone.now()),
        "search_url": pages.get(Message, ""),
        "unread": list(_unread(found)),
        "warnings": sorted(alerts.warnings(pages, found), key=lambda warning: warning["kind"] != "lost"),
        "cards": list(cards.cards(pages, found)),
        "hour": cards.hour(found),
        **tables.tables(pages, found),
    }


def _unread(found: LoadedSections) -> list[str]:
    """Return the labels of the parts whose queries failed or timed out."""
    return [
        gettext("%(part)s (took too long)") % {"part": PARTS[name].label} if slow else str(PARTS[name].label)
        for name, slow in found.unread.items()
    ]
