"""
Find the jobs of a canvas: a Celery chain, group or chord.

A job is registered under the ids that its canvas ends in, which are those that Celery gives the caller. `root_id` would not
do, because a task passes it on to everything that it sends.

A message's `embed` holds the rest of its canvas as signatures: {"task", "kwargs", "options", "subtask_type"}. A nested
canvas has its members in "kwargs", and "options" can hold a further "chain" or "chord".
Test: test_canvas_display.py::test_the_id_of_a_canvas_and_each_member_find_all_its_jobs
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import islice
from typing import Any, Final

from django_pgbus.conf import get_settings
from django_pgbus.contrib.celery import payloads, sending_sql
from django_pgbus.storage.postgres.keys import key_problem

MAX_IDS: Final = 20  # of the nested canvases around one job
MAX_ID_CHARACTERS: Final = 255
MALFORMED: Final = (AttributeError, LookupError, TypeError, ValueError, RecursionError)


def ids_in(payload: str) -> list[str]:
    """
    Return the ids of the canvases that a job is part of.

    A canvas has the id of its last task, so that task's job is found by its own id and needs no other.
    """
    if payload.endswith('"chain":null,"chord":null}}}') and '"group":null,"group_index":null' in payload:
        return []  # This spares a plain send the parsing.
    with suppress(*MALFORMED):
        envelope = payloads.envelope(payload)
        # A message that is not JSON, such as a pickle, has no readable `embed`. Its sender stores the ids in "canvas".
        return _storable_ids(envelope.get("canvas", ())) or ids_of(envelope["headers"], envelope.get("embed"))
    return []


def ids_of(headers: dict[str, Any], embed: Any) -> list[str]:
    """Return what `ids_in()` does, for a message that has not been serialized yet."""
    with suppress(*MALFORMED):
        return _storable_ids(_ids_after({**(embed or {}), "group_id": headers.get("group")}))
    return []


def jobs_of(ids: Sequence[str], limit: int) -> list[int]:
    """Return the newest jobs of the canvases with these ids, newest first. An id that is no canvas has none."""
    rows = sending_sql.CANVAS_JOBS.rows(ids=_storable_ids(ids), limit=limit) if get_settings().CELERY_APP else []
    # The rows include jobs that have such an id as their own. If there are only those, the ids are of plain tasks.
    return [row.job_id for row in rows] if any(row.is_registered for row in rows) else []


def _storable_ids(candidates: Any) -> list[str]:
    ids = dict.fromkeys(payloads.id_text(candidate) for candidate in candidates if candidate)
    return list(islice((id for id in ids if len(id) <= MAX_ID_CHARACTERS and not key_problem(id)), MAX_IDS))


def _ids_after(options: dict[str, Any]) -> Iterator[Any]:
    """Yield the ids of the canvases around a task: the end of its chain, its chord's body and its group. Any may be None."""
    end_of_chain = (options.get("chain") or ())[:1]  # A chain is stored reversed.
    for signature in filter(None, [*end_of_chain, options.get("chord")]):
        yield from _final_ids(signature)
    yield options.get("group_id")


def _final_ids(signature: dict[str, Any]) -> Iterator[Any]:
    """Yield the ids that a signature ends in: those of the canvases around it, its own, and those of its last member."""
    yield from _ids_after(signature["options"])
    yield signature["options"].get("task_id")
    if signature.get("subtask_type") == "chord":
        yield from _final_ids(signature["kwargs"]["body"])
    elif signature.get("subtask_type") in {"chain", "group"}:
        for last_member in list(signature["kwargs"]["tasks"])[-1:]:
            yield from _final_ids(last_member)
