"""
The six event handlers and their tables.

The transactional handlers insert a row into a ledger. The others record their start and end on a separate connection.
"""

from __future__ import annotations

import os
import time
import uuid
from typing import Any, Final

from django.db import connection

from django_pgbus import limits_concurrency, subscribe
from tools.chaos.recording import note

TOPIC: Final = "chaos.happened"
CREATE: Final = """
    CREATE TABLE chaos_event_ledger (event uuid NOT NULL, handler text NOT NULL);
    CREATE TABLE chaos_event_runs (
        run uuid PRIMARY KEY,
        event uuid NOT NULL,
        handler text NOT NULL,
        publication int NOT NULL,
        pid int NOT NULL,
        began timestamptz NOT NULL DEFAULT clock_timestamp(),
        ended timestamptz
    );
"""
# A reply may be lost, and the row be there.
BEGAN: Final = """
    INSERT INTO chaos_event_runs (run, event, handler, publication, pid)
    VALUES (%s::uuid, %s::uuid, %s::text, %s::int, %s::int)
    ON CONFLICT (run) DO NOTHING
"""
ENDED: Final = "UPDATE chaos_event_runs SET ended = clock_timestamp() WHERE run = %s::uuid AND ended IS NULL"
MOST: Final = 100  # attempts: the kills are many
KEYS: Final = 3  # of the handler with a limit
TOTAL: Final = 3  # slots of the handler with shares
EACH: Final = 2


def _books(event: Any, handler: str) -> None:
    with connection.cursor() as cursor:
        cursor.execute(
            "INSERT INTO chaos_event_ledger (event, handler) VALUES (%s::uuid, %s::text)", [event.id, handler]
        )
    time.sleep(event.payload["seconds"])


def _notes(event: Any, handler: str) -> None:
    run = uuid.uuid4()
    note(BEGAN, run, event.id, handler, event.payload["publication"], os.getpid())
    time.sleep(event.payload["seconds"])
    note(ENDED, run)


@subscribe("chaos.*", transactional=True, max_attempts=MOST)
def transactional(event: Any) -> None:
    _books(event, "transactional")


@subscribe("chaos.happened", max_attempts=MOST)
def plain(event: Any) -> None:
    _notes(event, "plain")


@subscribe("#.happened", idempotent=True, max_attempts=MOST)
def idempotent(event: Any) -> None:
    _notes(event, "idempotent")


@subscribe("chaos.#", idempotent=True, transactional=True, max_attempts=MOST)
def both(event: Any) -> None:
    _books(event, "both")


def key_of(event_id: uuid.UUID) -> str:
    """Return the concurrency key under which `limited` handles an event."""
    return f"events-{event_id.int % KEYS}"


@limits_concurrency(to=1, key=lambda event: key_of(event.id))
@subscribe("chaos.happened", idempotent=True, max_attempts=MOST)
def limited(event: Any) -> None:
    _notes(event, "limited")


def share_of(event_id: uuid.UUID) -> str:
    """Return the share in which `shared` handles an event. One is busy, so that it reaches its cap."""
    return ("big", "big", "big", "small", "tiny")[event_id.int % 5]


@limits_concurrency(to=TOTAL, key="events-shared", share_by=lambda event: share_of(event.id), each=EACH)
@subscribe("chaos.happened", idempotent=True, max_attempts=MOST)
def shared(event: Any) -> None:
    _notes(event, "shared")


HANDLERS: Final = (transactional, plain, idempotent, both, limited, shared)
