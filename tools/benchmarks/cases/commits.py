"""
P8, commits: sixteen clients that enqueue, with workers listening, beside the same without any wake-up.

    wake       as it is: after the commit, coalesced
    silent     the same calls, but NOTIFY is never sent
    working    as `wake`, and the workers run the jobs (`working_silent`: they find them by polling)

The clients are processes with a connection each. In the first two the workers listen, hear every notification and serve
another queue: what is compared is the cost of waking alone. They alternate four times a second. The other two take
turns in whole blocks, because workers that only poll would run one turn's jobs in the next.
"""

from __future__ import annotations

import time
from typing import Any

from tools.benchmarks.bench import Bench
from tools.benchmarks.figures import median_ratio, rounded
from tools.benchmarks.goals import reached
from tools.benchmarks.report import Report
from tools.benchmarks.server import Database
from tools.benchmarks.systems import OURS, Worker

CLIENTS = 16
SECONDS = 5.0  # of a block
WORKERS = 2
STARTUP_SECONDS = 2.0  # for the workers to start listening
CLIENT = "tools.benchmarks.project.clients"
ALL = "SELECT (SELECT count(*) FROM pgbus_messages) + (SELECT count(*) FROM pgbus_archive)"


def run(bench: Bench) -> Report:
    seconds = bench.seconds or SECONDS
    runs: list[dict[str, Any]] = []
    lost = 0
    for number in bench.each_run():
        found: dict[str, Any] = {}
        with bench.server.fresh("pgbus", bench.install_ours) as database:
            lost += listening(bench, database, 2 * seconds, found)
        names = ("working", "working_silent")
        with bench.server.fresh("pgbus", bench.install_ours) as database:
            lost += blocks(bench, database, names if number % 2 else names[::-1], seconds, found)
        runs.append(found)
    runs = bench.in_calm(runs)
    ratios = {
        "wake_vs_silent": median_ratio(runs, "wake", "silent"),
        "working_vs_silent": median_ratio(runs, "working", "working_silent"),
    }
    return Report(
        bench=bench.name,
        settings=bench.settings(clients=CLIENTS, workers=WORKERS, seconds=seconds),
        runs=runs,
        ratios=ratios,
        goals=reached("commits", P8=ratios["wake_vs_silent"]),
        checks={"lost": lost},
    )


def listening(bench: Bench, database: Database, seconds: float, found: dict[str, Any]) -> int:
    """Measure `wake` and `silent` while the workers only listen, and return the number of lost jobs."""
    database.settle()
    with Worker(OURS, bench.counters, database, "--queues", "elsewhere", "--processes", str(WORKERS)) as worker:
        time.sleep(STARTUP_SECONDS)
        rates = OURS.run(bench.counters, database, "alternating", CLIENTS, seconds, module=CLIENT)
        worker.check()
    found |= {name: rounded(rates[name], 0) for name in ("wake", "silent")}
    return int(rates["sent"] - database.value(ALL))


def blocks(bench: Bench, database: Database, names: tuple[str, ...], seconds: float, found: dict[str, Any]) -> int:
    """Let the clients enqueue in one way, the other, and back; return how many jobs are gone."""
    database.settle()
    bench.counters.clear()
    rates: dict[str, list[float]] = {name: [] for name in names}
    sent = 0
    with Worker(OURS, bench.counters, database, "--queues", "*", "--processes", str(WORKERS)) as worker:
        for name in (*names, *reversed(names)):
            worker.check()
            wake = int(not name.endswith("silent"))
            block = OURS.run(bench.counters, database, "rate", CLIENTS, seconds, wake, module=CLIENT)
            rates[name].append(block["rate"])
            sent += block["sent"]
    found |= {name: rounded(sum(each) / len(each), 0) for name, each in rates.items()}
    return sent - int(database.value(ALL))
