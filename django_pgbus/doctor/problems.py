"""
Add the problems that `pgbus status` reports to the doctor's findings, so that the doctor calls none of them "ok".

They are warnings, which leave the exit code alone: a dead letter must not block the deployment of its fix.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

from django_pgbus.plugins.findings import Finding, Findings, Grade, first_line
from django_pgbus.reporting.health import Problem, health_report
from django_pgbus.reprs import escaped

# The check that shows a problem, by the problem's code or else by its admin page.
SUBJECTS: Final = {
    "unresponsive_workers": "heartbeats",
    "dead_rows": "autovacuum",
    "worker": "workers",
    "queuestate": "queues",
    "blockedexecution": "features",
    "deadletter": "dead letters",
    "message": "tasks",
    "semaphore": "locks",
    "uniquenesskey": "locks",
    "subscription": "events",
    "schedule": "schedules",
    "streamlog": "streams",
    "inboxstate": "brokers",
    "database": "transactions",
}
# A check finds these problems itself, because it fails for them or says more. They are added only if it has missed them.
EXAMINED: Final = frozenset(
    {
        "unresponsive_workers",
        "unserved_queue",
        "overdue_jobs",
        "paused_queue",
        "awaited_code",
        "missing_feature",
        "unknown_task",
        "late_schedules",
        "failing_schedules",
        "halted_groups",
        "paused_groups",
        "groups_backing_off",
        "groups_holding_entries",
        "stalled_group",
        "failing_key_function",
        "unserved_relays",
        "unserved_inbox",
        "failing_inbox",
        "dropped_messages",
        "long_transaction",
        "dead_rows",
    }
)


def read() -> Sequence[Problem] | Exception:
    """Return the problems, or the error that kept them from being read."""
    try:
        return health_report().problems
    except Exception as error:
        return error


def merged(subject: str, findings: Findings, reported: Callable[[], Sequence[Problem] | Exception]) -> Findings:
    """Yield a check's findings and the problems of its subject. A problem replaces the "ok" that it contradicts."""
    found = reported() if subject in SUBJECTS.values() else ()
    if isinstance(found, Exception):
        yield from (own_finding for own_finding in findings if own_finding.grade is not Grade.OK)
        yield Finding(Grade.WARN, subject, f"the status could not be read: {first_line(found)}")
        return
    problems = [
        problem for problem in found if (SUBJECTS.get(problem.code) or SUBJECTS.get(problem.page, "queues")) == subject
    ]
    contradicted = {(subject, where) for problem in problems for where in ("", problem.where)}
    named: set[str] = set()
    for finding in findings:
        if finding.grade is not Grade.OK:
            named |= {"", finding.where} if finding.where else set()
            yield finding
        elif (finding.subject, finding.where) not in contradicted:
            yield finding
    for problem in problems:
        if problem.code not in EXAMINED or problem.where not in named:
            text = escaped(f"{problem.subject}: {problem.cause}").removesuffix(".")
            yield Finding(Grade.WARN, subject, text, problem.action or "See the admin's overview.", problem.where)
