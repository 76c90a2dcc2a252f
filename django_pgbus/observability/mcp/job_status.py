"""How a job stands, in words: of one that has not ended as `diagnostics/job_status.py` says it to everybody."""

from __future__ import annotations

from typing import Any, Final, NamedTuple

from django_pgbus.diagnostics import job_status
from django_pgbus.diagnostics.job_status import Situation
from django_pgbus.observability.mcp import formatting

ENDED: Final = {
    "succeeded": "It ran, and succeeded.",
    "discarded": "A person or its own policy discarded it: it never runs again.",
    "skipped": "Another delivery of its event was handled, so this one was not run.",
}
DIED: Final = {
    "exhausted": "It failed in its last attempt: it runs again only if a person redrives it.",
    "gave_up": "It gave up before its last attempt: it runs again only if a person redrives it.",
}


class Stands(NamedTuple):
    """How it stands in a word or two, why in a sentence, and the command that mends it, if one does."""

    state: str
    reason: str
    command: str = ""


def standing(job: Any, situation: Situation) -> Stands:
    """Return how a job stands, wherever it is."""
    found = job_status.standing(job, situation)
    if job.state == "dead":
        reason = DIED.get(job.reason, formatting.name(job.reason))
    elif job.state in ENDED:
        reason = _noted(job)
    else:
        reason = formatting.text_of(str(found.reason))
    return Stands(str(found.state), reason, formatting.text_of(found.command))


def _noted(job: Any) -> str:
    note = formatting.name(job.reason) if job.state == "discarded" else ""
    return f"{ENDED.get(job.state, '')} {note}".strip()
