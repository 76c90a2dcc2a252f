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

from django_pgbus.jobs.stats import MAX_JOB_ID
from django_pgbus.postgres.values import first_missing
from django_pgbus.reporting import errors_sql
from django_pgbus.reporting.filters import JobFilter
from django_pgbus.reporting.masking import Codes, Contents, exception_class
from django_pgbus.reporting.task_names import stored_names
from django_pgbus.reporting.tracebacks import message_in

GroupState = Literal["dead", "retrying"]

MAX_GROUPS: Final = 1_000  # The most groups that one call returns.
MAX_ROUNDS: Final = 3  # The most statements per table in one scan.
MAX_READ_ROWS: Final = 50_000  # The most rows that one statement reads.
MAX_PARSED_ROWS: Final = 30_000  # The most tracebacks that one statement parses.
# The tracebacks that the first statement on each table parses, however long that takes.
FIRST_PARSED_ROWS: Final[dict[GroupState, int]] = {"dead": 6_000, "retrying": 2_000}
JOB_STATES: Final[dict[GroupState, str]] = {"dead": "dead", "retrying": "delayed"}
ID_PREFIXES: Final[dict[GroupState, str]] = {"dead": "dead", "retrying": "retry"}
CURSOR: Final = re.compile(r"(?:d(-?[0-9]{1,17})_([0-9]{1,19}))?(?:r([0-9]{1,19}))?")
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
        """Return whether no jobs remain to be read."""
        return not self.cursor

    def merged(self, older: ErrorGroups) -> ErrorGroups:
        """Add the result of the continued scan. Groups that either call left out are not counted in `total`."""
        groups = _combined([*self.groups, *older.groups])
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
    below: int = MAX_JOB_ID
    micros: int | None = None  # With `below`, the position among the dead letters: `died_at` since the epoch.
    covered_to: datetime | None = None
    finished: bool = False
    scanned: int = 0
    seconds_per_row: float = 0.0
    groups: list[ErrorGroup] = field(default_factory=list)
    ids: list[int] = field(default_factory=list)

    def advance(self, filter: JobFilter, most: int, among: Sequence[int] | None = None) -> None:
        """Read the next rows with one statement, and parse at most `most` tracebacks."""
        started = time.monotonic()
        rows = errors_sql.GROUPS.rows(
            dead=self.state == "dead",
            below=self.below,
            at=None if self.micros is None else EPOCH + timedelta(microseconds=self.micros),
            ids=None if among is None else list(among),
            reach=MAX_READ_ROWS if among is None else len(among),
            most=most,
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
        edge = rows[0]
        self.below, self.micros, self.covered_to, self.finished = edge.edge, edge.edge_micros, edge.edge_at, edge.final
        self.scanned += edge.scanned
        for row in rows:
            if row.ids and (group := _group(self.state, row)) and filter.error_group in {"", group.id}:
                self.groups.append(group)
                self.ids += row.ids
        # The next rows may all match even if few of these did, so never assume a rate that was not measured.
        self.seconds_per_row = (time.monotonic() - started) / max(edge.parsed, FIRST_PARSED_ROWS["retrying"])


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
    scans = _scanned(filter, cursor, seconds)
    groups = _combined(group for scan in scans for group in scan.groups)
    counts = {scan.state: len(scan.ids) for scan in scans}
    unfinished = [scan for scan in scans if not scan.finished]
    return ErrorGroups(
        groups=with_messages(groups[offset : offset + limit]),
        total=len(groups),
        dead=counts.get("dead", 0),
        retrying=counts.get("retrying", 0),
        scanned=sum(scan.scanned for scan in scans),
        cursor="".join(
            f"d{scan.micros}_{scan.below}" if scan.state == "dead" else f"r{scan.below}" for scan in unfinished
        ),
        unfinished=tuple(scan.state for scan in unfinished),
        covered_to=next((scan.covered_to for scan in unfinished if scan.state == "dead"), None),
    )


def group_of(filter: JobFilter, ids: Sequence[int]) -> ErrorGroup | None:
    """Return the group `filter.error_group` as far as it consists of these jobs, or None if it has none of them."""
    scan = TableScan(state=state_of(filter.error_group))
    scan.advance(filter, len(ids), ids)
    return next(iter(with_messages(scan.groups)), None)


def members_among(filter: JobFilter, ids: Sequence[int]) -> set[int]:
    """Return those of `ids` that belong to the group `filter.error_group`, using one query."""
    scan = TableScan(state=state_of(filter.error_group))
    if ids:
        scan.advance(replace(filter, until=None) if filter.or_when else filter, len(ids), ids)
    return set(scan.ids)


def state_of(group_id: str) -> GroupState:
    """Return the state of a group's jobs. Raise ValueError if `group_id` is not the id of an error group."""
    for state, prefix in ID_PREFIXES.items():
        if re.fullmatch(prefix + "-[0-9a-f]{16}", group_id):
            return state
    raise ValueError("Invalid error group: expected an id such as 'dead-3fa85f6457174562'.")


def job_state_of(group_id: str) -> str | None:
    """Return the state in `jobs.stats.STATES` that a group's jobs have, or None if the id is invalid."""
    try:
        return JOB_STATES[state_of(group_id)]
    except ValueError:
        return None


def check_cursor(cursor: str) -> None:
    """Raise ValueError unless `cursor` is empty or has the form that a scan returns."""
    _positions(cursor)


def with_messages(groups: Sequence[ErrorGroup]) -> list[ErrorGroup]:
    """
    Return the groups with the masked messages of their sample jobs, using at most two queries.

    Workers mask a traceback before they store it, but an argument may have been declared sensitive since.
    """
    samples = {state: [group.sample_id for group in groups if group.state == state] for state in JOB_STATES}
    jobs = [job for job in errors_sql.SAMPLES.rows(**samples) if job.traceback] if groups else []
    codes = Codes()
    code_of = {job.id: codes.of(job.task, job.topic, job.event_id) for job in jobs}
    sensitive = [id for id, code in code_of.items() if code.sensitive]
    payloads = dict(errors_sql.ERROR_PAYLOADS.tuples(ids=sensitive)) if sensitive else {}
    masked = {job.id: Contents(code_of[job.id], payloads.get(job.id)).text(job.traceback) for job in jobs}
    return [replace(group, message=message_in(masked.get(group.sample_id, ""), group.exception)) for group in groups]


def _scanned(filter: JobFilter, cursor: str, seconds: float) -> list[TableScan]:
    if filter.text or filter.name:
        raise ValueError("Error groups cannot be searched by text. Filter by task, queue, exception or time instead.")
    deadline = time.monotonic() + seconds
    only = state_of(filter.error_group) if filter.error_group else None
    scans = [
        scan
        for scan in _positions(cursor)
        if only in {None, scan.state} and (not filter.states or JOB_STATES[scan.state] in filter.states)
    ]
    if first_missing(filter.task + filter.queue + filter.exception) is not None:
        return []  # No row contains a character that the database's encoding lacks, and sending one is an error.
    for scan in scans:
        scan.advance(filter, FIRST_PARSED_ROWS[scan.state])
    for _ in range(MAX_ROUNDS - 1):
        unfinished = [scan for scan in scans if not scan.finished]
        for index, scan in enumerate(unfinished):
            share = (deadline - time.monotonic()) / (len(unfinished) - index)
            affordable = int(0.7 * share / max(scan.seconds_per_row, 1e-9))  # Leave a margin for slower rows.
            if affordable >= FIRST_PARSED_ROWS["retrying"] // 4:
                scan.advance(filter, max(1, min(affordable, MAX_PARSED_ROWS)))
    return scans


def _positions(cursor: str) -> list[TableScan]:
    if not cursor:
        return [TableScan(state="dead"), TableScan(state="retrying")]
    match = CURSOR.fullmatch(cursor)
    micros, dead, retrying = map(int, match.groups("0")) if match else (0, 0, 0)
    if not (dead or retrying) or max(dead, retrying) > MAX_JOB_ID or micros < -(10**16):
        raise ValueError("Invalid cursor: pass the cursor of the previous result unchanged.")
    scans = [TableScan(state="dead", micros=micros, below=dead), TableScan(state="retrying", below=retrying)]
    return [scan for scan in scans if scan.below]


def _group(state: GroupState, row: Any) -> ErrorGroup:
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


def _combined(parts: Iterable[ErrorGroup]) -> list[ErrorGroup]:
    """Add up the parts that have the same id, and return the groups with the largest first."""
    groups: dict[str, ErrorGroup] = {}
    for part in parts:
        if (known := groups.get(part.id)) is None:
            groups[part.id] = part
        else:
            newer = part if part.last > known.last else known
            groups[part.id] = replace(newer, count=known.count + part.count, first=min(known.first, part.first))
    return sorted(groups.values(), key=lambda group: (-group.count, group.id))
