"""
Decide what a message asks for, and whether its inbox allows that.

Anyone who can write to the broker chooses the bytes. The stored payload is therefore never copied from the message. It is
encoded again from the arguments alone, so that a message cannot bring chain links or other members that name code.
"""

from __future__ import annotations

from collections.abc import Hashable
from datetime import UTC, datetime
from typing import Any, Final, NamedTuple

from django.db import DatabaseError

from django_pgbus.brokers import envelope
from django_pgbus.brokers.config import InboxConfig
from django_pgbus.brokers.transports.base import Incoming
from django_pgbus.compat import AnyTask, InvalidTask
from django_pgbus.conf import get_settings
from django_pgbus.events import publishing, topics
from django_pgbus.exceptions import MessageRefused, PgbusError
from django_pgbus.storage.formats.document import Document
from django_pgbus.storage.formats.payload import Payload, encode_value
from django_pgbus.storage.postgres.retrying import sqlstate
from django_pgbus.storage.postgres.values import storable
from django_pgbus.tasks import middleware, rules
from django_pgbus.tasks.backend import PgbusBackend
from django_pgbus.tasks.calls import prepare_call
from django_pgbus.tasks.credentials import may_hold_credentials
from django_pgbus.tasks.lookup import find_task, require_importable
from django_pgbus.tasks.policy import sensitive_of
from django_pgbus.utils.reprs import short_repr, shorten

MAX_REASON_LENGTH: Final = 1000


class JobToEnqueue(NamedTuple):
    """A job that the inbox allows. `task` has the sender's overrides."""

    task: AnyTask
    payload: Payload
    document: Document  # the trace and the middleware context
    group: Hashable  # Jobs of one group can be inserted by one statement.
    takes_locks: bool  # Two groups that lock keys could deadlock, so they are stored in separate transactions.
    has_secrets: bool  # If the enqueue fails, the dead letter's body is then masked.


class EventToPublish(NamedTuple):
    """An event. `document` is the payload of its handlers' jobs."""

    topic: str
    document: str


class EntryToAppend(NamedTuple):
    """A stream entry. `payload` is JSON."""

    stream: str
    payload: str


class RefusedMessage(NamedTuple):
    """A message that becomes a dead letter. Its body is masked unless it is known to contain no secrets."""

    reason: str
    has_secrets: bool = True


Verdict = JobToEnqueue | EventToPublish | EntryToAppend | RefusedMessage


class Examiner:
    """Examines the messages of one batch. It looks up each task once."""

    def __init__(self, inbox: InboxConfig) -> None:
        self._inbox = inbox
        self._now = datetime.now(UTC)
        self._tasks: dict[str, AnyTask] = {}
        self._takes_locks: dict[str, bool] = {}  # by task path; a sender cannot override a task's rules
        self._middleware = middleware.installed() if get_settings().MIDDLEWARE else {}

    def examine(self, message: Incoming) -> Verdict:
        """Return what to store for a message. Its id is not examined."""
        has_secrets = True  # until the message is known to be a job without sensitive arguments or context
        try:
            parsed = envelope.parse(message.body)
            if isinstance(parsed, envelope.JobMessage):
                task = self._task(parsed.task)
                has_secrets = bool(
                    sensitive_of(task) or parsed.context or may_hold_credentials(message.body.decode(errors="replace"))
                )
                return self._job(task, parsed, message, has_secrets=has_secrets)
            if isinstance(parsed, envelope.EventMessage):
                return self._event(parsed, message)
            if parsed.stream not in self._inbox.streams:
                raise self._not_listed("stream", parsed.stream, "STREAMS")
            return EntryToAppend(parsed.stream, encode_value(parsed.payload, "payload", "The payload takes"))
        except Exception as error:
            return RefusedMessage(reason_for(error), has_secrets)

    def _task(self, path: str) -> AnyTask:
        if (task := self._tasks.get(path)) is not None:
            return task
        if path not in self._inbox.tasks:
            raise self._not_listed("task", path, "TASKS")
        try:
            task = find_task(path)
        except (Exception, SystemExit) as error:  # Importing runs the project's code, which may raise anything.
            raise MessageRefused(f"The task {path} cannot be imported ({type(error).__name__}: {error}).") from None
        if not isinstance(backend := task.get_backend(), PgbusBackend):
            raise MessageRefused(f"The task {path} must use a PgbusBackend, but uses {type(backend).__name__}.")
        require_importable(task)
        self._tasks[path] = task
        self._takes_locks[path] = any(rule.locks_at_enqueue for rule in rules.rules_of(task))
        return task

    def _job(self, task: AnyTask, job: envelope.JobMessage, message: Incoming, *, has_secrets: bool) -> JobToEnqueue:
        if overrides := job.using(self._now):
            task = task.using(**overrides)
        payload = prepare_call(task, job.args, job.kwargs)
        # Ordered jobs of all tasks form one group, so that they get their ids in the order of the messages.
        is_ordered = rules.keeps_order(task)
        # A job that has expired on arrival still takes its uniqueness key or concurrency slot. A newer job can take that
        # away from an expired job, but not if one statement inserts both. Expired jobs therefore form their own group.
        is_late = job.expires_at is not None and job.expires_at <= self._now
        group = "ordered" if is_ordered else (job.task, task.queue_name, task.priority, task.run_after, is_late)
        document = self._document(job.context, message)
        takes_locks = is_ordered or self._takes_locks[job.task]  # The ordered group may include a task that locks keys.
        return JobToEnqueue(task, payload, document, group, takes_locks, has_secrets)

    def _event(self, event: envelope.EventMessage, message: Incoming) -> EventToPublish:
        if not any(topics.matches(pattern, event.topic) for pattern in self._inbox.topics):
            raise self._not_listed("topic", event.topic, "TOPICS")
        headers = encode_value(event.headers, "headers", "The headers take")
        body = publishing.event_body(publishing.encode_payload(event.payload), headers)
        return EventToPublish(event.topic, self._document(event.context, message).around(body))

    def _document(self, context: dict[str, Any], message: Incoming) -> Document:
        """Return the message's trace, and its context for the middleware that is installed here."""
        own_context = {name: value for name, value in context.items() if name in self._middleware and value is not None}
        return Document(context=middleware.encode_context(own_context), trace=envelope.trace_headers(message.headers))

    def _not_listed(self, kind: str, name: str, key: str) -> MessageRefused:
        return MessageRefused(
            f"The {kind} {shorten(name, 500)} is not listed in PGBUS['INBOXES'][{short_repr(self._inbox.alias)}]"
            f"[{key!r}]. To accept the message, add the {kind} there and retry the dead letter."
        )


def reason_for(error: BaseException) -> str:
    """Describe why a message was refused. Only errors of pgbus are quoted, because others may repeat the message."""
    if isinstance(error, (PgbusError, InvalidTask)):
        return storable(shorten(str(error), MAX_REASON_LENGTH))
    if isinstance(error, DatabaseError):
        return f"The database refused the message ({type(error.__cause__ or error).__name__}, {sqlstate(error)})."
    return storable(f"The message could not be stored ({type(error).__name__}).")
