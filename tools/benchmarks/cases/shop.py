"""
shop: the first `--jobs` rows of the file `--orders` go through the example project, with two workers and DEBUG off.

Figures are per order. `orders/cpu_accounts.py` describes how CPU time is split. With `--baseline`, the package of that
checkout takes turns with this one, and its figures begin with `baseline_`.

    shop_*, package_*   CPU time in the workers and in their PostgreSQL sessions, and statements including commits
    sessions_*          the same for opening sessions
    overhead            the CPU time of the package and of opening sessions, divided by that of the shop

`--parts statements` also prints the package's statements by their CPU time on the server.
"""

from __future__ import annotations

import itertools
import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any, Final

from tools.benchmarks.bench import Bench
from tools.benchmarks.figures import median_ratio, rounded
from tools.benchmarks.report import Report
from tools.benchmarks.server import Database

ROOT: Final = Path(__file__).parents[3]
PROJECT: Final = ROOT / "example_project"
PROGRAMS: Final = ROOT / "tools" / "benchmarks" / "orders"
ROWS: Final = 400
OWNERS: Final = ("shop", "package", "sessions")


def run(bench: Bench) -> Report:
    file = bench.orders or PROJECT / "orders_sample.csv"
    with file.open("rb") as source:
        lines = list(itertools.islice(source, 1 + (bench.jobs or ROWS)))
    checkouts = {"": ROOT}
    if bench.baseline:
        if not (bench.baseline / "django_pgbus").is_dir():
            raise SystemExit(f"--baseline must be a checkout of django-pgbus, got {bench.baseline}.")
        checkouts["baseline_"] = bench.baseline.resolve()
    runs: list[dict[str, Any]] = []
    unpaid = 0
    for number in bench.each_run():
        runs.append({})
        for prefix, checkout in sorted(checkouts.items(), reverse=bool(number % 2)):
            accounts = fulfil(bench, f"{prefix}shop", checkout, lines)
            if not accounts["orders"]:
                raise RuntimeError(f"Expected a valid order in the first {len(lines)} lines of {file}, found none.")
            unpaid += accounts["unpaid"]
            runs[-1] |= {prefix + name: rounded(value) for name, value in figures(accounts).items()}
            if "statements" in bench.parts:
                print_statements(checkout, accounts)
    runs = bench.in_calm(runs)
    return Report(
        bench=bench.name,
        settings=bench.settings(file=file.name, rows=len(lines) - 1),
        runs=runs,
        ratios={"overhead_to_baseline": median_ratio(runs, "overhead", "baseline_overhead")} if bench.baseline else {},
        checks={"unpaid": unpaid},
    )


def fulfil(bench: Bench, name: str, checkout: Path, lines: list[bytes]) -> Any:
    """Run the orders in a new database with the package of `checkout`, and return the CPU accounts."""
    with tempfile.TemporaryDirectory(prefix="pgbus-shop-") as home:

        def python(database: Database, *arguments: str | Path) -> bytes:
            environment = os.environ | {
                "PYTHONPATH": os.pathsep.join(map(str, (checkout, PROJECT, PROGRAMS))),
                "DJANGO_SETTINGS_MODULE": "config.settings",
                "DATABASE_URL": database.url,
                "SHOP_HOME": home,
                "DEBUG": "off",
            }
            return subprocess.check_output([sys.executable, *arguments], env=environment, cwd=home)

        def migrate(database: Database) -> None:
            python(database, "-m", "django", "migrate")

        Path(home, "orders.csv").write_bytes(b"".join(lines))
        with bench.server.fresh(name, migrate) as database:
            return json.loads(python(database, PROGRAMS / "fulfil.py", "orders.csv"))


def figures(accounts: dict[str, float]) -> dict[str, float]:
    def per_order(prefix: str) -> float:
        return sum(value for name, value in accounts.items() if name.startswith(prefix)) / accounts["orders"]

    found = {"new_sessions": per_order("connects")}
    for owner in OWNERS:
        found |= {f"{owner}_{side}_ms": 1000 * per_order(f"{side}|{owner}") for side in ("worker", "server")}
        found[f"{owner}_statements"] = per_order(f"calls|{owner}")
    shop, *others = (found[f"{owner}_worker_ms"] + found[f"{owner}_server_ms"] for owner in OWNERS)
    return found | {"overhead": sum(others) / shop}


def print_statements(checkout: Path, accounts: dict[str, float]) -> None:
    print(f"\nServer ms and calls per order of {checkout}:", file=sys.stderr)
    for name in sorted(accounts, key=accounts.__getitem__, reverse=True):
        if statement := name.partition("server|package|")[2]:
            seconds, calls = (accounts.get(key, 0) / accounts["orders"] for key in (name, f"calls|package|{statement}"))
            print(f"{1000 * seconds:8.2f} {calls:6.2f}  {statement}", file=sys.stderr)
