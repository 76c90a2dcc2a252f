"""
workflows: steps a second beside DBOS, the cost of suspended workflows, and the statements of a replay.

Steps: both systems stay up and take turns of 1,000 steps. A turn lasts from creating the workflows until the last has ended.

    short    100 workflows of 10 steps that return a number
    atomic   the same, but each step inserts a row in the transaction that stores it
    long     one workflow of 1,000 steps, which therefore waits for every commit

Replay: a job runs 1,000 steps and snoozes five times. pg_stat_statements counts all statements of the database during each
replay. The lowest count is reported, because unrelated polls can only add to it.

Idle: during all runs, three idle workers have no workflows, two and 100,000, half sleeping and half waiting for a message.
The 100,000 are copies of two real ones, because running them would take minutes. `--jobs` sets their number, and
`--seconds` the shortest time for which the workers are measured.
"""

from __future__ import annotations

import contextlib
import time
from collections import Counter
from collections.abc import Callable, Iterator
from typing import Any, Final

from tools.benchmarks import cloning, systems, turns
from tools.benchmarks.bench import Bench
from tools.benchmarks.cases.rates import cost, wait_for
from tools.benchmarks.figures import median, median_ratio, rounded
from tools.benchmarks.goals import reached
from tools.benchmarks.report import Report
from tools.benchmarks.server import Database
from tools.benchmarks.systems import OURS, System, Worker

Call = Callable[..., Any]

MODULE: Final = "tools.benchmarks.project.workflows"
SHAPES: Final = {"short": (100, 10, False), "atomic": (100, 10, True), "long": (1, 1000, False)}  # count, steps, atomic
WARM_UP: Final = (20, 5)  # workflows and their steps
TURNS: Final = 2  # of each system and shape in a run
REPLAYED_STEPS, REPLAYS = 1000, 5
SUSPENDED: Final = 100_000
IDLE_SECONDS: Final = 65.0  # Most sweeps run once a minute.
IDLE_WARM_UP_SHARE: Final = 0.1
TABLES: Final = """
    CREATE TABLE bench_effects (number int NOT NULL);
    CREATE TABLE bench_replays (run serial, statements int NOT NULL, seconds float8 NOT NULL);
    CREATE EXTENSION pg_stat_statements;
"""
# The columns in which copy n of a row differs. The two originals have the ids 1 and 2.
COPIED: Final = {
    "pgbus_delayed": {"id": "one.id + 2 * n", "due_at": "one.due_at + make_interval(secs => n)"},
    "pgbus_steps": {"job_id": "one.job_id + 2 * n", "key": "one.key || '-' || n"},
    "pgbus_workflow_waits": {"job_id": "one.job_id + 2 * n", "key": "one.key || '-' || n"},
}


def run(bench: Bench) -> Report:
    seconds, suspended = bench.seconds or IDLE_SECONDS, bench.jobs or SUSPENDED
    checks = Counter(wrong_results=0, wrong_effects=0)
    with contextlib.ExitStack() as stack:
        counts = {"none": 0, "two": 2, "many": suspended}
        idlers = {name: idler(bench, stack, name, count) for name, count in counts.items()}
        warm_until = time.monotonic() + seconds * IDLE_WARM_UP_SHARE
        sides = {one.name: stack.enter_context(side(bench, one)) for one in (OURS, systems.dbos()) if one}
        time.sleep(max(0.0, warm_until - time.monotonic()))

        began, before = time.monotonic(), {name: cost(bench, *one) for name, one in idlers.items()}
        runs = [step_rates(sides, checks) | replay(sides["pgbus"][0]) for _ in bench.each_run()]
        time.sleep(max(0.0, began + seconds - time.monotonic()))
        took = time.monotonic() - began
        idle = {
            f"idle_{name}_{figure}": rounded((value - before[name][figure]) / took, 2)
            for name, one in idlers.items()
            for figure, value in cost(bench, *one).items()
        }
        checks["not_woken"] = int(not OURS.run(bench.counters, idlers["many"][0], "wake", module=MODULE))
    runs = [one | idle for one in bench.in_calm(runs)]
    ratios = {
        f"{shape}_vs_dbos": median_ratio(runs, f"pgbus_{shape}_steps_s", f"dbos_{shape}_steps_s") for shape in SHAPES
    }
    for figure in ("statements", "buffers"):
        for few in ("none", "two"):
            ratios[f"idle_{figure}_many_vs_{few}"] = median_ratio(
                runs, f"idle_many_{figure}_s", f"idle_{few}_{figure}_s"
            )
    bench.versions.setdefault("dbos", "skipped: no virtual environment in BENCH_PEERS")
    return Report(
        bench=bench.name,
        settings=bench.settings(suspended=suspended, idle_seconds=round(took), replayed_steps=REPLAYED_STEPS),
        runs=runs,
        ratios=ratios,
        goals=reached(
            "workflows",
            **{f"P12__{shape}": ratios[f"{shape}_vs_dbos"] for shape in SHAPES},
            P12__idle_statements=ratios["idle_statements_many_vs_none"],
            P12__replay=median(one["replay_statements"] for one in runs),
        ),
        checks=dict(checks),
    )


