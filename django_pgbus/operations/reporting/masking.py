"""
Mask what is stored with a job, a schedule or a stream entry: its payload, and the text that may quote the payload.

Only the code that receives a payload knows which of its values are sensitive. If this process cannot import that code,
or the payload is malformed, the whole payload is hidden. So is the text, unless the code declares nothing sensitive.
Stored data is untrusted and may have any structure.

The values of a job's sensitive arguments are its secrets. They are also removed from other text, such as a traceback.
None stands for secrets that are unknown.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from functools import cache, cached_property
from typing import Any, Final, Literal
from uuid import UUID

from django_pgbus.conf import get_settings
from django_pgbus.events import declarations as event_declarations
from django_pgbus.events import running
from django_pgbus.events.handlers import handler_at
from django_pgbus.exceptions import InvalidPayload
from django_pgbus.operations.reporting import external, job_sql
from django_pgbus.operations.reporting.entry_access import may_view_entries
from django_pgbus.operations.reporting.formatting import as_json
from django_pgbus.runtime.execution.runnable import kind_of
from django_pgbus.storage.formats.document import options_in
from django_pgbus.storage.formats.payload import decode, decode_leniently
from django_pgbus.storage.queues.queue import WORKER_LOST_MESSAGE
from django_pgbus.streams import declarations as stream_declarations
from django_pgbus.streams.consumers import consumer_of
from django_pgbus.tasks import masking
from django_pgbus.tasks.credentials import may_hold_credentials
from django_pgbus.tasks.lookup import task_at
from django_pgbus.tasks.masking import MASK, masked, secrets_of
from django_pgbus.tasks.policy import policy_of, readable_of, sensitive_of
from django_pgbus.tasks.scrubbing import Scrubber
from django_pgbus.tasks.task import with_options
from django_pgbus.utils.reprs import escaped
from django_pgbus.utils.timezones import aware

UNREADABLE: Final = (InvalidPayload, TypeError, ValueError, RecursionError)
MAX_PREVIEW_CHARACTERS: Final = 200
MAX_PREVIEWED_BYTES: Final = 256 * 1024  # Larger payloads are not loaded for a list.
ELLIPSIS: Final = "…"
# The errors with which a worker explains that it could not run a job. They quote names from the code, and never a payload.
OWN_EXPLANATIONS: Final = (
    r"ImportError: The (task|handler( of a stream)?) [\w.]+ cannot be imported: "
    r"([\w.]+ has no|no module named) '[\w.…]+'\.",
    r"ImportError: The task [\w.]+ cannot be run: expected a task at that path, got \w+\.",
    r"ImportError: The handler [\w.]+ cannot be run: the \w+ at that path is not subscribed to any topic\.",
    r"ImportError: [\w.]+ is not a stream handler\.",
    re.escape(WORKER_LOST_MESSAGE),
)


@dataclass(frozen=True, slots=True)
class Code:
    """The code that a job runs: a task, an event handler, or the consumer of a stream entry."""

    kind: Literal["task", "handler", "entry"]
    imported: Any  # None if the import failed
    shared_keys: tuple[str, ...] = ()  # what the other readers of its event or stream declare sensitive

    @property
    def sensitive(self) -> tuple[str, ...]:
        """Return the argument names or payload keys that the code declares sensitive."""
        if self.imported is None:
            return ()
        if self.kind == "task":
            return policy_of(self.imported).sensitive
        names: tuple[str, ...] = self.imported.policy.sensitive if self.kind == "handler" else self.imported.sensitive
        return (*names, *self.shared_keys)

    @property
    def readable(self) -> tuple[str, ...]:
        """Return the names that the code wants shown although they look like those of credentials."""
        if self.imported is None:
            return ()
        if self.kind == "task":
            return readable_of(self.imported)
        names: tuple[str, ...] = self.imported.policy.readable if self.kind == "handler" else self.imported.readable
        return names

    @property
    def parameters(self) -> list[str]:
        """Return the names of the parameters that a task takes by position."""
        if self.kind != "task" or self.imported is None:
            return []
        positional_names, *_others = masking.parameters_of(self.imported.func, self.imported.takes_context)
        return positional_names

    @property
    def handler_path(self) -> str:
        """Return the dotted path of an event handler, whose jobs may be stored under its name instead, or else ""."""
        return str(self.imported.path) if self.kind == "handler" and self.importable else ""

    @property
    def importable(self) -> bool:
        """Return False if the code was renamed or removed, or is deployed only on other servers."""
        return self.imported is not None

    @property
    def declares_no_secrets(self) -> bool:
        """Return whether only a payload's keys can make a value sensitive. Missing code may declare anything."""
        return self.imported is not None and not self.sensitive

    @property
    def is_payload_forbidden(self) -> bool:
        """Return whether the payload is that of a stream entry, which the reader may not view."""
        return self.kind == "entry" and not may_view_entries()

    @property
    def max_attempts(self) -> int | None:
        """Return the attempt limit that the code declares, or None if it cannot be imported."""
        if self.imported is None:
            return None
        if self.kind == "task":
            return policy_of(self.imported).max_attempts
        declared: int = self.imported.policy.max_attempts if self.kind == "handler" else self.imported.attempts
        return declared or get_settings().MAX_ATTEMPTS


