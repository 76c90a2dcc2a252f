"""
Declare and check the options that several subcommands share.

Values are checked here and not by argparse, because keyword arguments of `call_command()` bypass the parser.
"""

from __future__ import annotations

import re
import time
from argparse import ArgumentParser
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Any, Final, TypeVar
from uuid import UUID

from django_pgbus.concurrency import share_ids
from django_pgbus.management.cli.base import Options, UsageError
from django_pgbus.management.cli.console import Terminal
from django_pgbus.operations.reporting import dead_entries, errors, external, inputs
from django_pgbus.operations.reporting.filters import share_hint
from django_pgbus.operations.reporting.formatting import timestamp
from django_pgbus.operations.reporting.search import JobFilter
from django_pgbus.storage.jobs.stats import MAX_JOB_ID, STATES
from django_pgbus.storage.postgres.keys import StoredKey
from django_pgbus.tasks import secret_keys
from django_pgbus.utils.reprs import short_repr
from django_pgbus.worker import stats as worker_stats

FILTERS: Final = ("state", "task", "queue", "since", "until", "error", "search", "share", "worker", "group")
MAX_LIMIT: Final = 100_000
SCAN_SECONDS: Final = 10
MAX_SCAN_SECONDS: Final = 3600
UNSTORABLE_CHARACTERS: Final = "[\x00\ud800-\udfff]"  # NUL and surrogates, which PostgreSQL rejects in text
T = TypeVar("T")


def add_filters(parser: ArgumentParser, *, states: Sequence[str], default_in_help: str, search: bool = True) -> None:
    """Add the filters of the admin's job list. Without `search`, omit those that only a search for jobs applies."""
    add = parser.add_argument
    add(
        "--state",
        action="append",
        help=f"Only jobs in these states, separated by commas: {', '.join(states)}. Defaults to {default_in_help}.",
    )
    add(
        "--task",
        metavar="NAME",
        help="Only jobs of the task with this dotted path, or of the handler with this name or dotted path. This includes "
        "its jobs from before it was renamed. STREAM/GROUP selects the jobs of a group with route_to.",
    )
    add("--queue", help="Only jobs in this queue.")
    add(
        "--since",
        metavar="TIME",
        help="Only jobs that entered their state since this time: `30m`, `1h` or `7d` ago, or ISO 8601.",
    )
    add("--until", metavar="TIME", help="Only jobs that entered their state before this time.")
    add("--error", metavar="CLASS", help="Only jobs whose last error has this class name or dotted path.")
    if search:
        add("--search", metavar="TEXT", help="Only jobs with this text in their id, task, keys, arguments or error.")
        add("--share", help="Only jobs of the share with this exact name, or with this `masked:` reference.")
    add("--worker", help="Only jobs of the worker with this name or id.")
    add("--group", metavar="ID", help="Only jobs in this error group, as listed by `pgbus errors`.")


def add_confirmation(parser: ArgumentParser) -> None:
    """Add the options of a subcommand that changes many jobs."""
    parser.add_argument("-y", "--yes", action="store_true", help="Do not ask for confirmation.")
    parser.add_argument("--dry-run", action="store_true", help="Show how many jobs would change, and change nothing.")


def add_limit(parser: ArgumentParser, what: str, default: int) -> None:
    """Add --limit, whose value `read_limit()` checks."""
    parser.add_argument("--limit", metavar="N", default=default, help=f"The most {what} to list.")


def add_scan_options(parser: ArgumentParser) -> None:
    """Add the options that bound and continue a scan."""
    parser.add_argument(
        "--timeout", metavar="SECONDS", default=SCAN_SECONDS, help="Stop reading after about this long."
    )
    parser.add_argument("--cursor", help="Continue where an earlier call with the same filters stopped.")


def read_deadline(options: Options) -> float:
    """Return the `time.monotonic()` at which --timeout ends. Even with 0, a scan reads its first page."""
    return time.monotonic() + parse_integer(options["timeout"], "--timeout", 0, MAX_SCAN_SECONDS)


def note_time_range(terminal: Terminal, filter: JobFilter) -> None:
    """Show --since and --until as they were understood."""
    ends = [f"{name} {timestamp(at)}" for name, at in (("since", filter.since), ("until", filter.until)) if at]
    if ends and not terminal.as_json:
        terminal.note(f"Searching {' '.join(ends)}.")


def explain_no_match(terminal: Terminal, filter: JobFilter) -> None:
    """Say that no job matches, and name the likely cause if there is one."""
    states = f" in state {' or '.join(filter.states)}" if filter.states else ""
    terminal.note(f"No matching jobs{states}. {spelling_hint(filter)}".strip())


def spelling_hint(filter: JobFilter) -> str:
    """
    Return a hint for a filter that matched nothing, or "" if there is none.

    The hint suggests similar names. Failing that, it explains --task if that was given a name without its module.
    """
    _corrected_filter, hint = inputs.corrected(filter)
    if hint:
        return hint
    if inputs.is_unknown_short_name(filter.task):
        return "--task expects the whole dotted path, or a handler's name."
    return share_hint(filter)


