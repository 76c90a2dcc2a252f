#!/usr/bin/env python3
"""
Run the main tests through PgBouncer in transaction mode:

    python tools/pooler/run.py --listen direct     workers' own sessions go past the pooler (LISTEN_DATABASE)
    python tools/pooler/run.py --listen none       everything goes through it: the worker is deaf, and polls
    python tools/pooler/run.py --listen none --short        what the suite runs itself, in a minute
    python tools/pooler/run.py --listen none tests/concurrency -k slots -x    any of pytest's arguments

Starts a PostgreSQL and a PgBouncer of its own. Ends with pytest's exit code. To be quicker, start it once for each of
several folders: xdist's processes share the server, and a transaction of one holds back what tests of streams wait for.
"""

from __future__ import annotations

import argparse
import os
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
FOLDERS = (
    "storage/queues",
    "storage/jobs",
    "tasks",
    "limits",
    "uniqueness",
    "concurrency",
    "batches",
    "events",
    "streams",
    "insights/races",
    "schedules/races",
    "workflows/races",
    "worker",
    "runtime/isolation",
    "operations/doctor",
    "storage/postgres",
    "operations/reporting",
)
REAL = (
    "batches",
    "burst",
    "events",
    "connection_cleanup",
    "killed",
    "poison",
    "queues",
    "recycling",
    "stopping",
    "streams",
)
MAIN_TESTS = [
    *(f"tests/{folder}" for folder in FOLDERS),
    *(f"tests/runtime/execution/test_{name}.py" for name in ("descriptors", "programs", "shortages", "stop_signal")),
    *(f"tests/processes/test_{name}.py" for name in (*REAL, "suspended", "timeouts")),
    "tools/pooler/through.py",
]
SHORT = {
    "direct": ["tools/pooler/through.py"],
    "none": [
        "tools/pooler/through.py",
        "tests/storage/queues/races/test_fencing.py",
        "tests/concurrency/races/test_slots.py",
        "tests/streams/races/test_ranges.py",
        "tests/processes/test_killed.py",
    ],
}


def main() -> int:
    """Run it."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--listen", choices=("direct", "none"), default="direct")
    parser.add_argument("--short", action="store_true")
    parser.add_argument("--pool", type=int, default=20, help="connections of the pooler to each database")
    options, rest = parser.parse_known_args()

    sys.path.insert(0, str(ROOT))
    os.environ["PGBUS_EMBEDDED"] = "0"  # the settings start no server: this does
    from django_pgbus.embedded import EmbeddedPostgres
    from tests.settings import SERVER, temporary_server_directory
    from tests.support.bouncer import in_front_of, is_installed

    if not is_installed():
        print("There is no PgBouncer here: apt-get install pgbouncer.", file=sys.stderr)
        return 2
    server = EmbeddedPostgres(temporary_server_directory() / f"pgbus-pooled-{os.getpid()}", keep=False)
    server.start(**SERVER)
    chosen = SHORT[options.listen] if options.short else MAIN_TESTS
    if any(Path(ROOT, word.split("::")[0]).exists() for word in rest):
        chosen = []
    with (
        tempfile.TemporaryDirectory(prefix="pgbus-pooled-") as folder,
        in_front_of(server.database(), pool=options.pool) as bouncer,
    ):
        environment = {
            **os.environ,
            "DATABASE_URL": bouncer.url(),
            "PGBUS_TEST_DIRECT_URL": server.url(),
            "PGBUS_TEST_LISTEN": options.listen,
        }
        pytest = ["-m", "pytest", "-p", "tools.pooler.plugin", "--reuse-db", "-o", f"cache_dir={folder}"]
        return subprocess.call([sys.executable, *pytest, *chosen, *rest], cwd=ROOT, env=environment)


if __name__ == "__main__":
    sys.exit(main())
