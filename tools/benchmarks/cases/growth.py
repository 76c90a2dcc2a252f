"""
P17, growth: costs that must not multiply with the size of a site.

The parts, for `--parts` (all run by default):

    processes   statements per job at 10 jobs a second, with 1 and with 10 worker processes
    queues      scans of the ready jobs' table per job, with 1 and with 300 queues, with and without the poll
    rate_keys   an idle worker, while one job waits an hour under each of `--jobs` rate limit keys
    purge       passes over the archive's time index while a worker purges `--jobs` jobs

Jobs flow for `--seconds`. The idle worker's start is measured for twelve times as long, and its steady state for six times.
"""

from __future__ import annotations

import time
from dataclasses import replace
from typing import Final

from tools.benchmarks import cloning, machine, sites
from tools.benchmarks.bench import Bench
from tools.benchmarks.cases.rates import cost, wait_for
from tools.benchmarks.everyday import cpu
from tools.benchmarks.figures import median_ratio, medians, rounded
from tools.benchmarks.goals import reached
from tools.benchmarks.project import seeding
from tools.benchmarks.report import Report
from tools.benchmarks.server import Database
from tools.benchmarks.systems import OURS, Worker

SECONDS: Final = 10.0
PROCESSES, QUEUES, RATE_KEYS, PURGED = 10, 300, 100_000, 60_000
NEVER_POLLS: Final = replace(OURS, settings={"POLL_INTERVAL": 100})
STATEMENTS: Final = """
    SELECT coalesce(sum(calls), 0)::bigint FROM pg_stat_statements
    WHERE dbid = (SELECT oid FROM pg_database WHERE datname = %s) AND query !~* '^(BEGIN|COMMIT)'
"""
SESSIONS: Final = "SELECT pid FROM pg_stat_activity WHERE datname = %s AND backend_type = 'client backend'"
SCANS: Final = "SELECT seq_scan + idx_scan FROM pg_stat_user_tables WHERE relname = 'pgbus_messages'"
INDEX_PASSES: Final = """
    SELECT (idx_blks_hit + idx_blks_read) * current_setting('block_size')::float8 / pg_relation_size(indexrelid)
    FROM pg_statio_user_indexes WHERE relname = 'pgbus_archive' AND pg_get_indexdef(indexrelid) LIKE '%(finished_at)'
"""
KEY_COPIES: Final = {
    "pgbus_rate_limits": {"key": "one.key || n"},
    "pgbus_blocked_executions": {
        "id": "one.id + n",
        "key": "one.key || n",
        "constraints": "replace(one.constraints::text, one.key, one.key || n)::json",
    },
}


def run(bench: Bench) -> Report:
    known = {part.__name__: part for part in (processes, queues, rate_keys, purge)}
    parts, seconds = bench.parts or tuple(known), bench.seconds or SECONDS
    if unknown := set(parts) - set(known):
        raise SystemExit(f"Unknown part of `growth`: {', '.join(sorted(unknown))}. The parts are {', '.join(known)}.")
    runs = [
        {name: rounded(value, 2) for part in parts for name, value in known[part](bench, seconds).items()}
        for _ in bench.each_run()
    ]
    runs = bench.in_calm(runs)
    middle = medians(runs)
    return Report(
        bench=bench.name,
        settings=bench.settings(parts=parts, seconds=seconds),
        runs=runs,
        goals=reached(
            "growth",
            P17__processes=median_ratio(runs, f"processes_{PROCESSES}_statements", "processes_1_statements"),
            P17__queues=median_ratio(runs, f"queues_{QUEUES}_scans", "queues_1_scans"),
            P17__rate_keys=middle.get("rate_keys_cpu_percent"),
            P17__purge=middle.get("purge_passes"),
        ),
    )


def processes(bench: Bench, seconds: float) -> dict[str, float]:
    """Count the statements of the producer and the worker, including polls and heartbeats."""
    figures = {}
    for count in (1, PROCESSES):
        with (
            bench.server.fresh("pgbus", bench.install_ours) as database,
            sites.running(OURS, bench.counters, database, count) as site,
        ):
            site.trickle(seconds / 2)
            [(before,)] = bench.server.admin.execute(STATEMENTS, [database.name])
            jobs = len(site.trickle(seconds))
            [(after,)] = bench.server.admin.execute(STATEMENTS, [database.name])
        figures[f"processes_{count}_statements"] = (after - before) / jobs
    return figures