@contextlib.contextmanager
def side(bench: Bench, system: System) -> Iterator[tuple[Call, Database]]:
    """Start a system and warm it up. Yield the function that calls its driver, and its database."""
    with contextlib.ExitStack() as stack:
        database = stack.enter_context(bench.server.fresh(system.name, lambda new: bench.install(system, new)))
        with database.connect() as connection:
            connection.execute(TABLES)
        if system is OURS:
            stack.enter_context(Worker(OURS, bench.counters, database))
        module = MODULE if system is OURS else system.module
        call = stack.enter_context(turns.served(system.python, module, system.environment(bench.counters, database)))
        for atomic in (False, True):
            call("turn", *WARM_UP, atomic)
        yield call, database


def step_rates(sides: dict[str, tuple[Call, Database]], checks: Counter[str]) -> dict[str, Any]:
    """Return each system's steps a second for each shape, and add wrong results and effects to `checks`."""
    rates = {}
    for shape, (count, steps, atomic) in SHAPES.items():
        spent = dict.fromkeys(sides, 0.0)
        for turn in range(TURNS):
            for name in reversed(sides) if turn % 2 else sides:
                call, database = sides[name]
                effects = database.value("SELECT count(*) FROM bench_effects") + count * steps * atomic
                seconds, results = call("turn", count, steps, atomic)
                spent[name] += seconds
                checks["wrong_results"] += results != [sum(range(steps))] * count
                checks["wrong_effects"] += abs(database.value("SELECT count(*) FROM bench_effects") - effects)
        rates |= {f"{name}_{shape}_steps_s": rounded(TURNS * count * steps / spent[name], 0) for name in sides}
    return rates


def replay(call: Call) -> dict[str, Any]:
    """Return the fewest statements and the median time of a replay."""
    replays = call("replay", REPLAYED_STEPS, REPLAYS)
    return {
        "replay_statements": min(statements for statements, _ in replays),
        "replay_ms": rounded(median(seconds * 1000 for _, seconds in replays), 1),
    }


def idler(bench: Bench, stack: contextlib.ExitStack, name: str, suspended: int) -> tuple[Database, Worker]:
    """Start a worker on a new database with this many suspended workflows."""
    database = stack.enter_context(bench.server.fresh(f"pgbus_{name}", bench.install_ours))
    if suspended:
        with Worker(OURS, bench.counters, database) as worker:
            OURS.run(bench.counters, database, "suspend_two", module=MODULE)
            # The sweep checks every new wait once. That is a cost of starting to wait, not of waiting.
            wait_for(worker, database, "SELECT bool_and(checked) FROM pgbus_workflow_waits")
        cloning.copy_rows(database, COPIED, suspended // 2 - 1)
    database.settle()
    worker = stack.enter_context(Worker(OURS, bench.counters, database))
    return database, worker
