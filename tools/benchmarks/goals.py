"""The goals in words, in their order, and whether they are reached."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from tools.benchmarks.report import Goal


@dataclass(frozen=True, slots=True)
class Part:
    """One figure of a goal: what is wanted at least, or at most, what it is, and its unit."""

    goal: float
    what: str
    unit: str = "x"
    at_most: bool = False

    def reached(self, value: float | None) -> Goal:
        """Return it beside what was measured; None means that it was not, and nothing is claimed."""
        return Goal(value, self.goal, self.at_most)


@dataclass(frozen=True, slots=True)
class Wanted:
    """A goal: which benchmark measures it, and its figures by the names that they have in a record."""

    what: str
    bench: str
    parts: Mapping[str, Part]


GOALS: Final = {
    "P1": Wanted(
        "Drain of no-op tasks through the whole product, one worker process",
        "jobs",
        {
            "P1": Part(1.5, "beside PgQueuer"),
            "P1.refskip": Part(0.4, "beside a bare loop over SKIP LOCKED"),
        },
    ),
    "P2": Wanted(
        "The same drain with a million rows that are there already",
        "depth",
        {
            "P2.pending": Part(0.9, "a million waiting, beside none"),
            "P2.delayed": Part(0.9, "a million delayed, beside none"),
            "P2.archived": Part(0.9, "a million finished, beside none"),
        },
    ),
    "P3": Wanted(
        "The same drain while a snapshot is held open",
        "snapshot",
        {
            "P3": Part(0.8, "held, beside not held"),
            "P3.flat": Part(0.8, "the last window of it, beside its first"),
        },
    ),
    "P4": Wanted(
        "Pick-up by an idle worker, from commit to start",
        "latency",
        {
            "P4.spaced_p50": Part(2.0, "spaced sends, median", "ms", at_most=True),
            "P4.spaced_p99": Part(5.0, "spaced sends, 99th percentile", "ms", at_most=True),
            "P4.back_to_back_p50": Part(2.0, "sends back to back, median", "ms", at_most=True),
            "P4.back_to_back_p99": Part(5.0, "sends back to back, 99th percentile", "ms", at_most=True),
            "P4.delayed": Part(100.0, "a delayed task starts late by, at most", "ms", at_most=True),
            "P4.unheard": Part(1500.0, "after a lost notification, at most", "ms", at_most=True),
        },
    ),
    "P5": Wanted(
        "Enqueueing, beside bare inserts through the same Django cursor",
        "enqueue",
        {
            "P5": Part(0.85, "one by one"),
            "P5.many": Part(0.7, "by the thousand"),
        },
    ),
    "P6": Wanted(
        "Streams: one publishing process, one consuming",
        "streams",
        {
            "P6.rate": Part(31_680, "entries a second for a minute, 32,000 asked for", "/s"),
            "P6.missing": Part(0, "entries that no handler saw", "", at_most=True),
            "P6.doubled": Part(0, "entries that a handler saw twice", "", at_most=True),
            "P6.lag_p99": Part(50.0, "lag at that rate, 99th percentile", "ms", at_most=True),
            "P6.flat_out": Part(60_000, "entries a second flat out", "/s"),
        },
    ),
    "P7": Wanted(
        "Enqueueing of limited tasks on one hot key, 8 connections with 20 ms transactions",
        "hotkey",
        {
            "P7": Part(0.8, "limited, beside unlimited"),
            "P7.other": Part(0.8, "another key meanwhile, beside without the hot one"),
        },
    ),
    "P8": Wanted(
        "Commits of 16 clients that enqueue while workers listen",
        "commits",
        {"P8": Part(0.85, "beside the same without any wake-up")},
    ),
    "P9": Wanted(
        "A worker with nothing to do",
        "idle",
        {
            "P9": Part(1.5, "statements a second", "/s", at_most=True),
            "P9.memory": Part(80.0, "memory (PSS) of its largest process", "MB", at_most=True),
            "P9.connections_vary": Part(0, "connections more or fewer than constant", "", at_most=True),
        },
    ),
    "P10": Wanted(
        "A burst of 100,000 tasks at four sleeping processes",
        "burst",
        {
            "P10.deadlocks": Part(0, "deadlocks", "", at_most=True),
            "P10.longest_wait_s": Part(1.0, "longest wait for a lock", "s", at_most=True),
            "P10.lost": Part(0, "tasks that did not run", "", at_most=True),
            "P10.doubled": Part(0, "tasks that ran twice", "", at_most=True),
        },
    ),
    "P11": Wanted(
        "10,000 schedules and one worker process",
        "schedules",
        {
            "P11.late_p99": Part(100.0, "lateness of a slot's enqueue, 99th percentile", "ms", at_most=True),
            "P11.plain": Part(5.0, "all due at once, until the last is enqueued", "s", at_most=True),
            "P11.unique": Part(5.0, "the same with uniqueness keys", "s", at_most=True),
            # The margin is for one lookup more or fewer within the measured time.
            "P11.idle_statements": Part(1.1, "lookups while none is due, relative to one schedule", at_most=True),
            "P11.idle_buffers": Part(5, "buffers per lookup: one descent of the index and one row", "", at_most=True),
        },
    ),
    "P12": Wanted(
        "Workflows and one worker process",
        "workflows",
        {
            "P12.short": Part(2.0, "steps a second in workflows of 10 steps, relative to DBOS"),
            "P12.atomic": Part(2.0, "the same with atomic steps"),
            "P12.long": Part(2.0, "the same in one workflow of 1,000 steps"),
            # The margin is for a sweep more or fewer within the measured time.
            "P12.idle_statements": Part(1.1, "with 100,000 suspended workflows, relative to none", at_most=True),
            "P12.replay": Part(1, "statements to replay 1,000 finished steps", "", at_most=True),
        },
    ),
    "P13": Wanted(
        "Drain of a task with one option, relative to the same task without options",
        "options",
        {
            "P13.ordered": Part(0.8, "ordered=True, relative to a plain limit of 1"),
            "P13.lone_tenant": Part(0.9, "a concurrency limit of 24, four threads, jobs of 10 ms"),
            "P13.many_keys": Part(0.8, "a concurrency limit of 1, 200 keys"),
            "P13.rate": Part(0.5, "a rate limit that is never reached"),
        },
    ),
    "P14": Wanted(
        "A Celery task on the pgbus transport, relative to the same task on Redis",
        "everyday",
        {
            "P14.drain": Part(1.5, "drain, with default settings"),
            "P14.drain_kept": Part(1.5, "drain, with persistent connections"),
            "P14.cpu": Part(1.0, "CPU per job at 20 a second, with default settings", at_most=True),
            "P14.cpu_kept": Part(1.0, "the same with persistent connections", at_most=True),
        },
    ),
    "P15": Wanted(
        "Database work for 1,000 live clients of one process, relative to 10",
        "live",
        {
            # Reads follow notifications and timers, so their number varies a little.
            "P15.statements": Part(1.1, "statements a second", at_most=True),
            "P15.buffers": Part(1.1, "buffers a second", at_most=True),
            "P15.connections": Part(0, "additional connections", "", at_most=True),
        },
    ),
    "P16": Wanted(
        "Eight children of the process pool, relative to `celery worker -c 8` on Redis, with persistent connections",
        "pool",
        {
            "P16.memory": Part(0.7, "memory (PSS)", at_most=True),
            "P16.memory_of_two": Part(1.15, "memory with two children each", at_most=True),
            "P16.start_of_two": Part(1.4, "CPU time of the start with two children each", at_most=True),
            "P16.drain": Part(1.25, "drain of a task that inserts one row"),
            "P16.late_drain": Part(1.15, "the same drain with `acks_late` on both sides"),
            "P16.cpu": Part(1.3, "CPU per job at 20 a second", at_most=True),
            "P16.compute": Part(0.95, "CPU-bound tasks"),
            "P16.connections": Part(1.0, "connections per busy child, besides the worker's own", "", at_most=True),
        },
    ),
    "P17": Wanted(
        "Costs that must not multiply with the size of a site",
        "growth",
        {
            "P17.processes": Part(2.0, "statements per job with ten processes, relative to one", at_most=True),
            # The margin is for jobs that arrive close together, whose queues are read by the same claims.
            "P17.queues": Part(1.1, "scans per job with 300 queues, relative to one", at_most=True),
            "P17.rate_keys": Part(1.0, "CPU while 100,000 rate limit keys are not due", "%", at_most=True),
            "P17.purge": Part(3.0, "passes over the archive's index in a purge", "", at_most=True),
        },
    ),
    "P17.trips": Wanted(
        "Round trips and durable commits of one job",
        "trips",
        {
            "P17.enqueue_trips": Part(3, "trips of a plain, unique, limited or rate-limited enqueue", "", at_most=True),
            "P17.enqueue_commits": Part(1, "commits of the same", "", at_most=True),
            "P17.rated_trips": Part(13, "trips from the enqueue to the start of a rate-limited job", "", at_most=True),
            "P17.rated_commits": Part(2, "commits of the same", "", at_most=True),
        },
    ),
}


def reached(bench: str, **values: float | None) -> dict[str, Goal]:
    """Return the goals of a benchmark; `P4__delayed` is the figure P4.delayed."""
    given = {name.replace("__", "."): value for name, value in values.items()}
    parts = {name: part for wanted in GOALS.values() if wanted.bench == bench for name, part in wanted.parts.items()}
    if given.keys() != parts.keys():
        raise ValueError(f"The figures of {bench} are {', '.join(parts)}.")
    return {name: part.reached(given[name]) for name, part in parts.items()}
