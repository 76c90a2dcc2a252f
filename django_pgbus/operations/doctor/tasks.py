"""The check of `pgbus_doctor` that the code of the waiting jobs can be imported."""

from __future__ import annotations

from collections import Counter
from typing import Final

from django_pgbus.operations.reporting.health import sql as health_sql
from django_pgbus.runtime.execution.runnable import kind_of, load_path
from django_pgbus.runtime.plugins.findings import Finding, Findings, Grade, first_line

SAMPLED_JOBS_PER_TABLE: Final = 10_000
MAX_FINDINGS: Final = 20


def check() -> Findings:
    """Check that this process can import the task or handler of each waiting job."""
    jobs_by_path: Counter[str] = Counter()
    errors_by_path: dict[str, BaseException] = {}
    for row in health_sql.TASKS.rows(rows=SAMPLED_JOBS_PER_TABLE):
        jobs_by_path[row.task] += row.jobs  # A path has a row for each kind of job, such as tasks and events.
        try:
            # The topic tells whether the path should be a task, an event handler or a stream handler.
            load_path(row.task, kind_of(row.topic))
        except (Exception, SystemExit) as error:  # Importing runs the project's code, which can raise anything.
            errors_by_path[row.task] = error

    broken_paths = list(errors_by_path)
    for path in broken_paths[:MAX_FINDINGS]:
        yield _import_failure(path, jobs_by_path[path], errors_by_path[path])

    if other_paths := broken_paths[MAX_FINDINGS:]:
        jobs = sum(jobs_by_path[path] for path in other_paths)
        text = f"{len(other_paths)} more tasks cannot be imported; they have {jobs:,} waiting job(s)"
        yield Finding(Grade.FAIL, "tasks", text, "Fix the tasks above, then run pgbus_doctor again.")

    if not broken_paths:
        yield Finding(Grade.OK, "tasks", f"all {len(jobs_by_path)} task(s) with waiting jobs can be imported")


def _import_failure(path: str, jobs: int, error: BaseException) -> Finding:
    # Only a sample of each table was read, so a task that fills the sample may have more jobs.
    or_more = " or more" if jobs >= SAMPLED_JOBS_PER_TABLE else ""
    return Finding(
        Grade.FAIL,
        "tasks",
        f"{path} has {jobs:,}{or_more} waiting job(s) and cannot be imported: {first_line(error)}",
        "Deploy the code that defines it, or cancel these jobs. They fail once the task counts as removed.",
        where=path,
    )
