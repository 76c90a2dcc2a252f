"""One run: start a cluster and workers, apply load, kill the primary, and collect the records."""

from __future__ import annotations

import contextlib
import json
import os
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import django
from django.core.management import call_command
from django.db import connection

from tests.support.bouncer import Bouncer, in_front_of
from tools.chaos.failover.checks import OLD_TIMELINE, STEADY_KINDS, Records
from tools.chaos.failover.cluster import (
    HOST,
    Cluster,
    children,
    poll,
    promotion_lsn,
    send_signal,
    stall_replication,
    wait_for,
)
from tools.chaos.failover.programs import Programs

if TYPE_CHECKING:
    from tools.chaos.failover.workload import Workload

ROOT: Final = Path(__file__).resolve().parents[3]
LEASE_SECONDS: Final = 10.0
PGBUS: Final = {"VISIBILITY_TIMEOUT": LEASE_SECONDS, "BACKOFF_BASE": 0.5, "BACKOFF_CAP": 3.0}
STRAGGLERS: Final = (
    "straggler",
    "transactional_straggler",
    "workflow_straggler",
) * 2  # They and their successors block 12 threads.
PATIENCE_SECONDS: Final = 90.0  # for conditions whose absence a check reports


@dataclass(frozen=True, kw_only=True)
class Plan:
    """The options of one run. Times are in seconds."""

    replication: str
    route: str
    load: float
    lag: float
    settle: float
    logs: Path | None

    @property
    def name(self) -> str:
        return f"{self.replication}-{self.route}"


def run_trial(plan: Plan, programs: Programs) -> Records:
    """Make one run. This configures Django, so it can be called only once in a process."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # Stop the servers on SIGTERM too.
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="pgbus-failover-")))
        logs = plan.logs / plan.name if plan.logs else folder
        logs.mkdir(parents=True, exist_ok=True)
        cluster = Cluster(programs, folder, logs, synchronous=plan.replication == "synchronous")
        stack.callback(cluster.stop)
        cluster.start()

        databases = {"default": _multi_host_database(cluster)}
        bouncer, listening = None, PGBUS
        if plan.route == "pgbouncer":
            primary = wait_for("a primary", cluster.primary)
            bouncer = stack.enter_context(in_front_of({"HOST": HOST, "PORT": primary.port}, pool=50, login_retry=1))
            databases = {"default": bouncer.database(), "direct": databases["default"]}
            listening = {**PGBUS, "LISTEN_DATABASE": "direct"}
        settings = {"DATABASES": databases, "PGBUS": PGBUS, "FAILOVER_FLAGS": str(folder)}
        os.environ.update(_environment(settings))
        django.setup()
        call_command("migrate", verbosity=0)

        # Behind PgBouncer, one worker has a direct alias for its own connections and the other has none.
        workers = [
            stack.enter_context(_worker(logs / f"worker{number}.log", {**settings, "PGBUS": pgbus}))
            for number, pgbus in enumerate((listening, PGBUS), 1)
        ]
        return _fail_over(plan, cluster, bouncer, workers)


def _fail_over(
    plan: Plan, cluster: Cluster, bouncer: Bouncer | None, workers: list[subprocess.Popen[bytes]]
) -> Records:
    from tools.chaos.failover.workload import Workload, execute  # These need Django's settings.

    records, workload = Records(synchronous=cluster.synchronous), Workload()
    wait_for("the workers", lambda: len(execute("SELECT 1 FROM pgbus_workers")) >= len(workers))
    records.workers_before = _process_ids(workers)
    old = wait_for("a primary", cluster.primary)
    _apply_load(workload, plan.load, OLD_TIMELINE)

    # Synchronous commits now block, so an acknowledgement that did not wait for a standby shows up as a loss.
    stall_replication(old)
    time.sleep(plan.lag)
    stragglers = set() if cluster.synchronous else _start_stragglers(workload)
    old.kill()
    killed_at = time.monotonic()
    workload.stop()  # The producers must not take the stragglers' ids.
    connection.close()

    new = wait_for("a standby to be promoted", cluster.primary)
    records.timings["seconds to promotion"] = time.monotonic() - killed_at
    if bouncer:
        bouncer.repoint({"HOST": HOST, "PORT": new.port})
    records.promotion_lsn = promotion_lsn(new)
    first = wait_for("a commit on the new primary", lambda: workload.place("successor"))
    records.timings["seconds to first commit"] = first.at - killed_at
    _reissue_ids(workload, stragglers)
    records.contested = _end_stragglers(workload, stragglers)

    workload.join()
    _apply_load(workload, plan.load, OLD_TIMELINE + 1)
    workload.stop()
    workload.join()
    wait_for("the last messages to be sent", workload.pay_one)
    poll(lambda: not workload.leftovers(), plan.settle)
    workload.read_into(records)
    for (took,) in execute("SELECT finished_at - enqueued_at FROM pgbus_archive WHERE id = %s", first.jobs[0]):
        records.timings["seconds to first job"] = first.at - killed_at + took.total_seconds()
    records.workers_after = _process_ids(workers)
    return records


def _apply_load(workload: Workload, seconds: float, timeline: int) -> None:
    """Start the producers, and return after this long, but not before they have committed every kind of order."""
    workload.start()
    time.sleep(seconds)
    poll(
        lambda: {commit.kind for commit in workload.commits if commit.timeline == timeline} >= set(STEADY_KINDS),
        PATIENCE_SECONDS,
    )


def _start_stragglers(workload: Workload) -> set[int]:
    """Start jobs that the standbys never receive and that keep running through the failover. Return their ids."""
    from tools.chaos.failover.tasks import flag

    # PostgreSQL logs a sequence 32 values ahead, so the new primary skips up to 32 ids. Use those up first, along
    # with some that the workers will take for batch callbacks.
    for _ in range(16):
        workload.place("batch")
    ids = {commit.jobs[0] for kind in STRAGGLERS if (commit := workload.place(kind))}
    poll(lambda: all(flag(f"straggler-{id}").exists() for id in ids), PATIENCE_SECONDS)
    return ids


def _reissue_ids(workload: Workload, stragglers: set[int]) -> None:
    """Enqueue jobs on the new primary until it has issued the stragglers' ids again."""
    while stragglers:
        commit = wait_for("a commit on the new primary", lambda: workload.place("successor"))
        if commit.jobs[0] >= max(stragglers):
            return


