"""
Read the sample message of each error group, without the values of sensitive arguments.

Workers mask a traceback before they store it. It is masked again here, because an argument may have been declared
sensitive since. If the job's code cannot be imported, its declarations are unknown, so the whole message is masked.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from django_pgbus.search import errors_sql
from django_pgbus.search.masking import Code, Codes, masked_payload
from django_pgbus.tasks.masking import MASK, without

MAX_MESSAGE_CHARACTERS: Final = 300


def of_samples(*, dead: Mapping[int, str], retrying: Mapping[int, str]) -> dict[int, str]:
    """Return the last error message of each job that still exists. The arguments map job ids to exception class paths."""
    exceptions = {**dead, **retrying}
    if not exceptions:
        return {}
    messages: dict[int, str] = {}
    sensitive: dict[int, tuple[str, Code]] = {}
    codes = Codes()
    for job in errors_sql.SAMPLES.rows(dead=list(dead), retrying=list(retrying)):
        if job.traceback:
            code = codes.of(job.task, job.topic, job.event_id)
            messages[job.id] = message_in(job.traceback, exceptions[job.id]) if code.plain else MASK
            if code.sensitive:
                sensitive[job.id] = job.traceback, code
    for id, payload in errors_sql.PAYLOADS.tuples(ids=list(sensitive)) if sensitive else ():
        traceback, code = sensitive[id]
        if shown := masked_payload(code, payload):
            messages[id] = message_in(without(traceback, shown.secrets), exceptions[id])
    return messages


def message_in(traceback: str, exception: str) -> str:
    """Return the first line of the exception's message, or the last line of a text that does not name the exception."""
    name = exception.rpartition(".")[2]
    # The lines of an exception group start with "|".
    lines = [text for line in traceback.splitlines() if (text := line.strip().removeprefix("| "))]
    message = lines[-1] if lines else ""
    for line in reversed(lines):
        head, _, rest = line.partition(":")
        if name and head.rpartition(".")[2] == name and " " not in head:
            message = rest.strip()
            break
    return message if len(message) <= MAX_MESSAGE_CHARACTERS else f"{message[:MAX_MESSAGE_CHARACTERS]}…"
