"""
Group dead letters, and jobs that wait for a retry, by task, exception class and failing line.

No fingerprint is stored: PostgreSQL derives it from each job's last traceback when the groups are read. The message is
not part of it, so messages that differ in an id share a group, and no count depends on a sensitive value.

The failing line is the innermost one of the project's own code or, if there is none, the traceback's last frame. If the
job's code cannot be imported, a group's message is masked, unless it is the worker's explanation of missing code or a crash.

A scan is limited by time and rows. If it stops early, its counts cover only what it read, and its cursor continues it.
"""

from __future__ import annotations

import hashlib
import json
import re
import time
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from typing import Any, Final, Literal

from django_pgbus.operations.reporting import errors_sql
from django_pgbus.operations.reporting.filters import JobFilter
from django_pgbus.operations.reporting.masking import Codes, Contents, exception_class
from django_pgbus.operations.reporting.task_names import stored_names
from django_pgbus.operations.reporting.tracebacks import message_in
from django_pgbus.storage.jobs.stats import MAX_JOB_ID
from django_pgbus.storage.postgres.values import first_unstorable

GroupState = Literal["dead", "retrying"]

MAX_GROUPS: Final = 1_000
MAX_ROUNDS: Final = 3  # Each round sends at most one statement per table.
# Finding the failing line is the slow part of a statement. So it parses tracebacks only in the rows that match the task and
# queue, and may read more rows than it parses.
MAX_READ_ROWS: Final = 50_000
MAX_PARSED_ROWS: Final = 30_000
FIRST_PARSED_ROWS: Final[dict[GroupState, int]] = {"dead": 6_000, "retrying": 2_000}
PLANNED_SHARE_OF_TIME: Final = 0.7  # The rest is a margin for slower rows.
JOB_STATES: Final[dict[GroupState, str]] = {"dead": "dead", "retrying": "delayed"}
ID_PREFIXES: Final[dict[GroupState, str]] = {"dead": "dead", "retrying": "retry"}
# A cursor such as "d1767225600000000_812r977" has a part for each table that is unfinished. It names the last row that was
# read: a dead letter by its `died_at` in microseconds since 1970 and its id, and a delayed job by its id.
CURSOR: Final = re.compile(r"(?:d(-?[0-9]{1,17})_([0-9]{1,19}))?(?:r([0-9]{1,19}))?")
MIN_CURSOR_MICROS: Final = -(10**16)  # about the year 1650
EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)


@dataclass(frozen=True, slots=True, kw_only=True)
class ErrorGroup:
    """
    The jobs in one state whose last attempts failed in the same task, with the same exception, on the same line.

    location: the failing line, such as "shop/tasks.py:42 in send_invoice"; empty if the error has no traceback.
    message: the masked exception message of the job `sample_id`, which is the one that failed last.
    first, last: when one of the jobs first failed with this exception class, and when one last failed.
    """

    id: str
    state: GroupState
    task: str
    exception: str
    location: str
    message: str = field(repr=False)
    count: int
    first: datetime
    last: datetime
    sample_id: int


@dataclass(frozen=True, slots=True, kw_only=True)
class ErrorGroups:
    """
    The result of one scan.

    groups: the requested groups, largest first. `total` also counts those that were left out.
    dead, retrying: the number of matching jobs in all groups.
    scanned: the number of rows read, including those that did not match.
    cursor: continues the scan; empty if it is complete.
    unfinished: the states of which jobs remain to be read.
    covered_to: the failure time of the oldest dead letter read; None if no older one remains.
    """

    groups: Sequence[ErrorGroup]
    total: int
    dead: int
    retrying: int
    scanned: int
    cursor: str
    unfinished: tuple[GroupState, ...]
    covered_to: datetime | None

    @property
    def complete(self) -> bool:
        """Return False if the counts are only lower bounds."""
        return not self.cursor

    def merged(self, older: ErrorGroups) -> ErrorGroups:
        """
        Return this result combined with `older`, the result of continuing the scan from this one's cursor.

        The new `total` counts only the groups that the two list, and not those that their `limit` or `offset` left out.
        """
        groups = _merge_by_id([*self.groups, *older.groups])
        return replace(
            older,
            groups=groups,
            total=len(groups),
            dead=self.dead + older.dead,
            retrying=self.retrying + older.retrying,
            scanned=self.scanned + older.scanned,
        )


