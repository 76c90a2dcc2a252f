"""
Store refused messages as dead letters of the task in `redrive.py`.

The body is masked unless it is valid, names a listed task without `sensitive` arguments, and has no middleware context.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import Final

from django_pgbus.brokers import envelope, sql
from django_pgbus.brokers.inbox import RECEIVE_AGAIN
from django_pgbus.brokers.inbox.examining import RefusedMessage
from django_pgbus.brokers.transports.base import Incoming
from django_pgbus.compat import DEFAULT_TASK_BACKEND_ALIAS, DEFAULT_TASK_QUEUE_NAME, task_backends
from django_pgbus.exceptions import MessageRefused
from django_pgbus.storage.postgres.values import texts
from django_pgbus.tasks.backend import PgbusBackend

MAX_SUBJECT_LENGTH: Final = 1024


def insert(inbox: str, refused: Sequence[tuple[str, Incoming, RefusedMessage]]) -> list[int]:
    """Insert one dead letter per (recorded id, message, verdict), and return their job ids in order. Locks: none."""
    backend, queue = _destination()
    rows = sql.DEAD_LETTER.tuples(
        task=RECEIVE_AGAIN,
        backend=backend,
        queue=queue,
        exception=f"{MessageRefused.__module__}.{MessageRefused.__name__}",
        payloads=texts(_payload(inbox, *refusal) for refusal in refused),
        reasons=texts(verdict.reason for _, _, verdict in refused),
    )
    # The ids are issued in the order of `refused`, but RETURNING promises no order.
    return sorted(id for (id,) in rows)


def escaped(raw: bytes) -> str:
    """Return any bytes as readable ASCII, which a database of any encoding can store."""
    return raw.decode("latin-1").encode("unicode_escape").decode()


def unescaped(text: str) -> bytes:
    """Return the bytes that `escaped` was given."""
    return text.encode().decode("unicode_escape").encode("latin-1")


def _payload(inbox: str, id: str, message: Incoming, verdict: RefusedMessage) -> str:
    # This bypasses MAX_PAYLOAD_BYTES, because a message that was refused for its size must be kept too.
    kwargs = {
        "inbox": inbox,
        "message_id": id,
        "subject": escaped(message.subject[:MAX_SUBJECT_LENGTH].encode(errors="replace")),
        "masked_body" if verdict.has_secrets else "body": escaped(message.body),
        "headers": envelope.trace_headers(message.headers),
    }
    return json.dumps({"args": [], "kwargs": kwargs}, separators=(",", ":"))


def _destination() -> tuple[str, str]:
    """Return the backend and the queue of the dead letters: the defaults, unless the settings rule them out."""
    aliases_default_first = sorted(task_backends, key=lambda alias: alias != DEFAULT_TASK_BACKEND_ALIAS)
    for alias in aliases_default_first:
        if isinstance(backend := task_backends[alias], PgbusBackend):
            queues = backend.queues or {DEFAULT_TASK_QUEUE_NAME}  # An empty QUEUES allows every queue.
            return alias, DEFAULT_TASK_QUEUE_NAME if DEFAULT_TASK_QUEUE_NAME in queues else min(queues)
    return DEFAULT_TASK_BACKEND_ALIAS, DEFAULT_TASK_QUEUE_NAME
