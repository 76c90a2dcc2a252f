"""
One queue with its own PostgreSQL cluster, producer and worker, and the measurements that can be taken of it.

A cluster of its own lets the postmaster's process tree account for all of a queue's database work, including sessions that
have already ended. The producer's session counts; the producer's own process does not, nor do the relays that add latency.
"""

from __future__ import annotations

import contextlib
import json
import os
import random
import shlex
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any, Final

import psycopg

from django_pgbus.embedded import EmbeddedPostgres
from tools.benchmarks import machine
from tools.benchmarks.counters import Counters
from tools.benchmarks.everyday import cpu
from tools.benchmarks.everyday.queues import PROJECT, Queue
from tools.benchmarks.figures import percentile
from tools.benchmarks.latency_relay import HOST, LatencyRelay
from tools.benchmarks.redis import Redis
from tools.benchmarks.server import round_trip_ms, socket_path
from tools.benchmarks.systems import ROOT

POSTGRES: Final = {
    "fsync": "on",
    "synchronous_commit": "on",
    "full_page_writes": "on",
    "shared_buffers": "128MB",
    "track_wal_io_timing": "on",
}
DATABASE: Final = "everyday"
TIMEOUT: Final = 90.0  # the longest wait for a worker to run the jobs that were sent
SETTLE_SECONDS: Final = 2.0  # A worker may run its first job before all of its children have started.
ACKNOWLEDGE_SECONDS: Final = 0.5  # If a worker is killed sooner, the next one repeats its last jobs.
COUNTERS: Final = f"SELECT xact_commit + xact_rollback, sessions FROM pg_stat_database WHERE datname = '{DATABASE}'"
# The sessions of the worker's own threads, and those of its jobs. The producer and the benchmark each have one too.
CONNECTIONS: Final = f"""
    SELECT count(*) FILTER (WHERE application_name LIKE 'pgbus%'), count(*) FILTER (WHERE application_name = '') - 2
    FROM pg_stat_activity WHERE datname = '{DATABASE}' AND backend_type = 'client backend'
"""
OPEN_TRANSACTIONS: Final = f"""
    SELECT count(*) FROM pg_stat_activity
    WHERE datname = '{DATABASE}' AND backend_type = 'client backend' AND xact_start IS NOT NULL
"""
FLUSHES: Final = "SELECT sum(fsyncs)::bigint, sum(fsync_time) / 1000 FROM pg_stat_io WHERE object = 'wal'"
FLUSHES_BEFORE_18: Final = "SELECT wal_sync, wal_sync_time / 1000 FROM pg_stat_wal"


@dataclass(frozen=True)
class Turn:
    """One drain of a backlog, and the flushes of the write-ahead log that PostgreSQL reported meanwhile."""

    jobs: int
    seconds: float
    flushes: int = 0
    flush_seconds: float = 0


@dataclass(frozen=True)
class Reading:
    """An installation's cumulative counters at one moment."""

    at: float
    worker_seconds: float
    server_seconds: float
    transactions: int
    sessions: int


