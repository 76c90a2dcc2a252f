"""Summarize the arguments of listed jobs in one masked line each."""

from __future__ import annotations

import json
from collections.abc import Iterable
from typing import Any, Final

from django_pgbus.search import sql
from django_pgbus.search.masking import Code, Codes, arguments_of, masked_payload
from django_pgbus.tasks.masking import MASK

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