@dataclass(slots=True, kw_only=True)
class TableScan:
    """The position of a scan in the table of one state, and what the scan has found there."""

    state: GroupState
    last_id: int = MAX_JOB_ID
    last_died_at_micros: int | None = None  # Delayed jobs are read by id alone, and have neither time.
    last_died_at: datetime | None = None
    finished: bool = False
    scanned: int = 0
    seconds_per_traceback: float = 0.0
    groups: list[ErrorGroup] = field(default_factory=list)  # Each statement adds its own part of a group.
    job_ids: list[int] = field(default_factory=list)

    @property
    def cursor(self) -> str:
        """Return this table's part of a `CURSOR`."""
        return f"d{self.last_died_at_micros}_{self.last_id}" if self.state == "dead" else f"r{self.last_id}"

    def advance_within(self, filter: JobFilter, seconds: float) -> None:
        """Parse as many tracebacks as should fit in `seconds`, unless they are too few to be worth a statement."""
        affordable = int(PLANNED_SHARE_OF_TIME * seconds / max(self.seconds_per_traceback, 1e-9))
        min_rows = FIRST_PARSED_ROWS["retrying"] // 4
        if affordable >= min_rows:
            self.advance(filter, max(1, min(affordable, MAX_PARSED_ROWS)))

    def advance(self, filter: JobFilter, max_tracebacks: int, among: Sequence[int] | None = None) -> None:
        """Read the next rows, or only the jobs with the ids `among`, in one statement."""
        started = time.monotonic()
        rows = errors_sql.GROUPS.rows(
            dead=self.state == "dead",
            # Continue after the last row read. Dead letters are ordered by time (`at`) and id, delayed jobs by id alone.
            below=self.last_id,
            at=None if self.last_died_at_micros is None else EPOCH + timedelta(microseconds=self.last_died_at_micros),
            ids=None if among is None else list(among),
            reach=MAX_READ_ROWS if among is None else len(among),
            most=max_tracebacks,
            tasks=stored_names(filter.task),
            queue=filter.queue,
            exception=filter.exception,
            worker=None if filter.worker is None else str(filter.worker),
            since=filter.since,
            until=filter.until,
        )
        if not rows:
            self.finished = True
            return

        progress = rows[0]  # Every row tells where the statement stopped.
        self.last_id = progress.edge
        self.last_died_at_micros = progress.edge_micros
        self.last_died_at = progress.edge_at
        self.finished = progress.final
        self.scanned += progress.scanned

        for row in rows:
            if not row.ids:  # No job matched, so this row only tells the progress.
                continue
            group = _group_from_row(self.state, row)
            if filter.error_group in {"", group.id}:
                self.groups.append(group)
                self.job_ids += row.ids

        # Divide by the rows that were parsed, not by all that were read, because the next rows may all match even if few
        # of these did. The minimum keeps a statement that parsed almost nothing from making parsing seem very slow.
        parsed_rows = max(progress.parsed, FIRST_PARSED_ROWS["retrying"])
        self.seconds_per_traceback = (time.monotonic() - started) / parsed_rows


