"""Bring all groups to an ending together, in a worker with two processes or in `consume_stream()`."""

from __future__ import annotations

import signal
from collections import Counter

from django_pgbus import Stream
from django_pgbus.streams import groups
from django_pgbus.testing import consume_stream
from tests.guarantees.project import journal
from tests.guarantees.streams.handling import ALL_POSTPONED, RELEASED, events, split_at_target
from tests.guarantees.streams.table import KEYS, STREAM, TARGET
from tests.processes.support.apps import DRAINING
from tests.processes.support.harness import alive, execute, signal_if_there, until, value
from tests.settings import WORKER_APPS

# Nothing may depend on a heartbeat, and no lease may expire because the machine is busy.
PGBUS = {"BEAT_INTERVAL": 100, "VISIBILITY_TIMEOUT": 600}
UNFINISHED = """
    SELECT n FROM pgbus_stream_cursors AS c, generate_series(1, %s::int) AS n
    WHERE c.group_id = %s AND (
        n > claimed
        OR EXISTS (SELECT FROM pgbus_stream_exceptions WHERE group_id = c.group_id AND position = n AND status <> 'dead')
        OR EXISTS (SELECT FROM pgbus_stream_leases WHERE group_id = c.group_id AND n > low AND n <= high)
           AND NOT EXISTS (SELECT FROM pgbus_stream_routed WHERE group_id = c.group_id AND position = n)
    )
"""
SET_ASIDE = "SELECT position FROM pgbus_stream_exceptions WHERE group_id = %s AND status = %s"
IS_LEASED = """
    SELECT EXISTS (SELECT FROM pgbus_stream_leases WHERE until > now())
        OR EXISTS (SELECT FROM pgbus_stream_exceptions WHERE status NOT IN ('ready', 'dead'))
"""
MAKE_DUE = "UPDATE pgbus_stream_exceptions SET due_at = now() WHERE group_id = %s AND due_at > now() + '30 minutes'"
EXPIRE_RETRIES = "UPDATE pgbus_stream_exceptions SET until = now() WHERE until > now()"
RUNNING_STATEMENTS = """
    SELECT pid FROM pg_stat_activity WHERE datname = current_database() AND state = 'active' AND pid <> pg_backend_pid()
"""


def group_id(shape):
    return groups.find(STREAM, shape.name).id


def unfinished(shape):
    return {position for (position,) in execute(UNFINISHED, len(KEYS), group_id(shape))}


def set_aside(shape, status="ready"):
    return {position for (position,) in execute(SET_ASIDE, group_id(shape), status)}


def positions_in(found):
    return [position for event in found for position in event.positions]


def target_call(shape):
    _, calls = split_at_target(shape)
    return calls[0] if calls else None


class Run:
    """The groups that read the stream together."""

    def __init__(self, shapes):
        self.endings = {shape.ending for shape in shapes}
        self.shapes = shapes

    def drive(self):
        Stream(STREAM).append_many(KEYS.values())
        postponing = [shape for shape in self.shapes if shape.source == "postponed"]
        self.until_each(lambda shape: set_aside(shape) == set(KEYS), postponing)
        ALL_POSTPONED.touch()
        for shape in postponing:
            execute(MAKE_DUE, group_id(shape))
        for ending in sorted(self.endings.intersection(INTERVENTIONS)):
            INTERVENTIONS[ending](self)
        self.until_each(lambda shape: not unfinished(shape))

    def advance(self, shape):
        """Let a group work, unless a worker does so."""

    def until_each(self, condition, shapes=None):
        for shape in self.shapes if shapes is None else shapes:
            try:
                until(lambda shape=shape: self.advance(shape) or condition(shape))
            except AssertionError as error:
                calls = [call.positions for call in events(shape, "call")]
                error.add_note(f"{shape.name}: calls {calls}, unfinished {unfinished(shape)}")
                raise


class InlineRun(Run):
    def advance(self, shape):
        consume_stream(STREAM, shape.name, raise_failures=False)


