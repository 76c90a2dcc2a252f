"""
Carry out one deploy under traffic, let it settle, and check the records.

A web process sends jobs, events and entries during and after each step. The service behind the breakers is down from the
start until `recover`. After that step, delays of up to ten minutes are skipped, and halted keys are repaired. Longer
times pass by moving the stored timestamps.
"""

from __future__ import annotations

import contextlib
import json
import time
from collections.abc import Callable
from datetime import timedelta
from pathlib import Path
from random import Random
from typing import Any, Final

from tools.chaos.deploys import source
from tools.chaos.deploys.changes import CONTROL, NEW, OLD
from tools.chaos.deploys.checks import Checker
from tools.chaos.deploys.database import CREATE, HALTING, SKIP_SHORT_DELAYS, Database
from tools.chaos.deploys.plan import Plan
from tools.chaos.deploys.processes import ROOT, Host, Web, Worker
from tools.chaos.deploys.records import Records, Run, Step

STALL: Final = timedelta(minutes=50)  # Work must wait at least an hour for its code.
DAY: Final = timedelta(hours=26)  # longer than any work may wait for code


class Deploy:
    """
    One deploy in an empty database.

    `patience` is how many seconds to wait while nothing makes progress. `restart` restarts PostgreSQL. The old
    release runs the django_pgbus in `old_package`.
    """

    def __init__(
        self,
        plan: Plan,
        folder: Path,
        database: dict[str, Any],
        *,
        patience: float = 90.0,
        restart: Callable[[], None] | None = None,
        old_package: Path = ROOT,
    ) -> None:
        self.plan, self.folder, self.patience, self._restart = plan, folder, patience, restart
        self.database = Database(database)
        self.hosts = {OLD: Host(folder / OLD, database, old_package), NEW: Host(folder / NEW, database)}
        self._old_package = old_package
        self.workers: dict[str, Worker] = {}
        self.records = Records()
        self.random = Random(plan.seed)
        self.rounds = 0

    def run(self) -> dict[str, list[str]]:
        """Return the violations, by check."""
        with contextlib.ExitStack() as stack:
            stack.callback(lambda: self.database.connection.close())
            for release, host in self.hosts.items():
                source.write(host.folder, release, self.plan.subjects)
                stack.callback(host.close)
            self._begin()
            for name in self.plan.steps:
                self._take(name)
            self._take("recover")
            stalled = self._wait(Checker.stalled)
            self._take("pass_day", traffic=False)
            self._wait(lambda checker: checker.stranded() + checker.stored())
            self._take("settled")
            self._wait(lambda checker: checker.stranded() + checker.lost() + checker.slots_missing())
            return {"stalled": stalled, **self._read().check()}

    def _begin(self) -> None:
        self.database.rows(CREATE)
        (self.folder / "runs").touch()
        (self.folder / "outage").touch()
        if self._old_package != ROOT:  # New processes may start before `migrate_new`, and need their schema.
            with contextlib.closing(Host(self.folder / OLD, self.database.settings)) as host:
                host.migrate()
        self.webs = {release: Web(host) for release, host in self.hosts.items()}
        self.web = self.webs[OLD]
        self.hosts[OLD].migrate()
        self._set_paused_keys(OLD, 0)
        self._take("begin", traffic=False)
        self._send_bursts()

    def _take(self, name: str, *, traffic: bool = True) -> None:
        """Take a step while one round of traffic is being sent, and send another after it."""
        web, began = self.web, time.time()
        if traffic:
            web.ask("send", self._next_round(), False)
        getattr(self, name)()
        self.records.steps.append(Step(name, began, time.time(), self.database.open_breakers()))
        if traffic:
            web.wait()
            self._send_bursts()

    def _next_round(self) -> int:
        self.rounds += 1
        return self.rounds - 1

    def _send_bursts(self) -> None:
        self.web.ask("send", self._next_round(), True)
        self.web.wait()
        if self.workers:
            ((last,),) = self.database.rows("SELECT max(number) FROM deploy_sent WHERE subject = %s", CONTROL)
            self._wait(lambda checker: not checker.successes[CONTROL, last])

    def _read(self) -> Checker:
        self.database.read(self.records)
        lines = (self.folder / "runs").read_text().split("\n")[:-1]
        self.records.runs += [Run(**json.loads(line)) for line in lines[len(self.records.runs) :]]
        return Checker(self.plan, self.records)

    def _wait(self, missing: Callable[[Checker], Any]) -> Any:
        """Wait until nothing is missing or progress stops, and return what is missing."""
        seen, moved, skipped = None, time.monotonic(), 0.0
        while (found := missing(checker := self._read())) and time.monotonic() < moved + self.patience:
            if seen != (progress := checker.progress()):
                seen, moved = progress, time.monotonic()
            if not (self.folder / "outage").exists() and time.monotonic() > skipped + 1:
                self.database.rows(SKIP_SHORT_DELAYS)
                self._repair_halted_keys()
                skipped = time.monotonic()
            time.sleep(0.1)
        return found

    def _repair_halted_keys(self) -> None:
        """Cancel the dead letters that halt ordered keys, as an operator must. The checks still count them as dead."""
        for task, job_id in self.database.rows(HALTING):
            self.web.ask("cancel", job_id)
            self.web.wait()
            self.records.cancelled.append((task, job_id))

    def _set_paused_keys(self, release: str, to: int | None) -> None:
        for subject in self.plan.subjects:
            if subject.paused:
                self.web.ask("set_limit", f"shop.tasks.{subject.function(release)}", to)
                self.web.wait()

    def _start(self, release: str, *, serves_apart: bool = True) -> None:
        """Start a worker of this release, after stopping the one that it replaces."""
        self._stop(release)
        worker = self.workers[release] = Worker(self.hosts[release], self.database, serves_apart=serves_apart)
        self.records.shifts.append(worker.shift)
        worker.wait_until_ready()

    def _stop(self, release: str) -> None:
        if worker := self.workers.pop(release, None):
            worker.stop()

    def _stop_for(self, duration: timedelta) -> None:
        shifts = [worker.shift for worker in self.workers.values()]
        for shift in shifts:
            self._stop(shift.release)
        self.database.let_pass(duration)
        for shift in self.random.sample(shifts, len(shifts)):
            self._start(shift.release, serves_apart=shift.serves_apart)

    # The steps of a deploy and of its rollback

    def begin(self) -> None:
        self._start(OLD)

    def migrate_new(self) -> None:
        self.hosts[NEW].migrate()

    def migrate_old(self) -> None:
        self.hosts[OLD].migrate()

    def web_new(self) -> None:
        self.web = self.webs[NEW]

    def web_old(self) -> None:
        self.web = self.webs[OLD]

    def start_new(self) -> None:
        self._start(NEW)

    def start_old(self) -> None:
        self._start(OLD)

    def restart_old(self) -> None:
        """Restart the old worker, which from then on leaves out the queue `APART`."""
        self._start(OLD, serves_apart=False)

    def stop_old(self) -> None:
        self._stop(OLD)

    def stop_new(self) -> None:
        self._stop(NEW)

    def stall(self) -> None:
        """Let most of an hour pass. The workers restart, because the times that they remember cannot be moved."""
        self._stop_for(STALL)

    # The steps after it

    def recover(self) -> None:
        """End the outage of the service that has breakers, and the pause of the paused keys."""
        (self.folder / "outage").unlink()
        self._set_paused_keys(self.plan.final, None)

    def pass_day(self) -> None:
        """Let 26 hours pass, with or without a restart of the worker."""
        (self._stop_for if self.plan.stops_overnight else self.database.let_pass)(DAY)

    def settled(self) -> None:
        """Change nothing. What is sent from here on must meet only the declarations of the final release."""

    # Faults

    def kill_child(self) -> None:
        for worker in self.workers.values():
            worker.kill_child()

    def kill_worker(self) -> None:
        for release, worker in list(self.workers.items()):
            self.workers.pop(release).kill()
            self._start(release, serves_apart=worker.shift.serves_apart)

    def restart_server(self) -> None:
        (self.folder / "restarted").touch()
        self._restart()
        self.database.reconnect()
