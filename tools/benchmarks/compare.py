"""
Compare the processor time of a no-op drain and of an enqueue in versions of the package.

    python3 dev.py run -m tools.benchmarks.compare OLD [NEW ...] [--rounds N] [--jobs N]

A version is a git revision or the folder of a checkout. NEW defaults to this checkout, uncommitted changes included. Only
`django_pgbus/` is taken from each version: all run this checkout's benchmark project in this interpreter.

A shared machine can change its speed by a factor of two from one second to the next. The versions therefore run at the same
time on one core, each with its own database, so that they all see the same speed. Each figure is the median over the rounds
of a version's processor time divided by OLD's: above 1 means slower. The bare inserts do not use the package, so their
ratios show the remaining noise.
"""

from __future__ import annotations

import argparse
import os
import shutil
import subprocess
import tempfile
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass, replace
from pathlib import Path

from tools.benchmarks import drains
from tools.benchmarks.counters import Counters
from tools.benchmarks.figures import median, rounded
from tools.benchmarks.server import Database, Server
from tools.benchmarks.systems import OURS, ROOT, System

ENQUEUE_SECONDS = 8.0
STALL_SECONDS = 120.0  # the longest wait for a job to start, which is long because the workers share a core

Costs = dict[str, float]  # microseconds of processor time per job, by measurement


@dataclass(frozen=True)
class Version:
    """One version of the package, and its measurements."""

    system: System
    counters: Counters

    def install(self, database: Database) -> None:
        """Create the tables, after checking that this version is the one that gets imported."""
        imported = Path(self.system.run(self.counters, database, "package_folder"))
        if not imported.samefile(self.system.package):
            raise SystemExit(f"Expected django_pgbus to be imported from {self.system.package}, got {imported}.")
        self.system.run(self.counters, database, "install")

    def enqueue(self, database: Database) -> Costs:
        """Measure each way to enqueue."""
        module = "tools.benchmarks.project.enqueueing"
        return self.system.run(self.counters, database, "processor", ENQUEUE_SECONDS, module=module)

    def fill(self, database: Database, jobs: int) -> None:
        """Replace the queue's content with a backlog."""
        with database.connect() as connection:
            connection.execute("TRUNCATE pgbus_messages")
        self.counters.clear()
        self.system.run(self.counters, database, "send_many", jobs)
        database.settle()

    def drain(self, database: Database, jobs: int) -> Costs:
        """Measure a worker that empties the queue."""
        return {"drain: worker": drains.drain(self.system, self.counters, database, jobs).worker_us}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("old", help="a git revision, or the folder of a checkout")
    parser.add_argument("new", nargs="*", default=[str(ROOT)], help="the same (default: this checkout)")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--jobs", type=int, default=80_000)
    options = parser.parse_args()
    drains.PATIENCE = STALL_SECONDS  # type: ignore[misc]
    names = [options.old, *options.new]
    with tempfile.TemporaryDirectory(prefix="pgbus-bench-") as folder:
        versions = [
            Version(
                replace(OURS, name=f"pgbus_{number}", package=copy_package(name, Path(folder, f"version{number}"))),
                Counters(Path(folder, f"run{number}")),
            )
            for number, name in enumerate(names)
        ]
        server = Server.open()
        try:
            if hasattr(os, "sched_setaffinity"):  # Child processes inherit it. PostgreSQL is already running.
                os.sched_setaffinity(0, {max(os.sched_getaffinity(0))})
            rounds = [measure(versions, server, options.jobs) for _ in range(options.rounds)]
        finally:
            server.close()
    print_ratios(names, rounds)


def copy_package(version: str, folder: Path) -> Path:
    """Copy the package of a checkout or a git revision into a new folder, and return that folder."""
    folder.mkdir()
    # This hides the entry points of the installed version, which may name modules that the copy lacks.
    (metadata := folder / "django_pgbus-0.dist-info").mkdir()
    (metadata / "METADATA").write_text("Name: django-pgbus\nVersion: 0\n")
    if (package := Path(version, "django_pgbus")).is_dir():
        shutil.copytree(package, folder / "django_pgbus", ignore=shutil.ignore_patterns("__pycache__"))
        return folder
    archive = subprocess.run(["git", "archive", version, "django_pgbus"], cwd=ROOT, capture_output=True)
    if archive.returncode:
        raise SystemExit(f"Expected a checkout or a git revision, got {version!r}: {archive.stderr.decode().strip()}")
    subprocess.run(["tar", "-x"], cwd=folder, input=archive.stdout, check=True)
    return folder


def measure(versions: list[Version], server: Server, jobs: int) -> list[Costs]:
    """Run one round in fresh databases, with all versions at once."""
    with ExitStack() as stack, ThreadPoolExecutor(len(versions)) as threads:
        databases = [stack.enter_context(server.fresh(one.system.name, one.install)) for one in versions]
        enqueued = list(threads.map(Version.enqueue, versions, databases))
        for version, database in zip(versions, databases, strict=True):
            version.fill(database, jobs)
        drained = threads.map(Version.drain, versions, databases, [jobs] * len(versions))
        return [first | second for first, second in zip(drained, enqueued, strict=True)]


def print_ratios(names: list[str], rounds: list[list[Costs]]) -> None:
    """Print the first version's median cost, and the median ratio of each other version to it."""
    print(f"Microseconds per job for {names[0]}, then ratios for {', '.join(names[1:])}")
    for measurement in rounds[0][0]:
        costs = [[version[measurement] for version in one_round] for one_round in rounds]
        ratios = [median(row[number] / row[0] for row in costs) for number in range(1, len(names))]
        columns = [rounded(median(row[0] for row in costs), 1), *(rounded(ratio, 3) for ratio in ratios)]
        print("".join(f"{column:>10}" for column in columns), measurement, sep="  ")


if __name__ == "__main__":
    main()
