"""`pgbus enqueue`: enqueue one job."""

from __future__ import annotations

import json
from argparse import ArgumentParser
from typing import Any, Final

from django.core.management.base import CommandError

from django_pgbus.exceptions import ConcurrencyLimitExceeded, JobNotUnique, PgbusError
from django_pgbus.jobs import stats
from django_pgbus.management.cli import console
from django_pgbus.management.cli import options as shared
from django_pgbus.management.cli.base import Document, Options, Subcommand, UsageError
from django_pgbus.management.cli.console import Terminal
from django_pgbus.tasks.backend import PgbusBackend
from django_pgbus.tasks.compat import AnyTask, AnyTaskResult, InvalidTask, task_enqueued
from django_pgbus.tasks.lookup import find_task
from django_pgbus.tasks.results import parsed_id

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
    args = _parsed(options["task_args"], "--args", list, "array, such as [42]")
    kwargs = _parsed(options["task_kwargs"], "--kwargs", dict, 'object, such as {"order_id": 42}')
    priority = options["priority"]
    changes: dict[str, Any] = {
        "queue_name": shared.string(options, "queue") or None,
        "priority": None if priority is None else shared.integer(priority, "--priority", -MAX_PRIORITY, MAX_PRIORITY),
        "run_after": shared.future(options, "run_after"),
    }
    task = _task(options["path"])
    created: list[str] = []

    def remember(task_result: AnyTaskResult, **kwargs: Any) -> None:
        created.append(task_result.id)

    # A duplicate or a debounced call returns the result of an existing job. Only the signal tells them from a new job.
    task_enqueued.connect(remember)
    try:
        result = task.using(**changes).enqueue(*args, **kwargs)
    except (JobNotUnique, ConcurrencyLimitExceeded) as error:
        raise CommandError(str(error)) from error
    except (PgbusError, InvalidTask) as error:
        raise UsageError(str(error)) from error
    finally:
        task_enqueued.disconnect(remember)
    id = parsed_id(result.id)
    job = None if id is None else stats.job(id)
    if job is None:
        raise CommandError(
            "The job was dropped, because its uniqueness key is held or its concurrency limit is reached."
        )
    document = {"id": job.id, "task": job.task, "queue": job.queue, "state": job.state, "due_at": job.due_at}
    terminal.result({**document, "created": result.id in created}, _render)


def _task(path: str) -> AnyTask:
    try:
        task = find_task(path)
    except ImportError as error:
        raise UsageError(str(error)) from error
    except Exception as error:  # Importing runs the project's code, which may raise anything.
        raise CommandError(f"Importing {path} raised {type(error).__name__}: {error}") from error
    if not isinstance(task.get_backend(), PgbusBackend):
        raise UsageError(f"Expected a task of a PgbusBackend, but {path} uses the backend {task.backend!r}.")
    return task


def _parsed(given: Any, option: str, kind: type, expected: str) -> Any:
    """Parse a JSON option. The error does not quote the value, which may be sensitive."""
    if given is None:
        return kind()
    try:
        value = json.loads(given) if isinstance(given, str) else given
    except (ValueError, RecursionError) as error:
        raise UsageError(f"{option} must be a JSON {expected}, got invalid JSON: {error}.") from None
    if not isinstance(value, kind):
        raise UsageError(f"{option} must be a JSON {expected}, got {type(value).__name__}.")
    return value


def _render(terminal: Terminal, job: Document) -> None:
    if not job["created"]:
        terminal.line(f"No new job was created: job {job['id']} has the same uniqueness or debounce key.")
        return
    due = f", due {console.timestamp(job['due_at'])}" if job["due_at"] else ""
    terminal.line(f"Enqueued job {job['id']} in queue {job['queue']} ({job['state']}{due}).")


ENQUEUE: Final = Subcommand(name="enqueue", help="Enqueue one job.", declare=_declare, run=_run)
