#!/usr/bin/env python3
"""
Generate the reference pages and the map of the package from the code.

    python docs/generate.py            write the pages
    python docs/generate.py --check    write nothing, and exit with 1 if a page is out of date

`tests/docs/test_generated.py` runs the same check. To correct a page, edit the source that its first line names.
"""

from __future__ import annotations

import ast
import inspect
import json
import logging
import pkgutil
import re
import sys
import tomllib
from argparse import SUPPRESS, Action, ArgumentParser, _SubParsersAction
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from dataclasses import fields
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

import api_reference
import package_map

DOCS = Path(__file__).resolve().parent
ROOT = DOCS.parent
PACKAGE = ROOT / "django_pgbus"


# --- settings -----------------------------------------------------------------------------------------

ACCEPTS = {
    "patch_groups": "list",
    "duration": "seconds or timedelta",
    "count": "integer",
    "share": "number",
    "text": "string",
    "flag": "True or False",
    "start_method": "`fork` or `spawn`",
    "keep_log": "`failed`, `always` or `never`",
    "pool": "`thread` or `process`",
    "paths": "list of dotted paths",
    "names": "list of names",
    "sections": "dict of dicts",
}


def settings() -> str:
    """Return the table of `PGBUS`, from `conf.Settings`."""
    from django_pgbus.conf import Settings

    code = "".join(file.read_text(encoding="utf-8") for file in PACKAGE.rglob("*.py"))
    rows = []
    for field in fields(Settings):
        kind, low = field.metadata["kind"].rstrip("?"), field.metadata["low"]
        accepts = (
            ACCEPTS[kind]
            + (f", at least {low:g}" if low is not None else "")
            + (", at most 1" if kind == "share" else "")
        )
        if field.default is None:
            accepts += ", or None"
        meaning = field.metadata["text"]
        if not re.search(rf"\.{field.name}\b", code):
            meaning += " *Has no effect in this version.*"
        rows.append((f"`{field.name}`", _value(field.default, field.metadata["unit"]), accepts, meaning))
    return _table(("Key", "Default", "Accepts", "Meaning"), rows)


def _value(value: Any, unit: str) -> str:
    if unit == "s" and value is not None:
        number = f"`{int(value) if value == int(value) else value}` s"
        return number if _span(value) == f"{value:g} s" else f"{number} ({_span(value)})"
    if unit == "bytes":
        return f"`{value}` ({value / (1 << 20):g} MiB)"
    return f"`{value!r}`"


def _span(seconds: float) -> str:
    for name, size in (("days", 86400), ("min", 60)):
        if seconds >= size and seconds % size == 0:
            return f"{seconds / size:g} {name}"
    return f"{seconds:g} s"


# --- signals ------------------------------------------------------------------------------------------


def signals() -> str:
    """Return the tables of signals, from the comments of `signals.py` and the log lines of `log/`."""
    source = (PACKAGE / "signals.py").read_text(encoding="utf-8")
    log_lines = _log_lines()
    parts = []
    for title, body in re.findall(r"^# --- (.*?) -+\n(.*?)(?=^# ---|\Z)", source, re.MULTILINE | re.DOTALL):
        parts.append(f"## {title}")
        if intro := re.match(r"(# .*\n)+", body):
            parts.append(_comment_text(intro[0]))
        rows = [
            (f"`{name}`", arguments, _comment_text(comment), log_lines.get(name, ""))
            for comment, name, arguments in re.findall(r"((?:# .*\n)+)(\w+) = Signal\(\)  # (.*)", body)
        ]
        assert len(rows) == body.count("Signal()"), f"A signal in {title} lacks its description or its arguments."
        parts.append(_table(("Signal", "Arguments", "When", "Log line"), rows))
    return "\n\n".join(parts)


def _comment_text(comment: str) -> str:
    return " ".join(line.removeprefix("# ") for line in comment.splitlines())


def _log_lines() -> dict[str, str]:
    """Return {signal: "LEVEL text"} of the receivers in `log/`."""
    from django_pgbus import log, signals

    names = {id(value): name for name, value in vars(signals).items() if not name.startswith("_")}
    return {names[id(signal)]: _log_line(receiver) for signal, receiver in log.RECEIVERS.items()}


def _log_line(receiver: Callable[..., Any]) -> str:
    from django_pgbus.log import inflect

    if isinstance(receiver, partial):  # declared with log_line()
        level, message, *_ = receiver.args
        return f"{logging.getLevelName(level)}: `{_text(ast.Constant(inflect(message, 2)))}`"
    tree = ast.parse(inspect.getsource(receiver))
    for call in ast.walk(tree):
        if isinstance(call, ast.Call) and isinstance(call.func, ast.Attribute) and _is_name(call.func.value, "logger"):
            if call.func.attr == "log":
                level = (
                    "/".join(dict.fromkeys(re.findall(r"\b(DEBUG|INFO|WARNING|ERROR)\b", ast.unparse(tree))))
                    or "by verbosity"
                )
                text = call.args[1]
            else:
                level, text = call.func.attr.upper(), call.args[0]
            if isinstance(text, ast.Call) and _is_name(text.func, "inflect"):
                text = text.args[0]
            return f"{level}: `{inflect(_text(text), 2)}`"
    return ""


# --- commands -----------------------------------------------------------------------------------------


SHARED_BY = 4  # An option that this many commands describe in the same words is described once.


class Section(NamedTuple):
    """The heading and description of a command, and the name and meaning of each of its options."""

    text: str
    options: list[tuple[str, str]]


