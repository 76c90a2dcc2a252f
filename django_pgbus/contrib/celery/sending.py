"""Store a Celery task message as a job."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext
from contextvars import ContextVar, copy_context
from dataclasses import replace
from datetime import datetime, timedelta
from functools import cache
from typing import Any, Final

from celery import current_app, signals
from celery.app.utils import find_app
from celery.utils.saferepr import saferepr
from celery.utils.time import maybe_make_aware
from django.db import connections, transaction

from django_pgbus.batches import finish
from django_pgbus.conf import database, get_settings
from django_pgbus.contrib.celery import FEATURE, payloads, sql, waiting
from django_pgbus.contrib.celery.lookup import rate_of
from django_pgbus.exceptions import InvalidPayload
from django_pgbus.jobs import create
from django_pgbus.jobs.constraints import Constraints
from django_pgbus.jobs.document import Document, options_in
from django_pgbus.jobs.outcomes import AdmissionResult, NewJob
from django_pgbus.postgres.keys import key_problem, shown, stored
from django_pgbus.queues.message import current_job
from django_pgbus.queues.requirements import UNBOUND_RULES
from django_pgbus.tasks import middleware, tracing
from django_pgbus.tasks.policy import checked_queue

REQUIRED: Final = Constraints(requires=frozenset({FEATURE}))
SENT: Final = create.ENQUEUE._replace(signal="never")  # Celery sends its own signals.
MAX_NAME_CHARACTERS: Final = 255  # of a task name or id, as in Celery's result backends
_default_reprs: Final[ContextVar[tuple[str, str] | None]] = ContextVar("pgbus_celery_reprs", default=None)
_find_app: Final = cache(find_app)
# A function that is offered each job and its Celery headers before the job is stored. It returns True to take the job.
intercept: Final[ContextVar[Callable[[NewJob, dict[str, Any]], bool] | None]] = ContextVar("pgbus_celery", default=None)


def queue_name(name: str) -> str:
    """Return the pgbus queue of a Celery queue. Reserved characters are escaped as in a URL: "a:b" becomes "a%3Ab"."""
    return checked_queue(re.sub(r"[*,;:!%]|^[@ ]| $", lambda found: f"%{ord(found[0]):02X}", name))


def _constraints(name: str) -> Constraints:
    """Return a job's rate limit. If this process has not imported the task, the worker binds the task's rules."""
    app = (path := get_settings().CELERY_APP) and _find_app(path)
    task = app.tasks.get(name) if app and app.finalized else None
    if task is None or task.__module__.startswith("django_pgbus."):  # Or it is a worker's wrapper of a native task.
        return Constraints(requires=REQUIRED.requires | {UNBOUND_RULES})
    rate = rate_of(task)
    return replace(REQUIRED, rules=(rate.bind(stored(name), shown(name)),)) if rate else REQUIRED


def send(queue: str, message: dict[str, Any], priority: int) -> None:
    """Store a message for a Celery queue as a job, in the caller's transaction."""
    headers = message["headers"]
    if not {"task", "id"} <= headers.keys():
        raise InvalidPayload("The pgbus broker carries only Celery tasks with task_protocol = 2, got another message.")
    for name in ("task", "id"):
        if key_problem(text := str(headers[name])) or len(text) > MAX_NAME_CHARACTERS:
            raise InvalidPayload(
                f"A Celery message's {name!r} must have 1 to {MAX_NAME_CHARACTERS} storable characters, got {text[:50]!r}."
            )
    task, queue, eta, expires = headers["task"], queue_name(queue), _time(headers, "eta"), _time(headers, "expires")
    options: dict[str, Any] = {"sensitive": ["*"]} if _hides_arguments(headers) else {}
    if expires:  # The job's `expires` counts from `due_at`, so a retry keeps the deadline.
        options |= {"due_at": expires.timestamp(), "expires": 1e-6}
    context = middleware.capture() if get_settings().MIDDLEWARE else ""
    about = tracing.Sending(operation="send", destination=queue, task=task)
    with tracing.sending(about):
        payload = Document(options=options, context=context, trace=about.headers).around(payloads.encode(message))
        due = eta and create.stored_due(eta)
        job = NewJob(
            task=task, payload=payload, queue=queue, priority=priority, due=due, constraints=_constraints(task)
        )
        if (take := intercept.get()) is None or not take(job, headers):
            blocking(store, job, str(headers["id"]))
            waiting.remember(str(headers["id"]))
        about.id = str(job.id or "")


def _time(headers: dict[str, Any], name: str) -> datetime | None:
    return maybe_make_aware(datetime.fromisoformat(headers[name])) if headers.get(name) else None


def store(job: NewJob, task_id: str, source: create.Source = SENT) -> AdmissionResult:
    """Create a job under its Celery id, and set `job.id`."""
    keep = timedelta(seconds=get_settings().ARCHIVE_RETENTION, hours=1)
    [(job.id,)] = sql.REGISTER.tuples(task_id=task_id, keep=keep)
    with transaction.atomic(using=database()) if job.batch else nullcontext():
        if job.batch and not finish.reopen(job.batch):  # The member that sends it has lost its lease.
            job.batch = None
        return create.create([job], source)[0]


def blocking(function: Callable[..., Any], *args: Any) -> Any:
    """Call a function that runs SQL. Django forbids that in a coroutine, so there it gets its own thread and connection."""
    if asyncio._get_running_loop() is None:
        return function(*args)
    with ThreadPoolExecutor(1) as thread:
        called = thread.submit(copy_context().run, function, *args)
        thread.submit(connections.close_all)
    return called.result()


def close_broken_connections(**kwargs: Any) -> None:
    """Close this thread's connections that no longer work, so that the next statement reconnects."""
    for connection in connections.all(initialized_only=True):
        if connection.connection is not None and not connection.in_atomic_block and not connection.is_usable():
            connection.close()


@signals.before_task_publish.connect  # type: ignore[untyped-decorator]
def _note_default_reprs(body: Any, **kwargs: Any) -> None:
    """Repeat Celery's reprs while the arguments are still objects. Nothing else tells whether the caller has set them."""
    if isinstance(body, tuple):
        amqp, levels = current_app.amqp, current_app.conf.get("task_repr_maxlevels", 3)
        _default_reprs.set(
            (saferepr(body[0], amqp.argsrepr_maxsize, levels), saferepr(body[1], amqp.kwargsrepr_maxsize, levels))
        )


def _hides_arguments(headers: dict[str, Any]) -> bool:
    """Return whether the caller has set `argsrepr` or `kwargsrepr`. Celery drops them on a retry, so restore them."""
    if headers.get("retries") and (running := current_job.get()) and options_in(running.payload).sensitive:
        earlier = payloads.envelope(running.payload).get("headers", {})
        headers.update(argsrepr=earlier.get("argsrepr"), kwargsrepr=earlier.get("kwargsrepr"))
        return True
    return (headers.get("argsrepr"), headers.get("kwargsrepr")) not in (_default_reprs.get(), (None, None))
