"""Group dead and retrying stream entries by consumer group, exception class and failing line, as `errors.py` groups jobs."""

from __future__ import annotations

import hashlib
import json
import math
import re
import time
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Final

from django_pgbus.operations.reporting import dead_entries_sql
from django_pgbus.operations.reporting.errors import JOB_STATES, GroupState
from django_pgbus.operations.reporting.filters import JobFilter
from django_pgbus.operations.reporting.masking import MAX_PREVIEWED_BYTES, Code, Contents, exception_class
from django_pgbus.operations.reporting.streams import sensitive_keys
from django_pgbus.operations.reporting.task_names import stored_names
from django_pgbus.operations.reporting.tracebacks import message_in
from django_pgbus.storage.jobs.stats import MAX_JOB_ID
from django_pgbus.storage.postgres.values import first_unstorable
from django_pgbus.streams import stats
from django_pgbus.streams.consumers import consumer_of

ROWS_PER_STATEMENT: Final = 5_000


@dataclass(slots=True, kw_only=True)
class EntryGroup:
    """The entries of one consumer group with the same state and error. The one that failed last supplies the message."""

    id: str
    state: GroupState
    stream: str
    group: str
    handler: str
    exception: str
    location: str
    first: datetime
    last: datetime
    sample_id: int
    ids: list[int] = field(default_factory=list)


def is_group_id(text: str) -> bool:
    """Return whether `text` has the form of an `EntryGroup`'s id."""
    return re.fullmatch("stream-[0-9a-f]{16}", text) is not None


def stream_names() -> set[str]:
    """Return the names of all streams, and of their consumer groups as "stream/group"."""
    return {row.name for row in dead_entries_sql.STREAM_NAMES.rows()}


def entry_groups(filter: JobFilter, stream: str = "", *, deadline: float = math.inf) -> tuple[list[EntryGroup], bool]:
    """
    Return the matching groups, largest first, and whether all rows were read before the monotonic time `deadline`.

    `stream` is "name" or "name/group". The filter's task selects a handler.
    """
    states = [state for state, job_state in JOB_STATES.items() if not filter.states or job_state in filter.states]
    if not states or _excludes_all_entries(filter, stream):
        return [], True

    groups: dict[str, EntryGroup] = {}
    handlers = stored_names(filter.task)
    below = MAX_JOB_ID
    while True:
        # Each statement groups one page of entries. It returns at least one row, whose `ids` is NULL if none matched.
        rows = dead_entries_sql.ENTRY_GROUPS.rows(
            below=below,
            limit=ROWS_PER_STATEMENT,
            states=states,
            stream=stream,
            handlers=handlers,
            exception=filter.exception,
            since=filter.since,
            until=filter.until,
        )
        for row in rows:
            if row.ids and filter.error_group in {"", _group_id(row)}:
                _add_to_group(groups, row)

        # Every row tells how many entries the page had (`scanned`), and its lowest id (`edge`).
        is_complete = rows[0].scanned < ROWS_PER_STATEMENT
        if is_complete or time.monotonic() >= deadline:
            return sorted(groups.values(), key=lambda group: (-len(group.ids), group.id)), is_complete
        below = rows[0].edge


def _excludes_all_entries(filter: JobFilter, stream: str) -> bool:
    if filter.queue or filter.worker:  # Entries have no queue and record no worker.
        return True
    if filter.error_group and not is_group_id(filter.error_group):  # It may name a group of jobs.
        return True
    # No stored name has a character that the database's encoding lacks.
    return first_unstorable(stream + filter.task + filter.exception) is not None


def _group_id(row: Any) -> str:
    digest = hashlib.sha256(json.dumps([row.stream, row.name, row.exception, row.location]).encode())
    if row.state == "retrying":  # Dead and retrying entries with the same error form two groups.
        digest.update(b"retrying")
    return f"stream-{digest.hexdigest()[:16]}"


def _add_to_group(groups: dict[str, EntryGroup], row: Any) -> None:
    """Add one page's entries to their group, which an earlier page may have begun."""
    id = _group_id(row)
    last_failed_id = row.ids[0]
    if id not in groups:
        groups[id] = EntryGroup(
            id=id,
            state=row.state,
            stream=row.stream,
            group=row.name,
            handler=row.handler,
            exception=exception_class(row.exception),
            location=row.location,
            first=row.first,
            last=row.last,
            sample_id=last_failed_id,
        )
    group = groups[id]
    group.ids += row.ids
    group.first = min(group.first, row.first)
    if (row.last, last_failed_id) > (group.last, group.sample_id):
        group.last = row.last
        group.sample_id = last_failed_id


def sample_of(group: EntryGroup) -> tuple[int | None, str]:
    """Return the position and the masked message of the entry that failed last, or (None, "") if it is gone."""
    row = dead_entries_sql.ENTRY_SAMPLE.row(id=group.sample_id)
    if row is None:
        return None, ""
    shared_keys = sensitive_keys(group.stream)  # All groups read the same payload, so mask what any of them declares.
    code = Code("entry", consumer_of(group.stream, group.group, group.handler), shared_keys)

    # The payload tells which values to mask. Only a dead letter has its own copy, so others are read from the stream's log.
    payload = row.payload
    if payload is None and row.may_read_log:
        payload = stats.payloads(row.stream_id, [group.sample_id], MAX_PREVIEWED_BYTES).get(group.sample_id)
    contents = Contents(code, payload)
    return row.position, message_in(contents.mask_text(row.traceback), group.exception)