def commands() -> str:
    """Return the options of each command, from its parser."""
    sections = list(_command_sections())
    uses = Counter(option for section in sections for option in section.options)
    shared = sorted(option for option, count in uses.items() if count >= SHARED_BY and option[0].startswith("`-"))
    assert len(dict(shared)) == len(shared), "Two shared options have the same name."
    parts = ["## Shared options", "Each command lists those that it accepts.", _table(("Option", "Meaning"), shared)]
    for text, options in sections:
        parts.append(text)
        if own := [option for option in options if option not in shared]:
            parts.append(_table(("Option", "Meaning"), own))
        if names := [name.partition(" *")[0] for name, meaning in options if (name, meaning) in shared]:
            parts.append(f"[Shared options](#shared-options): {', '.join(names)}.")
    return "\n\n".join(parts)


def _command_sections() -> Iterator[Section]:
    from django.core.management import load_command_class
    from django.core.management.base import BaseCommand

    common = {action.dest for action in BaseCommand().create_parser("manage.py", "any")._actions}
    for name in sorted(_commands()):
        command = load_command_class("django_pgbus", name)
        home = type(command).__module__.rpartition(".")[2]
        if home == name:
            yield from _command(f"## {name}", command.create_parser("manage.py", name), common)
        else:
            text = f"## {name}\n\nAn alias of [{home}](#{home}), for projects where another app uses that name."
            yield Section(text, [])


def _command(heading: str, parser: ArgumentParser, common: set[str]) -> Iterator[Section]:
    """Yield the section of a command, followed by a subsection for each of its subcommands."""
    groups = [action for action in parser._actions if isinstance(action, _SubParsersAction)]
    options = [_option(action) for action in parser._actions if action.dest not in common and action not in groups]
    yield Section(f"{heading}\n\n{parser.description}", options)
    for group in groups:
        for name, subparser in group.choices.items():
            yield from _command(f"#{heading} {name}", subparser, common)


def _commands() -> Iterator[str]:
    return (module.name for module in pkgutil.iter_modules([str(PACKAGE / "management" / "commands")]))


def _option(action: Action) -> tuple[str, str]:
    metavar = action.metavar or action.dest.upper() if action.nargs != 0 else ""
    names = ", ".join(f"`{name}`" for name in action.option_strings)
    choices = f" One of {', '.join(f'`{choice}`' for choice in action.choices)}." if action.choices else ""
    default = "" if action.default in (None, False, SUPPRESS, []) else f" Default: `{action.default}`."
    return f"{names}{f' *{metavar}*' if metavar else ''}".strip(), f"{action.help or ''}{choices}{default}"


# --- checks -------------------------------------------------------------------------------------------

LEVELS = {"Error": "Error", "Warning": "Warning", "Info": "Info"}


def checks() -> str:
    """Return the message and hint of every system check."""
    titles = dict(re.findall(r"([EWI]\d{3})\s+(\S.*?)(?=\s{2,}|\n)", _docstring(PACKAGE / "checks.py")))
    found: dict[str, list[tuple[str, str, str]]] = {}
    for file in sorted(PACKAGE.rglob("*.py")):
        # Each function is read on its own, because several have a variable called `hint`.
        for definition in ast.parse(file.read_text(encoding="utf-8")).body:
            for id, level, message, hint in _check_calls(definition):
                found.setdefault(id, []).append((level, message, hint))
    parts = []
    for id in sorted(found, key=lambda id: ("EWI".index(id[6]), id)):
        level = found[id][0][0]
        title = titles.get(id.removeprefix("pgbus."), "")
        parts.append(f"## {id}\n\n*{level}*{f': {title}.' if title else ''}")
        parts += [_quoted(message, hint) for _, message, hint in found[id] if message]
    return "\n\n".join(parts)


def _check_calls(tree: ast.AST) -> Iterator[tuple[str, str, str, str]]:
    known = {
        node.targets[0].id: _text(node.value)
        for node in ast.walk(tree)
        if isinstance(node, ast.Assign) and isinstance(node.targets[0], ast.Name) and _text(node.value)
    }
    for call in ast.walk(tree):
        if (
            not isinstance(call, ast.Call)
            or not isinstance(call.func, ast.Name)
            or call.func.id not in {*LEVELS, "Finding"}
        ):
            continue
        given = {keyword.arg: keyword.value for keyword in call.keywords}
        id = given.get("id")
        if isinstance(id, ast.Constant) and str(id.value).startswith("pgbus."):
            message = _text(call.args[0] if call.args else given.get("message"), known)
            yield (
                str(id.value),
                LEVELS.get(call.func.id) or _finding_level(str(id.value), given),
                message,
                _text(given.get("hint"), known),
            )


def _finding_level(id: str, given: dict[str | None, ast.expr]) -> str:
    level = next(level for level in LEVELS if id.startswith(f"pgbus.{level[0]}"))
    is_check = "is_check" not in given or ast.unparse(given["is_check"]) != "False"
    return level if is_check else f"{level}, only in `celery-check`"


def _quoted(message: str, hint: str) -> str:
    return f"> {message}" + (f"\n>\n> *{hint}*" if hint else "")


# --- the tools of the MCP server ----------------------------------------------------------------------


def mcp() -> str:
    """Return the description, arguments and result of every MCP tool, from the schemas that clients receive."""
    from django_pgbus.observability.mcp.tools import TOOLS

    parts = []
    for tool in TOOLS.values():
        takes = tool.input_schema
        required = takes.get("required", [])
        rows = [
            (f"`{name}`", _json_type(given), _json_default(name, given, required), given["description"])
            for name, given in takes["properties"].items()
        ]
        parts.append(
            f"## {tool.name}\n\n{tool.description}\n\n"
            + (_table(("Argument", "Type", "Default", "Meaning"), rows) if rows else "It takes no arguments.")
            + f"\n\nReturns: {_fields(tool.output_schema)}"
        )
    return "\n\n".join(parts)


