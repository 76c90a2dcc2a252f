"""
Run the relay scenario: send jobs, inject each fault, wait for the backlog and check the records.

The relay and each inbox run in two processes. A kill sends SIGKILL to both and to their supervisor, and the worker is
then restarted. To hit the right moment, a deferred trigger makes the worker's COMMIT wait until the kill.

The three databases share one PostgreSQL server, which is never stopped, and the workers that run the jobs are never
killed. The default run covers those faults. Faults do not overlap, and network partitions and lost disks are not tested.
"""

from __future__ import annotations

import itertools
import sys
import time
from collections import Counter
from collections.abc import Callable
from dataclasses import asdict
from pathlib import Path
from typing import Any, Final

from tools.chaos.chaos import Found
from tools.chaos.relay import checks
from tools.chaos.relay.databases import Database
from tools.chaos.relay.deployment import LEASE, Deployment, deployed
from tools.chaos.relay.plan import OUTAGE, Plan
from tools.chaos.relay.producer import Producer

RATE: Final = 800.0  # jobs a second, at most
OUTAGE_SHARE: Final = 0.3  # of all jobs; the kills share the rest equally
POLL_SECONDS: Final = 0.02


class Stuck(Exception):
    """The scenario waited for longer than `Plan.patience`."""


def run(plan: Plan, folder: Path, logs: Path) -> Found:
    """Start the servers and workers in `folder`, run the plan and return the result."""
    began = time.monotonic()
    with deployed(folder, logs) as deployment:
        found = Scenario(plan, deployment).run()
    found.seconds = time.monotonic() - began
    return found


