"""Summarize the parked jobs that an operator is about to discard. The admin and the command line render this."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Final

from django.utils.translation import gettext

from django_pgbus.operations.reporting import formatting, parked_summary_sql
from django_pgbus.operations.reporting.masking import argument_previews

MAX_TASKS: Final = 10
MAX_EXAMPLES: Final = 5  # at most MAX_TASKS, because both come from the same rows


@dataclass(frozen=True, slots=True, kw_only=True)
class Example:
    """One of the jobs, so that the operator can check that these are the right ones."""

    id: int
    task: str
    preview: str


@dataclass(frozen=True, slots=True, kw_only=True)
class ParkedSummary:
    """The texts that describe some parked jobs."""

    tasks: Sequence[tuple[str, str]]  # each task with its number of jobs, the most frequent first
    oldest_wait: str  # empty if no job is due yet
    examples: Sequence[Example]
    note: str

    def sentences(self) -> list[str]:
        """Return the summary for the command line."""
        tasks = ", ".join(f"{task} ({number})" for task, number in self.tasks)
        examples = ", ".join(f"#{job.id} {job.task}({job.preview})" for job in self.examples)
        texts_by_label = {"Jobs per task": tasks, "Oldest wait": self.oldest_wait, "Examples": examples}
        sentences = [f"{label}: {text}." for label, text in texts_by_label.items() if text]
        return [*sentences, self.note] if self.note else sentences


def summarize(ids: Sequence[int], *, partial: bool) -> ParkedSummary | None:
    """Summarize the jobs in two queries, or return None if none is parked. `partial` means that there are more jobs."""
    # Each row is one job. The tasks take turns, so the rows begin with one job of each task, the most frequent first.
    rows = parked_summary_sql.PARKED_BY_TASK.rows(ids=list(ids), limit=MAX_TASKS)
    if not rows:
        return None

    oldest_seconds = rows[0].oldest  # Every row repeats the longest wait of all the jobs.
    note = ""
    if partial:
        note = gettext("This summary covers only %(number)s of the jobs.") % {"number": formatting.number(len(ids))}
    return ParkedSummary(
        tasks=_jobs_per_task(rows),
        oldest_wait="" if oldest_seconds is None else formatting.age(oldest_seconds),
        examples=_examples(rows[:MAX_EXAMPLES]),
        note=note,
    )


def _jobs_per_task(rows: Sequence[Any]) -> list[tuple[str, str]]:
    # Every row repeats the number of its task's jobs and the total of all jobs, so one row per task is enough.
    task_rows = [row for row in rows if row.nth == 1]
    tasks = [(formatting.printable(row.task), formatting.number(row.number)) for row in task_rows]
    if other_jobs := rows[0].total - sum(row.number for row in task_rows):
        tasks.append((gettext("Other tasks"), formatting.number(other_jobs)))
    return tasks


def _examples(rows: Sequence[Any]) -> list[Example]:
    previews = argument_previews(rows)
    return [Example(id=row.id, task=formatting.printable(row.task), preview=previews[row.id]) for row in rows]