def _json_default(name: str, given: dict[str, Any], required: list[str]) -> str:
    return "required" if name in required else f"`{json.dumps(given.get('default'))}`"


def _json_type(schema: dict[str, Any]) -> str:
    if found := schema.get("$ref"):
        return str(found.rpartition("/")[2])
    if options := schema.get("anyOf"):
        return " or ".join(_json_type(option) for option in options)
    if options := schema.get("enum"):
        return ", ".join(f"`{option}`" for option in options)
    if schema.get("type") == "array":
        return f"list of {_json_type(schema['items'])}"
    bounds = [f"{word} {schema[key]}" for word, key in (("from", "minimum"), ("to", "maximum")) if key in schema]
    return " ".join([{"date-time": "timestamp"}.get(schema.get("format") or schema["type"], schema["type"]), *bounds])


def _fields(schema: dict[str, Any]) -> str:
    """Return a schema's description and its fields."""
    meaning = " ".join(schema.get("description", "").split())
    listed = ", ".join(f"`{name}` ({_json_type(inner)})" for name, inner in schema["properties"].items())
    return f"{meaning}\n\n{listed}.".strip()


# --- tables -------------------------------------------------------------------------------------------


# Descriptions of the columns whose names do not explain them, by table. "job" holds the columns that all job tables share.
COLUMNS = {
    "job": {
        "id": "The job's id, which is also the id of its `TaskResult`. It stays the same in every table.",
        "priority": "From -100 to 100. Higher runs first.",
        "task": "The dotted path of the task or handler.",
        "backend": "The alias in `TASKS`.",
        "payload": '`{"args": [...], "kwargs": {...}}` for a task, or `{"payload": ..., "headers": {...}}` for an event. '
        "The models treat it as text, so JSON lookups such as `payload__args` do not work, and it has no index. To find "
        "jobs, [ask about their key](../guides/recipes.md#show-what-is-running-or-pending).",
        "delivery": "A fencing token that increases whenever the job is claimed or taken from a worker.",
        "attempts": "The number of counted runs. A claim adds one, and a snooze or a graceful requeue takes it back.",
        "errors": "Up to ten recent errors, always including that of the last counted attempt.",
        "constraints": "The job's uniqueness, concurrency and idempotency constraints, if any.",
        "batch_id": "The batch that the job belongs to, if any.",
        "event_id": "The event that this job delivers to a handler. NULL for a task.",
        "topic": "The event's topic, or `STREAM/GROUP` for a routed stream entry. NULL for a task.",
    },
    "pgbus_messages": {
        "position": "The order within the queue. The job gets a new position each time it becomes ready.",
        "suspect": "The job's worker process crashed, so the job is rerun in isolation.",
        "started": "Whether this delivery had started running at the last heartbeat.",
        "discard_requested": "The job was cancelled while it was running.",
        "leased_until": "When the lease expires. NULL if the job can be claimed.",
        "ready_at": "When the job became ready to run.",
    },
    "pgbus_delayed": {
        "due_at": "When the job moves to its queue.",
        "debounce_key": "Only processes of 0.10.1 set it, to merge their debounced calls into this row.",
    },
    "pgbus_blocked_executions": {
        "due_at": "When a delayed job becomes eligible to run.",
        "suspect": "As in `pgbus_messages`.",
    },
    "pgbus_dead_letters": {
        "superseded_by": "A newer job of its `debounce` or `keep_last` key that has gone ahead since it failed.",
    },
    "pgbus_archive": {
        "result": "The task's return value.",
        "note": "Details about the outcome, for operators.",
    },
    "pgbus_election": {
        "office": "The leader role. The only one is `dispatcher`.",
        "until": "When the leadership expires. The leader's heartbeat extends it.",
    },
    "pgbus_levels": {
        "suspect": "Whether the level holds jobs that are rerun in isolation after a crash.",
        "seen_at": "When a process last registered the level.",
    },
    "pgbus_workers": {
        "id": "A new id for each process start.",
        "supervisor": "The `runworker` process that started it.",
        "capacity": "The number of job threads.",
        "running": "The number of running jobs.",
        "superseded": "The number of runs that lost their lease in this process.",
        "listening": "Whether the process receives notifications. NULL if unknown.",
        "lease": "The process's `VISIBILITY_TIMEOUT`. After this long without a heartbeat, it counts as unresponsive.",
        "beat_at": "The last heartbeat.",
    },
    "pgbus_batches": {
        "id": "From the same sequence as job ids.",
        "callbacks": "The tasks to enqueue when the batch finishes: `{event: {task, queue, ...}}`.",
        "key": "The uniqueness key that the batch holds until it finishes.",
        "total": "The number of jobs, excluding changes that are still in `pgbus_batch_counts`. Likewise `succeeded` and "
        "`failed`.",
    },
    "pgbus_batch_counts": {
        "added": "The number of jobs that were added to the batch.",
    },
    "pgbus_processed_events": {
        "message_id": "The job that holds or completed the idempotency claim.",
        "delivery": "That job's delivery number.",
        "claimed_at": "When the claim was created or taken over.",
        "processed_at": "The last heartbeat of the claim's worker.",
        "leased_until": "When the claim expires. NULL once it is completed.",
        "completed_at": "When the handler succeeded.",
        "topic": "The event's topic. NULL while the claim is pending, or if it was stored without one.",
    },
    "pgbus_event_counts": {
        "reason": "Why the deliveries were skipped: `owned`, `completed` or `cached`.",
        "name": "The handler of skipped deliveries, or the topic of events without subscribers.",
        "amount": "The count. Add up all rows with the same status, reason and name.",
    },
    "pgbus_run_counts": {
        "bucket": "The start of the period. For a `raw` row, when it was written; for a `total` row, the latest time it "
        "includes.",
        "task": "The dotted path of the task or handler. Empty for the combined tasks beyond the limit on distinct names.",
        "event": "Whether `task` is an event handler.",
        "failed": "Failed attempts that were retried, or whose job was cancelled in the meantime.",
        "dead": "Jobs that became dead letters.",
        "superseded": "Runs that lost their lease.",
        "handed_back": "Runs that were cancelled because their process stopped.",
        "run_seconds": "The total run time.",
        "wait_seconds": "The total time in the queue.",
        "longest": "The longest run, in seconds.",
        "run": "A histogram of run times. The bounds are 5, 10, 25, 50, 100, 250, 500 ms, 1, 2.5, 5, 10, 30 s, 1, 5, 30 "
        "min, and above.",
        "wait": "A histogram of times in the queue, with the same bounds.",
        "fine_run": "A finer histogram of run times, for percentiles. Its format is internal.",
        "fine_wait": "The same for the times in the queue.",
    },
    "pgbus_job_logs": {
        "job_id": "The job's id.",
        "delivery": "The delivery number of the run that wrote the log.",
        "attempt": "The attempt that the run belongs to.",
        "head": "The first lines, with sensitive values masked.",
        "cut": "The number of records left out between `head` and `tail`.",
        "tail": "The last lines, if any were left out before them.",
        "updated_at": "When the worker last stored the log.",
        "check_at": "When a sweep next checks whether the job still exists.",
    },
    "pgbus_progress": {
        "job_id": "The job that reported the progress.",
        "delivery": "The job's delivery number at that time. The row is ignored once the job is claimed again.",
        "check_at": "When a sweep next checks whether the row can be deleted.",
    },
    "pgbus_steps": {
        "kind": "`step`, `sleep`, `receive`, `gather` or `on_cancel`.",
        "number": "The order in which the job's steps started.",
        "state": "`waiting`, `done`, `timed_out` or `failed`.",
        "value": "JSON. If it has typed values such as dates, a newline and the list of their types follow.",
        "key": "The message key that the step waits for.",
        "batch_id": "The batch of a gather's children.",
        "due_at": "The end of a sleep, or the timeout of a receive.",
        "delivery": "The job's delivery number when the row was last written.",
    },
    "pgbus_compensations": {
        "job_id": "The workflow that called `on_cancel()`.",
        "name": "The step that registered the job.",
        "due_at": "The job's `run_after`, if that is a time.",
        "due_in": "The job's `run_after`, if that is a delay.",
        "is_dead": "Whether the workflow was a dead letter when it was last checked.",
    },
    "pgbus_workflow_waits": {
        "delivery": "The job's delivery number while it is suspended. The row is ignored once that has changed.",
        "key": "The message key that wakes the job. NULL for a sleep.",
        "checked": "Whether a sweep has looked for a matching message.",
        "concurrent": "Whether the job may have rows in `pgbus_concurrent_waits`.",
    },
    "pgbus_concurrent_waits": {
        "delivery": "The job's delivery number while it is suspended.",
        "key": "The message key that wakes the job. NULL for a sleep.",
        "checked": "Whether a sweep has looked for a matching message.",
    },
    "pgbus_workflow_message_ids": {"message_id": "The `id` that was passed to `send()`, as text."},
    "pgbus_workflow_messages": {
        "value": "Encoded like the value of a step.",
        "checked": "Whether a sweep has looked for a waiting job.",
        "has_default_expiry": "Whether the message outlasts `expires_at` while a job waits for it.",
    },
    "pgbus_queue_states": {
        "paused_at": "When the queue was paused until further notice. NULL during a timed pause.",
        "timed_pause_at": "When the latest timed pause began.",
        "paused_until": "When the latest timed pause ends or ended.",
    },
    "pgbus_subscriptions": {
        "priority": "The default priority of the handler's jobs.",
        "prefix": "The pattern's words before the first wildcard, for index lookups.",
        "suffix": "The pattern's words after the last wildcard, for index lookups.",
        "regex": "The pattern as a PostgreSQL regular expression, which decides whether a topic matches.",
        "declared_at": "When the subscription was last declared from code.",
    },
    "pgbus_schedules": {
        "declared_by": "The fingerprints of the code versions that declare the schedule. NULL if it was created at run "
        "time.",
        "removed_at": "When the schedule was removed from the code.",
        "due_at": "When a worker should next try to fire the schedule.",
        "skips": "The most recent skipped slots.",
        "error": "The traceback, while the schedule cannot be fired.",
    },
    "pgbus_limit_overrides": {
        "kind": "`semaphore` for a concurrency key, or `rate`.",
        "name": "The original key, if `key` is a hash.",
        "value": "The limit. 0 pauses the key.",
        "period": "`per` of a rate limit, in seconds.",
    },
    "pgbus_rate_limits": {
        "name": "The original key, if `key` is a hash.",
        "starts": "`to` of the limit that was last applied.",
        "period": "`per` of that limit, in seconds.",
        "burst": "`burst` of that limit.",
        "next_at": "When the next token is due, ignoring `burst`.",
        "wake_at": "NULL if no job waits. Otherwise a time at which workers read the key again.",
        "released": "The ids of the jobs that were released to their queues and have not taken a token yet.",
    },
    "pgbus_semaphores": {
        "name": "The original key, if `key` is a hash.",
        "capacity": "The declared concurrency limit. An override takes precedence.",
    },
    "pgbus_semaphore_slots": {
        "message_id": "The job that holds the slot.",
        "ordinal": "The slot's number within its key.",
        "duration": "How many seconds a running job may miss its heartbeats before it loses the slot.",
        "leased_until": "When the slot's lease expires. NULL while the job is not running.",
    },
    "pgbus_uniqueness_keys": {
        "name": "The original key, if `key` is a hash.",
        "message_id": "The job that holds the key, or the batch if the strategy is `until_finished`.",
    },
    "pgbus_streams": {
        "id": "Part of the name of the stream's table. It is never reused.",
        "partition_size": "The number of positions per partition. It never changes.",
        "retention": "How long to keep entries that every consumer group has handled. NULL keeps them forever.",
        "retention_removed_at": "When `retention=` last left the code. A retention that is set later stays.",
        "drops_unhandled": "An operator has allowed retention to drop unhandled entries too.",
    },
    "pgbus_stream_groups": {
        "handler": "The dotted path of the consumer function.",
        "keyed": "Whether entries with the same key are handled in order.",
        "routes": "Whether the group routes entries into queues.",
        "declared_at": "When `migrate` or a starting worker last declared the group. A locked row may be skipped.",
        "awaited_at": "Equal to `declared_at` while only `migrate` has declared the group.",
        "dropped_entries": "How many entries retention has removed before the group handled them.",
        "dropped_at": "When retention last removed such an entry.",
        "dropped_below": "The partitions below this position are counted in `dropped_entries`.",
    },
    "pgbus_stream_cursors": {
        "claimed": "Entries up to this position are leased, failed or handled.",
        "committed": "The group has finished with all entries up to this position. Only a rewind lowers it.",
        "settled_head": "No new entry can appear at or below this position.",
        "pending_head": "The next `settled_head`, once all appending transactions older than `pending_xid` have ended.",
        "pending_xid": "A transaction id taken after `pending_head` was read. NULL if no head is pending.",
        "fence": "The version of the algorithm that determined `settled_head`.",
        "epoch": "Identifies the cluster and the sequence file for which these positions are valid.",
        "rewinds": "The number of rewinds. Progress from before a rewind is not written after it.",
    },
    "pgbus_stream_leases": {
        "token": "A value chosen by the lease holder. The range can be committed only with this token.",
        "low": "The range starts after this position.",
        "high": "The range's last position.",
        "until": "When the lease expires and any worker may claim the range.",
        "reclaims": "How often the range was taken over from a dead worker. -1 if its worker released it.",
    },
    "pgbus_stream_keys": {
        "lease_id": "The leased range that contains an entry with this key.",
    },
    "pgbus_stream_exceptions": {
        "attempts": "The number of runs. 0 if the entry only waits for an earlier entry with the same key.",
        "due_at": "When the entry may be retried.",
        "key": "The entry's key, if any. Later entries with this key wait.",
        "token": "A value chosen by the lease holder. The outcome can be stored only with this token.",
        "until": "When the lease expires, while the entry is running.",
        "exception": "The class of the last error.",
        "traceback": "The last traceback, with sensitive values masked.",
        "payload": "Copied from the stream, with `appended_at`, when the entry becomes a dead letter.",
        "suspect": "The entry's worker process crashed, so the entry is rerun in isolation.",
        "redriven_behind": "The group's `claimed` position at the first claim of a retried dead letter. It waits for the "
        "ranges below it.",
    },
    "pgbus_stream_routed": {
        "position": "An entry that is already routed, or was handled ahead of one that waits for its key.",
    },
}


