"""One chaos run: enqueue work, inject faults, wait for the remaining jobs and check the records."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Callable, Iterable
from dataclasses import asdict, dataclass, field
from pathlib import Path
from random import Random
from typing import Any, Final

from django.db import connection, transaction

from tests.processes.support.harness import RunWorker, execute
from tests.processes.support.server import Server
from tools.chaos import bystanders, events, key_order, records, repairs, schedules, tables, usage
from tools.chaos.causes import RESTARTS, Causes
from tools.chaos.checks import check
from tools.chaos.faults import Faults
from tools.chaos.fleet import APPS, LEASE, PROCESSES, Fleet
from tools.chaos.orders import checks as order_checks
from tools.chaos.orders import reading as order_reading
from tools.chaos.orders import sending as order_sending
from tools.chaos.orders import tables as order_tables
from tools.chaos.producers import DEFAULT_KINDS, Producer
from tools.chaos.recording import patiently
from tools.chaos.samples import Sampler
from tools.chaos.sender import Sender
from tools.chaos.streams.workload import Streams
from tools.chaos.victims import victims
from tools.chaos.workflows import checks as workflow_checks
from tools.chaos.workflows import reading, sending
from tools.chaos.workflows import tables as workflow_tables

# A dead order or ordered job is open, because an operator will redrive or discard it.
OPEN: Final = f"""
    SELECT (SELECT count(*) FROM pgbus_messages) + (SELECT count(*) FROM pgbus_delayed)
         + (SELECT count(*) FROM pgbus_blocked_executions) + ({order_tables.COUNT_DEAD_ORDERS})
         + (SELECT count(*) FROM ({repairs.HALTING_JOBS}) AS halting)
