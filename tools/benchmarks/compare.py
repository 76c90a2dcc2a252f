"""
Compare the cost of a no-op drain and of an enqueue in two versions of the package.

    python3 dev.py run -m tools.benchmarks.compare OLD [NEW] [--rounds N] [--jobs N]

A version is a git revision or the folder of a checkout. NEW defaults to this checkout, uncommitted changes included. Only
`django_pgbus/` is taken from each version: both run this checkout's benchmark project in this interpreter, and they
alternate in each round. The figures are medians in microseconds per job, so a ratio above 1 means that NEW is slower. On a
busy machine, trust processor time (`drain: worker`) rather than wall time.
"""

from __future__ import annotations

import argparse
import shutil
import subprocess
import tempfile
from dataclasses import replace
from pathlib import Path

from tools.benchmarks import drains
from tools.benchmarks.counters import Counters
from tools.benchmarks.figures import median, rounded
from tools.benchmarks.server import Database, Server
from tools.benchmarks.systems import OURS, ROOT, System

SECONDS = 2.0  # of enqueueing
PATIENCE = 120.0  # seconds without a start: others may keep the processors busy


def main() -> None:
    made = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    made.add_argument("old", help="a git revision, or the folder of a checkout")
    made.add_argument("new", nargs="?", default=str(ROOT), help="the same (default: this checkout)")
    made.add_argument("--rounds", type=int, default=5)
    made.add_argument("--jobs", type=int, default=30_000)
    asked = made.parse_args()
    drains.PATIENCE = PATIENCE  # type: ignore[misc]
    versions = [asked.old, asked.new]
    with tempfile.TemporaryDirectory(prefix="pgbus-bench-") as folder:
        systems = [
            replace(OURS, name=f"pgbus_{number}", package=copy_package(version, Path(folder, f"version{number}")))
            for number, version in enumerate(versions)
        ]
        found: dict[str, list[dict[str, float]]] = {system.name: [] for system in systems}
        server, counters = Server.open(), Counters(Path(folder) / "run")
        try:
            for number in range(asked.rounds):
                for system in systems if number % 2 else reversed(systems):
                    found[system.name].append(one(system, server, counters, asked.jobs))
        finally:
            server.close()
    tell(versions, list(found.values()))


def copy_package(version: str, folder: Path) -> Path:
    """Copy the package of a checkout or a git revision into a new folder, and return that folder."""
    folder.mkdir()
    if (package := Path(version, "django_pgbus")).is_dir():
        shutil.copytree(package, folder / "django_pgbus", ignore=shutil.ignore_patterns("__pycache__"))
        return folder
    archive = subprocess.run(["git", "archive", version, "django_pgbus"], cwd=ROOT, capture_output=True)
    if archive.returncode:
        raise SystemExit(f"Expected a checkout or a git revision, got {version!r}: {archive.stderr.decode().strip()}")
    subprocess.run(["tar", "-x"], cwd=folder, input=archive.stdout, check=True)
    return folder


def one(system: System, server: Server, counters: Counters, jobs: int) -> dict[str, float]:
    """Return what a job costs in a fresh database, in microseconds."""

    def install(database: Database) -> None:
        imported = Path(system.run(counters, database, "package_folder"))
        if not imported.samefile(system.package):
            raise SystemExit(f"Expected django_pgbus to be imported from {system.package}, got {imported}.")
        system.run(counters, database, "install")

    with server.fresh(system.name, install) as database:
        spent = system.run(counters, database, "processor", SECONDS, module="tools.benchmarks.project.enqueueing")
        with database.connect() as connection:
            connection.execute("TRUNCATE pgbus_messages")
        counters.clear()
        system.run(counters, database, "send_many", jobs)
        database.settle()
        drained = drains.drain(system, counters, database, jobs)
        return {"drain: worker": drained.worker_us, "drain: in all (wall)": 1e6 / drained.rate, **spent}


def tell(versions: list[str], found: list[list[dict[str, float]]]) -> None:
    """Print the medians of each version and their ratio."""
    print(f"us a job: {', '.join(versions)}, ratio")
    for name in found[0][0]:
        medians = [median(round[name] for round in rounds) for rounds in found]
        ratio = medians[-1] / medians[0] if medians[0] and medians[-1] is not None else None
        print("".join(f"{rounded(value, 1):>10}" for value in medians), f"{rounded(ratio, 3):>8}  {name}")


if __name__ == "__main__":
    main()
