"""
Run a benchmark and print its results.

    python tools/benchmarks/run.py BENCH [--json [FILE]] [--runs 5] [--peers NAMES]
    python tools/benchmarks/run.py all --json record.json [--only NAMES | --resume]

`--json` prints a JSON object after the table. `--json FILE` saves the results after each benchmark, and `--only`,
`--resume` or a single BENCH update an existing file. README.md explains the output.
"""

from __future__ import annotations

import argparse
import importlib
import json
import os
import signal
import sys
import tempfile
import time
from pathlib import Path
from typing import Final

sys.path.pop(0)  # this folder, whose names are common words
sys.path.insert(0, str(Path(__file__).parents[2]))

from tools.benchmarks import machine, systems
from tools.benchmarks.bench import SOME, Bench
from tools.benchmarks.counters import Counters
from tools.benchmarks.record import Record
from tools.benchmarks.redis import Redis
from tools.benchmarks.report import Report
from tools.benchmarks.server import Server

# The benchmarks in the order of `all`, and the most runs that `all` gives each.
MAX_RUNS: Final = {
    "everyday": None,
    "drain": None,
    "keys": None,
    "network": None,
    "pool": None,
    "jobs": None,
    "enqueue": None,
    "latency": None,
    "depth": None,
    "snapshot": None,
    "heldkey": 1,
    "idle": None,
    "disk": 1,
    "growth": 1,
    "trips": 1,
    "commits": None,
    "burst": None,
    "hotkey": None,
    "streams": None,
    "fleet": SOME,
    "load": SOME,
    "receiver": SOME,
    "schedules": SOME,
    "rates": SOME,
    "options": SOME,
    "workflows": SOME,
    "batch": SOME,
    "preload": SOME,
    "startup": SOME,
    "gil": SOME,
    "events": SOME,
    "relay": None,
    "live": SOME,
    "shop": SOME,
}
BENCHES: Final = tuple(MAX_RUNS)
BUSY: Final = 1.0
# These ignore --peers.
OWN_PEERS: Final = ("everyday", "drain", "keys", "heldkey", "fleet", "network", "pool", "shop", "workflows")
THREE_RUNS: Final = ("heldkey", "fleet", "shop", "workflows")  # by default; the others get five


def main(arguments: list[str] | None = None) -> int:
    asked = parser().parse_args(arguments)
    asked.runs = asked.runs or (3 if asked.bench in THREE_RUNS else 5)
    peers = systems.names(asked.peers)
    place = Path(asked.json) if asked.json not in (None, "-") else None
    whole = asked.bench == "all"
    chosen = chosen_of(asked.only) if whole else (asked.bench,)
    record = Record.read(place) if place and (asked.only or asked.resume or not whole) else Record()
    if asked.resume:
        chosen = tuple(name for name in chosen if name not in record.parts or name in record.failed)
    here = [name for name in peers if systems.peer(name)]
    if (missing := [name for name in peers if name not in here]) and asked.bench not in OWN_PEERS:
        print(f"Not beside us, for want of a venv in BENCH_PEERS or of Redis: {', '.join(missing)}.", file=sys.stderr)
    if (load := machine.load()) >= BUSY:
        print(f"The load is {load} before anything has begun: do not quote these figures.", file=sys.stderr)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # so that workers and databases do not stay behind
    failed = False
    with tempfile.TemporaryDirectory(prefix="pgbus-bench-", dir=os.environ.get("BENCH_FOLDER")) as folder:
        environment = machine.environment(Path(folder))
        server, redis = Server.open(), Redis()
        try:
            for name in chosen:
                bench = Bench(
                    name=name,
                    server=server,
                    redis=redis,
                    counters=Counters(Path(folder) / "run"),
                    runs=min(asked.runs, MAX_RUNS[name] or asked.runs) if whole else asked.runs,
                    jobs=asked.jobs,
                    rows=asked.rows,
                    seconds=asked.seconds,
                    peers=peers,
                    parts=tuple(filter(None, asked.parts.split(","))),
                    calm=asked.calm,
                    orders=asked.orders,
                    baseline=asked.baseline,
                )
                began = time.monotonic()
                try:
                    report: Report = importlib.import_module(f"tools.benchmarks.cases.{name}").run(bench)
                except Exception as error:
                    if not whole:
                        raise
                    record.fail(name, error)
                    failed = True
                    print(f"\n{name} failed: {error}\n", file=sys.stderr, flush=True)
                else:
                    print(report.as_table(), end="\n\n", flush=True)
                    record.add(report.as_dict(), time.monotonic() - began, environment)
                if place:
                    record.write(place)
        finally:
            server.close()
            redis.close()
    if asked.json == "-":
        print(json.dumps(record.as_dict()) if whole else report.as_json())
    for fault in record.faults:
        print(f"Fault: {fault}", file=sys.stderr)
    return int(failed or any(fault for fault in record.faults))


def chosen_of(only: str | None) -> tuple[str, ...]:
    """Return which benchmarks are asked for, in their order; raises for one that is not known."""
    wanted = [name for name in (only or "").split(",") if name] or BENCHES
    if unknown := set(wanted) - {*BENCHES}:
        raise SystemExit(f"No such benchmark: {', '.join(sorted(unknown))}. Known are {', '.join(BENCHES)}.")
    return tuple(name for name in BENCHES if name in wanted)


def parser() -> argparse.ArgumentParser:
    made = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    made.add_argument("bench", choices=(*BENCHES, "all"))
    made.add_argument(
        "--json", nargs="?", const="-", metavar="FILE", help="print the results as JSON, or save them to FILE"
    )
    made.add_argument("--only", metavar="NAMES", help="with `all`: run only these and keep the other saved results")
    made.add_argument("--resume", action="store_true", help="with `all`: run only the missing or failed benchmarks")
    made.add_argument("--runs", type=int, help=f"number of runs (default 5; 3 for {', '.join(THREE_RUNS)})")
    made.add_argument(
        "--jobs",
        type=int,
        help="jobs per run (latency: samples; streams: entries to claim; schedules: schedules; live: clients)",
    )
    made.add_argument("--rows", type=int, default=1_000_000, help="number of existing rows (depth, snapshot)")
    made.add_argument("--seconds", type=float, help="duration of a run or a turn, for timed benchmarks")
    made.add_argument("--parts", default="", metavar="NAMES", help="run only these parts of a benchmark that has parts")
    made.add_argument(
        "--calm",
        type=float,
        default=0.0,
        metavar="MINUTES",
        help="wait up to this long for an idle machine before each run, and discard disturbed runs",
    )
    made.add_argument("--orders", type=Path, metavar="FILE", help="with `shop`: the order file (default: its sample)")
    made.add_argument("--baseline", type=Path, metavar="FOLDER", help="with `shop`: also measure this checkout")
    known = ", ".join((*systems.PEERS, *systems.ALIASES))
    made.add_argument(
        "--peers", default="pgqueuer", help=f"systems to compare, in addition to {systems.YARDSTICK}: {known}"
    )
    return made


if __name__ == "__main__":
    sys.exit(main())
