"""
Find the jobs of a chain, group or chord.

A job is registered under the ids that its canvas ends in, which are those that Celery gives the caller. `root_id` would not
do, because a task passes it on to everything that it sends.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import islice
from typing import Any, Final

from django_pgbus.conf import get_settings
from django_pgbus.contrib.celery import payloads, sending_sql
from django_pgbus.postgres.keys import key_problem

MAX_IDS: Final = 20  # of the nested canvases around one job
MAX_ID_CHARACTERS: Final = 255
MALFORMED: Final = (AttributeError, LookupError, TypeError, ValueError, RecursionError)


def ids_in(payload: str) -> list[str]:
    """Return the ids of the canvases that a job is part of. A last task has none, because the canvas has its id."""
    if payload.endswith('"chain":null,"chord":null}}}') and '"group":null,"group_index":null' in payload:
        return []  # This spares a plain send the parsing.
    with suppress(*MALFORMED):
        kept = payloads.envelope(payload)
        return _valid(kept.get("canvas", ())) or ids_of(kept["headers"], kept.get("embed"))
    return []


def ids_of(headers: dict[str, Any], embed: Any) -> list[str]:
    """Return the same for a message's headers and the third part of its body."""
    with suppress(*MALFORMED):
        return _valid(_following({**(embed or {}), "group_id": headers.get("group")}))
    return []


def jobs_of(ids: Sequence[str], limit: int) -> list[int]:
    """Return the newest jobs of the canvases with these ids, newest first. An id that is no canvas has none."""
    rows = sending_sql.CANVAS_JOBS.rows(ids=_valid(ids), limit=limit) if get_settings().CELERY_APP else []
    return [row.job_id for row in rows] if any(row.is_registered for row in rows) else []


def _valid(found: Any) -> list[str]:
    ids = dict.fromkeys(payloads.id_text(candidate) for candidate in found if candidate)
    return list(islice((id for id in ids if len(id) <= MAX_ID_CHARACTERS and not key_problem(id)), MAX_IDS))


def _following(options: dict[str, Any]) -> Iterator[Any]:
    for last in filter(None, [*(options.get("chain") or ())[:1], options.get("chord")]):  # A chain is stored reversed.
        yield from _ends(last)
    yield options.get("group_id")


def _ends(signature: dict[str, Any]) -> Iterator[Any]:
    yield from _following(signature["options"])
    yield signature["options"].get("task_id")
    if signature.get("subtask_type") == "chord":
        yield from _ends(signature["kwargs"]["body"])
    elif signature.get("subtask_type") in {"chain", "group"}:
        for last in list(signature["kwargs"]["tasks"])[-1:]:
            yield from _ends(last)
