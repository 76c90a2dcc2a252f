"""
The problems of jobs whose code is missing.

A worker parks a job if it lacks the job's code, or a feature of pgbus that the job requires. Both kinds of parked job have
`waits_for` "feature". Jobs that no worker has parked are found by importing their tasks here.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Final
from urllib.parse import urlencode

from django.utils.translation import gettext, ngettext

from django_pgbus.limits.concurrency_stats import Parked
from django_pgbus.operations.reporting import formatting
from django_pgbus.operations.reporting.awaited_code import AwaitedCode, without_awaited
from django_pgbus.operations.reporting.health import sql
from django_pgbus.operations.reporting.health.problem import Problem, search_query
from django_pgbus.operations.reporting.health.wording import list_names
from django_pgbus.runtime.execution.runnable import kind_of, load_path
from django_pgbus.runtime.plugins.findings import first_line
from django_pgbus.storage.queues.stats import Count
from django_pgbus.storage.releases.needs import Need

# How many of each job table's oldest rows are checked for tasks that cannot be imported.
TASK_SAMPLE_ROWS: Final = 500
STRICT_TASK_SAMPLE_ROWS: Final = 10_000
MAX_TASK_PATHS: Final = 50


def unknown_tasks(*, strict: bool = False) -> dict[str, str]:
    """
    Return the task paths of the oldest waiting jobs that this process cannot import, each with its details in English.

    Only the doctor's `strict` report shows the details, because an error's message may contain a secret.
    """
    sample_size = STRICT_TASK_SAMPLE_ROWS if strict else TASK_SAMPLE_ROWS
    rows = sql.TASKS.rows(rows=sample_size)
    details_by_path = {}
    for row in rows if strict else rows[:MAX_TASK_PATHS]:
        try:
            load_path(row.task, kind_of(row.topic))
        except (Exception, SystemExit) as error:  # Importing a user's module can raise anything.
            jobs = sum(other.jobs for other in rows if other.task == row.task)  # There is a row for each kind of job.
            details_by_path[row.task] = f"{Count(jobs, more=jobs >= sample_size)} job(s): {first_line(error)}"
    return details_by_path


def problems(
    awaited: Sequence[AwaitedCode], parked: Mapping[str, Parked], unknown_paths: Mapping[str, str], *, strict: bool
) -> Iterator[Problem]:
    """
    Yield the problems of jobs that wait for new code or a newer pgbus, or whose tasks cannot be imported.

    `awaited` lists the code for which jobs are parked. `parked` counts the parked jobs by their `waits_for`, and is empty
    if it was not read. `unknown_paths` is the result of `unknown_tasks()`.
    """
    for code in awaited:
        yield _awaited_code_problem(code)

    if parked:
        # The count includes the jobs that wait for code, which were reported above.
        jobs_that_need_feature = without_awaited(parked["feature"].number, awaited)
        if jobs_that_need_feature:
            yield _missing_feature_problem(jobs_that_need_feature)

    reported_paths = {code.need.name for code in awaited}
    for path, details in unknown_paths.items():
        # The doctor checks the code that is being deployed, which must have the task even if its jobs can wait.
        if strict or path not in reported_paths:
            yield _unknown_task_problem(path, details if strict else "")


def _awaited_code_problem(code: AwaitedCode) -> Problem:
    is_deployed = code.until is None
    return Problem(
        code="awaited_code",
        subject=list_names([code.need.name]),
        cause=code.explain(),
        action="" if is_deployed else gettext("Deploy its code, or cancel the jobs."),
        page="blockedexecution",
        query=_jobs_query(code.need) + "&waits_for=feature",
        where=code.queue,
    )


def _jobs_query(need: Need) -> str:
    """
    Return the query string that lists the jobs that need this code.

    A task is matched by its exact name, because a search for "sync" would also list the jobs of "sync-crm".
    """
    if need.kind == "group":  # The name is "STREAM/GROUP", which its jobs have as their topic.
        return search_query(need.name)
    if need.kind == "middleware":  # Its jobs can have any task, so search for the end of their key, after "QUEUE: ".
        return search_query(need.key(queue="").removeprefix(": "))
    return "?" + urlencode({"task": need.name})


def _missing_feature_problem(jobs: Count) -> Problem:
    cause = ngettext(
        "%(number)s job requires a feature that a worker lacks.",
        "%(number)s jobs require a feature that a worker lacks.",
        jobs.number,
    ) % {"number": formatting.count(jobs)}
    return Problem(
        code="missing_feature",
        subject=gettext("Parked jobs"),
        cause=cause,
        action=gettext("Upgrade the workers."),
        page="blockedexecution",
        query="?waits_for=feature",
    )


def _unknown_task_problem(path: str, details: str) -> Problem:
    cause = gettext("The task has waiting jobs, but cannot be imported on this server.")
    consequence = " They fail once the task counts as removed." if details else ""
    return Problem(
        code="unknown_task",
        subject=list_names([path]),
        cause=f"{cause} {details}".rstrip(),
        action=gettext("Deploy its code, or cancel the jobs.") + consequence,
        page="message",
        query=search_query(path),
        where=path,
    )