class Scenario:
    """
    One run. Each fault is a method that returns how much work it interrupted.

    Each fault has its own share of the jobs, so traffic flows during all of them however slow the machine is.
    """

    def __init__(self, plan: Plan, deployment: Deployment) -> None:
        self.plan = plan
        self.deployment = deployment
        self.records = checks.Records(planned_jobs=plan.jobs, planned_faults=plan.faults)
        self.producer = Producer(self.records, plan.seed)
        self._victims = itertools.cycle(deployment.receivers)
        self._quota = 0  # The producer stops when it has committed this many jobs.
        self._rate = RATE
        self._send_at = 0.0

    def run(self) -> Found:
        try:
            self._inject_faults()
            self._drain()
        except Stuck as error:
            self.records.errors.append(str(error))
        return self._result()

    def _inject_faults(self) -> None:
        faults = self.plan.faults
        for number, name in enumerate(faults, 1):
            share = OUTAGE_SHARE if name == OUTAGE else (1 - OUTAGE_SHARE) / (len(faults) - 1)
            jobs = self.plan.jobs - self._quota if number == len(faults) else int(share * self.plan.jobs)
            self._send(jobs // 4)
            self._quota += jobs - jobs // 4
            in_flight = getattr(self, name)()
            self.records.faults.append(checks.Fault(name, in_flight))
            print(f"{time.strftime('%X')} {number}/{len(faults)} {name}: {in_flight} in flight", file=sys.stderr)
            self._send(0)
            # A relay that is killed three times on one range retries its entries separately, by design.
            self._wait(f"the relay to catch up after {name}", lambda: self.deployment.relay_lag() == 0)
            self._wait(f"the replicas to catch up after {name}", self.deployment.replicas_are_current)

    def kill_relay(self) -> int:
        """Kill the relay after the broker has acknowledged a range, and before the relay has recorded that."""
        return self._kill_in_commit(self.deployment.sender, "relay", "aborted")

    def kill_inbox_before_commit(self) -> int:
        """Kill an inbox, and abort the transaction that it was committing."""
        return self._kill_in_commit(next(self._victims), "inbox", "aborted")

    def kill_inbox_after_commit(self) -> int:
        """Kill an inbox whose transaction then commits, so that the broker never gets its acknowledgement."""
        return self._kill_in_commit(next(self._victims), "inbox", "committed")

    def _kill_in_commit(self, database: Database, role: str, outcome: str) -> int:
        """Kill a worker while it waits in COMMIT, and return how many of its transactions then had this outcome."""
        with database.holding_commits():
            self._wait(f"a commit of the {role} of {database.origin}", database.held_commits)
            self.deployment.kill(database, role)
            held = database.held_commits()
            if outcome == "aborted":  # The server would otherwise finish the commit without its client.
                database.column("SELECT pg_terminate_backend(pid) FROM unnest(%s::int[]) AS pid", list(held))
                self._wait("the sessions to end", lambda: not held.keys() & database.held_commits().keys())
        transactions = list(held.values())
        self._wait("the transactions to end", lambda: "in progress" not in database.outcomes(transactions))
        self.deployment.start(database, role)
        return database.outcomes(transactions).count(outcome)

    def kill_leader(self) -> int:
        """Kill the stream's leader, and return how many entries the other two nodes then had to take."""
        deployment = self.deployment
        leader = deployment.leader()
        self._wait("the relay to claim a range", deployment.relay_is_sending)
        deployment.cluster.kill(leader)
        self._send_batch()
        in_flight = deployment.relay_lag()
        self._send(0)
        self._wait("the relay to catch up on two nodes", lambda: deployment.relay_lag() == 0)
        deployment.restart_nodes([leader])
        return in_flight

    def lose_quorum(self) -> int:
        """Kill the leader and one more node, and return by how much the relay's lag rose until they were restarted."""
        deployment = self.deployment
        leader = deployment.leader()
        nodes = [leader, (leader + 1) % 3]
        self._wait("the relay to claim a range", deployment.relay_is_sending)
        for node in nodes:
            deployment.cluster.kill(node)
        lag, end = deployment.relay_lag(), time.monotonic() + self.plan.outage
        self._rate = min(RATE, (self._quota - len(self.records.committed)) / self.plan.outage) or RATE
        self._wait("the end of the outage", lambda: time.monotonic() >= end, extra_seconds=self.plan.outage)
        self._rate = RATE
        risen = deployment.relay_lag() - lag
        deployment.restart_nodes(nodes)
        return risen

    def _send(self, jobs: int) -> None:
        """Raise the quota, and send until it is used up."""
        self._quota += jobs
        while len(self.records.committed) < self._quota:
            time.sleep(max(0.0, self._send_at - time.monotonic()))
            self._send_batch()

    def _send_batch(self) -> None:
        before, began = len(self.records.committed), time.monotonic()
        if before < self._quota:
            self.producer.send(self._quota - before)
            self._send_at = began + (len(self.records.committed) - before) / self._rate

    def _wait(self, what: str, condition: Callable[[], Any], extra_seconds: float = 0.0) -> None:
        """Keep sending jobs until the condition holds."""
        deadline = time.monotonic() + self.plan.patience + extra_seconds
        while not condition():
            if time.monotonic() > deadline:
                raise Stuck(f"Timed out after {self.plan.patience:g} s waiting for {what}.")
            if time.monotonic() >= self._send_at:
                self._send_batch()
                if condition():
                    return
            time.sleep(POLL_SECONDS)

    def _drain(self) -> None:
        """Wait until nothing is left anywhere, or until the backlog has stopped shrinking. `lag` reports the rest."""
        lowest, deadline = sys.maxsize, 0.0
        for poll in itertools.count():
            backlog = self.deployment.backlog()
            if not (left := sum(backlog.values())):
                return
            if poll % 30 == 0:
                print(f"{time.strftime('%X')} backlog: {backlog}", file=sys.stderr)
            if left < lowest:
                lowest, deadline = left, time.monotonic() + self.plan.patience
            elif time.monotonic() > deadline:
                return
            time.sleep(0.5)

    def _result(self) -> Found:
        records, deployment = self.records, self.deployment
        records.backlog = deployment.backlog()
        records.errors += deployment.stop_workers()
        records.effects = [effect for database in deployment.receivers for effect in database.effects()]
        records.dead_letters = [line for database in deployment.databases for line in database.dead_letters()]
        records.retried_entries = deployment.sender.column("SELECT position FROM chaos_retries")

        ran = Counter(effect.number for effect in records.effects)
        workload = {
            kind: {
                "sent": sum(job.kind == kind for job in records.committed),
                "rolled back": sum(job.kind == kind for job in records.rolled_back),
                "effects": sum(ran[job.number] for job in records.committed if job.kind == kind),
            }
            for kind in sorted({job.kind for job in records.committed})
        }
        peaks = checks.peak_concurrency(records)
        return Found(
            settings={"scenario": "relay", **asdict(self.plan), "lease": LEASE},
            faults=dict(Counter(fault.name for fault in records.faults)),
            workload=workload,
            seen={
                "effects by database": dict(Counter(effect.database for effect in records.effects)),
                "in flight at each fault": {
                    name: [fault.in_flight for fault in records.faults if fault.name == name]
                    for name in sorted(set(records.planned_faults))
                },
                "limits that were reached": sum(peak >= checks.LIMIT for peak in peaks.values()),
                "backlog at the end": records.backlog,
            },
            wrong=checks.check(records),
        )
