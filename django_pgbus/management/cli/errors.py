"""
`pgbus errors`: the failed jobs and stream entries, grouped by task, exception and failing line.

Open circuit breakers are listed too, because the jobs that they park belong to no group. Reading stops at a `deadline`
on the monotonic clock, and a cursor lets the next call continue with older jobs.
"""

from __future__ import annotations

import time
from argparse import ArgumentParser
from collections.abc import Iterator, Sequence
from typing import Final

from django_pgbus.management.cli import dead_entries
from django_pgbus.management.cli.base import Document, Options, Subcommand, UsageError
from django_pgbus.management.cli.console import Terminal
from django_pgbus.management.cli.groups import stream_or_group
from django_pgbus.management.cli.layout import error_line
from django_pgbus.management.cli.options import (
    add_filters,
    add_limit,
    add_scan_options,
    explain_no_match,
    note_time_range,
    read_deadline,
    read_filter,
    read_limit,
    read_states,
    read_text,
)
from django_pgbus.operations.reporting import breakers
from django_pgbus.operations.reporting.breakers import OpenBreaker
from django_pgbus.operations.reporting.dead_entries import EntryGroup, entry_groups
from django_pgbus.operations.reporting.errors import ErrorGroup, ErrorGroups, error_groups
from django_pgbus.operations.reporting.filters import JobFilter
from django_pgbus.operations.reporting.formatting import timestamp
from django_pgbus.operations.reporting.health import count_with_noun

STATES: Final = ("dead", "delayed")
DEFAULT_LIMIT: Final = 20


def _add_arguments(parser: ArgumentParser) -> None:
    add_filters(parser, states=STATES, default_in_help="both; `delayed` means waiting for a retry", search=False)
    dead_entries.add_stream_option(parser, "failed entries")
    add_limit(parser, "groups", DEFAULT_LIMIT)
    add_scan_options(parser)


def _run(terminal: Terminal, options: Options) -> None:
    limit = read_limit(options)
    deadline = read_deadline(options)
    if dead_entries.are_selected(options):
        _list_only_entries(terminal, options, limit, deadline)
    else:
        _list_jobs_and_entries(terminal, options, limit, deadline)


def _list_only_entries(terminal: Terminal, options: Options, limit: int, deadline: float) -> None:
    """List the error groups of stream entries, for --stream or for a --group that names such a group."""
    # An entry that waits for a retry can be selected as "retrying" or, like a job, as "delayed".
    states = read_states(options, (*STATES, "retrying")) or STATES
    filter = dead_entries.entry_filter(options, states)
    note_time_range(terminal, filter)
    stream = stream_or_group(options)
    dead_entries.note_routed_groups(terminal, stream)
    groups, is_complete = entry_groups(filter, stream, deadline=deadline)
    document = {
        # The fields about jobs are empty, but present, so that scripts always get the same fields.
        "breakers": [],
        "groups": [],
        "scanned": 0,
        "cursor": None,
        "streams": [dead_entries.group_document(group) for group in groups[:limit]],
        "streams_complete": is_complete,
        "more": len(groups) > limit,
    }
    terminal.result(document, _render)
    if is_complete and not groups and not terminal.as_json:
        terminal.note(f"No matching failed entries of streams. {dead_entries.handler_hint(filter)}".strip())


def _list_jobs_and_entries(terminal: Terminal, options: Options, limit: int, deadline: float) -> None:
    filter = read_filter(options, allowed_states=STATES)
    note_time_range(terminal, filter)
    job_scan = _scan_jobs(terminal, filter, read_text(options, "cursor"), deadline)
    open_breakers = breakers.shown_beside_errors(filter)
    stream_groups: Sequence[EntryGroup] = []
    are_streams_complete = True
    if not options["cursor"]:  # A cursor continues only the jobs. The first call has listed the streams.
        stream_groups, are_streams_complete = entry_groups(filter, stream="", deadline=deadline)

    stream_documents = [dead_entries.group_document(group) for group in stream_groups[:limit]]
    document = {
        "breakers": [_breaker_document(breaker) for breaker in open_breakers.listed],
        "groups": [_job_group_document(group) for group in job_scan.groups[:limit]],
        "streams": stream_documents,
        "streams_complete": are_streams_complete,
        "more": job_scan.total > limit or len(stream_groups) > limit,
        "scanned": job_scan.scanned,
        "cursor": job_scan.cursor or None,
    }
    terminal.result(document, _render)
    if terminal.as_json:
        return

    if open_breakers.total.number > len(open_breakers.listed):
        terminal.note(f"{open_breakers.total} circuit breakers are open. `pgbus locks` lists more of them.")
    if not job_scan.complete:
        terminal.note(
            f"The counts cover only the newest {count_with_noun(job_scan.scanned, 'job')}. Raise --timeout, or count the "
            f"older ones with --cursor={job_scan.cursor}"
        )
    elif not (job_scan.groups or open_breakers.listed or stream_groups):
        explain_no_match(terminal, filter)


