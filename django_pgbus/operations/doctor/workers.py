"""The checks of `pgbus_doctor` for the versions of the workers, and the features that they support."""

from __future__ import annotations

import re
from collections import defaultdict
from typing import Final

import django_pgbus
from django_pgbus.operations.doctor import workload_sql
from django_pgbus.runtime.plugins.findings import Finding, Findings, Grade
from django_pgbus.storage.jobs import blocked_executions
from django_pgbus.storage.queues import requirements
from django_pgbus.storage.releases.needs import Need
from django_pgbus.utils.reprs import first_few
from django_pgbus.worker import stats as worker_stats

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


def required_features() -> Findings:
    """Check that a running worker can take the jobs that were parked because another worker lacks their features."""
    # A key names a queue, and either features of pgbus ("mail: ordered,on-failure") or code of the project.
    keys = blocked_executions.awaited_keys(requirements.WAITS_FOR, after="", limit=MAX_AWAITED_KEYS)
    if not keys:
        yield Finding(Grade.OK, "features", "no job waits for a newer worker")
        return

    workers = worker_stats.workers()
    for queue, features in (requirements.parse_key(key) for key in keys if Need.from_key(key) is None):
        able = sum(features.issubset(worker.features) for worker in worker_stats.serving(queue, workers))
        yield Finding(
            Grade.WARN if able else Grade.FAIL,
            "features",
            f"jobs in {queue!r} require {', '.join(sorted(features))}, which {able or 'none'} of its workers support",
            "Upgrade django-pgbus on every worker of this queue. The jobs wait without using attempts.",
            where=queue,
        )
