"""
Send remote jobs from one database to two others over three NATS nodes, while the relay, the inboxes and the broker fail.

Exits with 1 if a check fails. In tools/chaos/relay, see producer.py, scenario.py and checks.py for the details.
"""

from __future__ import annotations

import argparse
import json
import os
import signal
import tempfile
from pathlib import Path

from tools.chaos.relay.plan import Plan
from tools.chaos.run import as_json, tell


def main(arguments: list[str] | None = None) -> int:
    """Run the scenario, print its result and return the exit status."""
    default = Plan()
    parser = argparse.ArgumentParser(prog="run.py --scenario relay", description=__doc__)
    add = parser.add_argument
    add("--jobs", type=int, default=default.jobs, help="jobs to commit; rolled-back jobs are sent in addition")
    add("--rounds", type=int, default=default.rounds, help="how often each kind of kill is repeated")
    add("--outage", type=float, default=default.outage, help="seconds without a quorum")
    add("--patience", type=float, default=default.patience, help="seconds to wait when nothing makes progress")
    add("--seed", type=int, default=default.seed)
    add("--logs", type=Path, help="keep the workers' logs in this folder")
    add("--json", action="store_true", help="print the result as one JSON object on the last line")
    options = parser.parse_args(arguments)
    try:
        plan = Plan(
            jobs=options.jobs,
            rounds=options.rounds,
            outage=options.outage,
            patience=options.patience,
            seed=options.seed,
        )
    except ValueError as error:
        parser.error(str(error))

    os.environ["PGBUS_EMBEDDED"] = "0"  # The scenario starts its own server.
    os.environ["DJANGO_SETTINGS_MODULE"] = "tests.processes.support.settings"
    os.environ.pop("DATABASE_URL", None)
    import django

    django.setup()

    from tools.chaos.relay.scenario import run

    signal.signal(signal.SIGTERM, signal.default_int_handler)  # Stop the workers on SIGTERM too, as on Ctrl-C.
    with tempfile.TemporaryDirectory(prefix="pgbus-chaos-") as temporary:
        logs = (options.logs or Path(temporary)).resolve()
        logs.mkdir(parents=True, exist_ok=True)
        found = run(plan, Path(temporary), logs)
    tell(found)
    if options.json:
        print(json.dumps(as_json(found), default=str))
    return int(bool(found.red))
