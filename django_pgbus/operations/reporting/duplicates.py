"""
Read the note of a job that was dropped or replaced because of its uniqueness key.

The archive stores such a note in English: "Job 7 held its key.", "Another job held its key." or "Replaced by job 7."
"""

from __future__ import annotations

import re
from typing import Final

from django.utils.translation import gettext

from django_pgbus.storage.jobs import parked_sql, sql

MAX_FOLLOWED_REPLACEMENTS: Final = 10_000
# Both Python and PostgreSQL read this pattern.
_NAMES_JOB: Final = r"^(?:Replaced by job|Job) ([0-9]{1,18})(?: held its key)?\.$"


def was_dropped(note: str) -> bool:
    """Return whether a worker claimed the job, and dropped it instead of running it."""
    return note.endswith(parked_sql.DUPLICATE_NOTE_END)


def was_replaced(note: str) -> bool:
    """Return whether a newer call with the same key has replaced the job."""
    return named_job(note) is not None and not was_dropped(note)


def named_job(note: str) -> int | None:
    """Return the id of the job that held the key or replaced the job, if the note names it."""
    match = re.match(_NAMES_JOB, note)
    return int(match[1]) if match else None


def replacement(note: str) -> int | None:
    """Return the id of the job that runs instead. If the note's job was itself replaced, follow its note, and so on."""
    if (id := named_job(note)) is None:
        return None
    return int(sql.LAST_REPLACEMENT.row(id=id, pattern=_NAMES_JOB, limit=MAX_FOLLOWED_REPLACEMENTS).id)


def translated(note: str) -> str:
    """Return a duplicate's note in the active language, and any other note unchanged."""
    if (id := named_job(note)) is None:
        return gettext("Another job held its key.") if was_dropped(note) else note
    text = gettext("Job %(id)s held its key.") if was_dropped(note) else gettext("Replaced by job %(id)s.")
    return text % {"id": id}