def tables() -> str:
    """Return the app's tables, from its models. The columns that all job tables share are listed once."""
    from django.apps import apps

    app = apps.get_app_config("pgbus")
    models = {model._meta.db_table: model for model in app.get_models() if model._meta.managed}
    job_tables = ("pgbus_messages", "pgbus_delayed", "pgbus_blocked_executions", "pgbus_archive", "pgbus_dead_letters")
    shared = [
        field
        for field in models["pgbus_messages"]._meta.local_concrete_fields
        if field.column in {*COLUMNS["job"], "queue", "enqueued_at"}
    ]
    names = ", ".join(f"`{name}`" for name in job_tables)
    parts = [
        f"## Job columns\n\nA job moves between five tables: {names}. All five have these columns. The defaults are those "
        f"of `pgbus_messages`.\n\n{_columns(shared, COLUMNS['job'])}"
    ]
    for name, model in sorted(models.items()):
        summary = f"{_first_paragraph(model.__doc__)} Model: `{model.__name__}`."
        own = model._meta.local_concrete_fields
        if name in job_tables:
            own = [field for field in own if field.column not in {other.column for other in shared}]
            summary += " It has the [job columns](#job-columns) and these:"
        parts += [f"## {name}", summary, _columns(own, COLUMNS.get(name, {}))]
        if model._meta.indexes:
            parts.append(f"Indexes: {', '.join(map(_index, model._meta.indexes))}.")
    return "\n\n".join(parts)


