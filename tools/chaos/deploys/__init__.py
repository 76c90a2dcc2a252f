"""
Generate deploys of a project's code, and carry them out under traffic while processes are killed and PostgreSQL restarts.

Exits with 1 if a check fails. In tools/chaos/deploys, see changes.py, plan.py and checks.py for the details.
"""

from __future__ import annotations

import argparse
import json
import os
import signal
import tempfile
import time
from collections import Counter
from pathlib import Path
from typing import TYPE_CHECKING

from tools.chaos.run import ROOT, SERVER, as_json, tell

if TYPE_CHECKING:
    from tools.chaos.chaos import Found


def main(arguments: list[str] | None = None) -> int:
    """Run the scenario, print its result and return the exit status."""
    parser = argparse.ArgumentParser(prog="run.py --scenario deploys", description=__doc__)
    add = parser.add_argument
    add("--seed", type=int, default=1, help="the seed of the first deploy")
    add("--deploys", type=int, default=5, help="how many deploys to run, with consecutive seeds")
    add("--no-faults", action="store_true", help="kill no process, and do not restart PostgreSQL")
    add("--beside", metavar="VERSION", help="the project's old release runs this release of django-pgbus")
    add("--patience", type=float, default=90.0, help="seconds to wait when nothing makes progress")
    add("--logs", type=Path, help="keep the generated code and the logs in this folder")
    add("--json", action="store_true", help="print the result as one JSON object on the last line")
    options = parser.parse_args(arguments)
    if options.deploys < 1:
        parser.error(f"--deploys must be at least 1, got {options.deploys}.")

    os.environ["PGBUS_EMBEDDED"] = "0"  # The scenario starts its own server.
    os.environ["DJANGO_SETTINGS_MODULE"] = "tests.processes.support.settings"
    os.environ.pop("DATABASE_URL", None)
    import django

    django.setup()

    from tests.compatibility.database import RELEASES
    from tools.chaos.chaos import Found

    if options.beside not in {None, *RELEASES}:
        parser.error(f"--beside must be one of {', '.join(RELEASES)}, got {options.beside}.")
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # Stop the workers on SIGTERM too, as on Ctrl-C.
    found = Found(settings=vars(options))
    run(
        found,
        range(options.seed, options.seed + options.deploys),
        logs=options.logs,
        faults=not options.no_faults,
        patience=options.patience,
        beside=options.beside,
    )
    tell(found)
    if options.json:
        print(json.dumps(as_json(found), default=str))
    return int(bool(found.red))


def run(
    found: Found,
    seeds: range,
    *,
    logs: Path | None,
    faults: bool = True,
    patience: float = 90.0,
    beside: str | None = None,
) -> None:
    """Run the deploy of each seed on a new PostgreSQL server, and add the results to `found`."""
    from tests.processes.support.server import SETTINGS, Server
    from tests.support.previous_release import unpack
    from tools.chaos.deploys.plan import FAULTS, draw
    from tools.chaos.deploys.scenario import Deploy

    def restart() -> None:
        server.stop()
        server.start()

    began = time.monotonic()
    for seed in seeds:
        plan = draw(seed, faults=faults)
        server = Server(options={**SETTINGS, **SERVER})
        try:
            with tempfile.TemporaryDirectory(prefix="pgbus-chaos-") as temporary:
                (parent := (logs or Path(temporary)).resolve()).mkdir(parents=True, exist_ok=True)
                folder = Path(tempfile.mkdtemp(prefix=f"deploy-{seed}-", dir=parent))
                database = {key: server.settings[key] for key in ("NAME", "HOST", "PORT", "USER", "PASSWORD")}
                old_package = unpack(beside, folder / beside) if beside else ROOT
                deploy = Deploy(plan, folder, database, patience=patience, restart=restart, old_package=old_package)
                for check, lines in deploy.run().items():
                    found.wrong.setdefault(f"deploy-{check}", []).extend(f"seed {seed}: {line}" for line in lines)
        finally:
            server.stop()
        found.faults = dict(Counter(found.faults) + Counter(f"deploy_{step}" for step in plan.steps if step in FAULTS))
        runs = Counter(f"runs on {run.release}" for run in deploy.records.runs)
        found.workload[f"deploy {seed}"] = {"sent": len(deploy.records.sent), **runs, "dead": len(deploy.records.dead)}
        calls = (run for run in deploy.records.runs if run.subject == "vendor_keep")
        found.workload[f"vendor {seed}"] = dict(
            Counter("refused" if run.failed else f"runs on {run.release}" for run in calls)
        )
        found.seen[f"steps of deploy {seed}"] = ", ".join(
            f"{step.name} at {step.began - deploy.records.steps[0].began:.0f} s" for step in deploy.records.steps
        )
    found.seconds += time.monotonic() - began