def _scan_jobs(terminal: Terminal, filter: JobFilter, cursor: str, deadline: float) -> ErrorGroups:
    """Group the failed jobs, newest first and in steps, until all are read or the monotonic `deadline` has passed."""
    try:
        scan = error_groups(filter, cursor=cursor)
    except ValueError as error:  # The user's cursor may be invalid.
        raise UsageError(str(error)) from error
    while not scan.complete and time.monotonic() < deadline:
        terminal.progress(f"Read {count_with_noun(scan.scanned, 'job')}.")
        scan = scan.merged(error_groups(filter, cursor=scan.cursor))
    return scan


def _breaker_document(breaker: OpenBreaker) -> Document:
    return {
        "key": breaker.label,
        "reference": breaker.reference,
        "parked": breaker.parked,
        "task": breaker.task or None,
        "exception": breaker.exception or None,
        "message": breaker.message,
        "opened_at": breaker.opened_at,
        "job": breaker.job,
    }


def _job_group_document(group: ErrorGroup) -> Document:
    return {
        "id": group.id,
        "state": group.state,
        "count": group.count,
        "task": group.task,
        "exception": group.exception,
        "message": group.message,
        "location": group.location or None,
        "first_at": group.first,
        "last_at": group.last,
        "job": group.sample_id,
    }


def _render(terminal: Terminal, document: Document) -> None:
    paragraphs = [_breaker_lines(breaker) for breaker in document["breakers"]]
    paragraphs += [_group_lines(group) for group in document["groups"] + document["streams"]]
    for index, lines in enumerate(paragraphs):
        if index > 0:
            terminal.line()
        for line in lines:
            terminal.line(line)

    if not document["streams_complete"]:
        terminal.note("The counts of streams cover only their newest failed entries. Raise --timeout.")
    if document["more"]:
        terminal.note("There are more groups. Raise --limit to see them.")


def _breaker_lines(breaker: Document) -> Iterator[str]:
    yield f"{breaker['parked']} behind the open breaker of the key {breaker['key']}"
    if breaker["job"]:  # The failure that opened the breaker is not always recorded.
        yield f"  {error_line(breaker['exception'], breaker['message'])}"
        yield f"  opened {timestamp(breaker['opened_at'])} by job {breaker['job']} of {breaker['task']}"


def _group_lines(group: Document) -> Iterator[str]:
    """Yield the lines about an error group of stream entries or of jobs."""
    if "stream" in group:
        what = f"{group['state']} in the stream {group['stream']}/{group['consumer_group']}: {group['handler']}"
        latest = f"position {group['position']}"
    else:
        what = f"{group['state']}: {group['task']}"
        latest = f"job {group['job']}"
    yield f"{group['count']:,} {what}"
    label = "latest: " if group["count"] > 1 else ""  # The others may have different messages.
    yield f"  {label}{error_line(group['exception'], group['message'])}"
    if group["location"]:
        yield f"  at {group['location']}"
    yield f"  first {timestamp(group['first_at'])}, last {timestamp(group['last_at'])}"
    yield f"  group {group['id']}, latest {latest}"


ERRORS: Final = Subcommand(
    name="errors",
    help="Group the failed jobs and stream entries by task, exception and failing line, largest group first.",
    add_arguments=_add_arguments,
    run=_run,
)
