"""
Turn the problems that `pgbus status` reports into the doctor's findings.

A problem is a warning unless `GRADING` says otherwise, so a dead letter does not block the deployment of its fix.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from django.db import DatabaseError

from django_pgbus.operations.reporting.health import HealthReport, Problem, health_report
from django_pgbus.operations.reporting.health.workers import notes_on_gone_workers
from django_pgbus.runtime.plugins.findings import Finding, Findings, Grade, first_line
from django_pgbus.utils.reprs import escaped

# The subject and grade of a problem, by its code or else by its page.
GRADING: Final = {
    "unserved_queue": ("queues", Grade.FAIL),
    "unknown_task": ("tasks", Grade.FAIL),
    "unserved_inbox": ("brokers", Grade.FAIL),
    "failing_inbox": ("brokers", Grade.FAIL),
    "unresponsive_workers": ("heartbeats", Grade.WARN),
    "dead_rows": ("autovacuum", Grade.WARN),
    # Pages
    "worker": ("workers", Grade.WARN),
    "queuestate": ("queues", Grade.WARN),
    "blockedexecution": ("features", Grade.WARN),
    "deadletter": ("dead letters", Grade.WARN),
    "message": ("tasks", Grade.WARN),
    "semaphore": ("locks", Grade.WARN),
    "uniquenesskey": ("locks", Grade.WARN),
    "subscription": ("events", Grade.WARN),
    "schedule": ("schedules", Grade.WARN),
    "streamlog": ("streams", Grade.WARN),
    "inboxstate": ("brokers", Grade.WARN),
    "database": ("transactions", Grade.WARN),
}
SUBJECTS: Final = frozenset(subject for subject, _grade in GRADING.values())

# A check looks further into these problems than a monitor can afford to, and its finding takes the problem's place.
EXPLAINED_BY_CHECKS: Final = frozenset(
    {
        "missing_feature",
        "late_schedules",
        "failing_schedules",
        "halted_groups",
        "groups_backing_off",
        "groups_holding_entries",
        "stalled_group",
        "unserved_relays",
        "dead_rows",
    }
)


def read() -> HealthReport | Exception:
    """Return the report, or the exception that reading it has raised, so that the caller can cache either."""
    try:
        return health_report(strict=True)
    except Exception as error:
        return error


def grade_of_error(error: Exception) -> Grade:
    """Grade a check that could not run. A statement can fail just because of the doctor's short timeout."""
    return Grade.WARN if isinstance(error, DatabaseError) else Grade.FAIL


def with_problems(subject: str, findings: Sequence[Finding], report: HealthReport | Exception) -> Findings:
    """Yield a check's findings and the problems of its subject. A problem replaces the "ok" for the whole subject."""
    if isinstance(report, Exception):
        may_hide_failure = (subject, Grade.FAIL) in GRADING.values()
        grade = grade_of_error(report) if may_hide_failure else Grade.WARN
        problems = [Finding(grade, subject, f"the status could not be read: {first_line(report)}")]
    elif report.workers is None and subject in {"heartbeats", "queues"}:
        problems = [Finding(Grade.WARN, subject, "the workers could not be read")]
    else:
        unexplained = [problem for problem in report.problems if not _is_explained(problem, findings)]
        problems = [finding for finding in map(_as_finding, unexplained) if finding.subject == subject]
        if subject == "heartbeats":
            yield from (
                Finding(Grade.OK, subject, escaped(note)) for note in notes_on_gone_workers(report.workers or ())
            )

    for finding in findings:
        # A check may also report on another subject, as "transactions" does on "snapshots".
        is_all_clear = finding.grade is Grade.OK and finding.subject == subject and not finding.where
        if not (is_all_clear and problems):
            yield finding
    yield from problems


def _as_finding(problem: Problem) -> Finding:
    subject, grade = GRADING.get(problem.code) or GRADING.get(problem.page, GRADING["queuestate"])
    text = escaped(f"{problem.subject}: {problem.cause}").removesuffix(".")
    return Finding(grade, subject, text, escaped(problem.action) or "See the admin's overview.", where=problem.where)


def _is_explained(problem: Problem, findings: Sequence[Finding]) -> bool:
    # A summary such as "2 schedules are late" has no `where`, and any complaint of the check explains it.
    return problem.code in EXPLAINED_BY_CHECKS and any(
        finding.grade is not Grade.OK and finding.where and problem.where in {"", finding.where} for finding in findings
    )