# The name, table, event and purpose of each trigger. tests/docs/test_generated.py compares the first three with pg_trigger.
TRIGGERS = [
    (
        "pgbus_take_transaction_id",
        "pgbus_stream_<id>",
        "BEFORE INSERT",
        "Gives the transaction its id before an entry gets its position, so that "
        "[no entry is skipped](../architecture/streams.md#five-facts). Each partition has it too.",
    ),
    (
        "pgbus_check_features",
        "pgbus_messages",
        "BEFORE UPDATE OF worker",
        "Parks a job if the worker that claims it lacks a [required feature](../architecture/index.md#required-features).",
    ),
    (
        "pgbus_keep_ordered_slot",
        "pgbus_semaphore_slots",
        "BEFORE DELETE",
        "Keeps an ordered job's slot until the job has ended or waits for a slot again, and while it halts its key.",
    ),
    (
        "pgbus_end_concurrent_waits",
        "pgbus_workflow_waits",
        "AFTER DELETE OR UPDATE OF delivery",
        "Deletes the job's rows in `pgbus_concurrent_waits`.",
    ),
]


def triggers() -> str:
    """Return the table of the triggers."""
    rows = [(f"`{name}`", f"`{table}`", f"`{event}`", purpose) for name, table, event, purpose in TRIGGERS]
    return f"## Triggers\n\n{_table(('Trigger', 'Table', 'When', 'What it does'), rows)}"


