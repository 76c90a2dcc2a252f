"""
calls: the CPU time and the statements of each call that users make, at two sizes and beside a floor.

`calls/rows/` has the rows. `--parts` selects those whose name contains one of its texts, and `--small` and `--large` set
the sizes. With `--baseline`, another checkout's package runs the same rows, and the two take turns at each row.
"""

from __future__ import annotations

import contextlib
import shutil
import sys
import tempfile
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any, Final, NamedTuple

from tools.benchmarks import turns
from tools.benchmarks.bench import Bench
from tools.benchmarks.figures import median, rounded
from tools.benchmarks.report import Report
from tools.benchmarks.systems import OURS, ROOT

MODULE: Final = "tools.benchmarks.calls.process"
WARM_UP_ITEMS: Final = 1
Run = dict[str, dict[str, dict[str, float]]]  # The figures by checkout and by the label of a line.


class Line(NamedTuple):
    """One row at one size."""

    name: str
    items: int
    floor: Line | None = None

    @property
    def label(self) -> str:
        return f"{self.name}, {self.items}"


def run(bench: Bench) -> Report:
    if not bench.server.process:
        raise SystemExit("`calls` needs a local PostgreSQL server on a Unix socket. Unset DATABASE_URL.")
    folders = {"this": ROOT} | ({"baseline": bench.baseline} if bench.baseline else {})
    errors: dict[str, str] = {}
    runs: list[Run] = []
    with contextlib.ExitStack() as stack:
        checkouts = {name: stack.enter_context(started(bench, name, folder)) for name, folder in folders.items()}
        lines = choose(checkouts["this"]("rows", bench.sizes), bench.parts)
        warm_up = list(dict.fromkeys(Line(line.name, WARM_UP_ITEMS) for line in lines))
        take_turns(checkouts, warm_up, 0, errors)
        for number in bench.each_run():
            runs.append(take_turns(checkouts, lines, number, errors))
    for name, error in errors.items():
        print(f"{name} failed:\n{error}", file=sys.stderr)
    runs = bench.in_calm(runs)
    ratios = {f"{line.label} vs floor": vs_floor(runs, line) for line in lines if line.floor}
    if bench.baseline:
        ratios |= {f"{line.label} vs baseline": vs_baseline(runs, line) for line in lines}
    return Report(
        bench=bench.name,
        settings=bench.settings(sizes=bench.sizes, parts=bench.parts),
        runs=runs,
        ratios=ratios,
        checks={"failed_rows": len(errors)},
        table=as_table(runs, lines),
    )


@contextlib.contextmanager
def started(bench: Bench, name: str, checkout: Path) -> Iterator[Callable[..., Any]]:
    """Start this benchmark's process on a new database, with the package of a checkout."""
    if not (checkout / "django_pgbus").is_dir():
        raise SystemExit(f"Expected a checkout with the folder django_pgbus, got {checkout}.")
    with tempfile.TemporaryDirectory() as folder, bench.server.fresh(f"calls_{name}", lambda _: None) as database:
        # The package is copied, because the checkout's own `tools` would hide this benchmark.
        package = shutil.copytree(checkout / "django_pgbus", Path(folder, "django_pgbus"))
        environment = replace(OURS, package=Path(folder)).environment(bench.counters, database)
        with turns.served(OURS.python, MODULE, environment | {"PYTHONSAFEPATH": "1"}) as call:
            if not package.samefile(imported := call("install")):
                raise RuntimeError(f"Expected django_pgbus to be imported from {package}, got {imported}.")
            yield call


def choose(rows: dict[str, Any], parts: tuple[str, ...]) -> list[Line]:
    """Return the lines of the selected rows, each after its floor."""
    if unknown := [part for part in parts if not any(part in name for name in rows)]:
        raise SystemExit(f"No row's name contains {unknown[0]!r}. The rows are: {', '.join(rows)}.")
    chosen = {name: row for name, row in rows.items() if not parts or any(part in name for part in parts)}
    lines: list[Line] = []
    for size in (0, 1):
        for name, row in chosen.items():
            items, small = row["items"][size], row["items"][0]
            if row["floor"]:
                floor = Line(row["floor"], items)
                lines += [floor, Line(name, items, floor)]
            else:
                lines.append(Line(name, items, Line(name, small) if row["is_read"] and items != small else None))
    return list(dict.fromkeys(lines))


def take_turns(checkouts: dict[str, Callable[..., Any]], lines: list[Line], number: int, errors: dict[str, str]) -> Run:
    """Measure each line on every checkout. The checkout that goes first changes with each line and each run."""
    found: Run = {name: {} for name in checkouts}
    for turn, line in enumerate(lines, number):
        for name in reversed(checkouts) if turn % 2 else checkouts:
            figures = checkouts[name]("measure", line.name, line.items)
            if "error" in figures:
                errors[f"{line.name} on {name} checkout"] = figures["error"]
            else:
                found[name][line.label] = figures
    return found


def cpu_ratio(figures: dict[str, float] | None, other: dict[str, float] | None) -> float | None:
    if not figures or not other:
        return None
    return (figures["caller_us"] + figures["server_us"]) / (other["caller_us"] + other["server_us"])


def vs_floor(runs: list[Run], line: Line) -> float | None:
    if not line.floor:
        return None
    return rounded(median(cpu_ratio(run["this"].get(line.label), run["this"].get(line.floor.label)) for run in runs))


def vs_baseline(runs: list[Run], line: Line) -> float | None:
    return rounded(median(cpu_ratio(run["this"].get(line.label), run["baseline"].get(line.label)) for run in runs))


def as_table(runs: list[Run], lines: list[Line]) -> list[str]:
    """Return a table in Markdown, with the highest ratio to the floor first."""

    def figure(line: Line, name: str, checkout: str = "this") -> float | None:
        return median(run[checkout].get(line.label, {}).get(name) for run in runs)

    def cell(number: float | None, form: str) -> str:
        return "-" if number is None else format(number, form)

    columns: dict[str, Callable[[Line], str]] = {
        "Ratio": lambda line: cell(vs_floor(runs, line), ".1f"),
        "Call": lambda line: line.name,
        "Items": lambda line: cell(line.items, ","),
        "Caller, µs": lambda line: cell(figure(line, "caller_us"), ",.1f"),
        "PostgreSQL, µs": lambda line: cell(figure(line, "server_us"), ",.1f"),
        "Statements": lambda line: cell(figure(line, "statements"), ".3g"),
        "Floor": lambda line: line.floor.label if line.floor else "-",
    }
    if "baseline" in runs[0]:
        columns["CPU relative to baseline"] = lambda line: cell(vs_baseline(runs, line), ".2f")
        columns["Baseline's statements"] = lambda line: cell(figure(line, "statements", "baseline"), ".3g")
    worst_first = sorted(lines, key=lambda line: -(vs_floor(runs, line) or 0))
    rows = [list(columns), ["---"] * len(columns), *([show(line) for show in columns.values()] for line in worst_first)]
    return [f"| {' | '.join(row)} |" for row in rows]