def _end_stragglers(workload: Workload, stragglers: set[int]) -> set[int]:
    """End the stragglers while the new jobs with their ids are running, and return those ids."""
    from tools.chaos.failover.tasks import flag

    reissued = stragglers & {commit.jobs[0] for commit in workload.commits if commit.kind == "successor"}
    poll(lambda: all(flag(f"successor-{id}").exists() for id in reissued), PATIENCE_SECONDS)
    contested = {id for id in reissued if flag(f"straggler-{id}").exists() and flag(f"successor-{id}").exists()}
    flag("end-stragglers").touch()
    if contested:
        time.sleep(3)  # A rejected outcome leaves no trace in the database to wait for.
    flag("end-successors").touch()
    return contested


def _multi_host_database(cluster: Cluster) -> dict[str, Any]:
    return {
        "ENGINE": "django.db.backends.postgresql",
        "NAME": "postgres",
        "USER": "postgres",
        "HOST": ",".join(HOST for _ in cluster.nodes),
        "PORT": ",".join(str(node.port) for node in cluster.nodes),
        "OPTIONS": {"target_session_attrs": "read-write", "connect_timeout": 5},
    }


def _environment(settings: dict[str, Any]) -> dict[str, str]:
    return {"DJANGO_SETTINGS_MODULE": "tools.chaos.failover.settings", "PGBUS_FAILOVER_SETTINGS": json.dumps(settings)}


@contextlib.contextmanager
def _worker(log_file: Path, settings: dict[str, Any]) -> Iterator[subprocess.Popen[bytes]]:
    with log_file.open("w") as log:
        process = subprocess.Popen(
            [sys.executable, "-m", "django", "runworker", "--processes=1", "--threads=16"],
            cwd=ROOT,
            env={**os.environ, **_environment(settings), "PYTHONUNBUFFERED": "1"},
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            start_new_session=True,
        )
    try:
        yield process
    finally:
        send_signal(_process_ids([process]), signal.SIGKILL)
        process.wait()


def _process_ids(workers: list[subprocess.Popen[bytes]]) -> list[int]:
    return [pid for worker in workers if worker.poll() is None for pid in (worker.pid, *children(worker.pid))]
