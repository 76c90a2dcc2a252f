"""Record the effects, signals and log records of all processes of one side, in one file."""

from __future__ import annotations

import json
import logging
import os
import re
import traceback
from pathlib import Path

from celery import current_task, signals
from celery.worker.request import Request

GIVEN = json.loads(os.environ["PGBUS_TEST_SIDE"])
FOLDER = Path(GIVEN["folder"])
FILE = FOLDER / f"{GIVEN['side']}.journal"
ROLE = os.environ.get("PGBUS_TEST_ROLE", "sender")  # or the "first" or "second" worker
TASK_SIGNALS = [name for name in signals.__all__ if name.startswith("task_") and name != "task_sent"]
WORKER_SIGNALS = [name for name in signals.__all__ if name.startswith(("worker_", "celeryd_", "after_setup_"))]
# These loggers narrate how a worker works, which differs. Only their warnings and errors are compared.
WORKER_LOGGERS = ("django_pgbus", "celery.worker", "celery.apps", "celery.pool", "kombu", "multiprocessing")
ID = re.compile(r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}")
JOB = re.compile(r"#\d+")  # a job's id in a log line of pgbus


class Current:
    program = None  # the one that the sender is running


def write(line, *, id=None, **more):
    """Append an entry. `line` is what the sides compare, and the rest tells which program it belongs to."""
    running = current_task.request.id if current_task else None
    entry = {"line": line, "id": id or running, "program": Current.program, "role": ROLE, **more}
    with FILE.open("ab", buffering=0) as file:
        file.write(json.dumps(entry, default=str).encode() + b"\n")


def read():
    return [json.loads(line) for line in FILE.read_text().split("\n")[:-1]]


def effect(*values, id=None):
    write(" ".join(map(str, ["effect", *values])), id=id)


class ProjectHandler(logging.Handler):
    """The project's handler on the root logger."""

    def emit(self, record):
        if record.name == "project.audit":
            effect("the root handler got", record.levelname)


def on_publish(sender, headers, routing_key, **kwargs):
    related = [headers["parent_id"], headers["root_id"], current_task.request.id if current_task else None]
    write(f"sent {sender} to {routing_key}", id=headers["id"], task=sender, related=related)


def on_task_signal(signal, sender=None, **kwargs):
    request = kwargs.get("request")
    name = kwargs.get("name") or getattr(request, "task_name", None) or getattr(sender, "name", None)
    id = kwargs.get("task_id") or kwargs.get("id") or getattr(request, "id", None)
    details = [f"{key}={kwargs[key]}" for key in ("state", "terminated", "expired") if key in kwargs]
    details += [type(kwargs[key]).__name__ for key in ("exception", "reason") if key in kwargs]
    details += ["KeyError"] if isinstance(kwargs.get("exc"), KeyError) else []
    if signal is signals.task_postrun and kwargs["state"] is None:
        return  # Celery sends it for an interrupted task only if the child gets to it before it is killed.
    write(" ".join(["signal", signal.name, str(name), *details]), id=id)


def on_worker_signal(signal, sender=None, **kwargs):
    write(f"signal {signal.name}({', '.join(sorted(kwargs))})", program="worker_signals")
    if signal is signals.worker_ready:
        for name in ("app", "hostname", "pool"):
            if hasattr(sender, name):
                write(f"effect the sender has {name}", program="worker_signals")


def record_logs():
    """Record what passes each logger, as Sentry does, because the two workers need not use the same handlers."""
    call_handlers = logging.Logger.callHandlers

    def write_and_call_handlers(logger, record):
        is_workers_own = record.name.startswith(WORKER_LOGGERS)
        if record.levelno >= logging.WARNING or not is_workers_own:
            text = record.getMessage()
            related = [*ID.findall(text), *JOB.findall(text)]
            if record.name == "celery.worker.request":  # "Task handler raised error" names no task.
                callers = (frame.f_locals.get("self") for frame, _ in traceback.walk_stack(None))
                related += [caller.id for caller in callers if isinstance(caller, Request)]
            write(
                f"log {record.levelname} {'worker' if is_workers_own else record.name}",
                related=related,
                text=text[:300],
            )
        call_handlers(logger, record)

    logging.Logger.callHandlers = write_and_call_handlers


def connect():
    signals.before_task_publish.connect(on_publish)
    for name in TASK_SIGNALS:
        getattr(signals, name).connect(on_task_signal)
    for name in WORKER_SIGNALS:
        getattr(signals, name).connect(on_worker_signal)
    record_logs()
