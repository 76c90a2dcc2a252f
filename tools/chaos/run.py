#!/usr/bin/env python3
"""
Run the chaos test on a new PostgreSQL server, and print the result:

    python tools/chaos/run.py [--minutes 10] [--seed 1] [--json]
    python tools/chaos/run.py --minutes 1 --only kill_child,stop_child --kinds limited,unique
    python tools/chaos/run.py --scenario storm|mix|limits|pool       (the same options, with other defaults)
    python tools/chaos/run.py --scenario relay|failover|deploys        (each has its own --help)

The exit status is 1 if a check fails. tools/chaos/README.md describes the scenarios and the report.
"""

from __future__ import annotations

import argparse
import importlib
import json
import os
import sys
import tempfile
from pathlib import Path
from typing import TYPE_CHECKING, Any
from unittest import mock

if TYPE_CHECKING:
    from tools.chaos.chaos import Chaos, Found, Plan

ROOT = Path(__file__).resolve().parents[2]
OWN_PROGRAMS = ("relay", "failover", "deploys")  # each is a package here with a main(argv)
# The defaults in which a scenario differs from the default run.
SCENARIOS: dict[str, dict[str, Any]] = {
    "default": {},
    "storm": {
        "minutes": 1.0,
        "kinds": ("limited", "limited_unique", "limited_once", "unique", "alone", "bulk", "batch", "events", "streams"),
        "only": ("kill_child",) * 18 + ("kill_worker",) * 3 + ("restart",),
        "every": 1.0,
        "stream_producers": 8,
        "stream_pace": 0.1,
        "whole_deck": True,
    },
    "mix": {"minutes": 1.0, "kinds": (), "only": ("kill_child",) * 3 + ("kill_worker",), "every": 5.0, "producers": 2},
    # All jobs share one queue and priority. Faults are rare, so that the checks in usage.py judge most of the time.
    "limits": {
        "minutes": 1.0,
        "kinds": ("saturating", "backlog", "computing", "shares", "vendor", "events"),
        "only": ("kill_child",) * 3 + ("kill_worker",),
        "every": 8.0,
        "producers": 1,
    },
    # Each worker process has four children, and runs async jobs and unrouted stream handlers itself. victims.py says
    # what a killed child excuses.
    "pool": {
        "minutes": 3.0,
        "pool": "process",
        "only": ("kill_pool_child",) * 12 + ("kill_template", "kill_child", "kill_worker", "kill_supervisor"),
        "every": 1.5,
        "producers": 2,
        "whole_deck": True,
    },
}
DEPLOYS = 3
TOLD = 3  # violations printed per check
SERVER = {"fsync": "on", "max_connections": "200", "max_prepared_transactions": "32", "max_wal_size": "512MB"}


def names(text: str) -> tuple[str, ...]:
    """Split a comma-separated list."""
    return tuple(name.strip() for name in text.split(",") if name.strip())


