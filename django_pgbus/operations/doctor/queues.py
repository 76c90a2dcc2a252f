"""The check of `pgbus_doctor` for queues in which every job fails. The other problems of queues are those of `status`."""

from __future__ import annotations

from django_pgbus.insights.stats import empty_if_unreadable, paces
from django_pgbus.runtime.plugins.findings import Finding, Findings, Grade
from django_pgbus.storage.queues.stats import pauses
from django_pgbus.worker import stats as worker_stats


def check() -> Findings:
    """Warn of the queues whose recent runs have all failed, except those that are paused or have no worker."""
    workers = worker_stats.workers()
    paused_queues = pauses().queues
    failing_queues = [
        name
        for name, pace in empty_if_unreadable(paces).items()
        if pace.is_shown_as_failing(
            is_served=bool(worker_stats.serving(name, workers)), is_paused=name in paused_queues
        )
    ]
    for name in failing_queues:
        yield Finding(Grade.WARN, "queues", f"no recent run in {name!r} has succeeded", "See pgbus errors.", where=name)
    if not failing_queues:
        yield Finding(Grade.OK, "queues", "no job lacks a worker")