class Installation:
    """A queue that is ready to be measured after `install()` and `prepare()`. Call `close()` in any case."""

    def __init__(self, name: str, queue: Queue, conn_max_age: int = 0, *, latency: float = 0) -> None:
        self.name, self.queue, self.conn_max_age = name, queue, conn_max_age
        self.latency = latency  # seconds added to each round trip of the producer and the worker
        self._relays: list[LatencyRelay] = []
        self._cleanup = contextlib.ExitStack()
        self._worker: subprocess.Popen[bytes] | None = None
        self._sent = 0

    def install(self) -> None:
        """Start the servers and the producer, which creates the tables."""
        enter = self._cleanup.enter_context
        folder = enter(tempfile.TemporaryDirectory(prefix="pgbus-bench-", dir=os.environ.get("BENCH_FOLDER")))
        self._log = Path(folder, "log")
        self.counters = Counters(Path(folder, "run"))
        self._output = enter(self._log.open("ab"))
        postgres = EmbeddedPostgres(f"{folder}-db", keep=False).start(**POSTGRES)
        self._cleanup.callback(postgres.stop, "immediate")
        self._admin = enter(psycopg.connect(postgres.url(), autocommit=True))
        self._admin.execute(f"CREATE DATABASE {DATABASE}")
        self._url = postgres.url(DATABASE)
        self._database = enter(psycopg.connect(self._url, autocommit=True))
        self.servers = [machine.parent_of(self._admin.info.backend_pid)]
        address = {"HOST": HOST, "PORT": self._relay_to(socket_path(self._admin))} if self.latency else {}
        broker = self.queue.broker
        if self.queue.kind == "celery" and not broker:
            keys = enter(enter(contextlib.closing(Redis())).fresh())
            broker = f"redis://{HOST}:{self._relay_to(keys.socket)}" if self.latency else keys.url
            self.servers.append(keys.process_id())
        self._settings = {
            "apps": self.queue.apps,
            "backend": self.queue.backend,
            "kind": self.queue.kind,
            "rules": asdict(self.queue.rules),
            "empty": self.queue.empty,
            "addition": self.queue.addition,
            "broker": broker,
            "celery_pool": self.queue.celery_pool,
            "celery_imports": self.queue.celery_imports,
            "acks_late": self.queue.celery_acks_late,
            "database": postgres.database(DATABASE, CONN_MAX_AGE=self.conn_max_age, **address),
        }
        self._producer = enter(self._start(f"{PROJECT}.producer", stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        self._cleanup.callback(self._producer.kill)
        self._cleanup.callback(self.kill_worker)
        with self._without_latency():
            self._await_producer()

    def prepare(self) -> None:
        self.start_worker()

    def close(self) -> None:
        self._cleanup.close()

    def start_worker(self) -> None:
        """Start the worker and wait until it has run one job."""
        self._worker = self._start(self.queue.worker, stdout=self._output)
        self._run_one_job()

    def kill_worker(self) -> None:
        if self._worker is not None:
            _send_signal(self._worker_pids(), signal.SIGKILL)
            self._worker.wait()
            self._worker = None

    def trickle(self, rate: float, seconds: float, warm_up: float, seed: int = 1) -> dict[str, float]:
        """
        Send jobs at random times, and measure the `seconds` that follow the warm-up.

        Jobs are flowing at both ends of that window, so work that is deferred past its end is offset by work from before
        its start. That includes the transaction counts, which each session reports up to a second late.
        """
        # Report the benchmark's own earlier transactions now, so that they are not counted in the window.
        self._database.execute("SELECT pg_stat_force_next_flush()")
        generator, begin = random.Random(seed), time.time() + warm_up
        times = [begin - generator.uniform(0, warm_up) for _ in range(round(rate * warm_up))]
        times += [begin + generator.uniform(0, seconds) for _ in range(round(rate * seconds))]
        self._request(times=sorted(times))
        self._sent += len(times)
        time.sleep(max(0, begin - time.time()))
        before = self._read()
        time.sleep(max(0, begin + seconds - time.time()))
        self._await_producer()
        after = self._read()
        if not (waits := self._waits(before, after)):  # The worker stalled for the whole window, so extend it.
            self._run_one_job()
            after = self._read()
            waits = self._waits(before, after)
        self._wait(lambda: self._rows() >= self._sent)
        return _per_job(before, after, waits)

    def hold_backlog(self, jobs: int) -> None:
        """Send jobs while the idle worker is suspended. They wait for `take_turn()`."""
        self._wait(self._suspend_outside_transactions, pause=0.02)
        poll_due_at = time.monotonic() + self.queue.poll_seconds
        with self._without_latency():
            self._request(backlog=jobs)
            self._await_producer()
        self._sent += jobs
        # A worker that polls would otherwise begin its turn with the rest of a sleep, which a real backlog meets only once.
        time.sleep(max(0, poll_due_at - time.monotonic()))

    def take_turn(self) -> Turn:
        """Resume the worker, and time it until the last job of its backlog starts."""
        last_row = self._value("SELECT max(id) FROM everyday_row")
        new_rows = f"FROM everyday_row WHERE id > {last_row}"  # Counting all rows would take CPU time from the worker.
        missing_rows = self._sent - self._rows()
        flushes_before, flush_seconds_before = self._flushes()
        began = self._resume()
        self._wait(lambda: self._value(f"SELECT count(*) {new_rows}") + self._overruns() >= missing_rows)
        flushes, flush_seconds = self._flushes()
        return Turn(
            jobs=self._value(f"SELECT count(*) {new_rows}") - 1,  # The last job runs after the clock has stopped.
            seconds=self._value(f"SELECT max(at) {new_rows}") - began,
            flushes=flushes - flushes_before,
            flush_seconds=flush_seconds - flush_seconds_before,
        )

    def vacuum(self) -> None:
        self._database.execute("VACUUM ANALYZE")

    def compute(self, jobs: int) -> dict[str, float]:
        """Keep the running worker busy with CPU-bound Celery tasks. Return their rate and its connections."""
        began, connections = time.time(), [(0, 0)]
        self._request(computations=jobs)
        self._await_producer()
        self._sent += jobs

        def finished() -> bool:
            connections.append(self._admin.execute(CONNECTIONS).fetchall()[0])
            return self._rows() >= self._sent

        self._wait(finished, pause=0.25)
        return {
            "compute_rate": jobs / (self._value("SELECT max(at) FROM everyday_row") - began),
            "own_connections": max(own for own, _ in connections),
            "job_connections": max(others for _, others in connections),
        }

    def weigh(self, children: int, jobs: int) -> dict[str, float]:
        """Return the CPU time that a new worker for Celery tasks needs to start, and its memory after `jobs` tasks."""
        self.kill_worker()
        self._worker = self._start(f"{self.queue.worker} -c {children}", stdout=self._output)  # The last -c counts.
        self._run_one_job()
        time.sleep(SETTLE_SECONDS)
        start_seconds = self._read().worker_seconds
        self._request(backlog=jobs)
        self._await_producer()
        self._sent += jobs
        self.compute(children)  # This gives work to every child.
        time.sleep(SETTLE_SECONDS)  # The next worker must not have to recover the last jobs.
        memory = sum(map(machine.proportional_size, machine.family(self._worker.pid)))
        self.kill_worker()
        return {"start_cpu_s": start_seconds, "pss_mb": memory}

    def faults(self) -> dict[str, int]:
        """Count the jobs that were sent and did not run, the extra runs, and the jobs that exceeded their limit."""
        # The time of its send identifies a job. The subtractions that store and recover that time are exact.
        jobs = int(self._value("SELECT count(DISTINCT at - waited) FROM everyday_row"))
        overruns = self._overruns()
        return {"lost": self._sent - jobs - overruns, "doubled": self._rows() - jobs, "over_limit": overruns}

    def round_trip_ms(self) -> float:
        """Return the median time of an empty query at the address that the worker uses."""
        database = self._settings["database"]
        with psycopg.connect(host=database["HOST"], port=database["PORT"], user=database["USER"]) as connection:
            return round_trip_ms(connection)

    def _relay_to(self, path: str) -> int:
        self._relays.append(relay := LatencyRelay(path, self.latency))
        self._cleanup.callback(relay.close)
        return relay.port

    @contextlib.contextmanager
    def _without_latency(self) -> Iterator[None]:
        with contextlib.ExitStack() as stack:
            for relay in self._relays:
                stack.enter_context(relay.without_latency())
            yield

    def _suspend_outside_transactions(self) -> bool:
        """Suspend the worker, unless it is inside a transaction, whose locks could block the producer."""
        pids = self._worker_pids()
        _send_signal(pids, signal.SIGSTOP)
        if self._admin.execute(OPEN_TRANSACTIONS).fetchall()[0][0]:
            _send_signal(pids, signal.SIGCONT)
            return False
        return True

    def _resume(self) -> float:
        """Resume the worker. Return a time before its first claim, which can fetch much of a short backlog."""
        pids = self._worker_pids()
        began = time.time()
        _send_signal(pids, signal.SIGCONT)
        return began

    def _worker_pids(self) -> set[int]:
        assert self._worker is not None
        return machine.family(self._worker.pid)

    def _flushes(self) -> tuple[int, float]:
        """Return how often the cluster has flushed its write-ahead log, and how many seconds that took in all."""
        query = FLUSHES if self._admin.info.server_version >= 180000 else FLUSHES_BEFORE_18
        return self._admin.execute(query).fetchall()[0]

    def _run_one_job(self) -> None:
        self._request(times=[0])
        self._await_producer()
        self._sent += 1
        self._wait(lambda: self._rows() >= self._sent)

    def _waits(self, before: Reading, after: Reading) -> list[float]:
        query = "SELECT waited FROM everyday_row WHERE at BETWEEN %s AND %s"
        return [row[0] for row in self._database.execute(query, [before.at, after.at])]

    def _start(self, arguments: str, **streams: Any) -> subprocess.Popen[bytes]:
        environment = os.environ | {
            "PYTHONPATH": os.pathsep.join(str(folder) for folder in (self.queue.package, ROOT) if folder),
            "DJANGO_SETTINGS_MODULE": f"{PROJECT}.settings",
            "BENCH_EVERYDAY": json.dumps(self._settings),
            "BENCH_RUN": str(self.counters.folder),
        }
        command = [self.queue.python, "-m", *shlex.split(arguments)]
        return subprocess.Popen(command, env=environment, cwd=self._log.parent, stderr=self._output, **streams)

    def _request(self, **request: Any) -> None:
        assert self._producer.stdin is not None
        self._producer.stdin.write(json.dumps(request).encode() + b"\n")
        self._producer.stdin.flush()

    def _await_producer(self) -> None:
        assert self._producer.stdout is not None
        if not self._producer.stdout.readline():
            raise self._error("the producer exited")

    def _check_worker(self) -> None:
        if self._worker is None or self._worker.poll() is not None:
            raise self._error("the worker exited")

    def _wait(self, condition: Callable[[], bool], pause: float = 0.05) -> None:
        deadline = time.monotonic() + TIMEOUT
        while not condition():
            self._check_worker()
            if time.monotonic() > deadline:
                raise self._error(f"expected {self._sent} jobs to have run after {TIMEOUT:g} s, got {self._rows()}")
            time.sleep(pause)

    def _error(self, problem: str) -> RuntimeError:
        return RuntimeError(f"{self.name}: {problem}. Output:\n{self._log.read_text(errors='replace')[-3000:]}")

    def _value(self, query: str) -> Any:
        return self._database.execute(query).fetchall()[0][0]

    def _rows(self) -> int:
        return int(self._value("SELECT count(*) FROM everyday_row"))

    def _overruns(self) -> int:
        return int(self._value("SELECT count(*) FROM everyday_overrun"))

    def _read(self) -> Reading:
        assert self._worker is not None
        transactions, sessions = self._admin.execute(COUNTERS).fetchall()[0]
        parents = {pid: process.parent for pid, process in machine.spent_by_all().items()}
        worker = machine.descendants(parents, [self._worker.pid])
        # The benchmark's own two sessions are not part of the queue's cost.
        server = machine.descendants(parents, self.servers)
        server -= {self._admin.info.backend_pid, self._database.info.backend_pid}
        totals = time.time(), cpu.tree_seconds(worker), cpu.tree_seconds(server)
        return Reading(*totals, transactions, sessions)


def _send_signal(pids: set[int], number: signal.Signals) -> None:
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, number)


def _per_job(before: Reading, after: Reading, waits: list[float]) -> dict[str, float]:
    jobs = len(waits)
    worker = 1000 * (after.worker_seconds - before.worker_seconds) / jobs
    server = 1000 * (after.server_seconds - before.server_seconds) / jobs
    return {
        "cpu_ms": worker + server,
        "worker_ms": worker,
        "server_ms": server,
        "transactions": (after.transactions - before.transactions) / jobs,
        "sessions": (after.sessions - before.sessions) / jobs,
        "wait_p50_ms": 1000 * (percentile(waits, 50) or 0),
        "jobs_a_second": jobs / (after.at - before.at),
    }


@contextlib.contextmanager
def running(installations: Sequence[Installation]) -> Iterator[None]:
    """Install and prepare the queues in parallel, and remove them all afterwards."""

    def start(installation: Installation) -> None:
        installation.install()
        installation.prepare()

    with contextlib.ExitStack() as stack:
        # Redis ends with the thread that started it, so the threads must outlive the installations.
        threads = stack.enter_context(ThreadPoolExecutor(4))
        for installation in installations:
            stack.callback(installation.close)
        started = [threads.submit(start, installation) for installation in installations]
        for error in [future.exception() for future in started]:
            if error:
                raise error
        yield


@contextlib.contextmanager
def recording_failure(installation: Installation, failed: dict[str, str]) -> Iterator[None]:
    """Record a peer's failure in `failed` and go on without it. A failure of pgbus or the bare loop is raised."""
    try:
        yield
    except (RuntimeError, subprocess.SubprocessError) as error:
        if not installation.queue.distribution:
            raise
        failed[installation.name] = str(error)[:2000]
        print(f"\n{error}", file=sys.stderr, flush=True)
        installation.kill_worker()
