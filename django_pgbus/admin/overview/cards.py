"""The summary cards at the top of the overview. Each shows one number and links to a page with details."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, Final

from django.db.models import Model
from django.utils.translation import gettext, ngettext

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.sections import LoadedSections
from django_pgbus.admin.errors.entry import Error
from django_pgbus.admin.insights import charts
from django_pgbus.concurrency.models import BlockedExecution, Semaphore
from django_pgbus.concurrency.stats import Parked
from django_pgbus.diagnostics.job_status import SystemSnapshot
from django_pgbus.insights.models import RunCount
from django_pgbus.insights.stats import Point
from django_pgbus.queues import stats
from django_pgbus.queues.models import DeadLetter, Delayed, Message
from django_pgbus.queues.stats import Count, QueueTotals
from django_pgbus.worker.models import Worker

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
