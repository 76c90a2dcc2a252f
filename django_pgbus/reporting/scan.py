"""
Read the job tables from the highest id down, in steps that are bounded by rows, bytes and time.

No index covers the filters, because every job would pay for it. Where an existing index can name all possible matches in
a table (the running jobs, a period, a batch, an event or a key, for example), the scan reads only those rows.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Sequence
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from time import monotonic
from typing import Any, Final

from django.db import OperationalError, transaction

from django_pgbus.conf import database
from django_pgbus.events import stats as event_stats
from django_pgbus.jobs import constraints
from django_pgbus.jobs import sql as jobs_sql
from django_pgbus.jobs.outcomes import EXPIRED
from django_pgbus.jobs.stats import DEAD, DELAYED, DONE, MAX_JOB_ID, MESSAGES, PARKED, PLACES, STATES
from django_pgbus.postgres.timeouts import CANCELED, time_limited
from django_pgbus.postgres.values import first_missing
from django_pgbus.queues import stats as queue_stats
from django_pgbus.reporting import errors, external, scan_sql
from django_pgbus.reporting.filters import JobFilter
from django_pgbus.reporting.search_text import Matcher
from django_pgbus.reporting.task_names import stored_names

FIRST_STEP_ROWS: Final = 2_000
MAX_STEP_ROWS: Final = 100_000
MIN_STEP_ROWS: Final = 20
STEP_SECONDS: Final = 0.1  # Steps grow or shrink to take about this long, so that a scan ends close to its deadline.
MAX_FETCHED_ROWS: Final = 1_000  # per step of a text search
MAX_FETCHED_BYTES: Final = 4 * 1024 * 1024
MAX_INDEXED_ROWS: Final = 200_000  # A table with this many jobs in the period is scanned by id instead.
MAX_LINKED_ROWS: Final = 50_000  # the same for a batch, an event, a key, a queue or a kind of job
STEP_TIMEOUT_MS: Final = 1_000
SMALLEST_STEP_TIMEOUT_MS: Final = 3_000
COMMIT_MARGIN: Final = timedelta(seconds=1)  # how long before its commit a job may have been given its timestamp
RECENT: Final = timedelta(hours=1)
INDEXED_BY_TIME: Final = (PARKED, DONE, DEAD)


def oldest_matches(filter: JobFilter, start: int, wanted: int, seconds: float) -> tuple[list[int], int | None]:
    """
    Return the lowest ids from `start` that match, and the id at which to continue, or None if no job is left.

    The filter may not select ready or running jobs. The others are scanned in ranges of `wanted` jobs per table. A
    range is always finished, even after `seconds`, because a scan reaches its oldest jobs last.
    """
    deadline = monotonic() + seconds
    places = sorted({STATES[state] for state in filter.states})
    found: list[int] = []
    while True:
        end = jobs_sql.END_OF_RANGE.row(places=places, start=start, rows=max(wanted, FIRST_STEP_ROWS)).id
        scan = Scan(filter, end or MAX_JOB_ID, start)
        while not scan.complete:
            found += scan.run(MAX_STEP_ROWS, seconds)
        found.sort()
        if len(found) > wanted:
            return found[:wanted], found[wanted]
        if end is None or len(found) == wanted or monotonic() >= deadline:
            return found, end
        start = end


class Scan:
    """
    A search in progress. All jobs with an id of at least `before` have been covered.

    `scanned` is the number of those jobs, and `covered_to` the time at which the last of them was enqueued. After a `run()`
    that found all it wanted, both also include the rest of its last step. Ids below `floor` are not read.
    """

    def __init__(self, filter: JobFilter, before: int = MAX_JOB_ID, floor: int = 0) -> None:
        self.filter = filter
        self.floor = floor
        self.before = before
        self.scanned = 0
        self.covered_to: datetime | None = None
        # If the text is an external id, only its jobs match.
        self._named = sorted(external.canvas_jobs(filter.text) or external.find_jobs(filter.text))
        self.matcher = Matcher(filter.text, phrase=filter.phrase) if filter.text and not self._named else None
        self.event = event_stats.find_id(filter.text) if self.matcher else None
        self.states = list(filter.states or STATES)
        if filter.worker is not None:  # Jobs that wait have no worker.
            self.states = [state for state in self.states if state not in ("ready", DELAYED, PARKED)]
        if filter.error_group:
            self.states = [state for state in self.states if state == errors.job_state_of(filter.error_group)]
        if filter.key or filter.waits_for:
            self.states = [state for state in self.states if state == PARKED]
        self.places = sorted({STATES[state] for state in self.states})
        # No row can contain a character that the database's encoding lacks, and sending one would be an error.
        exact = filter.task + filter.queue + filter.exception + filter.name + filter.error_group
        exact += filter.reason + filter.waits_for + filter.key
        self.complete = self._impossible = not self.places or first_missing(exact) is not None
        self._tasks = stored_names(filter.task)
        self._reach = FIRST_STEP_ROWS
        self._among: dict[str, list[int]] | None = None  # by table, the only ids that can match, in ascending order
        self._among_at: datetime | None = None

    def run(self, wanted: int, seconds: float, steps: int | None = None) -> list[int]:
        """Return the ids of the next `wanted` matches, or of those found in `seconds` or `steps`. Always makes progress."""
        deadline = monotonic() + seconds
        found: list[int] = []
        start, timeout, taken = self.before, STEP_TIMEOUT_MS, 0
        while not self.complete:
            try:
                with transaction.atomic(using=database()), time_limited(timeout):
                    while not self.complete and len(found) < wanted:
                        found += self._step(wanted - len(found))
                        taken += 1
                        if monotonic() >= deadline or taken == steps:
                            break
                break
            except OperationalError as error:
                if getattr(error.__cause__, "sqlstate", None) != CANCELED:
                    raise
                # The payloads are much larger than the previous ones, or the server is busy.
                self._reach, self._among = MIN_STEP_ROWS, self._among or {}
                if self.before != start:
                    break
                if timeout == SMALLEST_STEP_TIMEOUT_MS:
                    raise
                timeout = SMALLEST_STEP_TIMEOUT_MS
        return found

    def exact_match(self) -> int | None:
        """Return the id that the search text spells, if that job exists and meets the other filters."""
        id = self.matcher.id if self.matcher else None
        if id is None or id == MAX_JOB_ID or self._impossible:
            return None
        return id if self._in_error_group(self._candidates(id, id + 1, 1, self._restrictions({}, 0))) else None

    def event_matches(self, limit: int) -> list[int]:
        """Return the matching jobs of the event that the text names, among those not yet covered. This uses an index."""
        if self.event is None or self.filter.event not in (None, self.event):
            return []
        return Scan(replace(self.filter, text="", event=self.event), self.before).run(limit, STEP_SECONDS)

    def _step(self, wanted: int) -> list[int]:
        """Cover the next range of ids, or the part of it that holds `wanted` matches."""
        among = dict.fromkeys(self.places, self._named) if self._named else self._indexed_ids()
        started, reach = monotonic(), self._reach
        ids = self._restrictions(among, reach)
        # The window must end where the ids passed to it end, even if it is not full because some of those jobs are gone.
        floor = max(
            (
                candidate_ids[end - reach]
                for candidate_ids in among.values()
                if (end := bisect_left(candidate_ids, self.before)) > reach
            ),
            default=0,
        )
        floor = max(floor, self.floor)
        window = scan_sql.WINDOW.row(places=self.places, low=floor, before=self.before, reach=reach, **ids)
        low = floor if window.number < reach else window.low
        limit = MAX_FETCHED_ROWS if self.matcher or self.filter.error_group else min(wanted, MAX_STEP_ROWS)
        rows = self._candidates(low, self.before, limit, ids)
        stopped_at = rows[-1].id if rows and (len(rows) == limit or rows[-1].bytes >= MAX_FETCHED_BYTES) else None
        found = []
        for row in self._in_error_group(rows):
            if self.matcher is None or (self.event and row.event_id == self.event) or self.matcher.matches(row):
                found.append(row.id)
                if len(found) == wanted:
                    stopped_at = row.id
                    break
        if stopped_at is not None and len(found) < wanted:  # The caller may stop here and report what was covered.
            window = scan_sql.WINDOW.row(places=self.places, low=stopped_at, before=self.before, reach=reach, **ids)
        self.complete = low <= self.floor and stopped_at is None
        self.before = stopped_at or low
        self.scanned += window.number
        self.covered_to = window.enqueued_at or self.covered_to
        affordable = int(window.number * STEP_SECONDS / max(monotonic() - started, 1e-6))
        self._reach = min(max(affordable, reach // 4, MIN_STEP_ROWS), reach * 8, MAX_STEP_ROWS)
        return found

    def _in_error_group(self, rows: list[Any]) -> list[Any]:
        """Return the rows that belong to the filter's error group, or all rows if it names none."""
        if not self.filter.error_group:
            return rows
        members = errors.members_among(self.filter, [row.id for row in rows])
        return [row for row in rows if row.id in members]

    def _candidates(self, low: int, before: int, limit: int, ids: dict[str, str | None]) -> list[Any]:
        filter, matcher = self.filter, self.matcher
        codes = matcher.codes.items() if matcher else ()
        return scan_sql.CANDIDATES.rows(
            places=self.places,
            states=self.states,
            low=low,
            before=before,
            tasks=self._tasks,
            queue=filter.queue,
            worker=filter.worker,
            since=filter.since,
            until=filter.until,
            or_when=filter.or_when,
            exception=filter.exception,
            name=filter.name,
            reason=filter.reason,
            expired=EXPIRED,
            waits_for=filter.waits_for,
            key=filter.key,
            batch=filter.batch,
            event=filter.event,
            kind=filter.kind,
            patterns=matcher.patterns if matcher else [],
            id=matcher.id if matcher else None,
            named_event=self.event,
            plain=[key for key, code in codes if code.plain],
            parameters=["= ".join([*code.parameters, ""]) for _key, code in codes if code.plain],
            hidden=[key for key, code in codes if code.found is None],
            limit=limit,
            max_bytes=MAX_FETCHED_BYTES,
            **ids,
        )

    def _indexed_ids(self) -> dict[str, list[int]]:
        """Return, for each table in which an index finds them, the ids of all jobs that can match."""
        if self._among is None:
            linked = self._linked_ids()
            among = (
                {} if linked is None or len(linked) >= MAX_LINKED_ROWS else dict.fromkeys(self.places, sorted(linked))
            )
            if "running" in self.states and "ready" not in self.states:
                # Running jobs are usually the oldest in their queue, so a scan by id would reach them last.
                running = queue_stats.running_ids()
                if len(running) < queue_stats.MAX_COUNT:
                    among[MESSAGES] = sorted(running)
            # A period without a start that ends about now, as that of an action does, holds nearly every job.
            if self.filter.since or (self.filter.until and self.filter.until < datetime.now(UTC) - RECENT):
                among |= self._in_period(self.filter.since, self.places)
            self._among = among
        elif self._among_at is not None and len(self.places) > 1:
            # A job may have moved here since the ids were read, from a table in which the scan had not reached it.
            since = self._among_at - COMMIT_MARGIN
            places = [place for place in INDEXED_BY_TIME if place in self._among]
            arrived = self._in_period(max(since, self.filter.since or since), places)
            for place in places:
                if place not in arrived:
                    del self._among[place]
                elif arrived[place]:
                    self._among[place] = sorted({*self._among[place], *arrived[place]})
        return self._among

    def _linked_ids(self) -> list[int] | None:
        """Return the ids that the index of the most selective filter finds, or None if no filter has an index."""
        filter, limit = self.filter, MAX_LINKED_ROWS
        found = None
        if filter.event or filter.batch:
            statement = scan_sql.OF_EVENT if filter.event else scan_sql.OF_BATCH
            found = statement.row(places=self.places, value=filter.event or filter.batch, limit=limit)
        elif filter.key or filter.waits_for:
            kinds = [filter.waits_for] if filter.waits_for else list(constraints.waits())
            found = scan_sql.OF_WAIT.row(kinds=kinds, key=filter.key, limit=limit)
        elif filter.kind == "events":
            found = scan_sql.OF_EVENTS.row(places=self.places, limit=limit)
        elif filter.kind:
            found = scan_sql.OF_WORKFLOWS.row(limit=limit)
        elif filter.queue and DONE not in self.places:
            found = scan_sql.OF_QUEUE.row(places=self.places, value=filter.queue, limit=limit)
        return None if found is None else found.ids

    def _in_period(self, since: datetime | None, places: Sequence[str]) -> dict[str, list[int]]:
        places = [place for place in places if place in INDEXED_BY_TIME]
        if not places:
            return {}
        row = scan_sql.IN_PERIOD.row(places=places, since=since, until=self.filter.until, limit=MAX_INDEXED_ROWS)
        self._among_at = row.now
        return {place: sorted(ids) for place in places if len(ids := getattr(row, place)) < MAX_INDEXED_ROWS}

    def _restrictions(self, among: dict[str, list[int]], reach: int) -> dict[str, str | None]:
        """Return the next `reach` possible ids of each restricted table, as the array parameters of the statements."""
        arrays: dict[str, str | None] = {f"{place}_ids": None for place in PLACES}
        for place, ids in among.items():
            end = bisect_left(ids, self.before)
            arrays[f"{place}_ids"] = f"{{{','.join(map(str, ids[max(0, end - reach) : end]))}}}"
        return arrays
