"""
Copy results into the manual's record, and draw the manual's chart from that record.

    python -m tools.benchmarks.publish [FILE] [--partial]

FILE is the output of `run.py --json FILE`. Benchmarks that it lacks keep their figures. The chart needs matplotlib.
With `--partial`, results are kept beside the older ones, as `NAME --parts PARTS`, until the next whole result.
"""

from __future__ import annotations

import argparse
import json
import sys
from pathlib import Path
from typing import Any, Final

from tools.benchmarks.record import ROOT, Record

FOLDER: Final = ROOT / "docs/operations/benchmarks"
FORMAT: Final = {"figures": "the median of the runs", "runs": "the figures of every run, in their order"}
COPIED: Final = ("commit", "measured", "took", "environment", "settings", "ratios", "checks", "runs")
# Each panel shows one benchmark, because only figures of the same runs are comparable.
PANELS: Final = {
    "drain": {
        "pgbus": "django-pgbus",
        "pgqueuer": "PgQueuer",
        "celery": "Celery with Redis",
        "djqueue": "dj-queue",
        "ox": "django-ox",
        "procrastinate": "Procrastinate",
        "djtasksdb": "django-tasks-db",
    },
    "pool": {
        "pool_drain": "django-pgbus",
        "redis_drain": "Celery with Redis",
        "pool_late_drain": "django-pgbus, acks_late",
        "redis_late_drain": "Celery with Redis, acks_late",
    },
}
TITLES: Final = {"drain": "Each system's own tasks", "pool": "Celery tasks in eight processes"}


def summarize(part: dict[str, Any]) -> dict[str, Any]:
    """Return one benchmark's results in the form of the manual's record."""
    return {name: part[name] for name in COPIED} | {"figures": part["median"]}


def as_text(benchmarks: dict[str, Any]) -> str:
    """Return the record as JSON, with one line per benchmark so that a diff shows which were measured again."""
    lines = ",\n".join(f"  {json.dumps(name)}: {json.dumps(part)}" for name, part in benchmarks.items())
    return f'{{"format": {json.dumps(FORMAT)}, "benchmarks": {{\n{lines}\n}}}}\n'


def merge(benchmarks: dict[str, Any], results: dict[str, Any], *, partial: bool) -> dict[str, Any]:
    """Return the record with the results in it."""
    if partial:
        return benchmarks | {
            f"{name} --parts {','.join(result['settings'].get('parts', ()))}": result
            for name, result in results.items()
        }
    return {key: old for key, old in benchmarks.items() if key.partition(" --parts ")[0] not in results} | results


def newest(benchmarks: dict[str, Any], benchmark: str, figure: str) -> dict[str, Any]:
    """Return the newest of a benchmark's results, preferring those that have the figure."""
    results = [result for key, result in benchmarks.items() if key.partition(" --parts ")[0] == benchmark]
    return max(results, key=lambda result: (figure in result["figures"], result["measured"]))


def draw(benchmarks: dict[str, Any], path: Path) -> None:
    """Draw each system's median drain rate as a bar, with a line from its slowest to its fastest run."""
    from matplotlib import rc_context
    from matplotlib.figure import Figure

    chart = Figure(figsize=(8, 4.4), layout="constrained")
    panels = chart.subplots(len(PANELS), sharex=True, height_ratios=[len(bars) for bars in PANELS.values()])
    for panel, (benchmark, bars) in zip(panels, PANELS.items(), strict=True):
        for name, label in bars.items():
            result = newest(benchmarks, benchmark, name)
            rates = [run[name] for run in result["runs"] if name in run]
            if len(rates) < 2:
                sys.exit(f"Expected several runs of {name}, found {len(rates)}. Run `{benchmark}` with its peers.")
            median, lowest, highest = result["figures"][name], min(rates), max(rates)
            color = "#2b8a63" if label.startswith("django-pgbus") else "#adb5bd"
            bar = panel.barh(label, median, xerr=[[median - lowest], [highest - median]], color=color)
            panel.bar_label(bar, fmt="{:,.0f}", padding=4)
        panel.set_title(TITLES[benchmark], loc="left", fontsize="medium", fontweight="bold")
        panel.invert_yaxis()
        panel.margins(x=0.1)
        panel.spines[["top", "right"]].set_visible(False)
    panels[-1].set_xlabel("Jobs drained a second")
    # Without a date and random ids, the same record gives the same file.
    with rc_context({"svg.hashsalt": "pgbus", "svg.fonttype": "none"}):
        chart.savefig(path, metadata={"Date": None})


def read_results(file: Path | None) -> dict[str, Any]:
    """Return the benchmarks of a file in the form of the manual's record. Exit if it has none, or a fault."""
    results = Record.read(file) if file else Record()
    if file and not results.parts:
        sys.exit(f"Expected results in {file}, found none. Write them with `run.py --json FILE`.")
    if results.faults:
        sys.exit(f"Expected results without faults, found: {'; '.join(results.faults)}. Run those again.")
    return {name: summarize(part) for name, part in results.parts.items()}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("file", nargs="?", type=Path)
    parser.add_argument("--partial", action="store_true", help="keep the older results of the same benchmarks")
    arguments = parser.parse_args()
    record = FOLDER / "record.json"
    benchmarks = json.loads(record.read_text(encoding="utf-8"))["benchmarks"]
    benchmarks = merge(benchmarks, read_results(arguments.file), partial=arguments.partial)
    draw(benchmarks, FOLDER / "drain.svg")
    record.write_text(as_text(benchmarks), encoding="utf-8")


if __name__ == "__main__":
    main()
