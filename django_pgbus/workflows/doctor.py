"""The check of `pgbus_doctor` for workflow messages that are about to expire unread."""

from __future__ import annotations

from django_pgbus.runtime.plugins.findings import Finding, Findings, Grade
from django_pgbus.storage.queues.stats import Count
from django_pgbus.workflows import stats


def check() -> Findings:
    """Warn of messages that no workflow has received in nine tenths of their lifetime."""
    counts = stats.counts()
    if counts.expiring.number:
        yield Finding(
            Grade.WARN,
            "workflows",
            f"{counts.expiring} unread message(s) have less than a tenth of their lifetime left",
            "Check that send() and receive() use the same key, and that the workflow is not a dead letter. If it reaches "
            "receive() later, raise WORKFLOW_MESSAGE_RETENTION. Duplicates sent without an id also expire unread.",
            "pgbus_workflow_messages",
        )
        return
    waiting = sum(counts.waiting.values(), Count(0))
    yield Finding(Grade.OK, "workflows", f"{waiting} waiting, {counts.unread} unread message(s)")
