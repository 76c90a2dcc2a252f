"""
Write the jobs that match a filter as CSV, for the admin and the command line.

Jobs are read in batches, highest id first, and no transaction stays open between batches. The file is therefore not a
snapshot: each job appears at most once, as it was when its batch was read.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from datetime import UTC, datetime
from typing import Any, Final

from django_pgbus.operations.reporting.filters import JobFilter
from django_pgbus.operations.reporting.masking import Contents, exception_class, listed_contents
from django_pgbus.operations.reporting.search import matching_ids
from django_pgbus.operations.reporting.tracebacks import message_in
from django_pgbus.storage.jobs import stats
from django_pgbus.storage.jobs.stats import ListedJob
from django_pgbus.utils.reprs import escaped
from django_pgbus.utils.timezones import aware

JOB_ATTRIBUTES: Final = (
    *("id", "state", "task", "queue", "priority", "attempts", "enqueued_at", "since", "due_at", "reason", "waits_for"),
    *("worker", "batch_id", "topic", "event_id"),
)
INCOMPLETE: Final = "ERROR: the export failed here, and this file is incomplete."
# The places where a spreadsheet would start a formula. In many locales, it also splits a line at each semicolon.
_FORMULA_START: Final = re.compile(r"""(?:^|(?<=;))(?=[\s"]*[-=+@\uff0d\uff1d\uff0b\uff20])""")


def csv_chunks(filter: JobFilter | None) -> Iterator[str]:
    """Yield the header, then the lines of one batch at a time. After an error, yield a line that says so, and raise."""
    yield _csv_line((*JOB_ATTRIBUTES, "arguments", "exception", "error"))
    if filter is None:  # The user may view none of the chosen states.
        return
    try:
        for ids in matching_ids(filter):
            # A job may have changed its state since the scan, even to one that the user may not view.
            jobs = [job for job in stats.jobs(ids) if job.state in (filter.states or stats.STATES)]
            contents = listed_contents(jobs)
            yield "".join(_csv_line(_row_values(job, contents[job.id])) for job in jobs)
    except Exception:
        yield _csv_line([INCOMPLETE])
        raise


def last_traceback(job: ListedJob, contents: Contents) -> str:
    """Return the masked end of the job's last traceback. That of a dead letter is shown even if its code is missing."""
    if job.place == stats.DEAD:
        return contents.attempts[0].traceback
    return contents.mask_text(job.traceback or "")


def _row_values(job: ListedJob, contents: Contents) -> list[Any]:
    exception = exception_class(job.exception)
    message = message_in(last_traceback(job, contents), exception)
    values = {name: getattr(job, name) for name in JOB_ATTRIBUTES} | {"reason": _reason(job)}
    return [*values.values(), contents.preview, exception, message]


def _reason(job: ListedJob) -> str:
    """Return "cancelled" or "expired" as the list and its `reason` filter do, or else the stored reason."""
    reason = stats.discard_reason(job.state, job.reason)
    return job.reason if reason is None or reason == "other" else reason


def _csv_line(values: Iterable[Any]) -> str:
    return ",".join(map(_csv_cell, values)) + "\r\n"


def _csv_cell(value: Any) -> str:
    if value is None:
        return ""
    if isinstance(value, datetime):
        return aware(value).astimezone(UTC).isoformat()
    if isinstance(value, str) and value:
        # A leading apostrophe makes a spreadsheet read a formula as text.
        text = _FORMULA_START.sub("'", escaped(value))
        return '"' + text.replace('"', '""') + '"'
    return str(value)
