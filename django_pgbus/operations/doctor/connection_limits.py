"""The check of `pgbus_doctor` that PostgreSQL allows as many connections as the running workers may need."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from django_pgbus.conf import get_settings
from django_pgbus.operations.doctor import server_sql, workload_sql
from django_pgbus.runtime.plugins.findings import Finding, Findings, Grade
from django_pgbus.schedules import stats as schedule_stats
from django_pgbus.schedules.registry import registry
from django_pgbus.tasks.lookup import autodiscover
from django_pgbus.worker.connection_budget import ConnectionBudget

NEARLY_FULL_FRACTION: Final = 0.9


class ConnectionLimit(NamedTuple):
    """One of PostgreSQL's limits on connections, and the number of open connections that count against it."""

    name: str
    allowed: int
    used: int

    @property
    def used_fraction(self) -> float:
        """Return a number by which limits of different sizes can be compared. A limit may be 0."""
        return self.used / max(self.allowed, 1)


def check() -> Findings:
    """Check that the connection limits suffice when every thread and consumer group of every running worker is busy."""
    limits = _read_limits()
    lowest = min(limits, key=lambda limit: limit.allowed)
    fullest = max(limits, key=lambda limit: limit.used_fraction)
    budgets = _budgets_of_running_workers()
    needed = sum(budget.total for budget in budgets)

    is_too_low = needed > lowest.allowed
    if is_too_low:
        yield Finding(
            Grade.WARN,
            "connections",
            f"{len(budgets)} running worker(s) need up to {needed} connections when all threads and consumer groups "
            f"are busy, but {lowest.name} allows {lowest.allowed}",
            _how_to_fit(budgets, lowest.allowed),
            where=lowest.name,
        )

    is_nearly_full = fullest.used > fullest.allowed * NEARLY_FULL_FRACTION
    if is_nearly_full:
        yield Finding(
            Grade.WARN,
            "connections",
            f"{fullest.used} of {fullest.allowed} are in use ({fullest.name}): workers and requests may soon fail to "
            "connect",
            "Find the sessions in pg_stat_activity. Raise the limit, or use a connection pooler.",
            where=fullest.name,
        )

    if not is_too_low and not is_nearly_full:
        text = f"{fullest.used} of {fullest.allowed} in use; running workers need up to {needed}"
        yield Finding(Grade.OK, "connections", text)


def _read_limits() -> list[ConnectionLimit]:
    row = server_sql.CONNECTION_LIMITS.row()
    limits = [
        ConnectionLimit("max_connections", allowed=row.server_limit, used=row.server_used),
        ConnectionLimit("the limit of the role", allowed=row.role_limit, used=row.role_used),
        ConnectionLimit("the limit of the database", allowed=row.database_limit, used=row.database_used),
    ]
    return [limit for limit in limits if limit.allowed >= 0]  # -1 means unlimited.


def _budgets_of_running_workers() -> list[ConnectionBudget]:
    """Return the most connections that each running worker process can need."""
    # Import the consumers, because only the code says which groups turn their entries into jobs. Such a group needs no
    # connection of its own. `send_signal=False` keeps a failed import from sending `handlers_not_loaded`.
    autodiscover(send_signal=False)
    has_schedules = bool(registry.declarations) or schedule_stats.any_exists()
    has_inboxes = bool(get_settings().INBOXES)
    return [
        ConnectionBudget(
            threads=worker.capacity, streams=worker.streams, has_schedules=has_schedules, has_inboxes=has_inboxes
        )
        for worker in workload_sql.LIVE_WORKERS.rows()
    ]


def _how_to_fit(budgets: Sequence[ConnectionBudget], limit: int) -> str:
    """Return the remedy for workers that exceed the limit. Advise dividing their groups if that can be enough."""
    otherwise = "raise the limit, or use a pooler and set PGBUS['LISTEN_DATABASE'] to a direct connection."
    groups_per_process = _groups_per_process_that_fit(budgets, limit)
    if groups_per_process is None:
        return f"Reduce --threads or --processes, {otherwise}"
    return (
        f"Divide the consumer groups among the workers, so that a process runs at most {groups_per_process}, and fewer "
        "to leave connections for web requests: give each worker its own --streams STREAM/GROUP,... "
        f"(with --queues if it also runs jobs). Or reduce --threads or --processes, {otherwise}"
    )


def _groups_per_process_that_fit(budgets: Sequence[ConnectionBudget], limit: int) -> int | None:
    """Return how many consumer groups each process may run within the limit, or None if dividing them cannot help."""
    # A process needs one connection for each group that it runs.
    group_counts = [budget.groups for budget in budgets if budget.groups]
    if not group_counts:
        return None

    left_for_groups = limit - sum(budget.total - budget.groups for budget in budgets)
    per_process = left_for_groups // len(group_counts)

    # Each group must still have a process. There are at least as many groups as the busiest process runs now.
    covers_all_groups = per_process * len(group_counts) >= max(group_counts)
    return per_process if covers_all_groups else None