def has_filter(options: Options) -> bool:
    """Return whether any filter was given. An empty one counts, so that `read_text()` gets to refuse it."""
    return any(options[name] is not None for name in FILTERS)


def read_filter(
    options: Options, *, allowed_states: Sequence[str] = tuple(STATES), default_states: Sequence[str] = ()
) -> JobFilter:
    """Return the filter that the options describe."""
    states = read_states(options, allowed_states) or tuple(default_states)
    task = read_text(options, "task").strip()
    queue = read_text(options, "queue").strip()
    exception = read_text(options, "error").strip()
    search_text = read_text(options, "search").strip()
    share = read_text(options, "share")  # Stripping it would name another share.
    error_group = read_text(options, "group").strip()
    since = read_parsed(options, "since", inputs.parse_time)
    until = read_parsed(options, "until", lambda text: inputs.parse_time(text, since=since))

    if since and until and since > until:
        raise UsageError(f"--since must be before --until, got {timestamp(since)} and {timestamp(until)}.")
    if dead_entries.is_group_id(error_group):
        raise UsageError(
            "Expected a group of jobs, got one of stream entries. Only `errors`, `retry` and `cancel --stream` accept it."
        )
    try:
        if error_group:
            errors.state_of(error_group)  # This raises for a mistyped id, which would otherwise only match nothing.
        return JobFilter(
            states=states,
            task=task,
            queue=queue,
            exception=exception,
            text=search_text,
            # Whoever runs commands may know a secret, so pass the hash, which also finds the jobs that mask it.
            share=share and StoredKey(share_ids.hash_of(secret_keys.resolve(share))),
            error_group=error_group,
            since=since,
            until=until,
            worker=read_parsed(options, "worker", _worker_id),
        )
    except ValueError as error:
        raise UsageError(str(error)) from error


def read_text(options: Options, name: str) -> str:
    """Return a text option, or "" if it was not given."""
    if options.get(name) is None:
        return ""
    value = str(options[name])
    # An unset shell variable must not turn `cancel --task "$TASK"` into a command that cancels every job.
    if not value.strip():
        raise UsageError(f"--{name} must not be empty.")
    if re.search(UNSTORABLE_CHARACTERS, value):
        raise UsageError(f"--{name} must be valid Unicode without NUL characters, got {short_repr(value)}.")
    return value


def parse_integer(value: Any, name: str, low: int, high: int) -> int:
    """Return `value` as an integer, or raise UsageError. Unlike `int()`, this refuses "1_000", " 5" and 1.5."""
    is_integer = re.fullmatch(r"-?[0-9]{1,19}", str(value))  # A bigint has at most 19 digits.
    if not is_integer or not low <= int(value) <= high:
        raise UsageError(f"{name} must be an integer from {low:,} to {high:,}, got {short_repr(value)}.")
    return int(value)


def read_limit(options: Options) -> int:
    """Return --limit, which arrives as text from a shell and may be a number from `call_command()`."""
    return parse_integer(options["limit"], "--limit", 1, MAX_LIMIT)


def parse_job_id(value: Any) -> int:
    """Return a job id. It may start with "#", as in the admin. A Celery or event id stands for its newest job."""
    ids_newest_first = external.find_jobs(value)
    if ids_newest_first:
        return ids_newest_first[0]
    return parse_integer(str(value).removeprefix("#"), "A job id", 1, MAX_JOB_ID)


def read_parsed(options: Options, name: str, parse: Callable[[str], T]) -> T | None:
    """Return a text option as `parse` converts it, or None if it was not given. `parse` may raise ValueError."""
    value = read_text(options, name)
    try:
        return parse(value) if value else None
    except ValueError as error:
        raise UsageError(f"--{name.replace('_', '-')}: {error}") from error


def read_states(options: Options, allowed: Sequence[str]) -> tuple[str, ...]:
    """Return the states of --state, or none if it was not given."""
    # The option can be repeated, which gives ["dead,delayed", "ready"]. `call_command()` may pass a plain string.
    option: str | Sequence[str] | None = options["state"]
    if option is None:
        return ()
    comma_separated = option if isinstance(option, str) else ",".join(option)
    states = [state.strip().lower() for state in comma_separated.split(",")]
    for state in states:
        if state not in allowed:
            raise UsageError(f"--state must be one of {', '.join(allowed)}, got {short_repr(state)}.")
    return tuple(dict.fromkeys(states))


def _worker_id(text: str) -> UUID:
    """Return the id of the worker with this id, name or label. A label is the name, made unique."""
    with suppress(ValueError):
        return UUID(text.strip())
    workers = worker_stats.workers()
    known_names = {worker.name for worker in workers} | {worker.label for worker in workers}
    name = inputs.resolve_name(text, known_names)  # It raises ValueError for an unknown name.
    ids = [worker.id for worker in workers if name in {worker.name, worker.label}]
    if len(ids) > 1:
        raise ValueError(f"{len(ids)} workers are named {short_repr(name)}. Pass a name as `pgbus workers` shows it.")
    return ids[0]
