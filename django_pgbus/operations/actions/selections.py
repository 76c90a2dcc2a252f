"""What the confirmation pages of actions on several jobs share."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Final

from django_pgbus.operations.reporting import formatting
from django_pgbus.operations.reporting.masking import listed_contents

JOBS_PER_TRANSACTION: Final = 1_000
MAX_LISTED_JOBS: Final = 20
# A confirmation posts back when it was shown, so that the action spares what the operator cannot have seen.
SEEN_AT_FIELD: Final = "seen"


@dataclass(frozen=True, slots=True)
class SelectedJob:
    """A job as a confirmation page lists it. `preview` holds its masked arguments."""

    text: str
    found_task: Any  # If false, the page says that the task cannot be imported here.
    preview: str

    def __str__(self) -> str:
        return self.text


def selected_jobs(jobs: Sequence[Any]) -> list[SelectedJob]:
    """Return the jobs as a confirmation page lists them."""
    contents_by_id = listed_contents(jobs)
    rows = []
    for job in jobs:
        contents = contents_by_id[job.id]
        text = formatting.printable(str(job))
        rows.append(SelectedJob(text, found_task=contents.code.imported, preview=contents.preview))
    return rows
