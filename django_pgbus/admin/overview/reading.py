"""
Read the statistics of the overview.

Each statistic is a `Part`, which is read only for a user who may view one of its pages. If a part fails, the overview
reports that and still shows the others.
"""

from __future__ import annotations

import logging
from collections import deque
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, Final

from django.db import DatabaseError
from django.utils.translation import gettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common.limits import PageTimeoutError, statement_timeout
from django_pgbus.insights import stats as insights
from django_pgbus.insights.stats import Pace, Point, Window
from django_pgbus.limits.concurrency_stats import parked
from django_pgbus.limits.stats import StoppedCounts, stopped_params
from django_pgbus.operations.reporting import health
from django_pgbus.operations.reporting.awaited_code import AwaitedCode, awaited_code
from django_pgbus.operations.reporting.breakers import OpenBreakers, outages
from django_pgbus.operations.reporting.health import Part, Readings
from django_pgbus.operations.reporting.health.locks import HaltedKeys, halted_keys
from django_pgbus.operations.reporting.notes import LongJob, long_jobs
from django_pgbus.operations.reporting.overview_sql import STOPPED_AND_BREAKERS
from django_pgbus.storage.postgres.shared_reads import already_read, read_once, shared_reads
from django_pgbus.storage.queues import stats
from django_pgbus.storage.queues.stats import Count, Delays
from django_pgbus.streams import stats as stream_stats
from django_pgbus.streams.stats import StreamState

# The URL of each page that the user may view, by the name of its model, as in {"worker": "/admin/pgbus/worker/"}.
Pages = Mapping[str, str]

MAX_STREAMS: Final = 20
# The timeout for each SQL statement. It is short because the page has many parts and refreshes often.
STATEMENT_TIMEOUT_MS: Final = 2_000

logger = logging.getLogger("django_pgbus")


@dataclass(frozen=True, slots=True, kw_only=True)
class OverviewData:
    """The results of `PARTS`. A field is None if its query has failed, or if the user may not view it."""

    health: Readings
    paces_by_queue: Mapping[str, Pace] | None
    long_jobs: Sequence[LongJob] | None
    delays_by_queue: Mapping[str, Delays] | None
    streams: Sequence[StreamState] | None
    minutes: Sequence[Point] | None  # the last hour, oldest first
    failed_part_labels: list[str]


# --- The parts ----------------------------------------------------------------------------------------------
# The page refreshes often, so some parts run no query if an earlier part has shown that there is nothing to find.


def _read_stopped_and_breakers() -> Any:
    """Count the halted and paused keys, and learn in the same query whether any circuit breaker is open."""
    return STOPPED_AND_BREAKERS.row(**stopped_params())


def _read_halted_keys() -> HaltedKeys:
    return halted_keys(StoppedCounts.from_row(read_once(_read_stopped_and_breakers)).halted)


def _read_open_breakers() -> OpenBreakers:
    """Return the breakers that show an outage. Skip the query if an earlier part has found that none is open."""
    row = already_read(_read_stopped_and_breakers)
    if row is not None and not row.has_open_breaker:
        return OpenBreakers([], Count(0))
    return outages()


def _read_awaited_code() -> list[AwaitedCode]:
    parked_by_cause = already_read(parked)
    # A job that waits for a worker with other code is parked for a "feature".
    if parked_by_cause is not None and not parked_by_cause["feature"].number:
        return []
    return awaited_code()


def _read_long_jobs() -> list[LongJob]:
    """Return the jobs that run unusually long. Skip the query if an earlier part has found that no job is running."""
    queues = already_read(stats.queues)
    if queues is not None and not stats.totals(queues).running:
        return []
    return long_jobs()


# The parts are read in this order: those of the health report, some with another function, and then the overview's own.
PARTS: Final[dict[str, Part]] = {
    **health.PARTS,
    "parked": replace(health.PARTS["parked"], read=partial(read_once, parked)),
    "code": replace(health.PARTS["code"], read=_read_awaited_code),
    "halted": replace(health.PARTS["halted"], read=_read_halted_keys),
    "breakers": replace(health.PARTS["breakers"], read=_read_open_breakers),
    "alarms": replace(health.PARTS["alarms"], read=partial(stream_stats.alarms, count_retrying=True)),
    # The health report's part "rates" has already run this query.
    "paces": Part(_("failing queues"), partial(read_once, insights.paces), ("runcount", "queuestate")),
    "long": Part(_("running jobs"), _read_long_jobs, ("message",)),
    "delays": Part(_("retrying jobs"), stats.delays, ("delayed",)),
    "streams": Part(_("streams"), partial(stream_stats.overview, MAX_STREAMS + 1), ("streamlog",)),
    "series": Part(_("runs in the last hour"), partial(insights.series, Window.HOUR), ("runcount",)),
}


# --- Reading them -------------------------------------------------------------------------------------------


def parts_for(pages: Pages) -> list[str]:
    """Return the names of the parts that belong to at least one of these pages."""
    return [name for name, part in PARTS.items() if any(page in pages for page in part.pages)]


def read(part_names: Sequence[str]) -> OverviewData:
    """Read these parts. A failure raises nothing, but is listed in `failed_part_labels`."""
    with shared_reads():
        results, failed_part_labels = _read_parts(part_names)
    return OverviewData(
        health=Readings.from_parts(results),
        paces_by_queue=results.get("paces"),
        long_jobs=results.get("long"),
        delays_by_queue=results.get("delays"),
        streams=results.get("streams"),
        minutes=results.get("series"),
        failed_part_labels=failed_part_labels,
    )


def _read_parts(names: Sequence[str]) -> tuple[dict[str, Any], list[str]]:
    """
    Return the results of the parts by name, and the labels of those that failed or timed out.

    The parts share one transaction, to keep the number of statements low. A failure ends that transaction, and the
    remaining parts are read in a new one.
    """
    results: dict[str, Any] = {}
    failed_part_labels: list[str] = []
    remaining = deque(names)
    while remaining:
        name = remaining[0]
        has_begun = False
        try:
            with statement_timeout(STATEMENT_TIMEOUT_MS):
                has_begun = True
                while remaining:
                    name = remaining.popleft()
                    results[name] = PARTS[name].read()
        except Exception as error:
            if not isinstance(error, (PageTimeoutError, DatabaseError)):  # Any other error is a bug in pgbus.
                logger.exception("Failed to load the admin page section %r.", name)
            if not has_begun:  # The database is unreachable, so give up the remaining parts.
                failed_part_labels += [str(PARTS[skipped].label) for skipped in remaining]
                break
            results.pop(name, None)  # The part has a result if it was the commit that failed.
            failed_part_labels.append(_failure_label(PARTS[name], error))
    return results, failed_part_labels


def _failure_label(part: Part, error: Exception) -> str:
    if isinstance(error, PageTimeoutError):
        return gettext("%(part)s (took too long)") % {"part": part.label}
    return str(part.label)
