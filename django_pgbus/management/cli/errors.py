"""`pgbus errors`: the failed jobs and stream entries, grouped by task, exception and failing line."""

from __future__ import annotations

import time
from argparse import ArgumentParser
from typing import Final

from django_pgbus.management.cli import console, dead_entries
from django_pgbus.management.cli import options as shared
from django_pgbus.management.cli.base import Document, Options, Subcommand, UsageError
from django_pgbus.management.cli.console import Terminal
from django_pgbus.management.cli.groups import stream_or_group
from django_pgbus.reporting import breakers
from django_pgbus.reporting.dead_entries import entry_groups
from django_pgbus.reporting.errors import error_groups
from django_pgbus.reporting.filters import JobFilter
from django_pgbus.reporting.formatting import timestamp
from django_pgbus.reporting.health import count_with_noun

STATES: Final = ("dead", "delayed")


def _declare(parser: ArgumentParser) -> None:
    shared.add_filters(parser, states=STATES, default="both; `delayed` means waiting for a retry", search=False)
    dead_entries.add_option(parser, "failed entries")
    shared.add_limit(parser, "groups", 20)
    shared.add_scan_options(parser)


def _run(terminal: Terminal, options: Options) -> None:
    limit, deadline = shared.limit(options), shared.deadline(options)
    if dead_entries.are_selected(options):
        states = shared.chosen_states(options, (*STATES, "retrying")) or STATES
        filter = dead_entries.matching(options, states)
        entries = _entries(filter, stream_or_group(options), limit, deadline)
        terminal.result({"breakers": [], "groups": [], "scanned": 0, "cursor": None, **entries}, _render)
        if entries["streams_complete"] and not (entries["streams"] or terminal.as_json):
            terminal.note(f"No matching failed entries of streams. {dead_entries.handler_hint(filter)}".strip())
        return
    filter = shared.job_filter(options, allowed=STATES)
    try:
        found = error_groups(filter, cursor=shared.string(options, "cursor"))
    except ValueError as error:
        raise UsageError(str(error)) from error
    while not found.complete and time.monotonic() < deadline:
        terminal.progress(f"Read {count_with_noun(found.scanned, 'job')}.")
        found = found.merged(error_groups(filter, cursor=found.cursor))
    opened = breakers.failing(filter)
    # A cursor continues only the jobs. The first call has listed the streams.
    entries = _entries(None if options["cursor"] else filter, "", limit, deadline)
    document = {
        "breakers": [
            {
                "key": breaker.label,
                "reference": breaker.reference,
                "parked": breaker.parked,
                "task": breaker.task or None,
                "exception": breaker.exception or None,
                "message": breaker.message,
                "opened_at": breaker.opened_at,
                "job": breaker.job,
            }
            for breaker in opened.listed
        ],
        "groups": [
            {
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
            for group in found.groups[:limit]
        ],
        **entries,
        "more": found.total > limit or entries["more"],
        "scanned": found.scanned,
        "cursor": found.cursor or None,
    }
    terminal.result(document, _render)
    if terminal.as_json:
        return
    if opened.total.number > len(opened.listed):
        terminal.note(f"{opened.total} circuit breakers are open. `pgbus locks` lists more of them.")
    if not found.complete:
        terminal.note(
            f"The counts cover only the newest {count_with_noun(found.scanned, 'job')}. Raise --timeout, or count the "
            f"older ones with --cursor={found.cursor}"
        )
    elif not (found.groups or opened.listed or entries["streams"]):
        shared.explain_no_match(terminal, filter)


def _entries(filter: JobFilter | None, stream: str, limit: int, deadline: float) -> Document:
    groups, complete = entry_groups(filter, stream, deadline=deadline) if filter else ([], True)
    return {
        "streams": [dead_entries.described(group) for group in groups[:limit]],
        "streams_complete": complete,
        "more": len(groups) > limit,
    }


def _render(terminal: Terminal, document: Document) -> None:
    for index, breaker in enumerate(document["breakers"]):
        if index:
            terminal.line()
        terminal.line(f"{breaker['parked']} behind the open breaker of the key {breaker['key']}")
        if breaker["job"]:
            terminal.line(f"  {console.error_line(breaker['exception'], breaker['message'])}")
            terminal.line(f"  opened {timestamp(breaker['opened_at'])} by job {breaker['job']} of {breaker['task']}")
    for index, group in enumerate(document["groups"] + document["streams"], len(document["breakers"])):
        if index:
            terminal.line()
        if "stream" in group:
            what = f"{group['state']} in the stream {group['stream']}/{group['consumer_group']}: {group['handler']}"
            latest = f"position {group['position']}"
        else:
            what, latest = f"{group['state']}: {group['task']}", f"job {group['job']}"
        terminal.line(f"{group['count']:,} {what}")
        terminal.line(f"  {console.error_line(group['exception'], group['message'])}")
        if group["location"]:
            terminal.line(f"  at {group['location']}")
        terminal.line(f"  first {timestamp(group['first_at'])}, last {timestamp(group['last_at'])}")
        terminal.line(f"  group {group['id']}, latest {latest}")
    if not document["streams_complete"]:
        terminal.note("The counts of streams cover only their newest failed entries. Raise --timeout.")
    if document["more"]:
        terminal.note("There are more groups. Raise --limit to see them.")


ERRORS: Final = Subcommand(
    name="errors",
    help="Group the failed jobs and stream entries by task, exception and failing line, largest group first.",
    declare=_declare,
    run=_run,
)
