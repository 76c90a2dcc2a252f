"""
everyday: what a job costs when jobs trickle in and each inserts one row through the ORM.

The parts, for `--parts` (all but `kinds` run by default):

    default      20 and 100 jobs a second with Django's default CONN_MAX_AGE=0: pgbus and django-ox
    persistent   the same with CONN_MAX_AGE=600; these systems are named NAME_kept
    peers        adds the other peers to both, for half as long and only at 20 a second
    drain        jobs a second from backlogs of at most `--jobs`, with persistent connections (`everyday/drains.py`)
    celery       one Celery task on Redis and on the pgbus transport, with and without persistent connections:
                 20 a second, and a drain
    kinds        20 a second for a task, an async task, an event, a limited job and a stream entry

The bare LISTEN loop runs in every part but `celery`. All workers stay up and the systems take turns, so only one has jobs
at a time. A turn lasts `--seconds` at 20 jobs a second and half as long at 100. Figures are named SYSTEM_RATE_FIGURE.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Any, Final

from tools.benchmarks import machine
from tools.benchmarks.bench import Bench
from tools.benchmarks.everyday.drains import Drains
from tools.benchmarks.everyday.installation import POSTGRES, Installation, recording_failure, running
from tools.benchmarks.everyday.queues import BARE, KINDS, PGBUS, TRANSPORT, Queue, installed_peers
from tools.benchmarks.figures import median_ratio, rounded
from tools.benchmarks.report import Report

DEFAULT_PARTS: Final = ("default", "persistent", "peers", "drain", "celery")
PARTS: Final = (*DEFAULT_PARTS, "kinds")
SECONDS: Final = 4.0
WARM_UP_SECONDS: Final = 1.0  # no shorter than the peers' poll intervals
CONN_MAX_AGE: Final = 600
SLOW, FAST = 20, 100  # jobs a second


@dataclass(frozen=True)
class Entrant:
    """An installation and the measurements it takes part in."""

    installation: Installation
    turns: dict[int, float]  # seconds at each rate
    drains: bool = False


def run(bench: Bench) -> Report:
    parts = bench.parts or DEFAULT_PARTS
    if unknown := set(parts) - set(PARTS):
        raise SystemExit(f"Unknown part of `everyday`: {', '.join(sorted(unknown))}. The parts are {', '.join(PARTS)}.")
    seconds = bench.seconds or SECONDS
    peers, versions = installed_peers()
    report = compare(bench, list(choose(parts, peers, seconds)), peers, versions, parts=parts, seconds=seconds)
    pairs = {"drain": "drain", "cpu": f"{SLOW}_cpu_ms"}
    celery = {
        f"transport{kept}_{name}_vs_redis": median_ratio(
            report.runs, f"transport{kept}_{figure}", f"redis{kept}_{figure}"
        )
        for name, figure in pairs.items()
        for kept in ("", "_kept")
    }
    return replace(report, ratios=report.ratios | celery)


def compare(
    bench: Bench, entrants: list[Entrant], peers: list[Queue], versions: dict[str, str], **settings: Any
) -> Report:
    """Give each entrant its turns and drains in every run."""
    for name, version in versions.items():
        print(f"{name} {version}", file=sys.stderr)
    failed = bench.failed
    runs: list[dict[str, Any]] = []
    draining = [entrant.installation for entrant in entrants if entrant.drains]
    drains = Drains(bench, draining)
    with running([entrant.installation for entrant in entrants]):
        servers = [pid for entrant in entrants for pid in entrant.installation.servers]
        for number in bench.each_run(*servers):
            runs.append({})
            for rate in (SLOW, FAST):
                for entrant in entrants:
                    if rate in entrant.turns and entrant.installation.name not in failed:
                        with recording_failure(entrant.installation, failed):
                            runs[-1] |= trickle(entrant, rate, seed=number)
        runs = bench.in_calm(runs)
        # The drains come last, because the vacuum after one would count as CPU time of the next turn.
        for entrant in entrants:
            if not entrant.drains:
                entrant.installation.kill_worker()
        for figures, drain_figures in zip(runs, drains.measure("_drain"), strict=False):
            figures |= drain_figures
        checks = drains.faults()
    settings |= {"runs": bench.runs, "drains": drains.describe(), **machine.describe()}
    settings |= {"others_used": bench.noise, "versions": versions, "postgres": POSTGRES}
    return Report(
        bench=bench.name,
        settings=settings | ({"failed": failed} if failed else {}),
        runs=runs,
        ratios=ratios(runs, peers),
        checks=dict(checks),
    )


def choose(parts: tuple[str, ...], peers: list[Queue], seconds: float) -> Iterator[Entrant]:
    """Yield the installations that the parts need. Those that are compared with each other are adjacent."""
    full = {SLOW: seconds, FAST: seconds / 2}
    main = [PGBUS, *(peer for peer in peers if peer.name == "ox")]
    others = [peer for peer in peers if peer not in main and "peers" in parts]
    default, persistent = "default" in parts, "persistent" in parts
    drains = "drain" in parts

    def kept(queue: Queue, turns: dict[int, float]) -> Entrant:
        return Entrant(Installation(f"{queue.name}_kept", queue, CONN_MAX_AGE), turns if persistent else {}, drains)

    if default:
        yield from (Entrant(Installation(queue.name, queue), full) for queue in reversed(main))
    bare_turns = full if default or persistent else {SLOW: seconds} if "kinds" in parts else {}
    if bare_turns or drains:
        yield Entrant(Installation(BARE.name, BARE), bare_turns, drains)
    if persistent or drains:
        yield from (kept(queue, full) for queue in main)
        yield from (kept(queue, {SLOW: seconds / 2}) for queue in others)
    if default:
        yield from (Entrant(Installation(queue.name, queue), {SLOW: seconds / 2}) for queue in others)
    if "celery" in parts:
        redis = [replace(peer, name="redis") for peer in peers if peer.kind == "celery"]
        # Both brokers get the same Python and the same Celery.
        transport = replace(TRANSPORT, python=redis[0].python) if redis else TRANSPORT
        for suffix, conn_max_age in (("", 0), ("_kept", CONN_MAX_AGE)):
            for queue in (*redis, transport):
                yield Entrant(Installation(queue.name + suffix, queue, conn_max_age), {SLOW: seconds}, drains=True)
    if "kinds" in parts:
        yield from (Entrant(Installation(kind, replace(PGBUS, kind=kind)), {SLOW: seconds}) for kind in KINDS)


def trickle(entrant: Entrant, rate: int, seed: int) -> dict[str, float]:
    one, seconds = entrant.installation, entrant.turns[rate]
    network = {f"{one.name}_round_trip_ms": rounded(one.round_trip_ms())} if one.latency else {}
    figures = one.trickle(rate, seconds, min(WARM_UP_SECONDS, seconds), seed)
    return network | {f"{one.name}_{rate}_{name}": rounded(value) for name, value in figures.items()}


def ratios(runs: list[dict[str, Any]], peers: list[Queue]) -> dict[str, float | None]:
    """Return the median of each ratio within a run, for those that were measured."""
    pairs = [("pgbus", "bare"), ("pgbus", "ox"), ("pgbus_kept", "bare"), ("pgbus_kept", "ox_kept")]
    pairs += [(kind, "bare") for kind in KINDS]
    found = {
        f"{ours}_{rate}_{name}_vs_{theirs}": median_ratio(runs, f"{ours}_{rate}_{figure}", f"{theirs}_{rate}_{figure}")
        for name, figure in (("cpu", "cpu_ms"), ("wait", "wait_p50_ms"))
        for ours, theirs in pairs
        for rate in (SLOW, FAST)
        if name == "cpu" or theirs == "bare"
    }
    backends = [f"{peer.name}_kept_drain" for peer in peers if peer.backend]
    with_best = [run | {"best": max((run.get(name, 0) for name in backends), default=0)} for run in runs]
    found["drain_vs_best_tasks_backend"] = median_ratio(with_best, "pgbus_kept_drain", "best")
    return {name: ratio for name, ratio in found.items() if ratio is not None}