@dataclass(frozen=True, slots=True)
class MaskedPayload:
    """
    A decoded payload with its sensitive values masked, and those values, which must be removed from other text too.

    `document` has the keys `args` and `kwargs` for a task, and `payload` and `headers` for an event. For a stream entry
    it is the stored document, whose `payload` is the entry's.
    """

    document: Any = field(repr=False)
    secrets: list[Any] = field(repr=False)


class Codes(dict[str, Code]):
    """
    A cache for `code_at()`, since a failed import is slow. `scan_sql.CANDIDATES` computes the same keys.

    A handler is cached once, with the sensitive keys of every topic. `of()` narrows them to those of the job's topic.
    """

    def __init__(self) -> None:
        super().__init__()
        self._keys_of_topic = cache(event_declarations.sensitive_keys)

    def of(self, path: str, topic: str | None, event_id: UUID | None) -> Code:
        """Return the code that a job runs, given its `task`, `topic` and `event_id` columns."""
        if kind_of(topic) == "entry":  # The topic is "STREAM/GROUP", and each group has its own consumer.
            key = f"{topic} {path}"
        elif topic is not None or event_id is not None:  # The space tells a handler from a task with the same path.
            key = f" {path}"
        else:
            key = path
        if key not in self:
            self[key] = _code_for_any_topic(path, topic, event_id)
        code = self[key]
        if code.kind == "handler" and code.shared_keys:
            return replace(code, shared_keys=self._keys_of_topic(topic))
        return code


def code_at(path: str, topic: str | None, event_id: UUID | None) -> Code:
    """Import the code of a job, given its `task`, `topic` and `event_id` columns."""
    return Codes().of(path, topic, event_id)


def _code_for_any_topic(path: str, topic: str | None, event_id: UUID | None) -> Code:
    if topic is None and event_id is None:  # An event that was inserted without `publish` may lack a topic.
        return Code("task", task_at(path))

    if topic is not None and kind_of(topic) == "entry":
        stream_declarations.import_groups()  # The stream's other groups may declare sensitive keys too.
        stream, _, group = topic.partition("/")
        return Code("entry", consumer_of(stream, group, path), stream_declarations.sensitive_keys(stream))
    return handler_for_any_topic(path)


def handler_for_any_topic(path: str) -> Code:
    """Import the handler that a job names, with the sensitive keys of every topic."""
    stream_declarations.import_groups()  # This also imports the other handlers, which may declare sensitive keys too.
    return Code("handler", handler_at(path), event_declarations.sensitive_keys(topic=None))


def masked_payload(code: Code, payload: str) -> MaskedPayload | None:
    """Decode and mask a payload. Return None if the code is missing or the payload is malformed."""
    if code.imported is None:
        return None
    try:
        if code.kind == "task":
            return _masked_call(code.imported, payload)
        if code.kind == "handler":
            return masked_event(payload, code.sensitive, code.readable)
        return _masked_entry(payload, code.sensitive, code.readable)
    except UNREADABLE:
        return None