def queues(bench: Bench, seconds: float) -> dict[str, float]:
    """Count the scans for jobs that go to the queues in rotation, so that all other queues are empty."""
    figures = {}
    for name, system in (("scans", NEVER_POLLS), ("scans_with_poll", OURS)):
        with (
            bench.server.fresh("pgbus", bench.install_ours) as database,
            sites.running(system, bench.counters, database) as site,
        ):
            for count in (1, QUEUES):
                site.run(offsets=[0] * count, queues=count)
                before = scans_after_one_job(site)
                jobs = len(site.trickle(seconds, queues=count)) + 1
                figures[f"queues_{count}_{name}"] = (scans_after_one_job(site) - before) / jobs
    return figures


def scans_after_one_job(site: sites.Site) -> int:
    # A session reports its counters after a statement, unless it has done so within the last second.
    time.sleep(1.2)
    site.run()
    time.sleep(0.2)
    return int(site.database.value(SCANS))


def rate_keys(bench: Bench, seconds: float) -> dict[str, float]:
    """Measure an idle worker and its sessions. The keys and their jobs are copies of one real key and job."""
    with bench.server.fresh("pgbus", bench.install_ours) as database:
        with sites.running(OURS, bench.counters, database) as site:
            site.call("send", "hourly", [0, 0], 1)
            wait_for(site.worker, database, "SELECT EXISTS (SELECT FROM pgbus_archive)")
            time.sleep(1)  # The worker looks at the second job, and leaves it waiting.
        cloning.copy_rows(database, KEY_COPIES, (bench.jobs or RATE_KEYS) - 1)
        database.settle()
        with sites.running(OURS, bench.counters, database) as site:
            # A new worker reads every key, and its sweep checks each once, at about 1,000 keys a second.
            figures = idle_rates(bench, site, "rate_keys_start", 12 * seconds)
            figures |= idle_rates(bench, site, "rate_keys", 6 * seconds)
        waiting = database.value("SELECT count(DISTINCT key) FROM pgbus_blocked_executions")
    return {"rate_keys": waiting} | figures


def idle_rates(bench: Bench, site: sites.Site, prefix: str, seconds: float) -> dict[str, float]:
    before, began = idle_totals(bench, site), time.monotonic()
    time.sleep(seconds)
    after, took = idle_totals(bench, site), time.monotonic() - began
    return {f"{prefix}_{name}": (after[name] - before[name]) / took for name in after}


def idle_totals(bench: Bench, site: sites.Site) -> dict[str, float]:
    """Return the totals so far, under the names of their rates. The CPU time of a remote server is unknown."""
    totals = cost(bench, site.database, site.worker)
    del totals["processor_percent"]
    totals["worker_percent"] = 100 * cpu.tree_seconds(machine.family(site.worker.pid))
    if postmaster := bench.server.process:
        server = machine.family(postmaster) - {bench.server.admin.info.backend_pid}
        totals["cpu_percent"] = totals["worker_percent"] + 100 * cpu.tree_seconds(server)
    return totals


def purge(bench: Bench, seconds: float) -> dict[str, float]:
    """Divide the index pages that a purge reads by the size of the index."""
    jobs = bench.jobs or PURGED
    with bench.server.fresh("pgbus", bench.install_ours) as database:
        with database.connect() as connection:
            # A large archive is vacuumed only after millions of deletions, so this small one must not be either.
            connection.execute("ALTER TABLE pgbus_archive SET (autovacuum_enabled = off)")
        seeding.seed(database, seeding.EXPIRED, jobs)
        database.settle()
        before = index_passes(bench, database)
        with Worker(OURS, bench.counters, database) as worker:
            wait_for(worker, database, "SELECT max(id) IS NULL FROM pgbus_archive")  # This reads another index.
        return {"purged": jobs, "purge_passes": index_passes(bench, database) - before}


def index_passes(bench: Bench, database: Database) -> float:
    # A session reports its last counters when it ends.
    while bench.server.admin.execute(SESSIONS, [database.name]).fetchall():
        time.sleep(0.05)
    time.sleep(0.2)
    return float(database.value(INDEX_PASSES))
