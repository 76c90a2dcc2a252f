"""
The overview on the admin's pgbus index page: current statistics and anything that needs attention.

Data is queried only for the pages that the user may view. Each part is read separately, so if one query fails the page
reports that and still shows the other parts.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from django.db.models import Model
from django.utils import timezone
from django.utils.translation import gettext, ngettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin import insights as charts
from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.sections import LoadedSections, read
from django_pgbus.admin.errors.entry import Error
from django_pgbus.admin.overview import alerts, tables
from django_pgbus.admin.schedules.states import count_problems
from django_pgbus.brokers import stats as broker_stats
from django_pgbus.brokers.models import InboxState
from django_pgbus.events import stats as event_stats
from django_pgbus.events.models import Subscription
from django_pgbus.insights import stats as insights
from django_pgbus.insights.models import RunCount
from django_pgbus.insights.stats import Point, Window
from django_pgbus.limits.concurrency import stats as concurrency_stats
from django_pgbus.limits.concurrency.models import BlockedExecution, Semaphore
from django_pgbus.limits.concurrency.stats import Parked
from django_pgbus.queues import stats
from django_pgbus.queues.models import DeadLetter, Delayed, Message, QueueState
from django_pgbus.queues.stats import Count, QueueTotals
from django_pgbus.reporting import job_status, problems
from django_pgbus.reporting.job_status import SystemSnapshot, Text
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
        "cards": list(cards(pages, found)),
        "hour": hour(found),
        **tables.tables(pages, found),
    }


def _unread(found: LoadedSections) -> list[str]:
    """Return the labels of the parts whose queries failed or timed out."""
    return [
        gettext("%(part)s (took too long)") % {"part": PARTS[name].label} if slow else str(PARTS[name].label)
        for name, slow in found.unread.items()
    ]


# --- The summary cards at the top of the overview -----------------------------------------------------------
# Each shows one number and links to a page with details.

Pages = Mapping[type[Model], str]
Card = dict[str, Any]
Cards = Iterator[Card]

RATE_WINDOW_MINUTES: Final = 5


def cards(pages: Pages, found: LoadedSections) -> Cards:
    """Yield the cards for the pages that the user may view. A card whose query failed has no number."""
    queues = found.get("queues")
    totals = None if queues is None else stats.totals(queues)
    if url := pages.get(Message):
        yield _count_card(
            f"{url}?state=ready", lambda n: ngettext("ready", "ready", n), totals.ready if totals else None
        )
        yield {**_card(f"{url}?state=ready", gettext("oldest ready"), _oldest(totals)), "long": True}
        yield _count_card(
            f"{url}?state=running", lambda n: ngettext("running", "running", n), totals.running if totals else None
        )
    if url := pages.get(Delayed):
        delays = found.get("delays")
        retrying = None if delays is None else sum((of_queue.retrying for of_queue in delays.values()), Count(0))
        yield _count_card(url, lambda n: ngettext("delayed", "delayed", n), totals.delayed if totals else None)
        yield _count_card(f"{url}?reason=retry", lambda n: ngettext("retrying", "retrying", n), retrying)
    if url := pages.get(BlockedExecution):
        # The card for jobs that wait for a concurrency slot or a uniqueness key. It links to the Locks page, which lists
        # the keys.
        yield _parked(pages.get(Semaphore, url), found.get("parked"))
    if url := pages.get(DeadLetter):
        died = found.get("died")
        note = gettext("%(number)s in the last hour") % {"number": formatting.count(died)} if died else ""
        dead = totals.dead if totals else None
        card = _count_card(pages.get(Error, url), lambda n: ngettext("dead letter", "dead letters", n), dead, note)
        yield {**card, "alarm": bool(dead)}
    if url := pages.get(Worker):
        yield _workers(url, found.get("situation"))
    if url := pages.get(RunCount):
        yield from _runs(url, found.get("series"))


def _oldest(totals: QueueTotals | None) -> str | None:
    if totals is None:
        return None
    return formatting.EMPTY_VALUE if totals.oldest_ready is None else formatting.age(totals.oldest_ready)


def _parked(url: str, kinds: Sequence[Parked] | None) -> Card:
    if kinds is None:
        return _card(url, gettext("parked"), None)
    waits = [kind.oldest for kind in kinds if kind.oldest is not None]
    note = gettext("oldest: %(age)s") % {"age": formatting.age(max(waits))} if waits else ""
    number = sum((kind.number for kind in kinds), Count(0))
    return _count_card(url, lambda n: ngettext("parked", "parked", n), number, note)


def _workers(url: str, situation: SystemSnapshot | None) -> Card:
    if situation is None:
        return _card(url, gettext("workers"), None)
    working = [worker for worker in situation.workers if worker.takes_jobs]
    threads = sum(worker.capacity for worker in working)
    note = ngettext("%(busy)s of %(number)s thread busy", "%(busy)s of %(number)s threads busy", threads)
    params = {
        "busy": formatting.number(sum(worker.running for worker in working)),
        "number": formatting.number(threads),
    }
    number, note = Count(len(working)), note % params if working else ""
    card = _count_card(url, lambda n: ngettext("worker", "workers", n), number, note)
    return {**card, "alarm": not working}


def _runs(url: str, points: Sequence[Point] | None) -> Cards:
    """Yield the cards for finished runs per minute and for the failure rate. `points` is None if the query failed."""
    if points is None:
        yield _card(url, gettext("finished per minute"), None)
        yield _card(url, gettext("failures"), None)
        return
    complete_minutes = points[:-1]  # Leave out the current minute, whose counts are still growing.
    finished = [point.succeeded + point.failed + point.dead for point in complete_minutes]
    rate = sum(finished[-RATE_WINDOW_MINUTES:]) / RATE_WINDOW_MINUTES
    over = gettext("over the last five minutes")
    line = {"line": charts.sparkline(finished), "kind": "good"}
    yield {**_card(url, gettext("finished per minute"), formatting.decimal(rate), over), **line}
    failed = sum(point.failed + point.dead for point in points)
    number = failed + sum(point.succeeded for point in points)
    params = {"failed": formatting.number(failed), "number": formatting.number(number)}
    note = (
        gettext("%(failed)s of %(number)s in the last hour") % params if number else gettext("no runs in the last hour")
    )
    line = {"line": charts.sparkline([point.failed + point.dead for point in complete_minutes]), "kind": "bad"}
    yield {
        **_card(
            url, gettext("failures"), formatting.percent(failed / number) if number else formatting.EMPTY_VALUE, note
        ),
        **line,
    }


def hour(found: LoadedSections) -> list[dict[str, str]]:
    """Return the per-minute counts behind the sparklines, newest first."""
    return [
        {
            "at": formatting.clock(point.at),
            "finished": formatting.number(point.succeeded + point.failed + point.dead),
            "failed": formatting.number(point.failed),
            "dead": formatting.number(point.dead),
        }
        for point in reversed(found.get("series") or ())
    ]


def _count_card(url: str, label: Callable[[int], str], number: Count | None, note: str = "") -> Card:
    """Return a card for a count. `label` returns the singular or plural label for a number."""
    if number is None:
        return _card(url, label(0), None)
    return _card(url, label(number.number), formatting.count(number), note)


def _card(url: str, label: str, number: str | None, note: str = "") -> Card:
    if number is None:
        number, note = formatting.EMPTY_VALUE, gettext("unavailable")
    return {"url": url, "label": label, "number": number, "note": note, "alarm": False}
