"""
P11, schedules: what they cost while they are not due, how fast many are enqueued, and how late a slot is.

    one_*, many_*        an idle worker with one schedule that is not due, and with 10,000: all its statements a second, and
                         the statements that read the table of schedules, with their buffers and rows per statement
    plain_s, unique_s    seconds from a slot that all 10,000 share until the last of their jobs is committed; one task for
                         all, without and with a uniqueness key. The worker runs the jobs meanwhile.
    enqueue_*, start_*   milliseconds from a slot until its job is inserted, and until it starts (which includes the
                         commit), for one schedule of 1 s beside the 10,000

One worker process with the default options. `--jobs` is the number of schedules, and `--seconds` the length of each idle
phase; lateness is sampled for twice as long.
"""

from __future__ import annotations

from collections import Counter
from typing import Any, Final

from tools.benchmarks.bench import Bench
from tools.benchmarks.figures import median_ratio, medians
from tools.benchmarks.goals import reached
from tools.benchmarks.report import Report
from tools.benchmarks.systems import OURS, Worker

SCHEDULES: Final = 10_000
SECONDS: Final = 30.0
MODULE: Final = "tools.benchmarks.project.scheduling"


def run(bench: Bench) -> Report:
    schedules, seconds = bench.jobs or SCHEDULES, bench.seconds or SECONDS
    runs: list[dict[str, Any]] = []
    checks: Counter[str] = Counter()
    for _ in bench.each_run():
        bench.counters.clear()
        with bench.fresh(OURS) as database, Worker(OURS, bench.counters, database) as worker:
            try:
                found = OURS.run(bench.counters, database, "measure", schedules, seconds, module=MODULE)
            except RuntimeError as error:
                raise worker.failed(f"could not be measured: {error}") from error
            worker.check()
        checks.update(found["checks"])
        runs.append(found["figures"])
    runs = bench.in_calm(runs)
    middle = medians(runs)
    return Report(
        bench=bench.name,
        settings=bench.settings(schedules=schedules, seconds=seconds),
        runs=runs,
        ratios={"statements_many_vs_one": median_ratio(runs, "many_statements_s", "one_statements_s")},
        goals=reached(
            "schedules",
            P11__late_p99=middle.get("enqueue_p99_ms"),
            P11__plain=middle.get("plain_s"),
            P11__unique=middle.get("unique_s"),
            P11__idle_statements=median_ratio(runs, "many_lookups_s", "one_lookups_s"),
            P11__idle_buffers=middle.get("many_lookup_buffers"),
        ),
        checks=dict(checks),
    )
