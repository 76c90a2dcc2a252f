"""Summarize the parked jobs that an operator is about to discard. The admin and the command line render this."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from django.utils.translation import gettext

from django_pgbus.reporting import formatting, parked_summary_sql
from django_pgbus.reporting.masking import argument_previews

MAX_TASKS: Final = 10
MAX_EXAMPLES: Final = 5  # at most MAX_TASKS, because both come from the same rows


@dataclass(frozen=True, slots=True, kw_only=True)
class Example:
    """One of the jobs. `preview` holds its masked arguments."""

    id: int
    task: str
    preview: str


@dataclass(frozen=True, slots=True, kw_only=True)
class ParkedSummary:
    """
    The texts that describe some parked jobs.

    tasks: each task with its number of jobs, the most frequent first.
    oldest_wait: empty if no job is due yet.
    note: says so if the summary covers only some of the jobs.
    """

    tasks: Sequence[tuple[str, str]]
    oldest_wait: str
    examples: Sequence[Example]
    note: str

    def sentences(self) -> list[str]:
        """Return the summary for the command line."""
        tasks = ", ".join(f"{task} ({number})" for task, number in self.tasks)
        examples = ", ".join(f"#{job.id} {job.task}({job.preview})" for job in self.examples)
        parts = {"Jobs per task": tasks, "Oldest wait": self.oldest_wait, "Examples": examples}
        sentences = [f"{label}: {text}." for label, text in parts.items() if text]
        return [*sentences, self.note] if self.note else sentences


def summarize(ids: Sequence[int], *, partial: bool) -> ParkedSummary | None:
    """Summarize the jobs in two queries, or return None if none is parked. `partial` means that there are more jobs."""
    rows = parked_summary_sql.PARKED_BY_TASK.rows(ids=list(ids), limit=MAX_TASKS)
    if not rows:
        return None
    first_of_task = [row for row in rows if row.nth == 1]
    tasks = [(formatting.printable(row.task), formatting.number(row.number)) for row in first_of_task]
    if others := rows[0].total - sum(row.number for row in first_of_task):
        tasks.append((gettext("Other tasks"), formatting.number(others)))
    oldest = rows[0].oldest
    examples = rows[:MAX_EXAMPLES]
    previews = argument_previews(examples)
    note = gettext("This summary covers only %(number)s of the jobs.") % {"number": formatting.number(len(ids))}
    return ParkedSummary(
        tasks=tasks,
        oldest_wait="" if oldest is None else formatting.age(oldest),
        examples=[
            Example(id=row.id, task=formatting.printable(row.task), preview=previews[row.id]) for row in examples
        ],
        note=note if partial else "",
    )
