"""Count the CPUs that this process may use. `os.cpu_count()` ignores the quota of a container."""

from __future__ import annotations

import contextlib
import math
import os
from collections.abc import Iterator
from pathlib import Path, PurePath


def usable_cpus(root: Path = Path("/")) -> int:
    """Return the number of CPUs that the affinity mask and the cgroups allow, rounded up."""
    if hasattr(os, "sched_getaffinity"):  # noqa: SIM108  (macOS lacks it.)
        cpus = len(os.sched_getaffinity(0))
    else:
        cpus = os.cpu_count() or 1
    return min([cpus, *_quotas(root)])


def _quotas(root: Path) -> Iterator[int]:
    """Yield each cgroup quota that applies to this process, in CPUs."""
    try:
        lines = (root / "proc/self/cgroup").read_text().splitlines()
    except OSError:  # This is not Linux.
        return

    # A line is "4:cpu,cpuacct:/path" in version 1 of cgroups, and "0::/path" in version 2.
    for line in lines:
        _, controllers, path = line.split(":", 2)
        is_version_1 = bool(controllers)
        if is_version_1 and "cpu" not in controllers.split(","):
            continue

        # The cgroup may use `quota` microseconds of CPU time in each `period`. Version 2 has both numbers in one file.
        file_names = ("cpu.cfs_quota_us", "cpu.cfs_period_us") if is_version_1 else ("cpu.max",)
        own_cgroup = PurePath(path.lstrip("/"))
        # The quota of an ancestor applies too, and a container may have its own cgroup mounted as the root.
        for cgroup in (own_cgroup, *own_cgroup.parents):
            with contextlib.suppress(OSError, ValueError):  # There is no such file, or it says "max".
                files = (root / "sys/fs/cgroup" / controllers / cgroup / name for name in file_names)
                quota, period = (int(word) for file in files for word in file.read_text().split())
                if quota > 0:  # Version 1 writes -1 for no quota.
                    yield math.ceil(quota / period)