"""
BACKLOG: Final = 600  # jobs: producers slow down
WHOLE_DECK_FROM: Final = 300.0  # seconds: a run so long goes on until each fault has happened
POISON_EVERY: Final = 20.0  # seconds
LONGEST: Final = 600.0
QUIET: Final = 4.0  # seconds without work before sessions are counted


@dataclass(frozen=True, slots=True, kw_only=True)
class Plan:
    """The length, workload and faults of a run."""

    seconds: float
    seed: int = 1
    kinds: tuple[str, ...] = DEFAULT_KINDS
    faults: tuple[str, ...] | None = None  # all
    pool: str = "thread"  # the workers' --pool
    beside: str | None = None  # the release of django-pgbus that one worker runs
    every: float = 2.5  # seconds between two faults
    producers: int = 4
    stream_producers: int = 2
    stream_pace: float = 0.48  # the same as `pace`, for the stream's producers
    whole_deck: bool = False  # continue until each fault has happened, even in a short run
    pace: float = 0.08  # seconds that a producer waits between two transactions
    patience: float = 60.0  # seconds in which nothing moves, though something is open
    totals_take: float = 0.0  # seconds of a transaction of the transactional group, besides what it does
    longest: float = LONGEST  # seconds until all is settled after the last fault


@dataclass(slots=True, kw_only=True)
class Found:
    """The result of a run."""

    settings: dict[str, Any]
    faults: dict[str, int] = field(default_factory=dict)
    workload: dict[str, dict[str, int]] = field(default_factory=dict)
    seen: dict[str, Any] = field(default_factory=dict)
    wrong: dict[str, list[str]] = field(default_factory=dict)  # by check
    seconds: float = 0.0

    @property
    def checks(self) -> dict[str, int]:
        return {name: len(lines) for name, lines in self.wrong.items()}

    @property
    def red(self) -> list[str]:
        return [name for name, lines in self.wrong.items() if lines]


class Chaos:
    """One run."""

    count_open = OPEN  # A single statement cannot miss a job that moves between tables.

    def __init__(self, plan: Plan, start: Callable[..., RunWorker], server: Server, folder: Path) -> None:
        self.plan = plan
        self.server = server
        apps = [*APPS, schedules.APP] if "schedules" in plan.kinds else APPS
        settings = {"TOTALS_TAKE": plan.totals_take, "INSTALLED_APPS": apps}
        self.fleet = Fleet(start, server, folder, settings, plan.pool, plan.beside)
        self.faults = Faults(self.fleet, server, plan.seed, plan.faults)
        self.found = Found(settings={**asdict(plan), "lease": LEASE})
        self.starved: list[float] = []
        self._slowdown = 1  # Producers wait this many times longer while there is a backlog.

    def run(self) -> Found:
        """Run the plan and return the result."""
        began = time.monotonic()
        execute(tables.CREATE + workflow_tables.CREATE + order_tables.CREATE)
        events.declare()
        self.schedules = schedules.Schedules(enabled="schedules" in self.plan.kinds)
        wanted = self.plan.stream_producers if "streams" in self.plan.kinds else 0
        self.streams = Streams(self.server, self.plan.seed, wanted, lambda: self._slowdown * self.plan.stream_pace)
        sampler = Sampler(self.server.postgres.dsn, self.fleet.children, self.starved.append)
        producers = self._producers()
        everybody = [*producers, *self.streams.producers]
        # These go on after the producers have stopped, because waiting workflows and halted keys depend on them.
        attendants: list[Sender] = [sending.Messenger(self.plan.seed, self.server.settings)]
        if "orders" in self.plan.kinds:
            attendants.append(order_sending.Operator(self.plan.seed, self.server.settings))
        if {"ordered", "streams"} & set(self.plan.kinds):
            attendants.append(repairs.Repairer(self.plan.seed, self.server.settings))
        try:
            self.fleet.begin()
            sampler.start()
            time.sleep(1.0)
            self._send_one_of_each()
            for producer in (*everybody, *attendants):
                producer.start()
            self.inject_faults(producers)
            _end(everybody)
            self.streams.end_prepared()
            self.faults.calm()
            self.schedules.end(self.plan.patience, self.faults.revive)
            unsettled = self.settle()
            _end(attendants)
            time.sleep(QUIET)
            sampler.wait_for_job_sessions_to_close()
            sampler.stopping.set()
            sampler.join(10)
            self.read(producers, attendants, sampler, unsettled)
            self.found.wrong["workers"] = self.faults.wrong + self.fleet.stop()
            self.found.wrong["orphans"] = self.fleet.pools.left_at_the_end()
            self.found.seen["ended with their worker process"] = self.fleet.pools.followed
        finally:
            _end([*everybody, *attendants])
            sampler.stopping.set()
            self.fleet.close()
        self.found.seconds = time.monotonic() - began
        return self.found

    def _send_one_of_each(self) -> None:
        """Cause the situations that the checks expect, so that a short run does not depend on chance."""
        sending.send_one_of_each(Random(self.plan.seed), self.plan.kinds)
        if "orders" in self.plan.kinds:
            order_sending.send_one_of_each(Random(self.plan.seed))

    def _pace(self) -> float:
        return self._slowdown * self.plan.pace

    def _producers(self) -> list[Producer]:
        plan = self.plan
        return [
            Producer(number, plan.seed, self.server.settings, self._pace, plan.kinds)
            for number in range(1, plan.producers + 1)
        ]

    def inject_faults(self, producers: list[Producer]) -> None:
        """Inject faults until the time is over, and in a long run until each has happened."""
        start = time.monotonic()
        end, strike, poison, look = start + self.plan.seconds, start + self.plan.every, start + 5.0, start
        whole_deck = self.plan.whole_deck or self.plan.seconds >= WHOLE_DECK_FROM
        while (moment := time.monotonic()) < end or (whole_deck and not self.faults.decks and self.faults.names):
            self.faults.end()
            if moment >= strike:
                self.faults.strike()
                strike = time.monotonic() + self.faults.random.uniform(0.5, 1.5) * self.plan.every
            if moment >= poison and "poison" in self.plan.kinds:
                self._poison(producers[0])
                poison = moment + POISON_EVERY
            if moment >= look:
                self._note_starvation()
                self.faults.revive()
                self._slowdown = 10 if self._open() > BACKLOG else 1
                look = moment + 1.0
            time.sleep(0.05)
        self._note_starvation()

    def _poison(self, producer: Producer) -> None:
        try:
            producer.send_poison()
        except Exception:  # the server is down: the next one will do
            connection.close()

    def _note_starvation(self) -> None:
        """Record CPU starvation as a fault, because it lets leases expire as a stopped worker does."""
        while self.starved:
            late = self.starved.pop()
            self.faults.happened["starved"] += 1
            patiently(
                "INSERT INTO chaos_faults (name, pids, after, before, detail)"
                " VALUES ('starved', %s, clock_timestamp() - %s * interval '1 s', clock_timestamp(), %s)",
                self.fleet.children(),
                late + 2.0,
                f"{late:.1f} s",
            )

    def _open(self) -> int:
        return int(patiently(self.count_open)[0][0]) + self.streams.open()

    def settle(self) -> int:
        """
        Wait until no work is left. Return the amount that is left if progress stops or the time runs out.

        The checks `stranded` and `lost` then report what is left.
        """
        start = moved = time.monotonic()
        seen = None
        while left := self._open():
            if seen != (now := (left, patiently(tables.LAST_MOVE))):
                seen, moved = now, time.monotonic()
            if time.monotonic() > min(moved + self.plan.patience, start + self.plan.longest):
                break
            self._note_starvation()
            self.faults.revive()
            time.sleep(0.1)
        return left

    def read(self, producers: list[Producer], attendants: list[Sender], sampler: Sampler, unsettled: int) -> None:
        """Read the records and check them."""
        execute(tables.INDEXES)
        execute(tables.END_CANCELLED_RUNS)
        execute(tables.END_KILLED_RUNS)
        with transaction.atomic():  # one snapshot: workers may be at it still
            execute("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")
            self._check(producers, attendants, sampler)
        found = self.found
        found.seen = {
            "unsettled": unsettled,
            "workers started again": self.faults.revived,
            "lost connections of producers": sum(producer.lost_connections for producer in producers),
            "kinds tried": dict(sum((producer.tried for producer in (*producers, *attendants)), Counter())),
            "looks": sampler.samples.looks,
            "most sessions": max((sum(one.values()) for one in sampler.samples.sessions), default=0),
            "sessions in the end": dict(sampler.samples.sessions[-1]) if sampler.samples.sessions else {},
            "most locks waited for": max(sampler.samples.waited, default=0),
            "largest tables": dict(sorted(sampler.samples.sizes.items(), key=lambda one: -one[1])[:5]),
            "connections through the proxy": self.fleet.proxy.passed,
            **found.seen,
        }

    def _check(self, producers: list[Producer], attendants: list[Sender], sampler: Sampler) -> None:
        found = self.found
        found.faults = dict(self.faults.happened)
        seen = records.read(execute, undone={id for producer in producers for id in producer.undone})
        causes = Causes(seen.faults, seen.runs)
        found.wrong = check(seen, sampler.samples, processes=len(self.fleet.members) * PROCESSES) | events.check(causes)
        restarts = sum(self.faults.happened[name] for name in RESTARTS)
        found.wrong |= self.streams.check(causes, restarts) | self.schedules.check()
        found.workload = seen.workload() | {"events": events.workload(), "streams": self.streams.workload()}
        found.workload["schedules"] = self.schedules.workload()
        workflows = reading.read(seen, self.plan.kinds)
        found.wrong |= workflow_checks.check(workflows)
        found.workload["workflow parts"] = reading.workload(workflows)
        orders = order_reading.read(seen, self.plan.kinds)
        found.wrong |= order_checks.check(orders)
        found.workload["orders"] = {"sent": len(orders.orders), **order_checks.situations(orders)}
        found.wrong["producers"] = [
            f"{sender.name}: {sender.failed!r}" for sender in (*producers, *attendants) if sender.failed is not None
        ]
        silences, waits = self.faults.silences, sampler.samples.waits.values()
        found.wrong["bystanders"] = list(bystanders.check(silences, waits, seen.faults))
        # A short run or another workload may have too few transactions to catch one.
        if self.plan.seconds >= WHOLE_DECK_FROM and self.plan.kinds == DEFAULT_KINDS:
            found.wrong["bystanders"] += bystanders.untested(silences)
        found.seen = seen.seen() | usage.summary(seen) | {"jobs of killed children": len(victims(seen))}
        found.seen |= key_order.situations(seen) | bystanders.summary(silences, waits)


def _end(producers: Iterable[Sender]) -> None:
    for producer in producers:
        producer.stopping.set()
    for producer in producers:
        if producer.is_alive():
            producer.join(30)
