"""The problems of tasks that have dead letters."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import timedelta
from typing import Any, Final
from urllib.parse import urlencode

from django.utils.translation import gettext, ngettext

from django_pgbus.operations.reporting import formatting
from django_pgbus.operations.reporting.health.problem import Problem
from django_pgbus.operations.reporting.health.wording import MAX_LISTED_NAMES, MAX_NAME_CHARACTERS
from django_pgbus.operations.reporting.masking import exception_class
from django_pgbus.operations.reporting.overview_sql import DEAD_TASKS
from django_pgbus.storage.postgres.shared_reads import already_read
from django_pgbus.storage.queues import stats as queue_stats
from django_pgbus.storage.queues.stats import Count
from django_pgbus.streams.stats import DeadLetters

ERROR_SAMPLE_ROWS: Final = 100  # Only a task's newest dead letters are read to find its commonest error.


@dataclass(frozen=True, slots=True, kw_only=True)
class DeadTask(DeadLetters):
    """The dead letters of one task. Only a few tasks are listed, so each also carries the counts of all tasks."""

    recent: Count  # from the last hour
    count_of_all_tasks: Count
    recent_of_all_tasks: Count


def dead_tasks(within: timedelta | None = None) -> list[DeadTask]:
    """Return the few tasks that have the most recent dead letters. `within` leaves out older dead letters."""
    # Save the query if the report has read the queues, and they have no dead letters.
    queues = already_read(queue_stats.queues)
    if queues is not None and not queue_stats.totals(queues).dead:
        return []

    cap = queue_stats.MAX_COUNT
    # One row above the cap shows that there are more.
    rows = DEAD_TASKS.rows(within=within, reach=cap + 1, sample=ERROR_SAMPLE_ROWS, limit=MAX_LISTED_NAMES)
    return [_dead_task(row, cap) for row in rows]


def _dead_task(row: Any, cap: int) -> DeadTask:
    # The statement reads only the newest `cap` + 1 dead letters of all tasks together. If it has found that many, any
    # task may have more. It can have missed recent ones only if every dead letter that it has read was recent.
    has_unread = row.total > cap
    has_unread_recent = row.all_recent > cap
    return DeadTask(
        name=row.task,
        count=Count.capped(row.number, cap, more=has_unread),
        recent=Count.capped(row.recent, cap, more=row.recent > 0 and has_unread_recent),
        count_of_all_tasks=Count.capped(row.total, cap),
        recent_of_all_tasks=Count.capped(row.all_recent, cap),
        exception=row.exception or "",
        is_mixed=row.is_mixed,
    )


def problems(tasks: Sequence[DeadTask]) -> Iterator[Problem]:
    """Yield a problem for each of these tasks, and one for the dead letters of all others."""
    if not tasks:
        return

    function_names = [task.name.rpartition(".")[2] for task in tasks]
    for task, function_name in zip(tasks, function_names, strict=True):
        is_ambiguous = function_names.count(function_name) > 1
        yield _task_problem(task, subject=task.name if is_ambiguous else function_name)
    yield from _problem_of_other_tasks(tasks)


def _task_problem(task: DeadTask, subject: str) -> Problem:
    cause = describe_dead_letters(task.count, task.exception, is_mixed=task.is_mixed)
    if task.recent and task.recent != task.count:
        text = ngettext("%(number)s is from the last hour.", "%(number)s are from the last hour.", task.recent.number)
        cause += " " + text % {"number": formatting.count(task.recent)}

    query = "?" + urlencode({"task": task.name})
    return Problem(
        code="recent_dead_letters" if task.recent else "dead_letters",
        subject=subject[:MAX_NAME_CHARACTERS],
        cause=cause,
        action=gettext("Fix the cause, then retry or cancel."),
        page="deadletter",
        query=query,
        retry=f"retry/{query}&all=dead",
    )


def _problem_of_other_tasks(listed_tasks: Sequence[DeadTask]) -> Iterator[Problem]:
    # Every listed task carries the same totals of all tasks, so the first will do.
    any_task = listed_tasks[0]
    unlisted = any_task.count_of_all_tasks.number - sum(task.count.number for task in listed_tasks)
    unlisted_recent = any_task.recent_of_all_tasks.number - sum(task.recent.number for task in listed_tasks)
    if unlisted > 0:
        yield Problem(
            code="recent_dead_letters" if unlisted_recent > 0 else "dead_letters",
            subject=gettext("Other tasks"),
            cause=describe_dead_letters(Count(unlisted, more=any_task.count_of_all_tasks.more)),
            action=gettext("Fix the cause, then retry or cancel."),
            page="deadletter",
        )


def describe_dead_letters(count: Count, exception: str = "", *, is_mixed: bool = False) -> str:
    """
    Return a sentence that reads like "3 dead letters, ValueError".

    `is_mixed` means that the dead letters have different errors, of which `exception` is the commonest. The sentence
    names only the error's class, because its message may contain a secret.
    """
    error = exception_class(exception).rpartition(".")[2][:MAX_NAME_CHARACTERS]
    if not error:
        text = ngettext("%(number)s dead letter.", "%(number)s dead letters.", count.number)
    elif is_mixed:
        text = ngettext(
            "%(number)s dead letter, most often %(error)s.",
            "%(number)s dead letters, most often %(error)s.",
            count.number,
        )
    else:
        text = ngettext("%(number)s dead letter, %(error)s.", "%(number)s dead letters, %(error)s.", count.number)
    return text % {"number": formatting.count(count), "error": error}