def error_groups(
    filter: JobFilter, *, cursor: str = "", seconds: float = 0.7, limit: int = MAX_GROUPS, offset: int = 0
) -> ErrorGroups:
    """
    Group the failed jobs that match the filter, newest first, for about `seconds`.

    Of the filter's states, "dead" selects dead letters and "delayed" the jobs that wait for a retry. The largest `offset`
    groups are skipped, and at most `limit` are returned. Raise ValueError for a text filter or an invalid argument.
    """
    if not 1 <= limit <= MAX_GROUPS or offset < 0:
        raise ValueError(f"Expected a limit from 1 to {MAX_GROUPS} and an offset >= 0, got {limit} and {offset}.")
    scans = _scan_tables(filter, cursor, seconds)
    groups = _merge_by_id(group for scan in scans for group in scan.groups)
    counts = {scan.state: len(scan.job_ids) for scan in scans}
    unfinished = [scan for scan in scans if not scan.finished]
    return ErrorGroups(
        groups=with_messages(groups[offset : offset + limit]),
        total=len(groups),
        dead=counts.get("dead", 0),
        retrying=counts.get("retrying", 0),
        scanned=sum(scan.scanned for scan in scans),
        cursor="".join(scan.cursor for scan in unfinished),
        unfinished=tuple(scan.state for scan in unfinished),
        covered_to=next((scan.last_died_at for scan in unfinished if scan.state == "dead"), None),
    )


def group_of(filter: JobFilter, ids: Sequence[int]) -> ErrorGroup | None:
    """Return the group `filter.error_group` as far as it consists of these jobs, or None if it has none of them."""
    scan = TableScan(state=state_of(filter.error_group))
    scan.advance(filter, max_tracebacks=len(ids), among=ids)
    groups = with_messages(scan.groups)
    return groups[0] if groups else None


def members_among(filter: JobFilter, ids: Sequence[int]) -> set[int]:
    """Return those of `ids` that belong to the group `filter.error_group`, using one query."""
    scan = TableScan(state=state_of(filter.error_group))
    if not ids:
        return set()
    # With `or_when`, as in a bulk cancellation, the search has accepted jobs whose last failure is later than `until`.
    # The statement below compares `until` with that last failure, and would drop them.
    if filter.or_when:
        filter = replace(filter, until=None)
    scan.advance(filter, max_tracebacks=len(ids), among=ids)
    return set(scan.job_ids)


def state_of(group_id: str) -> GroupState:
    """Return the state of a group's jobs. Raise ValueError if `group_id` is not the id of an error group."""
    for state, prefix in ID_PREFIXES.items():
        if re.fullmatch(prefix + "-[0-9a-f]{16}", group_id):
            return state
    raise ValueError("Invalid error group: expected an id such as 'dead-3fa85f6457174562'.")


def job_state_of(group_id: str) -> str | None:
    """Return the state in `storage.jobs.stats.STATES` that a group's jobs have, or None if the id is invalid."""
    try:
        return JOB_STATES[state_of(group_id)]
    except ValueError:
        return None


def check_cursor(cursor: str) -> None:
    """Raise ValueError unless `cursor` is empty or has the form that a scan returns."""
    _scans_at(cursor)


def with_messages(groups: Sequence[ErrorGroup]) -> list[ErrorGroup]:
    """
    Return the groups with the masked messages of their sample jobs, using at most two queries.

    Workers mask a traceback before they store it, but an argument may have been declared sensitive since.
    """
    if not groups:
        return []
    tracebacks = _masked_tracebacks(
        dead_ids=[group.sample_id for group in groups if group.state == "dead"],
        retrying_ids=[group.sample_id for group in groups if group.state == "retrying"],
    )
    return [
        replace(group, message=message_in(tracebacks.get(group.sample_id, ""), group.exception)) for group in groups
    ]


