"""
options: the drain rate of a task with one option, relative to the same task without options.

The parts, for `--parts` (all run by default):

    limit_1, limit_4   a concurrency limit of 1 or 4, with one key
    ordered            limit_1 with ordered=True, relative to limit_1
    many_keys          a concurrency limit of 1, with 200 keys
    rate               a rate limit of 100,000 a second, which is never reached
    transactional      transactional=True

Each job inserts one row through the ORM. A turn drains `--jobs` jobs, and is stopped `--seconds` after the first has run.
"""

from __future__ import annotations

import time
from collections import Counter
from statistics import fmean
from typing import Any, Final

from tools.benchmarks.bench import Bench
from tools.benchmarks.drains import wait_for
from tools.benchmarks.figures import median_ratio, rounded
from tools.benchmarks.report import Report
from tools.benchmarks.systems import OURS, Worker

PARTS: Final = ("limit_1", "limit_4", "ordered", "many_keys", "rate", "transactional")
BASELINES: Final = dict.fromkeys(PARTS, "plain") | {"ordered": "limit_1"}
JOBS: Final = 6000
SECONDS: Final = 4.0
MODULE: Final = "tools.benchmarks.project.options"
# The sequence is cheaper to poll than the table, and polling competes with the worker for the CPU.
PROGRESS: Final = "SELECT last_value FROM options_row_id_seq"
RESULT: Final = """
    SELECT (count(*) - 1) / (max(at) - min(at)),
           count(*) - count(DISTINCT number),
           (SELECT count(*) FROM pgbus_dead_letters) + (SELECT count(*) FROM pgbus_delayed WHERE errors IS NOT NULL),
           count(DISTINCT number) + (SELECT count(*) FROM pgbus_messages) + (SELECT count(*) FROM pgbus_delayed)
                                  + (SELECT count(*) FROM pgbus_blocked_executions)
    FROM options_row
"""


def run(bench: Bench) -> Report:
    parts = bench.parts or PARTS
    if unknown := set(parts) - set(PARTS):
        raise SystemExit(f"Unknown part of `options`: {', '.join(sorted(unknown))}. The parts are {', '.join(PARTS)}.")
    jobs, seconds = bench.jobs or JOBS, bench.seconds or SECONDS
    turns = list(dict.fromkeys(name for part in parts for name in (BASELINES[part], part) if name != "plain"))
    checks: Counter[str] = Counter()
    runs: list[dict[str, Any]] = []
    for number in bench.each_run():
        # Plain jobs run first and last, so that a drift in the machine's speed affects both sides of a ratio.
        first = drain(bench, "plain", jobs, seconds, checks)
        rates = {name: drain(bench, name, jobs, seconds, checks) for name in (turns[::-1] if number % 2 else turns)}
        last = drain(bench, "plain", jobs, seconds, checks)
        rates = {"plain": fmean([first, last]), "plain_first": first, "plain_last": last} | rates
        runs.append({name: rounded(rate, 0) for name, rate in rates.items()})
    runs = bench.in_calm(runs)
    shares = {name: median_ratio(runs, name, BASELINES[name]) for name in PARTS}
    return Report(
        bench=bench.name,
        settings=bench.settings(parts=parts, jobs=jobs, seconds=seconds),
        runs=runs,
        ratios={f"{name}_vs_{BASELINES[name]}": shares[name] for name in parts},
        checks=dict(checks),
    )


def drain(bench: Bench, task: str, jobs: int, seconds: float, checks: Counter[str]) -> float:
    """Return the jobs a second that a new worker runs from a backlog, and add any faults to `checks`."""
    with bench.fresh() as database:
        OURS.run(bench.counters, database, task, jobs, module=MODULE)
        database.settle()
        with Worker(OURS, bench.counters, database) as worker, database.asking(PROGRESS) as progress:
            wait_for(worker, database, "SELECT count(*) > 1 FROM options_row")
            deadline = time.monotonic() + seconds
            while progress() < jobs and time.monotonic() < deadline:
                worker.check()
                time.sleep(0.1)
        with database.connect() as connection:
            rate, doubled, failed, found = connection.execute(RESULT).fetchall()[0]
    checks.update(doubled=doubled, failed=failed, lost=max(0, jobs - found))
    return float(rate)
