"""Run all programs on one side, and write the lines that each has recorded to a JSON file."""

from __future__ import annotations

import contextlib
import json
import os
import signal
import subprocess
import sys
import time
from collections import defaultdict

import django
from django.apps import apps

from tests.contrib.celery.differential import journal
from tests.contrib.celery.differential.app import app
from tests.contrib.celery.differential.programs import EARLY, PROGRAMS

SIDE = journal.GIVEN["side"]
SILENCE_SECONDS = 40.0  # The run gives up if nothing is recorded for this long.
COMMANDS = {
    "redis": ["celery", "-A", "tests.contrib.celery.differential.app", "worker", "-l", "INFO", "--without-mingle"],
    "pgbus": ["django", "runworker"],
}


class Workers:
    """The side's worker. A program kills the first one, and the second then runs most programs."""

    process = None

    def start(self, role, children):
        command = [sys.executable, "-m", *COMMANDS[SIDE], "-Q", "celery,build:default", "-c", str(children)]
        self.process = subprocess.Popen(command, env=os.environ | {"PGBUS_TEST_ROLE": role}, start_new_session=True)

    def kill(self):
        """Kill the worker with all its processes, as the loss of its machine would."""
        for number in (signal.SIGSTOP, signal.SIGKILL):
            for pid in map(int, filter(str.isdigit, os.listdir("/proc"))):
                with contextlib.suppress(OSError):
                    if os.getsid(pid) == self.process.pid:
                        os.kill(pid, number)
        self.process.wait()

    def replace(self):
        self.kill()
        self.start("second", 6)

    def stop(self):
        self.process.terminate()
        return self.process.wait(SILENCE_SECONDS)

    def is_replaced(self):
        return any(one["role"] == "second" and one["line"].startswith("signal worker_ready") for one in journal.read())

    def has_finished(self, tasks):
        return sum(one["line"].startswith("signal task_postrun") for one in journal.read()) >= tasks


def by_program(entries, jobs=()):
    """Group the journal by program. A task belongs to the program that sent it, or to that of a related task."""
    owners, groups = {}, defaultdict(list)

    def owner_of(entry):
        ids = [entry["id"], *entry.get("related", ())]
        return entry["program"] or next((owners[id] for id in ids if id in owners), None)

    for entry in entries:
        if entry["id"] and (owner := owner_of(entry)):
            owners.setdefault(entry["id"], owner)
    owners |= {f"#{job}": owners.get(id) for job, id in jobs}
    for entry in entries:
        groups[owner_of(entry)].append(entry)
    return groups


def run(workers):
    """Advance each program whenever its condition holds. Return the names of those that have not ended."""
    waiting = {name: (program(workers), lambda seen: True) for name, program in EARLY.items()}
    waiting |= {name: (program(), None) for name, program in PROGRAMS.items()}
    size, deadline = 0, time.monotonic() + SILENCE_SECONDS
    while waiting and time.monotonic() < deadline:
        entries = journal.read()
        if len(entries) > size:
            size, deadline = len(entries), time.monotonic() + SILENCE_SECONDS
        groups, is_replaced = by_program(entries), workers.is_replaced()
        for name, (program, condition) in list(waiting.items()):
            journal.Current.program, seen = name, [entry["line"] for entry in groups[name]]
            if condition(seen) if condition else is_replaced:
                try:
                    waiting[name] = (program, program.send(seen if program.gi_suspended else None))
                except StopIteration:
                    del waiting[name]
        journal.Current.program = None
        if workers.process is None:
            workers.start("first", 1)
        time.sleep(0.05)
    return list(waiting)


def states(entries):
    """Describe what the result backend holds for each task that a program has sent."""
    for id, task in {entry["id"]: entry["task"] for entry in entries if "task" in entry}.items():
        meta = app.backend.get_task_meta(id, cache=False)
        is_hidden = isinstance(meta["result"], BaseException) or meta["status"] == "STARTED"
        yield f"state {task} {meta['status']} {type(meta['result']).__name__ if is_hidden else meta['result']}"[:100]


def main():
    django.setup()
    journal.FILE.touch()
    workers = Workers()
    try:
        unfinished = run(workers)
        code = None if unfinished else workers.stop()
    finally:
        if workers.process and workers.process.poll() is None:
            workers.kill()
    jobs = apps.get_model("pgbus_celery.CeleryId").objects.values_list("job_id", "task_id") if SIDE == "pgbus" else ()
    groups = by_program(journal.read(), [job for job in jobs if not job[1].startswith("pgbus:canvas:")])
    lines = {name: [*(entry["line"] for entry in group), *states(group)] for name, group in groups.items() if name}
    lines["worker_signals"] = [one["line"] for one in groups["worker_signals"] if one["role"] == "second"]
    report = {"lines": lines, "unfinished": unfinished, "exit code": code, "other": groups[None]}
    (journal.FOLDER / f"{SIDE}.json").write_text(json.dumps(report))


if __name__ == "__main__":
    main()
