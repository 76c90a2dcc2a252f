"""
Mask the sensitive values in a stored payload, for a job that runs a task, an event handler or a stream consumer.

Only the job's code knows which values are sensitive. If this process cannot import it, the whole payload is hidden.
"""

from __future__ import annotations

import json
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Any, Final, Literal
from uuid import UUID

from django_pgbus.events import running
from django_pgbus.events.handlers import handler_at
from django_pgbus.exceptions import InvalidPayload
from django_pgbus.reporting import sql
from django_pgbus.streams.consumers import consumer_of
from django_pgbus.tasks import masking
from django_pgbus.tasks.execution.runnable import kind_of
from django_pgbus.tasks.lookup import task_at
from django_pgbus.tasks.masking import MASK, masked, secrets_of
from django_pgbus.tasks.payload import decode, decode_leniently
from django_pgbus.tasks.policy import policy_of

UNREADABLE: Final = (InvalidPayload, TypeError, ValueError, RecursionError)


@dataclass(frozen=True, slots=True)
class Code:
    """The task, handler or consumer that a job runs. `found` is None if this process cannot import it."""

    kind: Literal["task", "handler", "entry"]
    found: Any

    @property
    def sensitive(self) -> tuple[str, ...]:
        """Return the argument names or payload keys that the code declares sensitive."""
        if self.found is None:
            return ()
        if self.kind == "task":
            return policy_of(self.found).sensitive
        names: tuple[str, ...] = self.found.policy.sensitive if self.kind == "handler" else self.found.sensitive
        return names

    @property
    def plain(self) -> bool:
        """Return whether the code is known to declare nothing sensitive."""
        return self.found is not None and not self.sensitive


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
    """A cache for `code_at()`, since a failed import is slow. `sql.CANDIDATES` computes the same keys."""

    def of(self, path: str, topic: str | None, event_id: UUID | None) -> Code:
        """Return the code that a job runs."""
        key = path
        if topic is not None or event_id is not None:
            key = f"{topic if kind_of(topic) == 'entry' else ''} {path}"
        if key not in self:
            self[key] = code_at(path, topic, event_id)
        return self[key]


def code_at(path: str, topic: str | None, event_id: UUID | None) -> Code:
    """Import the code of a job, given its `task`, `topic` and `event_id` columns."""
    if topic is not None and kind_of(topic) == "entry":
        stream, _, group = topic.partition("/")
        return Code("entry", consumer_of(stream, group, path))
    if topic is not None or event_id is not None:
        return Code("handler", handler_at(path))
    return Code("task", task_at(path))


def masked_payload(code: Code, payload: str) -> MaskedPayload | None:
    """Decode and mask a payload. Return None if the code is missing or the payload is malformed."""
    if code.found is None:
        return None
    try:
        if code.kind == "task":
            args, kwargs = masked(code.found, *decode(payload, typed=False))
            secrets = secrets_of(code.found, *decode_leniently(payload)) if code.sensitive else []
            return MaskedPayload({"args": args, "kwargs": kwargs}, secrets)
        if code.kind == "handler":
            return masked_event(payload, code.sensitive)
        document = json.loads(payload)
        return MaskedPayload(
            masking.masked_by_key(document, code.sensitive), masking.secrets_in(document, code.sensitive)
        )
    except UNREADABLE:
        return None


def masked_event(payload: str, sensitive: tuple[str, ...]) -> MaskedPayload:
    """Decode an event and mask the values of the `sensitive` keys. Raises one of `UNREADABLE` if it is malformed."""
    body, headers = running.decode_event(payload, typed=False)
    return MaskedPayload(
        {"payload": masking.masked_by_key(body, sensitive), "headers": masking.masked_by_key(dict(headers), sensitive)},
        masking.secrets_in(list(running.decode_event_leniently(payload)), sensitive) if sensitive else [],
    )


def arguments_of(code: Code, shown: MaskedPayload) -> tuple[list[Any], dict[str, Any]]:
    """Return the caller's own data as positional and named values, without the structure that pgbus stores it in."""
    if code.kind == "task":
        return shown.document["args"], shown.document["kwargs"]
    body = shown.document.get("payload") if isinstance(shown.document, dict) else None
    return ([], body) if isinstance(body, dict) else ([] if body is None else [body], {})


# --- Summarize the arguments of listed jobs in one masked line each -----------------------------------------

MAX_PREVIEW_CHARACTERS: Final = 200
MAX_PREVIEWED_BYTES: Final = 256 * 1024  # Larger payloads are not loaded for a list.
ELLIPSIS: Final = "…"


def argument_previews(jobs: Iterable[Any]) -> dict[int, str]:
    """
    Return {id: line} for these jobs (any objects with an `id`), such as `42, user="ann", token=********`. One query.

    The line is the mask if the job's code cannot be imported or its payload is malformed, and an ellipsis if the
    payload is very large. Unprintable characters are escaped. Jobs that no longer exist are omitted.
    """
    ids = [job.id for job in jobs]
    rows = sql.PAYLOADS.rows(ids=ids, max_bytes=MAX_PREVIEWED_BYTES) if ids else []
    codes = Codes()
    return {row.id: _preview(codes.of(row.task, row.topic, row.event_id), row.payload) for row in rows}


def _preview(code: Code, payload: str | None) -> str:
    if payload is None:
        return ELLIPSIS
    if (shown := masked_payload(code, payload)) is None:
        return MASK
    args, kwargs = arguments_of(code, shown)
    most = MAX_PREVIEW_CHARACTERS
    try:
        parts = [*map(_value, args[:most]), *(f"{name}={_value(kwargs[name])}" for name in list(kwargs)[:most])]
    except RecursionError:
        return ELLIPSIS
    line = "".join(one if one.isprintable() else ascii(one)[1:-1] for one in ", ".join(parts)[: most + 1])
    return line if len(line) <= most else line[: most - 1] + ELLIPSIS


def _value(value: Any) -> str:
    return MASK if value is MASK else json.dumps(value, ensure_ascii=False)