def _index(index: Any) -> str:
    return f"`{index.name}`" + (f" ({', '.join(index.fields)})" if index.fields else "")


def _columns(model_fields: Any, meanings: dict[str, str]) -> str:
    """Return a table of the columns that need a description, and a compact list of the others."""
    unknown = meanings.keys() - {field.column for field in model_fields}
    assert not unknown, f"COLUMNS describes columns that do not exist: {unknown}."
    rows = [(f"`{field.column}`", _column_type(field), _column_notes(field, meanings)) for field in model_fields]
    described = [row for row in rows if row[2]]
    others = ", ".join(f"{column} ({type})" for column, type, notes in rows if not notes)
    if not described:
        return f"Columns: {others}."
    return _table(("Column", "Type", "Meaning"), described) + (f"\n\nOther columns: {others}." if others else "")


def _column_type(field: Any) -> str:
    from django.db import connections

    from django_pgbus.conf import database

    parts = [field.db_type(connections[database()]).replace("timestamp with time zone", "timestamptz")]
    if field.primary_key:
        parts.append("primary key")
    if field.null:
        parts.append("nullable")
    if default := _column_default(field):
        parts.append(f"default {default}")
    return ", ".join(parts)


def _column_default(field: Any) -> str:
    from django.db.models import NOT_PROVIDED, Value

    default = getattr(field, "db_default", NOT_PROVIDED)
    if default is NOT_PROVIDED:
        return ""
    if isinstance(default, Value):
        default = default.value
    return f"`{getattr(default, 'template', None) or repr(default)}`"


def _column_notes(field: Any, meanings: dict[str, str]) -> str:
    values = [f"`{value}`" + ("" if str(label) == value else f" ({label})") for value, label in field.choices or ()]
    return (meanings.get(field.column, "") + (f" One of {', '.join(values)}." if values else "")).strip()


# --- metrics ------------------------------------------------------------------------------------------


def metrics() -> str:
    """Return the tables of metrics, section by section, from their declarations."""
    from django_pgbus.observability.metrics import SCRAPE_METRICS, SECTIONS

    parts = [
        f"## {section.title}\n\nSection `{section.name}`.\n\n{_metric_table(section.metrics)}" for section in SECTIONS
    ]
    return "\n\n".join([*parts, f"## The scrape itself\n\n{_metric_table(SCRAPE_METRICS)}"])


def _metric_table(declared: Iterable[Any]) -> str:
    rows = [
        (
            f"`{metric.name}`",
            metric.kind.value,
            ", ".join(f"`{label}`" for label in metric.labels),
            metric.help + (" *Lower bound.*" if metric.bounded else ""),
        )
        for metric in declared
    ]
    return _table(("Metric", "Type", "Labels", "Meaning"), rows)


# --- architecture -------------------------------------------------------------------------------------


def layers() -> str:
    """Return the layers, from the contract of import-linter in `pyproject.toml`."""
    project = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))
    contract = next(c for c in project["tool"]["importlinter"]["contracts"] if c["id"] == "layers")
    rows = [(", ".join(f"`{name.strip(' ()')}`" for name in re.split("[|:]", layer)),) for layer in contract["layers"]]
    return _table(("Layer (imports only from the rows below it)",), rows)


# --- helpers ------------------------------------------------------------------------------------------


def _text(node: ast.expr | None, known: dict[str, str] | None = None) -> str:
    """Return a string from the syntax tree. An interpolated value becomes an ellipsis unless it is in `known`."""
    match node:
        case ast.Constant(value=str(text)):
            return " ".join(text.split())
        case ast.JoinedStr(values=parts):
            return " ".join("".join(_part(part, known) for part in parts).split())
        case ast.FormattedValue(value=ast.Name(id=name)) | ast.Name(id=name):
            return (known or {}).get(name, "")
        case ast.IfExp(body=body):
            return _text(body, known)
    return ""


def _part(part: ast.expr, known: dict[str, str] | None) -> str:
    return str(part.value) if isinstance(part, ast.Constant) else _text(part, known) or "…"


def _is_name(node: ast.expr, name: str) -> bool:
    return isinstance(node, ast.Name) and node.id == name


def _docstring(file: Path) -> str:
    return (ast.get_docstring(ast.parse(file.read_text(encoding="utf-8"))) or "") + "\n"


def _first_paragraph(text: str | None) -> str:
    return " ".join((text or "").strip().split("\n\n")[0].split())


def _table(head: tuple[str, ...], rows: Iterable[tuple[str, ...]]) -> str:
    lines = [head, tuple("---" for _ in head), *rows]
    return "\n".join(f"| {' | '.join(cell.replace('|', chr(92) + '|') for cell in line)} |" for line in lines)