def _masked_call(declared_task: Any, payload: str) -> MaskedPayload:
    task = with_options(declared_task, options_in(payload))  # A job may have sensitive arguments of its own.
    call = decode(payload, typed=False)  # Dates and UUIDs stay strings, to be shown as JSON.
    args, kwargs = masked(task, *call)

    # If a Celery task's arguments are opaque, or its sender has hidden them, show Celery's own reprs of them instead.
    external_job = external.describe(payload)
    if external_job and external_job.shown_arguments:
        args = []
        kwargs = external_job.shown_arguments
        if not options_in(payload).sensitive:  # The sender has not chosen these texts, so they may quote credentials.
            kwargs = {
                name: MASK if sensitive_of(task) or may_hold_credentials(str(text)) else text
                for name, text in kwargs.items()
            }

    may_have_secrets = sensitive_of(task) or may_hold_credentials(payload)
    secrets = secrets_of(task, *decode_leniently(payload)) if may_have_secrets else []
    credentials = masking.credentials_in(payload, readable_of(task))
    if sensitive_of(task):  # A payload does not name the arguments that were passed by position.
        credentials += masking.credentials_of(task, *call)
    return MaskedPayload(masking.mask_quoted_secrets({"args": args, "kwargs": kwargs}, credentials), secrets)


def masked_event(payload: str, sensitive: tuple[str, ...], readable: tuple[str, ...]) -> MaskedPayload:
    """Decode an event and mask the values of the `sensitive` keys. Raises one of `UNREADABLE` if it is malformed."""
    body, headers = running.decode_event(payload, typed=False)
    document = {
        "payload": masking.for_display(body, sensitive, readable),
        "headers": masking.for_display(dict(headers), sensitive, readable),
    }
    typed_body, typed_headers = running.decode_event_leniently(payload)
    secrets = masking.secrets_in([typed_body, dict(typed_headers)], sensitive, readable)
    return MaskedPayload(document, secrets)


def _masked_entry(payload: str, sensitive: tuple[str, ...], readable: tuple[str, ...]) -> MaskedPayload:
    document = json.loads(payload)
    shown = masking.for_display(document, sensitive, readable) if may_view_entries() else {"payload": MASK}
    return MaskedPayload(shown, masking.secrets_in(document, sensitive, readable))


def arguments_of(code: Code, payload: MaskedPayload) -> tuple[list[Any], dict[str, Any]]:
    """Return the caller's own data as positional and named values, without the structure that pgbus stores it in."""
    if code.kind == "task":
        return payload.document["args"], payload.document["kwargs"]

    # The data of an event or an entry counts as named values if it is a dict, and otherwise as one positional value.
    body = payload.document.get("payload") if isinstance(payload.document, dict) else None
    if body is None:
        return [], {}
    if isinstance(body, dict):
        return [], body
    return [body], {}


@dataclass(frozen=True, slots=True, kw_only=True)
class AttemptInfo:
    """One recorded failed attempt. `exception` is the dotted path of the exception class."""

    number: int | None
    exception: str
    traceback: str
    worker: str
    started_at: datetime | None
    failed_at: datetime | None


