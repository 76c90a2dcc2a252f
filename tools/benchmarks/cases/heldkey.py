"""
heldkey: the buffers that a job of a busy concurrency key touches while another session holds a snapshot.

One worker runs four rounds of `--jobs` jobs of the `options` benchmark. Then the snapshot ends, the database is vacuumed
and one more round runs. Figures are buffers per job, named PART_ROUND and PART_after.

The parts, for `--parts` (all run by default):

    limited_held   a concurrency limit of 4 with one key, under a snapshot
    limited_free   the same without a snapshot
    plain_held     no limit, under a snapshot
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from typing import Final

from tools.benchmarks.bench import Bench
from tools.benchmarks.cases.options import MODULE
from tools.benchmarks.drains import wait_for
from tools.benchmarks.report import Report
from tools.benchmarks.server import Database
from tools.benchmarks.systems import OURS, Worker

PARTS: Final = {
    "limited_held": ("limit_4", "held"),
    "limited_free": ("limit_4", "free"),
    "plain_held": ("plain", "held"),
}
JOBS: Final = 500
ROUNDS: Final = 4
# The benchmark's own polls, which are recognized by their column's name, do not count.
FINISHED: Final = "SELECT count(*) >= {jobs} AS round_finished FROM pgbus_archive"
BUFFERS: Final = """
    SELECT coalesce(sum(shared_blks_hit + shared_blks_read), 0)::float8
    FROM pg_stat_statements
    WHERE dbid = (SELECT oid FROM pg_database WHERE datname = %s) AND query ~ 'pgbus_' AND query !~ 'round_finished'
"""


def run(bench: Bench) -> Report:
    parts = bench.parts or tuple(PARTS)
    if unknown := set(parts) - set(PARTS):
        raise SystemExit(f"Unknown part of `heldkey`: {', '.join(sorted(unknown))}. The parts are {', '.join(PARTS)}.")
    jobs = bench.jobs or JOBS
    runs: list[dict[str, int]] = []
    for _ in bench.each_run():
        runs.append({})
        for part in parts:
            runs[-1] |= measure(bench, part, jobs)
    return Report(bench=bench.name, settings=bench.settings(parts=parts, jobs=jobs), runs=runs)


def measure(bench: Bench, part: str, jobs: int) -> dict[str, int]:
    task, variant = PARTS[part]
    with bench.fresh() as database, Worker(OURS, bench.counters, database) as worker:

        def run_round(number: int) -> int:
            before = buffers(bench, database)
            OURS.run(bench.counters, database, task, jobs, module=MODULE)
            wait_for(worker, database, FINISHED.format(jobs=number * jobs))
            return round((buffers(bench, database) - before) / jobs)

        with snapshot(database, variant):
            figures = {f"{part}_{number}": run_round(number) for number in range(1, ROUNDS + 1)}
        with database.connect() as connection:
            connection.execute("VACUUM")
        return figures | {f"{part}_after": run_round(ROUNDS + 1)}


def buffers(bench: Bench, database: Database) -> float:
    return float(bench.server.admin.execute(BUFFERS, [database.name]).fetchall()[0][0])


@contextlib.contextmanager
def snapshot(database: Database, variant: str) -> Iterator[None]:
    """Hold a snapshot for the length of a block, if the variant says so."""
    with database.connect() as connection:
        if variant == "held":
            connection.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
            connection.execute("SELECT count(*) FROM pg_class")
        yield