# --- pages --------------------------------------------------------------------------------------------

SETTINGS_INTRO = """# Settings

Configure pgbus with the `PGBUS` dict in your project's settings. Every key is optional:

```python
PGBUS = {"VISIBILITY_TIMEOUT": 30, "SHUTDOWN_GRACE": 60}
```

Values may be strings, so that they can come from environment variables: `"30"`, `"0.5"`, `"10min"`, `"true"`
(or `yes`, `on`, `1`) and `"false"` (or `no`, `off`, `0`). An empty string means the default.

pgbus reads the dict on first use, and again after `override_settings`. The system check
[pgbus.E001](checks.md#pgbus-e001) reports unknown keys and invalid values."""

SIGNALS_INTRO = """# Signals

{intro}

Import the signals from `django_pgbus.signals`. The log lines go to the `django_pgbus` logger and never contain task
arguments. pgbus also sends Django's `task_enqueued`, `task_started` and `task_finished`. `task_finished` is sent before the
job's outcome is stored. Retrying a dead letter sends no `task_enqueued`, nor does a call merged into a waiting job."""

CHECKS_INTRO = """# System checks

`manage.py check` and `pgbus_doctor` run these checks. `pgbus.E013` and `pgbus.W010` query the database, so they need
`manage.py check --database default`. In the messages below, “…” marks a value from your project. To silence a check, add its
id to Django's `SILENCED_SYSTEM_CHECKS`."""

MCP_INTRO = """# MCP tools

[The guide](../guides/mcp.md) explains how to connect to the MCP server and which data it exposes. Every tool is read-only
and safe to repeat. Timestamps are in UTC, and fields that end in `_seconds` are in seconds. A tool returns an error message
if an argument is invalid, an id is unknown or the database is unavailable.

Types with capitalised names are described in the tool's `outputSchema`, which clients receive from `tools/list`. The most
common is Count, whose `number` is only a lower bound if its `more` is true."""

TABLES_INTRO = """# Tables

All tables are in the database that `PGBUS["DATABASE"]` names. You can read them freely. Change them only through the pgbus
API, the admin or `django_pgbus.tasks.lifecycle`, which keep related columns consistent. Job ids come from the sequence
`pgbus_task_id`, and queue positions from `pgbus_position`. Columns are NOT NULL unless they are marked nullable.

As an exception, you can delete stream entries, and most archived jobs with their logs and progress.
[Erasing data](events.md#erasing-data) lists the supported deletions.

Each stream also has a table `pgbus_stream_<id>`, partitioned by position, with the columns `position`, `appended_at` and
`payload`. [The streams reference](streams.md) explains how other programs can write to it."""

COMMANDS_INTRO = """# Commands

Options that all Django commands share are not listed. `--verbosity` sets the worker's log level on the terminal: 0 shows
warnings and errors, 1 adds what happens to jobs and processes, and 2 adds the tasks and each job that succeeds. If your
project configures the `django_pgbus` logger, its handlers and level apply instead."""

METRICS_INTRO = """# Metrics

`/pgbus/api/metrics` and the AppSignal integration report these metrics. [The guide](../guides/monitoring.md) explains how to
collect them. The values cover the whole database, so scrape only one process. Zero values are reported too.

A metric marked *lower bound* stops counting at a limit, so that a large backlog does not slow the scrape. The limits are
10,000 jobs per queue and state (1,000 with a hundred queues), a million parked jobs or slots, and 100,000 uniqueness keys.
`pgbus_scrape_lower_bounds` counts the samples that have reached their limit.

Separate series are reported for at most 500 queues, 50 streams with 20 consumer groups each (in name order), and the 500
busiest tasks. `pgbus_series_left_out` counts the rest. Metrics never contain task arguments, keys or topics."""


def _signals_page() -> str:
    intro = _docstring(PACKAGE / "signals.py").strip().split("\n\n", 1)[1]
    return f"{SIGNALS_INTRO.format(intro=intro)}\n\n{signals()}"


PATCHES_INTRO = """# Patches

Python, psycopg, Django and Celery have no hooks for some things that a worker must know, such as which job started a thread.
pgbus replaces these attributes instead. Importing pgbus replaces nothing in a module or class.

Another library, such as a monitoring agent, may wrap the same attributes before or after pgbus does. If it has already
wrapped one in a subclass, such as `threading.Timer.start`, pgbus patches that wrapper too. If it has put a proxy or a
subclass in a class's place, as Datadog does with `psycopg.Cursor`, pgbus patches the original class.

pgbus imports neither Loguru nor structlog. If one is installed but not yet imported, the worker adds a finder to
`sys.meta_path` that patches it on import. If its version lacks the attribute, the worker logs a warning and runs
without that patch.

A child of the process pool runs one job at a time, and installs only the patches that say so.

While rate-limited jobs are about to start, a worker process also lowers `sys.setswitchinterval()` to 0.5 ms, and then
restores it. Otherwise, threads that compute would delay those jobs past their tokens. The interval applies to all
threads of the process.

## Disabling patches

If a patch collides with another library, disable its group in your settings. `pgbus_doctor` lists the disabled groups.

```python
PGBUS = {"DISABLED_PATCHES": ["threads", "logging"]}
```

A process reads the setting when it installs the patches, so `override_settings` cannot remove them.

This is what you give up:

- `threads`: A job's own threads, `ThreadPool` calls and callbacks no longer work for it. In them, `current_job()` returns
  None, `is_cancelled()` returns False, `report_progress()` does nothing, a workflow step raises `WorkflowError`, and log
  lines are not kept with the job. The worker does not close their connections, and their statements and programs go on when
  it stops the job. A workflow's replay takes any thread that has started during the run for the job's own. If the code
  skips a stored step, the replay can then wait for it and fail the attempt.
  Calls in a `ThreadPoolExecutor` are not affected.
- `processes`: When the worker stops a job, it finds only the children of the job's threads and their descendants, and only
  on Linux. Orphans and the programs of a coroutine go on, and can overlap a retry or the next holder of a key. The worker
  may also end the processes that the job has started for a shared pool, which breaks that pool. A job whose program fails
  because of a shutdown may use an attempt.
- `logging`: A timeout or forced cancellation can arrive inside a log call. A handler may then swallow it, or leave a lock
  taken that other jobs need. This includes Loguru and structlog.

In the process pool, all threads of a child still work for its job. You cannot disable `threads` while Python lets threads
inherit a context, which is the default of free-threaded builds.

With all three disabled, every row of the contract of jobs (`tests/guarantees/table.py` in the repository) still holds.

A patch without a group cannot be disabled, because a feature would go wrong in silence. For example, without that of
`ThreadPoolExecutor.submit`, concurrent async jobs would share each other's tenant and database session."""

