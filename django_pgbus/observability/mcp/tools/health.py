"""The MCP tool that reports the overall health of pgbus."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import UTC, datetime

from django_pgbus.observability.mcp import output
from django_pgbus.operations.reporting.health import Status, health_report
from django_pgbus.storage.queues.stats import Count
from django_pgbus.worker.stats import Health


@dataclass(frozen=True, slots=True, kw_only=True)
class HealthInfo:
    """
    The overall status, the reasons if it is not OK, and the underlying numbers.

    A number that could not be read is null. `relay_lag` counts the entries that relays have not sent to a broker, and
    `inbox_pending` the messages that waited at a broker when the inboxes last asked.
    """

    status: Status
    reasons: list[str]
    checked_at: datetime
    queues: int | None
    ready: Count | None
    running: Count | None
    delayed: Count | None
    parked: Count | None
    dead_letters: Count | None
    oldest_ready_seconds: float | None
    paused_queues: list[str] | None
    workers: int | None
    silent_workers: int | None
    oldest_transaction_seconds: float | None
    relay_lag: int | None
    inbox_pending: int | None


def pgbus_health() -> HealthInfo:
    """
    Report the overall health as OK, DEGRADED or STALLED, with the reasons.

    STALLED means that work is waiting and no worker can be expected to do it. DEGRADED means that work is being done,
    but something needs an operator's attention.
    """
    report = health_report()
    # Each part of the report is None if it could not be read.
    totals = report.totals
    workers = report.workers
    return HealthInfo(
        status=report.status,
        reasons=[output.safe_text(reason) for reason in report.reasons],
        checked_at=datetime.now(UTC),
        queues=None if report.queues is None else len(report.queues),
        ready=totals.ready if totals else None,
        running=totals.running if totals else None,
        delayed=totals.delayed if totals else None,
        parked=report.parked,
        dead_letters=totals.dead if totals else None,
        oldest_ready_seconds=output.rounded(totals.oldest_ready) if totals else None,
        paused_queues=[output.safe_name(name) for name in totals.paused] if totals else None,
        workers=None if workers is None else sum(worker.takes_jobs for worker in workers),
        silent_workers=None if workers is None else sum(worker.health is Health.SILENT for worker in workers),
        oldest_transaction_seconds=output.rounded(report.oldest_transaction),
        relay_lag=None if report.relays is None else sum(relay.lag for relay in report.relays),
        inbox_pending=None if report.inboxes is None else sum(inbox.pending or 0 for inbox in report.inboxes),
    )
