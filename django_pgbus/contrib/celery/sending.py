"""Store a Celery task message as a job."""

from __future__ import annotations

import asyncio
import re
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext
from contextvars import ContextVar, copy_context
from dataclasses import replace
from datetime import timedelta
from functools import cache
from typing import Any, Final

from celery import current_app, current_task, signals
from celery.app.task import Context
from celery.app.utils import find_app
from celery.backends.base import DisabledBackend
from celery.utils.saferepr import saferepr
from django.db import connections, transaction

from django_pgbus.batches import finish
from django_pgbus.conf import database, get_settings
from django_pgbus.contrib.celery import FEATURE, payloads, sql, waiting
from django_pgbus.contrib.celery.lookup import rate_of
from django_pgbus.exceptions import InvalidPayload
from django_pgbus.jobs import create
from django_pgbus.jobs.constraints import Constraints
from django_pgbus.jobs.document import Document, options_in
from django_pgbus.jobs.outcomes import AdmissionResult, Enqueued, NewJob
from django_pgbus.postgres.keys import key_problem, shown, stored
from django_pgbus.queues.message import current_job
from django_pgbus.queues.requirements import UNBOUND_RULES
from django_pgbus.tasks import middleware, rules, tracing
from django_pgbus.tasks.compat import InvalidTask
from django_pgbus.tasks.payload import decode
from django_pgbus.tasks.policy import checked_queue
from django_pgbus.tasks.task import PgbusTask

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
    if task is None:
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
    task, queue = headers["task"], queue_name(queue)
    eta, expires = payloads.time_in(headers, "eta"), payloads.time_in(headers, "expires")
    options: dict[str, Any] = {"sensitive": ["*"]} if _hides_arguments(headers) else {}
    if (native := _native_task(task)) and native.sensitive:
        headers.update(payloads.HIDDEN_REPRS)
    if expires:  # The job's `expires` counts from `due_at`, so a retry keeps the deadline.
        options |= {"due_at": expires.timestamp(), "expires": 1e-6}
    if native and rules.keeps_order(native) and (eta or priority) and not headers.get("retries"):
        raise InvalidTask(f"{task} is ordered, so it must be sent without countdown, eta and priority.")
    context = middleware.capture() if get_settings().MIDDLEWARE else ""
    about = tracing.Sending(operation="send", destination=queue, task=task)
    with tracing.sending(about):
        payload = Document(options=options, context=context, trace=about.headers).around(payloads.encode(message))
        due = eta and create.stored_due(eta)
        job = NewJob(
            task=task, payload=payload, queue=queue, priority=priority, due=due, constraints=_constraints(task)
        )
        if native and native.rules and UNBOUND_RULES in job.constraints.requires:
            job.constraints = _native_constraints(native, job, headers)
        if (take := intercept.get()) is None or not take(job, headers):
            blocking(_store_or_refuse, job, str(headers["id"]))
            waiting.remember(str(headers["id"]))
        about.id = str(job.id or "")


def _native_task(name: str) -> Any:
    """Return the converted task at this path, if this process has imported it."""
    module, _, attribute = name.rpartition(".")
    found = getattr(sys.modules.get(module), attribute, None)
    return found if issubclass(type(found), PgbusTask) else None  # isinstance() would evaluate Celery's proxy.


def _native_constraints(native: Any, job: NewJob, headers: dict[str, Any]) -> Constraints:
    """Return a converted task's rules. In a canvas they only make the job wait, as in a native chain."""
    kept = payloads.envelope(job.payload)
    if "body" in kept:  # Only a worker may decode the arguments.
        return job.constraints
    parent = current_task.request if current_task else Context()
    follows = (
        parent.chain
        or parent.chord
        or parent.callbacks
        or parent.errbacks
        or parent.get("task") == "celery.chord_unlock"
    )
    in_canvas = follows or any(kept["embed"].values()) or headers.get("group") or headers.get("replaced_task_nesting")
    bind = create.link_constraints if in_canvas else rules.bind
    return replace(bind(native, *decode(job.payload)), requires=REQUIRED.requires)


def _store_or_refuse(job: NewJob, task_id: str) -> None:
    """Store a job. If a converted task's rule refuses it, raise the rule's error or mark the dropped id as revoked."""
    if not isinstance(outcome := store(job, task_id), Enqueued) and job.result is None:  # or it went with its batch
        if outcome.raises:
            raise outcome.error(job.task)
        outcome.report(job.task)
        if not isinstance(backend := current_app.backend, DisabledBackend) and backend.get_state(task_id) == "PENDING":
            backend.mark_as_revoked(task_id, str(outcome.error(job.task)))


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
