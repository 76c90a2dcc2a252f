"""
pool: the same Celery tasks in eight children of the process pool, and in eight prefork processes on Redis.

The project has 1,000 tasks and 150 MB of imports (`everyday/project/large.py`).
Both have persistent connections, and use the Python and the Celery of the `everyday` environment. Without it, only the
process pool runs. The systems take turns at each measurement:

    20_*              a task that inserts one row, 20 times a second for `--seconds`
    compute_rate      CPU-bound tasks a second
    *_connections     the most sessions of the worker's own threads, and of its jobs, during those tasks
    start_cpu_s       the CPU time of a new worker's processes, until two seconds after its first task
    pss_mb            their memory after a third of `--jobs`, and one CPU-bound task for each child
    two_*             the last two figures with two children
    drain             tasks that insert one row, a second, from backlogs of at most `--jobs` (`everyday/drains.py`)
    late_drain        the same with `task_acks_late`, on a second worker of each system

`--parts drain` measures only the last two.
"""

from __future__ import annotations

import time
from dataclasses import replace
from itertools import product
from typing import Any, Final

from tools.benchmarks.bench import Bench
from tools.benchmarks.cases.everyday import CONN_MAX_AGE, SECONDS, SLOW, WARM_UP_SECONDS
from tools.benchmarks.everyday.drains import Drains
from tools.benchmarks.everyday.installation import ACKNOWLEDGE_SECONDS, POSTGRES, Installation, running
from tools.benchmarks.everyday.queues import PROJECT, TRANSPORT, installed_peers
from tools.benchmarks.figures import median_ratio, rounded
from tools.benchmarks.report import Report

CHILDREN: Final = 8
WEIGHED: Final = {"two_": 2, "": CHILDREN}  # the number of children, by the prefix of the figures
COMPARED: Final = ("pss_mb", "two_pss_mb", "two_start_cpu_s", "drain", "late_drain", f"{SLOW}_cpu_ms", "compute_rate")
JOBS: Final = 3000
JOBS_PER_COMPUTATION: Final = 90


def run(bench: Bench) -> Report:
    if bench.parts not in ((), ("drain",)):
        raise SystemExit(f"The only part of `pool` is drain, got {', '.join(bench.parts)}.")
    seconds, jobs = bench.seconds or 2 * SECONDS, bench.jobs or JOBS
    peers, versions = installed_peers()
    queues = [
        replace(peer, name="redis", worker=f"{PROJECT}.celery_worker -c {CHILDREN}")
        for peer in peers
        if peer.kind == "celery"
    ]
    ours = replace(TRANSPORT, name="pool", celery_pool="prefork", worker=f"django runworker -c {CHILDREN}")
    queues.append(replace(ours, python=queues[0].python) if queues else ours)
    queues = [replace(queue, celery_imports=(f"{PROJECT}.large",)) for queue in queues]
    systems = [Installation(queue.name, queue, CONN_MAX_AGE) for queue in queues]
    late_systems = [
        Installation(f"{queue.name}_late", replace(queue, celery_acks_late=True), CONN_MAX_AGE) for queue in queues
    ]
    drains = Drains(bench, [*systems, *late_systems])
    fully_measured = [] if bench.parts else systems
    runs: list[dict[str, Any]] = []
    with running([*systems, *late_systems]):
        for number in bench.each_run(*(pid for one in (*systems, *late_systems) for pid in one.servers)):
            runs.append({})
            for one in reversed(fully_measured) if number % 2 else fully_measured:
                figures = one.compute(max(CHILDREN, jobs // JOBS_PER_COMPUTATION))
                trickle = one.trickle(SLOW, seconds, min(WARM_UP_SECONDS, seconds), number)
                figures |= {f"{SLOW}_{name}": value for name, value in trickle.items()}
                runs[-1] |= {f"{one.name}_{name}": rounded(value) for name, value in figures.items()}
        runs = bench.in_calm(runs)
        for figures, drain_figures in zip(runs, drains.measure("_drain"), strict=False):
            figures |= drain_figures
        time.sleep(ACKNOWLEDGE_SECONDS)
        for one in (*systems, *late_systems):  # Other workers would share the pages of the one that is weighed.
            one.kill_worker()
        for figures, (prefix, children), one in product(runs, WEIGHED.items(), fully_measured):
            weight = one.weigh(children, jobs // 3)
            figures.update({f"{one.name}_{prefix}{name}": rounded(value) for name, value in weight.items()})
        checks = drains.faults()
    settings = bench.settings(parts=bench.parts, seconds=seconds, jobs=jobs, drains=drains.describe())
    return Report(
        bench=bench.name,
        settings=settings | {"celery": versions["celery"], "postgres": POSTGRES},
        runs=runs,
        ratios={f"{name}_vs_redis": median_ratio(runs, f"pool_{name}", f"redis_{name}") for name in COMPARED},
        checks=dict(checks),
    )
