"""
The cards of the overview. Each shows one number and links to a page with details.

A statistic is None if its query has failed. Its card then says "unavailable". `pages` has the URL of each admin page that
the user may view, by the name of its model.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

from django.utils.translation import gettext, ngettext
from django.utils.translation import gettext as singular

from django_pgbus.admin import charts
from django_pgbus.admin.common import formatting
from django_pgbus.admin.overview.reading import OverviewData, Pages
from django_pgbus.insights.stats import Pace, Point
from django_pgbus.limits.concurrency_stats import Parked
from django_pgbus.operations.reporting import health
from django_pgbus.storage.queues import stats
from django_pgbus.storage.queues.stats import Count, QueueTotals
from django_pgbus.worker.stats import WorkerStats

Card = dict[str, Any]


def cards(pages: Pages, data: OverviewData) -> Iterator[Card]:
    """Yield the cards for the pages that the user may view."""
    queues = data.health.queues
    totals = None if queues is None else stats.totals(queues)
    if "message" in pages:
        yield from _ready_and_running_cards(pages["message"], totals)
    if "delayed" in pages:
        delayed = totals.delayed if totals else None
        yield _count_card(pages["delayed"], lambda n: ngettext("delayed", "delayed", n), delayed)
        yield _retrying_card(pages, data)
    if "blockedexecution" in pages:
        # Prefer Locks, which lists the keys that the jobs wait for, to the list of parked jobs.
        yield _parked_card(pages.get("semaphore", pages["blockedexecution"]), data.health.parked)
    if "deadletter" in pages:
        # Prefer Errors, which groups the dead letters, to their list.
        yield _dead_letters_card(pages.get("error", pages["deadletter"]), totals, data.health.dead_tasks)
    if "worker" in pages:
        yield _workers_card(pages["worker"], data.health.workers)
    if "runcount" in pages:
        yield from _run_cards(pages["runcount"], data)


def _card(url: str, label: str, number: str | None, note: str = "") -> Card:
    if number is None:
        number = formatting.EMPTY_VALUE
        note = gettext("unavailable")
    return {"url": url, "label": label, "number": number, "note": note, "alarm": False}


def _count_card(url: str, label_for: Callable[[int], str], count: Count | None, note: str = "") -> Card:
    """Return a card for a count. `label_for` gives the label in the plural form that fits a number."""
    if count is None:
        return _card(url, label_for(0), None)
    return _card(url, label_for(count.number), formatting.backlog(count), note)


def _ready_and_running_cards(jobs_url: str, totals: QueueTotals | None) -> Iterator[Card]:
    ready_url = f"{jobs_url}?state=ready"
    ready = totals.ready if totals else None
    yield _count_card(ready_url, lambda n: ngettext("ready", "ready", n), ready)

    oldest = formatting.age_or_dash(totals.oldest_ready) if totals else None
    # The template styles a duration, such as "5 min", differently from a plain number.
    is_age = totals is not None and totals.oldest_ready is not None
    yield {**_card(ready_url, gettext("oldest ready"), oldest), "is_age": is_age}

    running = totals.running if totals else None
    yield _count_card(f"{jobs_url}?state=running", lambda n: ngettext("running", "running", n), running)


def _retrying_card(pages: Pages, data: OverviewData) -> Card:
    """Return the card for retrying jobs and stream entries."""
    url = f"{pages['delayed']}?reason=retry"
    retrying = None
    note = ""
    if data.delays_by_queue is not None:
        retrying = sum((delays.retrying for delays in data.delays_by_queue.values()), Count(0))
        stream_alarms = data.health.stream_alarms
        # The stream alarms are read only for a user who may view streams, so `pages` then has "streamlog".
        if stream_alarms is not None and stream_alarms.retrying:
            entries = stream_alarms.retrying
            retrying += entries
            url = pages.get("error", pages["streamlog"])  # Only the Errors page leads to both jobs and entries.
            text = ngettext("%(number)s in a stream", "%(number)s in streams", entries.number)
            note = text % {"number": formatting.count(entries)}
    return _count_card(url, lambda n: ngettext("retrying", "retrying", n), retrying, note)


def _parked_card(url: str, parked_by_cause: Mapping[str, Parked] | None) -> Card:
    if parked_by_cause is None:
        return _card(url, singular("parked"), None)
    waits = [jobs.oldest for jobs in parked_by_cause.values() if jobs.oldest is not None]
    note = gettext("oldest: %(age)s") % {"age": formatting.age(max(waits))} if waits else ""
    total = sum((jobs.number for jobs in parked_by_cause.values()), Count(0))
    return _count_card(url, lambda n: ngettext("parked", "parked", n), total, note)


def _dead_letters_card(url: str, totals: QueueTotals | None, dead_tasks: Sequence[health.DeadTask] | None) -> Card:
    # Each listed task also carries the total of all tasks, so the first will do.
    recent = dead_tasks[0].recent_of_all_tasks if dead_tasks else None
    note = gettext("%(number)s in the last hour") % {"number": formatting.count(recent)} if recent else ""
    dead = totals.dead if totals else None
    card = _count_card(url, lambda n: ngettext("dead letter", "dead letters", n), dead, note)
    return {**card, "alarm": bool(dead)}


def _workers_card(url: str, workers: Sequence[WorkerStats] | None) -> Card:
    if workers is None:
        return _card(url, gettext("workers"), None)
    active_workers = [worker for worker in workers if worker.takes_jobs]
    note = ""
    if active_workers:
        threads = sum(worker.capacity for worker in active_workers)
        busy_threads = sum(worker.running for worker in active_workers)
        text = ngettext("%(busy)s of %(number)s thread busy", "%(busy)s of %(number)s threads busy", threads)
        note = text % {"busy": formatting.number(busy_threads), "number": formatting.number(threads)}
    card = _count_card(url, lambda n: ngettext("worker", "workers", n), Count(len(active_workers)), note)
    return {**card, "alarm": not active_workers}


# --- The cards with a sparkline of the last hour ------------------------------------------------------------


def _run_cards(url: str, data: OverviewData) -> list[Card]:
    if data.minutes is None or data.paces_by_queue is None:
        return [_card(url, gettext("finished per minute"), None), _card(url, gettext("failures"), None)]
    return [_throughput_card(url, data.minutes, data.paces_by_queue), _failure_rate_card(url, data.minutes)]


def _throughput_card(url: str, minutes: Sequence[Point], paces: Mapping[str, Pace]) -> Card:
    per_second = sum(pace.succeeded for pace in paces.values())
    # The note is vague on purpose: a busy queue's rate covers ten seconds, and a quiet or idle one's the whole minute.
    note = gettext("measured within the last minute")
    card = _card(url, gettext("finished per minute"), formatting.decimal(per_second * formatting.MINUTE), note)
    return {**card, "line": _sparkline([minute.succeeded for minute in minutes]), "kind": "good"}


def _failure_rate_card(url: str, minutes: Sequence[Point]) -> Card:
    failures_per_minute = [minute.failed + minute.dead for minute in minutes]
    failures = sum(failures_per_minute)
    runs = failures + sum(minute.succeeded + minute.snoozed for minute in minutes)
    if runs:
        rate = formatting.percent(failures / runs)
        text = gettext("%(failed)s of %(number)s in the last hour")
        note = text % {"failed": formatting.number(failures), "number": formatting.number(runs)}
    else:
        rate = formatting.EMPTY_VALUE
        note = gettext("no runs in the last hour")
    card = _card(url, gettext("failures"), rate, note)
    return {**card, "line": _sparkline(failures_per_minute), "kind": "bad"}


def _sparkline(per_minute: Sequence[int]) -> dict[str, str]:
    return charts.sparkline(per_minute[:-1])  # Leave out the current minute, whose count is still growing.


def minute_rows(minutes: Sequence[Point]) -> list[dict[str, str]]:
    """Return the per-minute counts behind the sparklines, newest first."""
    return [
        {
            "at": formatting.timestamp(minute.at),
            "finished": formatting.number(minute.succeeded),
            "failed": formatting.number(minute.failed),
            "dead": formatting.number(minute.dead),
        }
        for minute in reversed(minutes)
    ]
