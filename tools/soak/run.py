"""
Run a steady mix of jobs for 15 minutes and report whether anything is lost or grows.

    python3 dev.py soak [--minutes 15 | --hours N] [--rate 300] [--seed 1] [--control] [--out FOLDER] [--json]
    python3 dev.py soak --again FOLDER/soak.json.gz

The run starts a durable PostgreSQL, two `runworker` and a producer process, and takes a sample every ten seconds. FOLDER
gets the samples, the verdicts and the logs. The exit code is 1 if a job was lost or ran too often, or if memory or
connections grow. Waiting times and all other series are only reported.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import math
import os
import secrets
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import psycopg

from django_pgbus.embedded import EmbeddedPostgres
from tools.benchmarks import machine
from tools.soak import control, processes
from tools.soak.books import Books
from tools.soak.project.tables import CREATE, PARTS
from tools.soak.report import Report, read, shape
from tools.soak.run_log import RunLog
from tools.soak.samples import TOP, Observer
from tools.soak.workload import RECORD, SHARE_OF_STREAM, Sent

ROOT: Final = Path(__file__).parents[2]

# Durable, with statements counted; all else is PostgreSQL's default.
POSTGRES: Final = {
    "fsync": "on",
    "synchronous_commit": "on",
    "full_page_writes": "on",
    "shared_preload_libraries": "pg_stat_statements",
}
TOLD: Final = (
    *("server_version", "fsync", "synchronous_commit", "full_page_writes", "shared_buffers", "max_wal_size"),
    *("checkpoint_timeout", "autovacuum", "autovacuum_naptime", "autovacuum_vacuum_scale_factor"),
)
EVERY: Final = 10.0  # seconds between two samples
WORKERS: Final = 2
PROCESSES: Final = 1  # of each: more processes than processors measure the scheduler of the system
LATE: Final = 30.0  # seconds after its minute in which whoever ran in it has written it down
PATIENCE: Final = 60.0


@dataclass(frozen=True, slots=True)
class Plan:
    """What is to be done, and the times that follow from its length."""

    seconds: float
    rate: float
    seed: int
    control: bool = False

    @property
    def retention(self) -> float:
        """Return how long what is finished is kept: a twelfth of the run, so that the steady state is most of it."""
        return min(300.0, max(5.0, self.seconds / 12))

    @property
    def longest_delay(self) -> float:
        """Return the longest delay of a delayed job."""
        return min(120.0, max(3.0, self.seconds / 30))

    @property
    def partition(self) -> int:
        """Return how many entries a partition of the stream holds: a fifth of what its retention keeps."""
        return max(100, round(self.rate * SHARE_OF_STREAM * self.retention / 5))


def main(arguments: Sequence[str] | None = None) -> int:
    """Return the exit code."""
    parser = argparse.ArgumentParser(
        prog="soak", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    length = parser.add_mutually_exclusive_group()
    length.add_argument("--hours", type=float)
    length.add_argument("--minutes", type=float, default=15.0)
    parser.add_argument("--rate", type=float, default=300.0, help="jobs a second")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--control", action="store_true", help="afterwards, compare waits with a new installation")
    parser.add_argument("--out", type=Path, help="folder for samples and logs (default: tools/soak/runs/DATE)")
    parser.add_argument("--json", action="store_true", help="print the verdicts as one JSON document")
    parser.add_argument("--again", type=Path, metavar="FILE", help="report on the soak.json.gz of an earlier run")
    options = parser.parse_args(arguments)
    seconds = options.hours * 3600 if options.hours else options.minutes * 60
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(128 + signal.SIGTERM))  # what was started is ended, too
    if options.again:
        report = Report(read(options.again))
    else:
        out = options.out or Path(__file__).parent / "runs" / time.strftime("%Y-%m-%d-%H%M")
        out.mkdir(parents=True, exist_ok=True)
        with running(Plan(seconds, options.rate, options.seed, options.control), out) as soak:
            soak.run()
        report = Report(soak.found)
    print(json.dumps(report.summary()) if options.json else report.text())
    return 0 if report.is_good else 1


@contextlib.contextmanager
def running(plan: Plan, out: Path) -> Iterator[Soak]:
    """Have the server, and leave nothing running and no files."""
    place = Path(os.environ.get("BENCH_FOLDER", tempfile.gettempdir())) / f"pgbus-soak-{secrets.token_hex(4)}"
    postgres = EmbeddedPostgres(place, keep=False)
    postgres.start(**POSTGRES)
    folder = Path(tempfile.mkdtemp(prefix="pgbus-soak-"))
    soak = Soak(plan, postgres, folder, out)
    try:
        yield soak
    finally:
        soak.end()
        postgres.stop("immediate")
        shutil.rmtree(folder, ignore_errors=True)


class Soak:
    """One run: its processes, its samples, its books."""

    def __init__(self, plan: Plan, postgres: EmbeddedPostgres, folder: Path, out: Path) -> None:
        self.plan, self.postgres, self.out = plan, postgres, out
        self.books = Books()
        self.found: dict[str, Any] = {"samples": []}
        self._sent = folder / "sent"
        self._sent.touch()  # who sends may take its time to start
        self._read = 0
        self._run_log = RunLog(folder / "runs")
        self._started: list[subprocess.Popen[bytes]] = []
        self._supervisors: list[subprocess.Popen[bytes]] = []
        self._taken = 0  # the last minute whose runs are in the books

    # --- the run ----------------------------------------------------------------------------------------

    def run(self) -> None:
        """Start everything, sample until it is over, close the books, and write down what was found."""
        self.start()
        self._began = self._shaped = began = self.send(self.plan.rate, self.plan.seconds)
        every = min(EVERY, self.plan.seconds / 2)  # so that a very short run has samples too
        number = 1
        while self.is_sending:
            self._sample(processes.yardstick_until(began + number * every))
            self._save()
            number += 1
        self._settle()
        self._shape_waits(time.time() + EVERY)
        code = self._producers.returncode
        try:
            if self.plan.control and not self.books.left:  # The numbers of jobs begin anew.
                self._run_beside_a_new_one()
        finally:  # Keep the run's results even if the control fails.
            self._close_books(code or self._producers.returncode)
            Report(self.found).write(self.out)

    def start(self) -> None:
        """Make the tables, and have the workers ready."""
        self._prepare()
        self._supervisors = [self._start_worker(number) for number in range(WORKERS)]
        self._wait_for_workers()

    def send(self, rate: float, seconds: float) -> float:
        """Start who sends, and return when."""
        began = time.time()
        self._taken = int(began // 60) - 1
        self._producers = self._start(
            "producers", "-m", "tools.soak.producers", self._sent, rate, seconds, self.plan.seed
        )
        return began

    @property
    def is_sending(self) -> bool:
        """Return whether who sends has not ended."""
        return self._producers.poll() is None

    def _run_beside_a_new_one(self) -> None:
        seconds = self.plan.seconds * control.LENGTH
        rate = self.plan.rate * control.RATE
        (self.out / "control").mkdir(exist_ok=True)
        with running(self.plan, self.out / "control") as new:
            new.start()
            self.send(rate, seconds)
            time.sleep(0.5)  # At the very same instants, the one would always find the other in its way.
            began = new.send(rate, seconds)
            while self.is_sending or new.is_sending:
                time.sleep(1.0)
                self.enter()
                new.enter()
            since, until = began + seconds * control.WARM_UP, began + seconds
            blocks = [one.blocks_of_waits(since, until) for one in (self, new)]
        self.found["control"] = {"rate": rate, "seconds": until - since, "rows": control.compared(*blocks)}
        self._settle()

    def blocks_of_waits(self, since: float, until: float) -> list[control.Block]:
        """Return the waits of what began between two moments, in blocks of equal length; once nobody sends."""
        self._enter_all()
        self.books.waits_until(since)
        length = (until - since) / control.BLOCKS
        return [self.books.waits_until(since + (nth + 1) * length) for nth in range(control.BLOCKS)]

    def _prepare(self) -> None:
        subprocess.run(
            [sys.executable, "-m", "django", "migrate", "-v", "0"], env=self._environment("migrate"), check=True
        )
        with psycopg.connect(self.postgres.url(), autocommit=True) as session:
            session.execute(CREATE)
        self.observer = Observer(self.postgres.url())
        row = self.observer.value("SELECT pg_backend_pid()")
        self._server = machine.parent_of(row)
        self.found |= {
            "plan": {
                "hours": self.plan.seconds / 3600,
                "rate": self.plan.rate,
                "seed": self.plan.seed,
                "retention": self.plan.retention,
                "longest_delay": self.plan.longest_delay,
                "partition": self.plan.partition,
                "workers": WORKERS,
                "processes": PROCESSES,
            },
            "machine": machine.describe(),
            "postgres": self.observer.settings([*TOLD]),
            "began": time.strftime("%Y-%m-%d %H:%M UTC", time.gmtime()),
        }

    def _environment(self, role: str) -> dict[str, str]:
        kept = {name: text for name, text in os.environ.items() if name != "DATABASE_URL"}
        return kept | {
            "DJANGO_SETTINGS_MODULE": "tools.soak.project.settings",
            "PYTHONPATH": str(ROOT),
            "SOAK_DSN": self.postgres.url(),
            "SOAK_RETENTION": str(self.plan.retention),
            "SOAK_PARTITION": str(self.plan.partition),
            "SOAK_LONGEST_DELAY": str(self.plan.longest_delay),
            "SOAK_RUN_LOG": str(self._run_log.path),
            "SOAK_ROLE": role,
        }

    def _start(self, role: str, *arguments: Any) -> subprocess.Popen[bytes]:
        with (self.out / f"{role.replace(' ', '-')}.log").open("ab") as log:
            process = subprocess.Popen(
                [sys.executable, *map(str, arguments)],
                env=self._environment(role),
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )
        self._started.append(process)
        return process

    def _start_worker(self, number: int) -> subprocess.Popen[bytes]:
        return self._start(f"worker {number + 1}", "-m", "django", "runworker", "--processes", PROCESSES, "-v", "1")

    def _wait_for_workers(self) -> None:
        deadline = time.monotonic() + PATIENCE
        while self.observer.value("SELECT count(*) FROM pgbus_workers") < WORKERS * PROCESSES:
            if time.monotonic() > deadline or any(one.poll() is not None for one in self._supervisors):
                raise SystemExit(f"The workers did not start; see {self.out}.")
            time.sleep(0.1)
        self._children = [processes.children(one.pid) for one in self._supervisors]

    # --- samples ----------------------------------------------------------------------------------------

    def _sample(self, yardstick: float) -> None:
        now = time.time()
        self.enter()
        self._shape_waits((self._taken + 1) * 60.0)
        usage = {name: found for name, pid in self._processes() if (found := processes.look(pid)) is not None}
        self.found["samples"].append(
            {
                "at": now - self._began,
                "processes": usage,
                "server": processes.look_at_server(self._server),
                "machine": processes.used(),
                "yardstick": yardstick,
                "sent": self.books.jobs,
                "ran": sum(self.books.runs.values()),
                **self.observer.look(),
            }
        )

    def _processes(self) -> Iterator[tuple[str, int]]:
        for number, supervisor in enumerate(self._supervisors, 1):
            yield f"supervisor {number}", supervisor.pid
            for nth, pid in enumerate(self._children[number - 1], 1):
                yield f"worker {number}.{nth}", pid
        yield "producers", self._producers.pid
        yield "observer", os.getpid()

    def enter(self) -> None:
        """Enter what was sent since the last time, then what ran in minutes that are over."""
        with self._sent.open("rb") as file:
            file.seek(self._read)
            raw = file.read()
        raw = raw[: len(raw) // RECORD.size * RECORD.size]
        self._read += len(raw)
        self.books.enter(Sent.unpacked(raw))
        self.books.settle(self._run_log.take(time.time() - LATE))
        while time.time() > (self._taken + 2) * 60 + LATE:
            self._taken += 1
            self.books.settle(self.observer.take(self._taken % PARTS))

    def _enter_all(self) -> None:
        self.enter()
        self.books.settle(self._run_log.take(math.inf))
        for part in range(PARTS):
            self.books.settle(self.observer.take(part))

    def _shape_waits(self, until: float) -> None:
        """Make what was waited up to a moment a row for each interval."""
        waits = self.found.setdefault("waits", {})
        while self._shaped + EVERY <= until:
            self._shaped += EVERY
            for name, seconds in self.books.waits_until(self._shaped).items():
                if seconds:
                    waits.setdefault(name, []).append([self._shaped - self._began, *shape(seconds)])

    def _save(self) -> None:
        """Leave what was seen so far, for whoever cannot wait."""
        partial = self.out / "partial.json"
        partial.with_suffix(".new").write_text(json.dumps(self.found))
        partial.with_suffix(".new").rename(partial)

    # --- the end ----------------------------------------------------------------------------------------

    def _settle(self) -> None:
        """Wait until everything has run, and nothing is left."""
        deadline = time.monotonic() + self.plan.longest_delay + PATIENCE
        while True:
            self._enter_all()
            self.found["left"] = self.observer.left()
            if not (self.books.left or any(self.found["left"].values())) or time.monotonic() > deadline:
                break
            time.sleep(1.0)

    def _close_books(self, code: int) -> None:
        for supervisor in self._supervisors:
            supervisor.send_signal(signal.SIGTERM)
        codes = [supervisor.wait(PATIENCE) for supervisor in self._supervisors]
        books, tuples = self.books, self.observer.look()["tuples"]
        self.found |= {
            "exit_codes": {"producers": code, "workers": codes},
            "books": {
                "sent": dict(books.sent),
                "jobs": books.jobs,
                "refused": dict(books.refused),
                "undone": books.undone,
                "runs": dict(books.runs),
                "lost": dict(books.lost()),
                "doubled": len(books.unexpected),
                "doubled_first": books.unexpected[:20],
                "broken": books.broken,
            },
            "counted": self.observer.counted(),
            "statements": self.observer.rows(TOP),
            "archived": tuples["pgbus_archive"]["inserted"],
            "dead_letters": tuples["pgbus_dead_letters"]["inserted"],
            "deadlocks": self.observer.look()["whole"]["deadlocks"],
        }

    def end(self) -> None:
        """End what still runs."""
        for process in self._started:
            if process.poll() is None:
                process.terminate()
        for process in self._started:
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(PATIENCE)
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)
                process.wait()
        if hasattr(self, "observer"):
            self.observer.close()
