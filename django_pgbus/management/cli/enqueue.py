"""`pgbus enqueue` and `send`: enqueue one job, or send one message to a workflow."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Final

from django_pgbus.actions import enqueue, workflows
from django_pgbus.management.cli import options as shared
from django_pgbus.management.cli.base import Options, Subcommand, UsageError, run_action
from django_pgbus.management.cli.console import Terminal

MAX_PRIORITY: Final = 100


def _declare(parser: ArgumentParser) -> None:
    add = parser.add_argument
    add("path", metavar="TASK", help="The dotted path of the task.")
    # Django reserves the destination `args`.
    add("--args", dest="task_args", metavar="JSON", help="The positional arguments, as a JSON array.")
    add("--kwargs", dest="task_kwargs", metavar="JSON", help="The keyword arguments, as a JSON object.")
    add("--queue", help="Use this queue instead of the task's.")
    add("--priority", metavar="N", help="Use this priority, from -100 to 100, instead of the task's.")
    add("--run-after", metavar="TIME", help="Delay the job by `30s`, `10m`, `2h` or `1d`, or until an ISO 8601 time.")


def _run(terminal: Terminal, options: Options) -> None:
    priority = options["priority"]
    overrides = {
        "queue_name": shared.string(options, "queue").strip() or None,
        "priority": None if priority is None else shared.integer(priority, "--priority", -MAX_PRIORITY, MAX_PRIORITY),
    }
    call = {"task": options["path"], "args": _json(options, "task_args"), "kwargs": _json(options, "task_kwargs")}
    given = {**call, "run_after": shared.string(options, "run_after"), "options": overrides, "allowed": None}
    run_action(terminal, enqueue.ENQUEUE, given)


def _json(options: Options, name: str) -> object:
    # An unset shell variable must not pass for a value that was left out.
    if isinstance(options[name], str) and not options[name].strip():
        raise UsageError("Expected JSON, got an empty string.")
    return options[name]


def _declare_send(parser: ArgumentParser) -> None:
    parser.add_argument("key", metavar="KEY", help="The key that the workflow passes to `receive()`.")
    parser.add_argument("value", metavar="JSON", nargs="?", help="The value of the message. Defaults to null.")
    parser.add_argument("--id", help="Send nothing if a message with this key and id was sent before.")


def _send(terminal: Terminal, options: Options) -> None:
    run_action(terminal, workflows.SEND, {"key": options["key"], "value": _json(options, "value"), "id": options["id"]})


ENQUEUE: Final = Subcommand(name="enqueue", help="Enqueue one job.", declare=_declare, run=_run)
SEND: Final = Subcommand(name="send", help="Send a message to a workflow.", declare=_declare_send, run=_send)