def _masked_tracebacks(*, dead_ids: list[int], retrying_ids: list[int]) -> dict[int, str]:
    """Return the last traceback of each of these jobs that still exists and has one, by id."""
    jobs = [job for job in errors_sql.SAMPLES.rows(dead=dead_ids, retrying=retrying_ids) if job.traceback]
    codes = Codes()
    code_by_id = {job.id: codes.of(job.task, job.topic, job.event_id) for job in jobs}

    # A payload is needed only to learn the values of its sensitive arguments.
    payloads = dict(errors_sql.ERROR_PAYLOADS.tuples(ids=list(code_by_id))) if jobs else {}
    return {job.id: Contents(code_by_id[job.id], payloads.get(job.id)).mask_text(job.traceback) for job in jobs}


def _scan_tables(filter: JobFilter, cursor: str, seconds: float) -> list[TableScan]:
    """Scan the tables that the filter selects, for about `seconds`."""
    if filter.text or filter.name:
        raise ValueError("Error groups cannot be searched by text. Filter by task, queue, exception or time instead.")
    deadline = time.monotonic() + seconds
    states = _selected_states(filter)
    scans = [scan for scan in _scans_at(cursor) if scan.state in states]
    if first_unstorable(filter.task + filter.queue + filter.exception) is not None:
        return []  # No row contains a character that the database's encoding lacks, and sending one is an error.

    # The first round ignores the deadline, and measures each table's speed. Later ones share the remaining time equally.
    for scan in scans:
        scan.advance(filter, FIRST_PARSED_ROWS[scan.state])
    for _ in range(MAX_ROUNDS - 1):
        unfinished = [scan for scan in scans if not scan.finished]
        for index, scan in enumerate(unfinished):
            tables_left = len(unfinished) - index
            scan.advance_within(filter, seconds=(deadline - time.monotonic()) / tables_left)
    return scans


def _selected_states(filter: JobFilter) -> list[GroupState]:
    states = [state_of(filter.error_group)] if filter.error_group else list(JOB_STATES)
    return [state for state in states if not filter.states or JOB_STATES[state] in filter.states]


def _scans_at(cursor: str) -> list[TableScan]:
    """Return a scan for each table that the cursor has not finished. Raise ValueError if it is not a valid `CURSOR`."""
    if not cursor:
        return [TableScan(state="dead"), TableScan(state="retrying")]

    problem = "Invalid cursor: pass the cursor of the previous result unchanged."
    match = CURSOR.fullmatch(cursor)
    if match is None:
        raise ValueError(problem)
    # A finished table has no part in the cursor, which gives its id as 0.
    micros, dead_id, retrying_id = map(int, match.groups(default="0"))
    if not 0 < max(dead_id, retrying_id) <= MAX_JOB_ID or micros < MIN_CURSOR_MICROS:
        raise ValueError(problem)

    scans = []
    if dead_id:
        scans.append(TableScan(state="dead", last_died_at_micros=micros, last_id=dead_id))
    if retrying_id:
        scans.append(TableScan(state="retrying", last_id=retrying_id))
    return scans


def _group_from_row(state: GroupState, row: Any) -> ErrorGroup:
    """Return the group in a row of `GROUPS`, whose `ids` start with the latest failure. Its message is read later."""
    digest = hashlib.sha256(json.dumps([row.task, row.exception, row.location]).encode()).hexdigest()
    return ErrorGroup(
        id=f"{ID_PREFIXES[state]}-{digest[:16]}",
        state=state,
        task=row.task,
        exception=exception_class(row.exception),
        location=row.location,
        message="",
        count=len(row.ids),
        first=row.first,
        last=row.last,
        sample_id=row.ids[0],
    )


def _merge_by_id(parts: Iterable[ErrorGroup]) -> list[ErrorGroup]:
    """Add up the parts that have the same id, and return the groups with the largest first."""
    groups: dict[str, ErrorGroup] = {}
    for part in parts:
        group = groups.get(part.id)
        if group is None:
            groups[part.id] = part
            continue
        latest = part if part.last > group.last else group  # It provides the sample job and its message.
        groups[part.id] = replace(latest, count=group.count + part.count, first=min(group.first, part.first))
    return sorted(groups.values(), key=lambda group: (-group.count, group.id))
