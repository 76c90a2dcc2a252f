"""Run a supervisor with light child processes."""

from __future__ import annotations

import threading
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial

import pytest
from django.db import OperationalError

from django_pgbus import signals
from django_pgbus.worker.config import QueueGroupSpec, WorkerPlan
from django_pgbus.worker.shutdown import ShutdownRequests, ShutdownStage
from django_pgbus.worker.supervisor.supervisor import Supervisor
from tests.support import waiting
from tests.worker.plans import process_plan

until = partial(waiting.until, seconds=60)  # Child processes start slowly on a busy machine.


@pytest.fixture
def _light_children(monkeypatch):
    monkeypatch.setenv("DJANGO_SETTINGS_MODULE", "tests.worker.child_settings")


@dataclass
class Recorder:
    """Stands for the database; what was done to whose jobs."""

    calls: list[tuple] = field(default_factory=list)
    away: int = 0  # so many calls find no database
    broken: bool = False

    def _record(self, *call):
        if self.broken:
            raise ValueError("a bug")
        if self.away:
            self.away -= 1
            raise OperationalError("the database is away")
        self.calls.append(call)

    def requeue_after_crash(self, held):
        self._record("reap", list(held))

    def hand_back(self, held):
        self._record("hand_back", list(held))

    def fail_timed_out(self, held, timed_out, worker):
        self._record("fail_timed_out", held, timed_out)

    def release_ranges(self, worker, *, stopped):
        pass

    def begin_replacement(self, worker): ...

    def end_replacements(self, supervisor): ...

    def unregister_and_promote(self, worker): ...

    def hand_back_unreported(self, worker, last_claimed_at):
        pass

    def disconnect(self):
        pass


class Running:
    """A supervisor in a thread of the test."""

    def __init__(self, main, *, argument="x", processes=1, **given):
        self.ends, self.starts, self.stalls, self.renewals = [], [], [], []
        self.recorder = given.pop("recorder", Recorder())
        self.wishes = ShutdownRequests()
        queue_groups = (QueueGroupSpec(queues=(argument,), threads=1),)
        plan = process_plan(**{"queue_groups": queue_groups, "grace": 30.0, **given})
        self.supervisor = Supervisor(
            WorkerPlan(process=plan, name="w", processes=processes),
            shutdown=self.wishes,
            repairer=self.recorder,
            renew=self.renewals.append,
            main=f"tests.worker.{main}" if "." in main else f"tests.worker.children.{main}",
        )
        self.code = None
        self.thread = threading.Thread(target=self._run, name="supervisor")

    def _run(self):
        self.code = self.supervisor.run()

    def wait(self, seconds=60.0):
        self.thread.join(seconds)
        assert not self.thread.is_alive(), "The supervisor goes on."
        return self.code

    @property
    def children(self):
        return [child for seat in self.supervisor.seats if (child := seat.supervised) is not None]

    def child(self, phase="running"):
        """Return the first child, once it works."""
        return until(lambda: next((c for c in self.children if c.reported.phase == phase), None))

    def stop(self, level=ShutdownStage.DRAIN):
        self.wishes.ask(level)
        return self.wait()


@contextmanager
def running(main, **given):
    run = Running(main, **given)
    hooks = {
        signals.process_started: lambda **said: run.starts.append(said),
        signals.process_ended: lambda **said: run.ends.append(said),
        signals.worker_stalled: lambda **said: run.stalls.append(said),
    }
    for hook, receiver in hooks.items():
        hook.connect(receiver)
    run.thread.start()
    try:
        yield run
    finally:
        run.wishes.ask(ShutdownStage.KILL)
        run.thread.join(20)
        for hook, receiver in hooks.items():
            hook.disconnect(receiver)
        run.wishes.close()
    assert not run.thread.is_alive()
