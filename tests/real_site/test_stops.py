"""The site's worker, under a connection limit, is stopped as each platform stops it. No job loses an attempt."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

import pytest

from tests.processes.support.harness import signal_if_there
from tests.real_site import harness
from tests.real_site.collector import collecting
from tests.support.waiting import until

pytestmark = [
    pytest.mark.processes,
    pytest.mark.timeout(300),
    pytest.mark.needs_session("creates databases of its own"),
]

CONNECTIONS_PER_PROCESS = 10
JOBS = "tests.real_site.project.shop.long_jobs"
INTERRUPTED = ("coroutine", "export", "program", "workflow")
LEFT_BEHIND = """
    SELECT 'lease or error' FROM pgbus_messages WHERE leased_until IS NOT NULL OR suspect OR errors IS NOT NULL
    UNION ALL SELECT 'slot lease' FROM pgbus_semaphore_slots WHERE leased_until IS NOT NULL
    UNION ALL SELECT 'failed step' FROM pgbus_steps WHERE state = 'failed'
    UNION ALL SELECT 'worker' FROM pgbus_workers
    UNION ALL SELECT 'effect' FROM shop_effect
"""


class Platform(NamedTuple):
    name: str
    kills_after: float
    signals_all: bool = False
    options: tuple[str, ...] = ()  # those of its recipe


PLATFORMS = (
    Platform("kubernetes", 30),
    Platform("heroku", 30, signals_all=True),
    Platform("compose", 10, options=("--grace", "3")),
    Platform("cloud-run", 10, options=("--grace", "3")),
)


def signal_session(leader, number):
    """Signal the processes in the order of their starts, even if the process ids have wrapped around."""
    pids = [int(folder.name) for folder in Path("/proc").glob("[0-9]*")]
    for pid in sorted(pids, key=lambda pid: (pid < leader, pid)):
        with contextlib.suppress(ProcessLookupError):
            if os.getsid(pid) == leader:
                signal_if_there(pid, number)


def deploy(site, database, platform, processes, starting):
    """Stop a worker while its jobs run. Return its exit code, the jobs, and whatever should not be left."""
    # With few threads, no single process can take all jobs.
    options = ("--processes", str(processes), "--threads", "3") if processes > 1 else ()
    if processes == 1 and site.environment["SITE_POOL"] == "process":
        options = ("--threads", "5")  # By default there is a child for each CPU, which may be too few for these jobs.
    with contextlib.ExitStack() as stack:
        with starting:
            worker = stack.enter_context(site.manage("runworker", *platform.options, *options))
            stack.callback(signal_session, worker.pid, signal.SIGKILL)
            until(
                lambda: len(list(site.folder.glob("began *"))) > len(INTERRUPTED), seconds=harness.PATIENCE, pause=0.1
            )
        if platform.signals_all:
            signal_session(worker.pid, signal.SIGTERM)
        else:
            worker.terminate()
        until(lambda: "Stopping (drain)" in site.log("runworker"), seconds=platform.kills_after, pause=0.05)
        (site.folder / "signalled").touch()
        with contextlib.suppress(subprocess.TimeoutExpired):
            worker.wait(platform.kills_after)
    with harness.connect(database) as session:
        return worker.returncode, session.execute(harness.JOBS).fetchall(), session.execute(LEFT_BEHIND).fetchall()


ON_THREADS = [(platform, processes, "") for platform in PLATFORMS for processes in (1, 2)]
IN_CHILDREN = [(platform, processes, "process") for platform, processes, _ in ON_THREADS]


# One test stops all workers, so that their grace periods overlap.
@pytest.mark.parametrize(
    "workers",
    [
        pytest.param([*ON_THREADS, (PLATFORMS[1], 1, "process")], id="threads, and children on heroku"),
        pytest.param(IN_CHILDREN, id="children", marks=pytest.mark.release),
    ],
)
def test_no_platform_costs_a_job_an_attempt(workers, tmp_path):
    with contextlib.ExitStack() as stack:
        template = stack.enter_context(harness.migrated_database(tmp_path))
        collector = stack.enter_context(collecting(tmp_path))
        enqueue = f"from {JOBS} import enqueue; enqueue()"
        with harness.Site(tmp_path, template, collector, ()).manage("shell", "-c", enqueue) as process:
            assert process.wait() == 0
        starting, deploys = threading.Semaphore(2), {}  # More starts at once would starve the workers that stop.
        for platform, processes, pool in workers:
            name = f"{platform.name}-{processes}-{pool}"
            (tmp_path / name).mkdir()
            login = stack.enter_context(harness.limited_role(CONNECTIONS_PER_PROCESS * processes))
            database = stack.enter_context(harness.new_database(template))
            site = harness.Site(tmp_path / name, database, collector, ())
            site.configure_database(login)
            site.environment["SITE_POOL"] = pool
            deploys[name] = (site, database, platform, processes, starting)
        with ThreadPoolExecutor(len(deploys)) as threads:
            found = dict(zip(deploys, threads.map(lambda given: deploy(*given), deploys.values()), strict=True))

    jobs = [("succeeded", f"{JOBS}.finishing", 1), *(("unfinished", f"{JOBS}.{name}", 0) for name in INTERRUPTED)]
    assert found == dict.fromkeys(deploys, (0, jobs, []))
