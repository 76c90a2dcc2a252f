"""
Read the job tables from the highest id down, in steps that are bounded by rows, bytes and time.

No index covers the filters, because every job would pay for it. Where an existing index can name all possible matches in
a table (the running jobs, a period, a batch, an event or a key, for example), the scan reads only those rows.

Each step searches the next page of jobs. PostgreSQL returns the candidates among them, and Python checks the text, the
error group and a typed share. A place is the table that holds a job, such as "delayed" or "dead".

Text search must not reveal secrets. PostgreSQL rules out jobs by regular expressions only where it can see no sensitive
value. Python masks the other jobs, and searches them afterwards.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Sequence
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from time import monotonic
from typing import Any, Final, NamedTuple
from uuid import UUID

from django.db import OperationalError, transaction

from django_pgbus.conf import database
from django_pgbus.events import stats as event_stats
from django_pgbus.operations.reporting import errors, external, key_masking, scan_sql
from django_pgbus.operations.reporting.filters import JobFilter
from django_pgbus.operations.reporting.masking import Code
from django_pgbus.operations.reporting.search_text import Matcher, is_debounced
from django_pgbus.operations.reporting.task_names import stored_names
from django_pgbus.storage.jobs import constraints
from django_pgbus.storage.jobs import sql as jobs_sql
from django_pgbus.storage.jobs.outcomes import EXPIRED
from django_pgbus.storage.jobs.stats import DEAD, DELAYED, DONE, MAX_JOB_ID, MESSAGES, PARKED, PLACES, STATES
from django_pgbus.storage.postgres.timeouts import CANCELED, time_limited
from django_pgbus.storage.postgres.values import first_unstorable
from django_pgbus.storage.queues import stats as queue_stats
from django_pgbus.tasks import tenant_keys
from django_pgbus.tasks.masking import MASK

FIRST_STEP_ROWS: Final = 2_000
MAX_STEP_ROWS: Final = 100_000
MIN_STEP_ROWS: Final = 20
STEP_SECONDS: Final = 0.1  # Steps grow or shrink to take about this long, so that a scan ends close to its deadline.
MAX_GROWTH_FACTOR: Final = 8
MAX_SHRINK_FACTOR: Final = 4
MAX_FETCHED_ROWS: Final = 1_000
MAX_FETCHED_BYTES: Final = 4 * 1024 * 1024
MAX_INDEXED_ROWS: Final = 200_000  # A table with this many jobs in the period is scanned by id instead.
MAX_LINKED_ROWS: Final = 50_000  # A batch, event, key, queue or kind with this many jobs is also scanned by id.
STEP_TIMEOUT_MS: Final = 1_000
SMALLEST_STEP_TIMEOUT_MS: Final = 3_000
COMMIT_MARGIN: Final = timedelta(seconds=1)  # A job gets its timestamp before its transaction commits.
ABOUT_NOW: Final = timedelta(hours=1)
INDEXED_BY_TIME: Final = (PARKED, DONE, DEAD)

# For some places, the only ids that can match there, in ascending order. Any job can match in a place that is not listed.
IdsByPlace = dict[str, list[int]]


class _StepResult(NamedTuple):
    matches: list[int]
    stopped_early_at: int | None  # If a limit ended the step inside its page, the next one continues below this id.


def oldest_matches(filter: JobFilter, start: int, max_matches: int, seconds: float) -> tuple[list[int], int | None]:
    """
    Return the lowest ids from `start` that match, and the id at which to continue, or None if no job is left.

    The filter must not select ready or running jobs. A `Scan` reads from the highest id down, so this takes one range of
    ids at a time, scans all of it, and sorts the matches. `seconds` is checked only between ranges, because a scan that
    stopped halfway would have missed the lowest ids of its range.
    """
    deadline = monotonic() + seconds
    places = sorted({STATES[state] for state in filter.states})
    ids: list[int] = []
    while True:
        # The first id after a range of at most `rows` jobs per table, or None if all remaining jobs fit in that range.
        next_start = jobs_sql.END_OF_RANGE.row(places=places, start=start, rows=max(max_matches, FIRST_STEP_ROWS)).id
        scan = Scan(filter, before=next_start or MAX_JOB_ID, min_id=start)
        while not scan.complete:
            ids += scan.run(MAX_STEP_ROWS, seconds)
        ids.sort()

        if len(ids) > max_matches:
            return ids[:max_matches], ids[max_matches]
        if next_start is None or len(ids) == max_matches or monotonic() >= deadline:
            return ids, next_start
        start = next_start


class Scan:
    """
    A search in progress. All jobs with an id of at least `before` have been searched.

    `scanned` is the number of those jobs, and `covered_to` the time at which the last of them was enqueued. After a `run()`
    that found enough matches, both also include the rest of its last step.
    """

    def __init__(self, filter: JobFilter, before: int = MAX_JOB_ID, min_id: int = 0) -> None:
        self.filter = filter
        self.min_id = min_id
        self.before = before
        self.scanned = 0
        self.covered_to: datetime | None = None

        # An operator may paste the id of a Celery task, chain or group. An index then names its jobs, so they are the only
        # possible matches, and no job's contents are searched for the text.
        self._jobs_with_external_id = sorted(external.canvas_jobs(filter.text) or external.find_jobs(filter.text))
        self.matcher: Matcher | None = None
        self.typed_event_id: UUID | None = None
        if filter.text and not self._jobs_with_external_id:
            self.matcher = Matcher(filter.text, phrase=filter.phrase)
            self.typed_event_id = event_stats.find_id(filter.text)  # None unless the text is the id of an event

        self.states = _possible_states(filter)
        self.places = sorted({STATES[state] for state in self.states})
        self._cannot_match = not self.places or _has_unstorable_character(filter)
        self.complete = self._cannot_match
        self._task_names = stored_names(filter.task)
        self._named_handlers = event_stats.named_handlers(filter.name)
        self._page_size = FIRST_STEP_ROWS
        self._indexes = _Indexes(filter, self.states, self.places)

    def run(self, max_matches: int, seconds: float, steps: int | None = None) -> list[int]:
        """
        Return the ids of the next `max_matches` matches, or of those found within `seconds` or that many `steps`.

        At least one step is finished. If the first one times out, it is tried again with few rows and more time.
        """
        deadline = monotonic() + seconds
        start = self.before
        timeout_ms = STEP_TIMEOUT_MS
        ids: list[int] = []
        while not self.complete:
            try:
                with transaction.atomic(using=database()), time_limited(timeout_ms):
                    self._add_matches(ids, max_matches, deadline, steps)
                break
            except OperationalError as error:
                if getattr(error.__cause__, "sqlstate", None) != CANCELED:
                    raise
                # A step has timed out: the payloads are much larger than the previous ones, or the server is busy.
                self._page_size = MIN_STEP_ROWS
                self._indexes.skip_if_unread()
                if self.before != start:  # Earlier steps have made progress, which the caller can report.
                    break
                if timeout_ms == SMALLEST_STEP_TIMEOUT_MS:  # This was already the second try.
                    raise
                timeout_ms = SMALLEST_STEP_TIMEOUT_MS
        return ids

    def exact_match(self) -> int | None:
        """Return the id that the search text spells, if that job exists and meets the other filters."""
        id = self.matcher.id if self.matcher else None
        if id is None or self._cannot_match:
            return None
        if id == MAX_JOB_ID:  # The end of the range below would not fit in a bigint.
            return None
        unrestricted = self._id_params(possible_ids={}, page_size=0)
        rows = self._fetch_candidates(low=id, before=id + 1, limit=1, id_params=unrestricted)
        return id if self._in_error_group(self._showing_share(rows)) else None

    def event_matches(self, limit: int) -> list[int]:
        """
        Return the matching jobs of the event whose id is the search text, among those not yet searched. This uses an index.

        There are none if the text is not an event's id, or if the filter asks for another event.
        """
        if self.typed_event_id is None or self.filter.event not in (None, self.typed_event_id):
            return []
        return Scan(replace(self.filter, text="", event=self.typed_event_id), self.before).run(limit, STEP_SECONDS)

    def _add_matches(self, ids: list[int], max_matches: int, deadline: float, max_steps: int | None) -> None:
        """Take steps until a limit is reached. `ids` is extended in place, so that it survives a step that times out."""
        steps_taken = 0
        while not self.complete and len(ids) < max_matches:
            ids += self._search_next_page(max_matches - len(ids))
            steps_taken += 1
            if monotonic() >= deadline or steps_taken == max_steps:
                return

    def _search_next_page(self, max_matches: int) -> list[int]:
        """Search the next page of jobs, and return the ids of up to `max_matches` matches."""
        possible_ids = self._possible_ids()
        started = monotonic()
        id_params = self._id_params(possible_ids, self._page_size)

        lowest_allowed = self._lowest_allowed_id(possible_ids)
        page = self._measure_page(lowest_allowed, id_params)
        is_full_page = page.number >= self._page_size
        low = page.low if is_full_page else lowest_allowed

        ids, stopped_early_at = self._matches_from(low, max_matches, id_params)
        if stopped_early_at is not None and len(ids) < max_matches:
            # The caller may stop here and report what was searched, so count only that part of the page.
            page = self._measure_page(stopped_early_at, id_params)

        self.complete = low <= self.min_id and stopped_early_at is None
        self.before = stopped_early_at or low
        self.scanned += page.number
        self.covered_to = page.enqueued_at or self.covered_to
        self._adjust_page_size(searched_jobs=page.number, seconds=monotonic() - started)
        return ids

    def _possible_ids(self) -> IdsByPlace:
        if self._jobs_with_external_id:
            return dict.fromkeys(self.places, self._jobs_with_external_id)
        return self._indexes.possible_ids()

    def _id_params(self, possible_ids: IdsByPlace, page_size: int) -> dict[str, str | None]:
        """
        Return the next `page_size` possible ids of each place as SQL parameters: {"dead_ids": "{7,9}", "done_ids": None}.

        None lets a statement read any job of that place.
        """
        arrays: dict[str, str | None] = {f"{place}_ids": None for place in PLACES}
        for place, ids in possible_ids.items():
            unsearched_count = bisect_left(ids, self.before)
            next_ids = ids[max(0, unsearched_count - page_size) : unsearched_count]
            arrays[f"{place}_ids"] = "{" + ",".join(map(str, next_ids)) + "}"
        return arrays

    def _lowest_allowed_id(self, possible_ids: IdsByPlace) -> int:
        """
        Return the id below which this step must not read.

        A step is given only one page of the possible ids of each place. If some of those jobs are gone, the step would
        read further down, and pass over the possible ids that it was not given.
        """
        lowest = self.min_id
        for ids in possible_ids.values():
            unsearched_count = bisect_left(ids, self.before)
            if unsearched_count > self._page_size:
                lowest = max(lowest, ids[unsearched_count - self._page_size])
        return lowest

    def _measure_page(self, low: int, id_params: dict[str, str | None]) -> Any:
        """Return a row about the next page of jobs down to `low`: their `number`, their lowest id, and its enqueue time."""
        return scan_sql.WINDOW.row(places=self.places, low=low, before=self.before, reach=self._page_size, **id_params)

    def _matches_from(self, low: int, max_matches: int, id_params: dict[str, str | None]) -> _StepResult:
        """Return up to `max_matches` matches among the unsearched jobs down to `low`."""
        is_checked_after_query = self.matcher or self.filter.error_group or self.filter.typed_share
        limit = MAX_FETCHED_ROWS if is_checked_after_query else min(max_matches, MAX_STEP_ROWS)
        rows = self._fetch_candidates(low, self.before, limit, id_params)

        ids = []
        for row in self._in_error_group(self._showing_share(rows)):
            if self._contains_text(row):
                ids.append(row.id)
                if len(ids) == max_matches:
                    return _StepResult(ids, stopped_early_at=row.id)

        # A query that reached either limit may have left out older candidates. The last row's `bytes` sums up all rows.
        if rows and (len(rows) == limit or rows[-1].bytes >= MAX_FETCHED_BYTES):
            return _StepResult(ids, stopped_early_at=rows[-1].id)
        return _StepResult(ids, stopped_early_at=None)

    def _contains_text(self, row: Any) -> bool:
        if self.matcher is None:
            return True
        if self.typed_event_id and row.event_id == self.typed_event_id:
            return True
        return self.matcher.matches(row)

    def _showing_share(self, rows: list[Any]) -> list[Any]:
        """Leave out the rows that mask a typed share, because listing them would confirm a guess."""
        if not (text := self.filter.typed_share):
            return rows
        masking_ids = key_masking.jobs_that_mask_share(((row.id, row.task, row.constraints) for row in rows), text)
        return [row for row in rows if row.id not in masking_ids]

    def _in_error_group(self, rows: list[Any]) -> list[Any]:
        """Return the rows that belong to the filter's error group, or all rows if it names none."""
        if not self.filter.error_group:
            return rows
        members = errors.members_among(self.filter, [row.id for row in rows])
        return [row for row in rows if row.id in members]

    def _adjust_page_size(self, *, searched_jobs: int, seconds: float) -> None:
        """Choose the page size with which the next step should take `STEP_SECONDS`, at the speed of the last one."""
        affordable = int(searched_jobs * STEP_SECONDS / max(seconds, 1e-6))
        at_least = max(self._page_size // MAX_SHRINK_FACTOR, MIN_STEP_ROWS)
        at_most = min(self._page_size * MAX_GROWTH_FACTOR, MAX_STEP_ROWS)
        self._page_size = min(max(affordable, at_least), at_most)

    def _fetch_candidates(self, low: int, before: int, limit: int, id_params: dict[str, str | None]) -> list[Any]:
        """Fetch the newest `limit` jobs with `low` <= id < `before` that meet the filter and may contain its text."""
        filter = self.filter
        matcher = self.matcher
        return scan_sql.CANDIDATES.rows(
            places=self.places,
            states=self.states,
            low=low,
            before=before,
            tasks=self._task_names,
            queue=filter.queue,
            worker=filter.worker,
            since=filter.since,
            until=filter.until,
            or_when=filter.or_when,
            exception=filter.exception,
            name=filter.name,
            named=self._named_handlers,
            reason=filter.reason,
            expired=EXPIRED,  # The archive has no column for `reason`, and marks an expired job with this note instead.
            waits_for=filter.waits_for,
            key=filter.key,
            share=filter.share_hash,
            unmasked_share=bool(filter.typed_share) and MASK not in filter.share,
            batch=filter.batch,
            event=filter.event,
            kind=filter.kind,
            # A job may contain the text if it matches the patterns, or if the text names it, its event or its key.
            patterns=matcher.patterns if matcher else [],
            id=matcher.id if matcher else None,
            named_event=self.typed_event_id,
            named_key=matcher.key if matcher and matcher.is_encrypted_key else None,  # Any other key may be a guess.
            limit=limit,
            max_bytes=MAX_FETCHED_BYTES,  # The result ends early once its payloads and errors add up to this.
            **_where_patterns_apply(matcher),
            **id_params,
        )


def _where_patterns_apply(matcher: Matcher | None) -> dict[str, list[str]]:
    """
    Tell PostgreSQL for which tasks and handlers it may rule out jobs by the text, among those that the scan has met.

    It must never search a secret. So it searches the whole job if the code has none (`plain`), and only names and exception
    classes if the code cannot be imported (`hidden`). It returns every other job, for Python to mask and then search.
    """
    if matcher is None:
        return {"plain": [], "parameters": [], "debounce_keys": [], "hidden": []}
    plain = {key: code for key, code in matcher.codes.items() if _is_plain(code)}
    return {
        "plain": list(plain),
        "parameters": [_names_missing_from_row(code) for code in plain.values()],
        "debounce_keys": [key for key in map(matcher.debounce_key, plain.values()) if key],
        "hidden": [key for key, code in matcher.codes.items() if not code.importable],
    }


def _is_plain(code: Code) -> bool:
    if is_debounced(code) and tenant_keys.middleware_name():  # The hash of the text differs for each job's tenant.
        return False
    return code.declares_no_secrets and not code.is_payload_forbidden


def _names_missing_from_row(code: Code) -> str:
    """Return the searchable names that a job's row may lack: a handler's path, or parameters as "order_id= user= "."""
    return code.handler_path + "".join(f"{name}= " for name in code.parameters)


def _possible_states(filter: JobFilter) -> list[str]:
    """Return the filter's states, without those that its other conditions rule out."""
    states = list(filter.states or STATES)
    if filter.worker is not None:  # Jobs that wait have no worker.
        states = [state for state in states if state not in ("ready", DELAYED, PARKED)]
    if filter.error_group:
        states = [state for state in states if state == errors.job_state_of(filter.error_group)]
    if filter.key or filter.waits_for:
        states = [state for state in states if state == PARKED]
    return states


def _has_unstorable_character(filter: JobFilter) -> bool:
    """No row can contain a character that the database's encoding lacks, and sending one would be an error."""
    exact_texts = (
        filter.task,
        filter.queue,
        filter.exception,
        filter.name,
        filter.error_group,
        filter.reason,
        filter.waits_for,
        filter.key,
    )
    return first_unstorable("".join(exact_texts)) is not None


class _Indexes:
    """Asks the existing indexes which jobs can match a filter. An answer that reaches its limit is not used."""

    def __init__(self, filter: JobFilter, states: list[str], places: list[str]) -> None:
        self._filter = filter
        self._states = states
        self._places = places
        self._ids: IdsByPlace | None = None
        self._period_read_at: datetime | None = None  # by the database's clock

    def possible_ids(self) -> IdsByPlace:
        """
        Return the ids of all jobs that can match, for each place in which an index finds them.

        The first call reads the indexes. If it listed jobs by the time at which they entered a place, and several places
        are scanned, later calls add the jobs that have moved since. Otherwise it could miss a job that dies meanwhile.
        """
        if self._ids is None:
            self._ids = self._read()
        elif self._period_read_at is not None and len(self._places) > 1:
            self._add_moved_jobs(self._ids, since=self._period_read_at - COMMIT_MARGIN)
        return self._ids

    def skip_if_unread(self) -> None:
        """Call this after a timeout. If the indexes were still being read then, do without them and scan by id."""
        if self._ids is None:
            self._ids = {}

    def _read(self) -> IdsByPlace:
        ids: IdsByPlace = {}
        indexed_ids = self._ids_from_best_index()
        if indexed_ids is not None and len(indexed_ids) < MAX_LINKED_ROWS:
            ids = dict.fromkeys(self._places, sorted(indexed_ids))

        if "running" in self._states and "ready" not in self._states:
            # Running jobs are usually the oldest in their queue, so a scan by id would reach them last.
            running_ids = queue_stats.running_ids()
            if len(running_ids) < queue_stats.MAX_COUNT:
                ids[MESSAGES] = sorted(running_ids)

        # The indexes on time help only if the period leaves out many jobs. One that has no start and ends about now, like
        # that of a bulk action, contains nearly every job.
        if self._filter.since or (self._filter.until and self._filter.until < datetime.now(UTC) - ABOUT_NOW):
            ids |= self._ids_in_period(self._filter.since, self._places)
        return ids

    def _add_moved_jobs(self, ids: IdsByPlace, since: datetime) -> None:
        """Add the jobs that have entered a place since its ids were read. The scan may not have met them yet."""
        places = [place for place in INDEXED_BY_TIME if place in ids]
        arrivals = self._ids_in_period(max(since, self._filter.since or since), places)
        for place in places:
            if place not in arrivals:  # Too many have arrived to list them, so scan this place by id.
                del ids[place]
            elif arrivals[place]:
                ids[place] = sorted({*ids[place], *arrivals[place]})

    def _ids_from_best_index(self) -> list[int] | None:
        """Return the ids that the index of the most selective filter finds, or None if no filter has an index."""
        filter = self._filter
        if filter.event:
            row = scan_sql.OF_EVENT.row(places=self._places, value=filter.event, limit=MAX_LINKED_ROWS)
        elif filter.batch:
            row = scan_sql.OF_BATCH.row(places=self._places, value=filter.batch, limit=MAX_LINKED_ROWS)
        elif filter.key or filter.waits_for:
            kinds = [filter.waits_for] if filter.waits_for else list(constraints.waits())
            row = scan_sql.OF_WAIT.row(kinds=kinds, key=filter.key, limit=MAX_LINKED_ROWS)
        elif filter.kind == "events":
            row = scan_sql.OF_EVENTS.row(places=self._places, limit=MAX_LINKED_ROWS)
        elif filter.kind == "workflows":
            row = scan_sql.OF_WORKFLOWS.row(limit=MAX_LINKED_ROWS)
        elif filter.queue and DONE not in self._places:  # The archive has no index on the queue.
            row = scan_sql.OF_QUEUE.row(places=self._places, value=filter.queue, limit=MAX_LINKED_ROWS)
        else:
            return None
        ids: list[int] = row.ids
        return ids

    def _ids_in_period(self, since: datetime | None, places: Sequence[str]) -> IdsByPlace:
        """Return the jobs that entered these places between `since` and the filter's end, unless a place has too many."""
        places = [place for place in places if place in INDEXED_BY_TIME]
        if not places:
            return {}
        row = scan_sql.IN_PERIOD.row(places=places, since=since, until=self._filter.until, limit=MAX_INDEXED_ROWS)
        self._period_read_at = row.now
        ids_by_place = {place: getattr(row, place) for place in places}
        return {place: sorted(ids) for place, ids in ids_by_place.items() if len(ids) < MAX_INDEXED_ROWS}