def main(arguments: list[str] | None = None) -> int:
    """Run the command line and return its exit status."""
    sys.path.insert(0, str(ROOT))
    # No abbreviations: the other arguments belong to the scenario, and one of them may begin like --scenario.
    selector = argparse.ArgumentParser(add_help=False, allow_abbrev=False)
    selector.add_argument("--scenario", choices=[*SCENARIOS, *OWN_PROGRAMS], default="default", help="what to run")
    selected, arguments = selector.parse_known_args(arguments)
    if selected.scenario in OWN_PROGRAMS:
        return importlib.import_module(f"tools.chaos.{selected.scenario}").main(arguments)

    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter, parents=[selector]
    )
    parser.add_argument("--minutes", type=float, default=10.0)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--json", action="store_true", help="the last line is one JSON object")
    parser.add_argument("--only", type=names, metavar="FAULT,...", help="inject only these faults")
    parser.add_argument("--without", type=names, metavar="FAULT,...", default=(), help="all faults but these")
    parser.add_argument("--kinds", type=names, metavar="KIND,...", help="send only these kinds of work")
    parser.add_argument("--pool", choices=["thread", "process"], default="thread", help="where the sync jobs run")
    parser.add_argument("--beside", metavar="VERSION", help="one worker runs this release of django-pgbus")
    parser.add_argument("--every", type=float, default=2.5, help="seconds between two faults")
    parser.add_argument("--pace", type=float, default=0.08, help="seconds between two transactions of a producer")
    parser.add_argument("--producers", type=int, default=4)
    parser.add_argument("--stream-producers", type=int, default=2)
    parser.add_argument("--stream-pace", type=float, default=0.48, help="--pace for the stream's producers")
    parser.add_argument("--whole-deck", action="store_true", help="continue until each fault has happened")
    parser.add_argument("--totals-take", type=float, default=0.0, help="seconds of a transaction of the group `totals`")
    parser.add_argument("--settle", type=float, default=600.0, help="seconds to wait for the remaining jobs at the end")
    parser.add_argument("--deploys", type=int, help=f"generated deploys to run afterwards ({DEPLOYS} in a full run)")
    parser.add_argument("--logs", type=Path, help="keep the workers' logs in this folder")
    parser.set_defaults(**SCENARIOS[selected.scenario])
    options = parser.parse_args(arguments)

    os.environ["PGBUS_EMBEDDED"] = "0"  # the test settings start no server
    os.environ["DJANGO_SETTINGS_MODULE"] = "tests.processes.support.settings"  # those of the workers
    os.environ.pop("DATABASE_URL", None)
    import django

    django.setup()

    from tests.compatibility.database import RELEASES
    from tools.chaos import deploys
    from tools.chaos.chaos import WHOLE_DECK_FROM, Chaos, Plan
    from tools.chaos.faults import FAULTS
    from tools.chaos.mix.scenario import Mix
    from tools.chaos.producers import DEFAULT_KINDS, KINDS

    for given, known in ((options.only or (), FAULTS), (options.without, FAULTS), (options.kinds or (), KINDS)):
        if unknown := set(given) - known.keys():
            parser.error(f"unknown: {', '.join(sorted(unknown))}; known are {', '.join(known)}")
    if options.beside not in {None, *RELEASES}:
        parser.error(f"--beside must be one of {', '.join(RELEASES)}, got {options.beside}.")
    faults = tuple(name for name in options.only or FAULTS if name not in options.without)
    plan = Plan(
        seconds=options.minutes * 60,
        seed=options.seed,
        kinds=DEFAULT_KINDS if options.kinds is None else options.kinds,
        faults=faults,
        pool=options.pool,
        beside=options.beside,
        every=options.every,
        pace=options.pace,
        producers=options.producers,
        stream_producers=options.stream_producers,
        stream_pace=options.stream_pace,
        whole_deck=options.whole_deck,
        longest=options.settle,
        totals_take=options.totals_take,
    )
    found = run(Mix if selected.scenario == "mix" else Chaos, plan, options.logs)
    if (count := options.deploys) is None:
        is_narrowed = selected.scenario != "default" or options.only or options.kinds
        count = 0 if is_narrowed or plan.seconds < WHOLE_DECK_FROM else DEPLOYS
    deploys.run(found, range(plan.seed, plan.seed + count), logs=options.logs, beside=options.beside)
    tell(found)
    if options.json:
        print(json.dumps(as_json(found), default=str))
    return int(bool(found.red))


def run(scenario: type[Chaos], plan: Plan, logs: Path | None = None) -> Found:
    """Run a plan on a new PostgreSQL server."""
    from tests.processes.support.harness import started
    from tests.processes.support.server import SETTINGS, own_server
    from tests.support.nats_cluster import free_ports
    from tools.chaos.proxy import HOST

    (port,) = free_ports(1)
    with tempfile.TemporaryDirectory(prefix="pgbus-chaos-") as temporary:
        folder = logs or Path(temporary)
        folder.mkdir(parents=True, exist_ok=True)
        with (
            # Only TCP can lose a host. The embedded server's fixed port is meant for a socket, and may be taken.
            mock.patch("django_pgbus.embedded.server.PORT", str(port)),
            own_server(options={**SETTINGS, **SERVER, "listen_addresses": HOST}) as server,
            started(folder, server.settings, tell=False) as start,
        ):
            return scenario(plan, start, server, folder).run()


def tell(found: Found) -> None:
    """Print the faults, the workload and the violations."""
    print("faults:   ", ", ".join(f"{name} {number}" for name, number in sorted(found.faults.items())))
    print("workload:")
    for kind, counts in found.workload.items():
        print(f"    {kind:16}", ", ".join(f"{name} {number}" for name, number in counts.items()))
    for name, seen in found.seen.items():
        print(f"{name + ':':34} {seen}")
    print("checks:   ", ", ".join(f"{name} {number}" for name, number in found.checks.items()))
    for name in found.red:
        print(f"RED {name}: {'; '.join(found.wrong[name][:TOLD])}")
    print(f"{'RED' if found.red else 'green'} after {found.seconds:.0f} s")


def as_json(found: Found) -> dict[str, object]:
    """Return what `--json` prints."""
    return {
        "settings": found.settings,
        "faults": found.faults,
        "workload": found.workload,
        "seen": found.seen,
        "checks": found.checks,
        "wrong": {name: lines for name, lines in found.wrong.items() if lines},
        "seconds": round(found.seconds, 1),
    }


if __name__ == "__main__":
    sys.exit(main())
