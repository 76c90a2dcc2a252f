"""
The checks of `pgbus_doctor` for the workers: their heartbeats, their versions, and the features that they support.

A worker counts as gone once it has long been unresponsive and holds no work.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Sequence
from typing import Final

import django_pgbus
from django_pgbus.operations.doctor import workload_sql
from django_pgbus.runtime.plugins.findings import Finding, Findings, Grade
from django_pgbus.storage.jobs import blocked_executions
from django_pgbus.storage.queues import requirements
from django_pgbus.storage.releases.needs import Need
from django_pgbus.utils.reprs import first_few
from django_pgbus.worker import stats as worker_stats
from django_pgbus.worker.stats import Health, WorkerStats, mark_gone

MAX_LISTED_NAMES: Final = 5
MAX_AWAITED_KEYS: Final = 20


def versions() -> Findings:
    """Check that all running workers run the same version of pgbus as this process."""
    workers = workload_sql.LIVE_WORKERS.rows()
    names_by_version: defaultdict[str, set[str]] = defaultdict(set)
    for worker in workers:
        names_by_version[worker.version].add(worker.name)

    own_version = django_pgbus.__version__
    running_versions = sorted(names_by_version, key=_version_numbers)
    other_versions = [version for version in running_versions if version != own_version]
    if other_versions:
        listing = ", ".join(
            f"{version} ({first_few(sorted(names_by_version[version]), MAX_LISTED_NAMES)})"
            for version in running_versions
        )
        yield Finding(
            Grade.WARN,
            "workers",
            f"run pgbus {listing}; this code has {own_version}",
            "This is expected during a deployment. Afterwards, restart the workers that run the old version.",
            where=other_versions[0],
        )
    elif workers:
        yield Finding(Grade.OK, "workers", f"{len(workers)} running, all of version {own_version}")
    else:
        yield Finding(Grade.OK, "workers", "0 running")


def _version_numbers(version: str) -> list[int]:
    """Return a key for sorting versions. As text, "10" would come before "9"."""
    return [int(number) for number in re.findall(r"[0-9]+", version)]


def heartbeats() -> Findings:
    """Warn of workers that stopped without shutting down. The check "queues" fails if that leaves jobs without a worker."""
    unresponsive = [worker for worker in mark_gone(worker_stats.workers()) if worker.health is Health.SILENT]
    if not unresponsive:
        yield Finding(Grade.OK, "heartbeats", "no worker is unresponsive")

    if gone_names := [worker.name for worker in unresponsive if worker.is_gone]:
        listing = first_few(gone_names, MAX_LISTED_NAMES)
        text = f"{len(gone_names)} worker(s) are gone and left no work to recover: {listing}"
        yield Finding(Grade.OK, "heartbeats", text)

    if stopped_workers := [worker for worker in unresponsive if not worker.is_gone]:
        descriptions = [
            f"{worker.name} (process {worker.pid} on {worker.host}, {worker.silent_for:,.0f} s ago)"
            for worker in stopped_workers
        ]
        yield Finding(
            Grade.WARN,
            "heartbeats",
            f"{len(stopped_workers)} worker(s) stopped sending heartbeats: {first_few(descriptions, MAX_LISTED_NAMES)}",
            "Check whether the process was killed, hangs or lost its database connection. Running workers requeue its "
            "jobs, and this warning ends once it holds no work and has been unresponsive for five minutes.",
            where=stopped_workers[0].name,
        )


def required_features() -> Findings:
    """Check that a running worker can take the jobs that were parked because another worker lacks their features."""
    keys = blocked_executions.awaited_keys(requirements.WAITS_FOR, after="", limit=MAX_AWAITED_KEYS)
    if not keys:
        yield Finding(Grade.OK, "features", "no job waits for a newer worker")
        return

    workers = worker_stats.workers()
    for key in keys:
        # A key names a queue, and either features of pgbus ("mail: ordered,on-failure") or code of the project that a
        # worker lacks, such as a task.
        queue, features = requirements.parse_key(key)
        if need := Need.from_key(key):
            yield _missing_code_finding(queue, need)
        else:
            yield _missing_features_finding(queue, features, workers)


def _missing_code_finding(queue: str, need: Need) -> Finding:
    return Finding(
        Grade.WARN,
        "features",
        f"jobs in {queue!r} wait for a worker whose code has the {need.kind} {need.name!r}",
        "Start a worker of the new release for this queue, or cancel the jobs. `pgbus status` shows how long "
        "they wait. Another deploy without that code can end the wait sooner.",
        where=queue,
    )


def _missing_features_finding(queue: str, features: frozenset[str], workers: Sequence[WorkerStats]) -> Finding:
    """Warn if one of the queue's workers has all the features, and so can still run the jobs. Otherwise, fail."""
    able_workers = sum(features.issubset(worker.features) for worker in worker_stats.serving(queue, workers))
    return Finding(
        Grade.WARN if able_workers else Grade.FAIL,
        "features",
        f"jobs in {queue!r} require {', '.join(sorted(features))}, which {able_workers or 'none'} of its workers support",
        "Upgrade django-pgbus on every worker of this queue. The jobs wait without using attempts.",
        where=queue,
    )
