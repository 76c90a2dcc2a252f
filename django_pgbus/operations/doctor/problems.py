"""
Add the problems that `pgbus status` reports to the doctor's findings, so that the doctor calls none of them "ok".

They are warnings, which leave the exit code alone: a dead letter must not block the deployment of its fix.
A subject is the name of one of the doctor's checks. The `where` of a problem or finding names the object that it is
about, such as a queue, and is empty if it is about the whole subject.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

from django_pgbus.operations.reporting.health import Problem, health_report
from django_pgbus.runtime.plugins.findings import Finding, Findings, Grade, first_line
from django_pgbus.utils.reprs import escaped

SUBJECTS_BY_CODE: Final = {"unresponsive_workers": "heartbeats", "dead_rows": "autovacuum"}
SUBJECTS_BY_PAGE: Final = {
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
SUBJECTS_WITH_PROBLEMS: Final = frozenset({*SUBJECTS_BY_CODE.values(), *SUBJECTS_BY_PAGE.values()})

# A check finds these problems itself, because it fails for them or says more. They are added only if it has missed them.
CODES_THAT_CHECKS_FIND: Final = frozenset(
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
    """
    Return the problems, or the exception that reading them has raised.

    The caller caches the result for all checks. If the exception were raised, each check would try to read them again.
    """
    try:
        return health_report().problems
    except Exception as error:
        return error


def merged(subject: str, findings: Findings, read_problems: Callable[[], Sequence[Problem] | Exception]) -> Findings:
    """Yield a check's findings and the problems of its subject."""
    # `pgbus status` has nothing to say on some subjects, such as "permissions".
    if subject not in SUBJECTS_WITH_PROBLEMS:
        yield from findings
        return

    result = read_problems()
    if isinstance(result, Exception):
        # Without the problems, nothing can be called "ok".
        yield from (finding for finding in findings if finding.grade is not Grade.OK)
        yield Finding(Grade.WARN, subject, f"the status could not be read: {first_line(result)}")
    else:
        problems = [problem for problem in result if _subject_of(problem) == subject]
        yield from _merge(subject, findings, problems)


def _subject_of(problem: Problem) -> str:
    if problem.code in SUBJECTS_BY_CODE:
        return SUBJECTS_BY_CODE[problem.code]
    return SUBJECTS_BY_PAGE.get(problem.page, "queues")


def _merge(subject: str, findings: Findings, problems: Sequence[Problem]) -> Findings:
    """Yield the findings, except each "ok" that a problem contradicts, and then the problems that they have missed."""
    faulty_objects: set[str] = set()
    for finding in findings:
        is_ok = finding.grade is Grade.OK
        # A check may also report on another subject, as "transactions" does on "snapshots".
        if is_ok and finding.subject == subject and _is_contradicted(finding, problems):
            continue
        if not is_ok and finding.where:
            faulty_objects.add(finding.where)
        yield finding

    for problem in problems:
        if not _has_check_reported(problem, faulty_objects):
            text = escaped(f"{problem.subject}: {problem.cause}").removesuffix(".")
            yield Finding(Grade.WARN, subject, text, problem.action or "See the admin's overview.", where=problem.where)


def _has_check_reported(problem: Problem, faulty_objects: set[str]) -> bool:
    """Return whether the check has reported this problem itself. `faulty_objects` holds the `where` of its complaints."""
    if problem.code not in CODES_THAT_CHECKS_FIND:
        return False
    if problem.where:
        return problem.where in faulty_objects
    # A summary such as "2 schedules are late" adds nothing once the check has complained of a schedule by name.
    return bool(faulty_objects)


def _is_contradicted(ok_finding: Finding, problems: Sequence[Problem]) -> bool:
    """
    Return whether a problem makes this "ok" untrue.

    Any problem contradicts an "ok" for the whole subject. An "ok" for one object, such as an inbox, is contradicted only
    by a problem of that object.
    """
    return any(ok_finding.where in {"", problem.where} for problem in problems)


def dead_letters() -> Findings:
    """Say that there are no dead letters. `merged()` replaces this finding if there are."""
    yield Finding(Grade.OK, "dead letters", "none")


def locks() -> Findings:
    """Say that no key has a problem. `merged()` replaces this finding if one has."""
    yield Finding(Grade.OK, "locks", "no key is stuck or halted, and no circuit breaker shows an outage")