class Contents:
    """
    A stored payload and error history, masked. This class runs no query. Pass None for a payload that was not loaded.

    document: as in `MaskedPayload`, or the mask if `hidden` is true.
    secrets: the values to remove from other text, or None if they are unknown.
    """

    def __init__(self, code: Code, payload: str | None, errors: Any = None) -> None:
        self.code = code
        self._is_loaded = payload is not None
        self._errors = errors
        self._masked = None if payload is None else masked_payload(code, payload)
        self.hidden = self._masked is None
        self.document = self._masked.document if self._masked else MASK

        self.secrets: list[Any] | None = None
        if self._masked:
            self.secrets = self._masked.secrets
        elif code.declares_no_secrets:
            self.secrets = []

    @cached_property
    def _scrubber(self) -> Scrubber:
        return Scrubber(self.secrets or ())

    def mask_text(self, text: str) -> str:
        """Return a traceback or a message without the secrets. Call this before shortening the text."""
        # With unknown secrets, any part of the text may be one. Only a worker's own message, such as "The task ... cannot
        # be imported", is known to be safe.
        if text and self.secrets is None:
            return _own_explanation(text) or MASK
        return self._scrubber(text)

    @cached_property
    def attempts(self) -> list[AttemptInfo]:
        """
        Return the recorded failed attempts, latest first. Fields that are missing or invalid are empty.

        Without the code, tracebacks stay as the worker masked them when it stored them. They are the only explanation of
        a job whose task was renamed, or can be imported only on workers.
        """
        return [self._attempt(entry) for entry in reversed(stored_attempts(self._errors))]

    def _attempt(self, entry: dict[str, Any]) -> AttemptInfo:
        traceback = str(entry.get("traceback") or "")
        return AttemptInfo(
            number=entry["attempt"] if type(entry.get("attempt")) is int else None,
            exception=exception_class(entry.get("exception")),
            traceback=self.mask_text(traceback) if self.code.importable else traceback,
            worker=str(entry.get("worker") or ""),
            started_at=_utc(entry.get("started_at")),
            failed_at=_utc(entry.get("failed_at")),
        )

    @property
    def preview(self) -> str:
        """
        Return the arguments as a short line such as `42, user="ann", token=********`, escaping unprintable characters.

        It is the mask if they are hidden, or an ellipsis if they were not loaded.
        """
        if self._masked is None:
            return MASK if self._is_loaded else ELLIPSIS
        args, kwargs = arguments_of(self.code, self._masked)

        # Only what can fit is formatted and escaped. One character more than that shows whether the line must be cut.
        parts = [as_json(value) for value in args[:MAX_PREVIEW_CHARACTERS]]
        parts += [f"{name}={as_json(kwargs[name])}" for name in list(kwargs)[:MAX_PREVIEW_CHARACTERS]]
        line = escaped(", ".join(parts)[: MAX_PREVIEW_CHARACTERS + 1])
        return line if len(line) <= MAX_PREVIEW_CHARACTERS else line[: MAX_PREVIEW_CHARACTERS - 1] + ELLIPSIS


def _own_explanation(traceback: str) -> str:
    """Return the one of `OWN_EXPLANATIONS` that starts the last line of a traceback, or "" if there is none."""
    last_line = traceback.rstrip().rpartition("\n")[2]
    match = re.match("|".join(OWN_EXPLANATIONS), last_line)
    return match[0] if match else ""


def stored_attempts(errors: Any) -> list[dict[str, Any]]:
    """Return the well-formed entries of an error history, which may still be JSON text. They are not masked."""
    try:
        entries = json.loads(errors) if isinstance(errors, str) else errors
    except UNREADABLE:
        return []
    if not isinstance(entries, list):
        return []
    return [entry for entry in entries if isinstance(entry, dict)]


def listed_contents(jobs: Iterable[Any]) -> dict[int, Contents]:
    """
    Return the contents of the jobs of a list (any objects with an `id`) by id, using one query.

    Very large payloads are not loaded. `attempts` always has one element: a dead letter's last error, or a blank one for
    any other job. The contents of a job that no longer exists are hidden.
    """
    ids = [job.id for job in jobs]
    rows = job_sql.PAYLOADS.rows(ids=ids, max_bytes=MAX_PREVIEWED_BYTES) if ids else []

    hidden = Contents(Code("task", None), payload=None, errors=[{}])
    contents = dict.fromkeys(ids, hidden)
    codes = Codes()
    for row in rows:
        last_error = {"exception": row.exception, "traceback": row.traceback}
        contents[row.id] = Contents(codes.of(row.task, row.topic, row.event_id), row.payload, errors=[last_error])
    return contents


def argument_previews(jobs: Iterable[Any]) -> dict[int, str]:
    """Return the masked arguments of each job as one line, by id, using one query."""
    return {id: contents.preview for id, contents in listed_contents(jobs).items()}


def exception_class(recorded: Any) -> str:
    """Return the stored dotted path of an exception class, or "" for any other text, which could contain a secret."""
    text = str(recorded or "")
    return text if all(part.isidentifier() or part == "<locals>" for part in text.split(".")) else ""


def _utc(stored: Any) -> datetime | None:
    try:
        return aware(datetime.fromisoformat(str(stored))).astimezone(UTC)
    except (ValueError, OverflowError):
        return None