class WorkerRun(Run):
    def __init__(self, shapes, runworker):
        super().__init__(shapes)
        self.runworker = runworker
        self.workers = []
        self.start(grace=0.1 if "stop_after_grace" in self.endings else 100)

    def start(self, grace=100):
        self.worker = self.runworker(
            "--processes=2",
            "--threads=1",
            "--interval=0.2",
            f"--grace={grace}",
            pgbus=PGBUS,
            settings={
                "INSTALLED_APPS": [*WORKER_APPS, "tests.guarantees.streams"],
                "CONTRACT_SHAPES": self.shapes,
            },
            database_more={"CONN_MAX_AGE": None},
            hard_margin=1 if self.endings & {"ignored_timeout", "hanging_hook", "stop_after_grace"} else 100,
            logs_drain=True,
        )
        self.workers.append(self.worker)
        self.pids = self.worker.ready(2)
        self.wait_for_poll()

    def start_after_crash(self):
        execute(EXPIRE_RETRIES)  # A supervisor releases only the ranges of a process that has died.
        self.start()

    def wait_for_poll(self):
        """Wait until each process has begun and ended a poll."""
        before = {pid: len(journal.read("poll", pid)) for pid in self.pids}
        until(lambda: all(len(journal.read("poll", pid)) >= count + 2 for pid, count in before.items()))

    def wait_until_held(self):
        def is_held(shape):
            earlier, held = split_at_target(shape)
            return held and len(events(shape, "hook")) >= len(earlier)

        self.until_each(is_held)

    def check_that_no_call_followed(self):
        """Check that no process has begun another call after its held one."""
        for shape in self.shapes:
            _, calls = split_at_target(shape)
            assert set(Counter(call.pid for call in calls).values()) == {1}, shape.name

    def for_each_group(self, operation, *arguments):
        for shape in self.shapes:
            assert operation(STREAM, shape.name, *arguments)


# --- the endings in which the test intervenes -----------------------------------------------------


def snooze(run):
    def waiting(shape):
        if shape.order == "keyed":
            return {n for n, key in KEYS.items() if key == KEYS[TARGET] and n >= target_call(shape).positions[0]}
        return set(target_call(shape).positions)

    shapes = [shape for shape in run.shapes if shape.ending == "snooze"]
    run.until_each(lambda shape: target_call(shape) and unfinished(shape) == set_aside(shape) == waiting(shape), shapes)
    for shape in shapes:
        assert set(positions_in(events(shape, "hook"))) == set(KEYS) - waiting(shape), shape.name
        execute(MAKE_DUE, group_id(shape))


def ignored_timeout(run):
    is_over = False
    while not is_over:  # On a busy machine, a process can end before all groups have reached their target call.
        until(lambda: not all(map(alive, run.pids)))
        run.worker.stop()
        is_over = all(map(target_call, run.shapes))
        run.start_after_crash()


def stop(run):
    run.wait_until_held()
    run.worker.send(signal.SIGTERM)
    until(lambda: run.worker.log.count(DRAINING) >= 2)
    RELEASED.touch()
    assert run.worker.wait() == 0
    run.check_that_no_call_followed()
    run.start()


def stop_after_grace(run):
    run.wait_until_held()
    run.worker.stop()
    RELEASED.touch()
    run.start_after_crash()


def pause(run):
    run.wait_until_held()
    run.for_each_group(groups.pause)
    run.wait_for_poll()
    RELEASED.touch()
    until(lambda: not value(IS_LEASED))
    run.check_that_no_call_followed()
    run.for_each_group(groups.resume)


def rewind(run):
    run.wait_until_held()
    run.for_each_group(groups.pause)  # This keeps the replay apart. Only the rewind interrupts the held calls.
    run.wait_for_poll()
    run.for_each_group(groups.rewind, 0)
    run.wait_for_poll()
    run.until_each(lambda shape: len(events(shape, "exit")) == len(events(shape, "call")))
    run.check_that_no_call_followed()
    RELEASED.touch()
    run.for_each_group(groups.resume)


def kill(run):
    def is_stored(shape):
        finished = positions_in(events(shape, "hook"))
        return unfinished(shape).isdisjoint(finished)

    run.wait_until_held()
    assert [shape.name for shape in run.shapes if shape.style == "transactional" and not is_stored(shape)] == []
    run.until_each(is_stored)  # The others are stored every second, although a later call hangs.
    run.worker.send(signal.SIGSTOP)  # A replacement would take leases that the test is about to expire.
    for pid in run.pids:
        signal_if_there(pid, signal.SIGKILL)
    until(lambda: not any(map(alive, run.pids)) and not execute(RUNNING_STATEMENTS))
    execute(EXPIRE_RETRIES)
    RELEASED.touch()
    run.worker.send(signal.SIGCONT)
    run.worker.ready(2)


INTERVENTIONS = {one.__name__: one for one in (snooze, ignored_timeout, stop, stop_after_grace, pause, rewind, kill)}
INTERVENTIONS["hanging_hook"] = ignored_timeout