HOOKS_INTRO = """## Hooks into internals

These hooks rely on behaviour that Celery, Django, `logging` or psycopg does not document. The `celery` extra therefore
limits Celery's version. psycopg has no upper limit.

pgbus also reads frames and bytecode elsewhere, for example in system checks and to see what a workflow awaits, and adds
filters to Celery's loggers. In the repository, `foreign_hooks.txt` and `foreign_names.txt` in `tests/architecture` list
those uses and the private names that pgbus reads."""


def patches() -> str:
    """Return the tables of `patches.py`."""
    from django_pgbus.patches import HOOKS, ON_OBJECTS, PATCHES, When

    parts = []
    for when in When:
        rows = [
            (
                f"`{patch.owner.replace(':', '.')}`",
                ", ".join(f"`{name}`" for name in patch.names.split()),
                f"`{patch.group}`" if patch.group else "",
                f"{patch.reason} Also in a child." if patch.also_in_pool_child else patch.reason,
            )
            for patch in PATCHES
            if patch.when is when
        ]
        parts += [f"## {when.value}", _table(("Owner", "Attributes", "Group", "Reason"), rows)]
    objects = [(f"`{name}`", reason) for name, _, reason in ON_OBJECTS]
    parts += ["## On single objects", _table(("Attribute", "Reason"), objects)]
    hooks = [
        (", ".join(f"`{name}`" for name in hook.modules.split()), hook.action, hook.if_library_changes)
        for hook in HOOKS
    ]
    parts += [HOOKS_INTRO, _table(("Module", "What it does", "If the library has changed"), hooks)]
    return "\n\n".join(parts)


PAGES: dict[str, tuple[str, Callable[[], str]]] = {
    "reference/settings.md": ("django_pgbus/conf.py", lambda: f"{SETTINGS_INTRO}\n\n{settings()}"),
    "reference/signals.md": ("django_pgbus/signals.py and log/", _signals_page),
    "reference/commands.md": ("django_pgbus/management/commands", lambda: f"{COMMANDS_INTRO}\n\n{commands()}"),
    "reference/api/index.md": ("docs/api_contents.py", api_reference.index),
    **{
        f"reference/api/{slug}.md": ("the docstrings and docs/api_contents.py", partial(api_reference.page, slug))
        for slug in api_reference.PAGES
    },
    "reference/metrics.md": ("django_pgbus/observability", lambda: f"{METRICS_INTRO}\n\n{metrics()}"),
    "reference/checks.md": ("django_pgbus/checks.py", lambda: f"{CHECKS_INTRO}\n\n{checks()}"),
    "reference/mcp.md": ("django_pgbus/observability/mcp/tools", lambda: f"{MCP_INTRO}\n\n{mcp()}"),
    "reference/tables.md": ("the models", lambda: f"{TABLES_INTRO}\n\n{tables()}\n\n{triggers()}"),
    "reference/patches.md": ("django_pgbus/patches.py", lambda: f"{PATCHES_INTRO}\n\n{patches()}"),
    "architecture/_layers.md": ("pyproject.toml", layers),
    "../django_pgbus/README.md": ("the packages' docstrings and docs/package_map.py", package_map.page),
}


def page(name: str) -> str:
    """Return the current content for a generated page."""
    source, make = PAGES[name]
    return f"<!-- Written by docs/generate.py from {source}; change it there. -->\n\n{make().strip()}\n"


def _set_up() -> None:
    """Set up Django with pgbus and the admin. No database is needed."""
    import django
    from django.conf import settings

    settings.configure(
        INSTALLED_APPS=["django.contrib.admin", "django.contrib.auth", "django.contrib.contenttypes", "django_pgbus"],
        DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", "NAME": "none"}},
        TASKS={"default": {"BACKEND": "django_pgbus.PgbusBackend"}},
    )
    django.setup()


def main(arguments: list[str]) -> int:
    """Write or check all pages; return the exit code."""
    stale = []
    for name in PAGES:
        wanted, file = page(name), DOCS / name
        if not file.exists() or file.read_text(encoding="utf-8") != wanted:
            stale.append(name)
            if "--check" not in arguments:
                file.write_text(wanted, encoding="utf-8")
    for name in stale:
        print(f"{'stale' if '--check' in arguments else 'written'}: docs/{name}")
    return 1 if stale and "--check" in arguments else 0


if __name__ == "__main__":
    sys.path.insert(0, str(ROOT))
    _set_up()
    sys.exit(main(sys.argv[1:]))
