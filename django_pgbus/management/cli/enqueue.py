"""`pgbus enqueue` and `send`: enqueue one job, or send one message to a workflow."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Final

from django_pgbus.management.cli.base import Options, Subcommand, UsageError, run_action
from django_pgbus.management.cli.console import Terminal
from django_pgbus.management.cli.options import parse_integer, read_text
from django_pgbus.operations.actions import enqueue, workflows

MAX_PRIORITY: Final = 100


def _add_arguments(parser: ArgumentParser) -> None:
    add = parser.add_argument
    add("path", metavar="TASK", help="The dotted path of the task.")
    # Django reserves the destination `args`.
    add("--args", dest="task_args", metavar="JSON", help="The positional arguments, as a JSON array.")
    add("--kwargs", dest="task_kwargs", metavar="JSON", help="The keyword arguments, as a JSON object.")
    add("--queue", help="Use this queue instead of the task's.")
    add("--priority", metavar="N", help="Use this priority, from -100 to 100, instead of the task's.")
    add("--run-after", metavar="TIME", help="Delay the job by `30s`, `10m`, `2h` or `1d`, or until an ISO 8601 time.")


def _run(terminal: Terminal, options: Options) -> None:
    queue_name = read_text(options, "queue").strip() or None
    priority = None
    if options["priority"] is not None:
        priority = parse_integer(options["priority"], "--priority", -MAX_PRIORITY, MAX_PRIORITY)
    query = {
        "task": options["path"],
        "args": _read_json_text(options, "task_args"),
        "kwargs": _read_json_text(options, "task_kwargs"),
        "run_after": read_text(options, "run_after"),
        "options": {"queue_name": queue_name, "priority": priority},  # None keeps the task's own.
        "allowed": None,  # Any task may be enqueued, whereas the admin allows only ENQUEUEABLE_TASKS.
    }
    run_action(terminal, enqueue.ENQUEUE, query)


def _read_json_text(options: Options, name: str) -> object:
    """Return an option that holds JSON, as it was given. The action's form parses it."""
    # An unset shell variable must not pass for a value that was left out.
    if isinstance(options[name], str) and not options[name].strip():
        raise UsageError("Expected JSON, got an empty string.")
    return options[name]


def _add_send_arguments(parser: ArgumentParser) -> None:
    parser.add_argument("key", metavar="KEY", help="The key that the workflow passes to `receive()`.")
    parser.add_argument("value", metavar="JSON", nargs="?", help="The value of the message. Defaults to null.")
    parser.add_argument("--id", help="Send nothing if a message with this key and id was sent before.")


def _send(terminal: Terminal, options: Options) -> None:
    query = {"key": options["key"], "value": _read_json_text(options, "value"), "id": options["id"]}
    run_action(terminal, workflows.SEND, query)


ENQUEUE: Final = Subcommand(name="enqueue", help="Enqueue one job.", add_arguments=_add_arguments, run=_run)
SEND: Final = Subcommand(
    name="send", help="Send a message to a workflow.", add_arguments=_add_send_arguments, run=_send
)
