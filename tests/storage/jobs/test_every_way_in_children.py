"""
The options and ways of `test_every_way.py`, in the process pool of a real worker.

Parents and earlier links run in children too. Each run of the job under test waits for an order; see `orders.py`.
"""

from __future__ import annotations

import contextlib
import itertools
import pickle
import select
import socket
from functools import partial

import pytest
from django.db import connection, transaction

from django_pgbus import Batch, cancel, unschedule, workflows
from django_pgbus.storage.formats.document import with_job_options
from django_pgbus.storage.jobs import operations, recover
from django_pgbus.tasks import redriving
from tests.brokers.inbox_tasks import inbox_settings
from tests.processes.support.harness import TIMEOUT_SECONDS, started, value
from tests.storage.jobs import option_tasks as tasks
from tests.storage.jobs import orders, ways
from tests.storage.jobs.option_tasks import OPTIONS, SECRET
from tests.storage.jobs.ways import REFUSED, assert_applies, left_behind, result_of
from tests.support import constrained, queueing, waiting
from tests.support.sessions import execute
from tests.support.transports import MEMORY_TRANSPORT

pytestmark = [pytest.mark.processes, pytest.mark.django_db(transaction=True, available_apps=["django_pgbus"])]

LIVE_JOBS = """
    SELECT id FROM pgbus_messages WHERE task = %(task)s
    UNION SELECT id FROM pgbus_delayed WHERE task = %(task)s
    UNION SELECT id FROM pgbus_blocked_executions WHERE task = %(task)s
"""


until = partial(waiting.until, seconds=TIMEOUT_SECONDS, pause=0.003)


class Job:
    """The only live job of an option's task."""

    def __init__(self, option, listener):
        self.option, self.task, self._listener = option, OPTIONS[option], listener
        self.id = self._run = None

    def find(self):
        """Wait until the job, or its successor, has been created."""
        live = until(lambda: {id for (id,) in execute(LIVE_JOBS, {"task": self.task.module_path})} - {self.id})
        (self.id,) = live

    def reaches(self, *states):
        until(lambda: operations.find(self.id).state in states)

    def start(self):
        """Skip the job's delay, check its run and return the run's attempt."""

        def has_called():
            operations.run_now([self.id])
            return select.select([self._listener], [], [], 0.05)[0]

        until(has_called)
        self._run, _ = self._listener.accept()
        with self._run.makefile("rb") as message:
            run = pickle.load(message)
        assert (run.id, run.in_main_thread, run.in_transaction) == (self.id, True, self.task.transactional)
        held = (self.id in constrained.keys().values(), self.id in constrained.slots())
        assert held == (ways.takes_a_key(self.task, operations.find(self.id)), bool(self.task.limit))
        return run.attempt

    def tell(self, order):
        with self._run, contextlib.suppress(ConnectionError):  # A timeout or a lost lease may have ended the run.
            self._run.sendall(pickle.dumps(order))

    def run(self, order):
        attempt = self.start()
        self.tell(order)
        return attempt

    def snooze(self, **options):
        """Let the job snooze, and give it these `JobOptions`, which not every way of creating it can set."""
        self.run(orders.snooze)
        self.reaches("delayed", "parked")
        for table in ("pgbus_delayed", "pgbus_blocked_executions"):
            for (payload,) in execute(f"SELECT payload::text FROM {table} WHERE id = %s", [self.id]):
                changed = with_job_options(payload, **options) if options else payload
                execute(f"UPDATE {table} SET payload = %s::json WHERE id = %s", [changed, self.id])

    def last_error(self):
        return result_of(self.id).errors[-1].exception_class.__name__


# --- ways of creating a job -----------------------------------------------------------------------


def as_callback(job):
    with Batch(on_finish=job.task, properties={"note": SECRET}):
        tasks.previous.enqueue(1)


def as_later_link(job):
    with Batch():
        workflows.chain(tasks.previous, job.task).enqueue(SECRET)


def on_cancel(job):
    workflow = tasks.compensated_by.enqueue(job.option)
    until(lambda: operations.find(int(workflow.id)).state == "delayed")
    cancel(workflow)


def by_restart(job):
    job.id = first = int(job.task.enqueue(SECRET).id)
    job.run(orders.restart)
    until(lambda: operations.find(first).state == "succeeded")


def by_redrive(job):
    job.id = id = int(job.task.enqueue(SECRET).id)
    job.run(orders.give_up)
    job.reaches("dead")
    job.id = None
    assert redriving.redrive([id]).ids == [id]


def by_schedule(job):
    ways.by_schedule(job.task)
    unschedule("every-way")


WAYS = {name: lambda job, way=way: way(job.task) for name, way in ways.WAYS.items()} | {
    "callback": as_callback,
    "later_link": as_later_link,
    "child": lambda job: tasks.parent_of.enqueue(job.option),
    "schedule": by_schedule,
    "redrive": by_redrive,
    "on_cancel": on_cancel,
    "restart": by_restart,
}


# --- ways of ending a job -------------------------------------------------------------------------


def succeed(job):
    job.run(orders.succeed)
    job.reaches("succeeded")
    assert SECRET in str(result_of(job.id).return_value)


def fail_and_succeed(job, order=orders.fail):
    attempt = job.run(order)
    assert job.run(orders.succeed) == attempt + 1
    job.reaches("succeeded")


def crash_and_succeed(job):
    fail_and_succeed(job, orders.crash)


def die(job, order=orders.give_up, error="GiveUp"):
    job.run(order)
    job.reaches("dead")
    assert job.last_error() == error


def discard_dead_letter(job):
    die(job)
    operations.discard_dead([job.id])
    job.reaches("discarded")


def crash_for_good(job):
    job.snooze(max_attempts=1)
    die(job, orders.crash, "WorkerLost")


def time_out(job, order=orders.block):
    job.snooze(max_attempts=1, timeout=0.1)
    die(job, order, "TaskTimeout")


def time_out_hard(job):
    time_out(job, orders.ignore_interrupts)


def expire(job):
    job.snooze(expires=0.001, due_in=0, due_at=0)
    operations.run_now([job.id])
    job.reaches("discarded")
    assert operations.find(job.id).note == "expired"


def cancel_snoozed(job):
    job.snooze()
    assert cancel(job.id)
    job.reaches("discarded")


def cancel_running(job, order=orders.wait_for_cancellation, force=False):
    job.run(order)
    assert cancel(job.id, force=force)
    job.reaches("discarded")


def cancel_by_force(job):
    cancel_running(job, orders.block, force=True)


def lose_lease_and_succeed(job):
    job.start()
    with transaction.atomic():  # so that the heartbeat cannot renew the lease in between
        queueing.expire_leases(job.id)
        assert recover.requeue_expired([job.id], 0) == [job.id]
    job.tell(orders.give_up)  # This outcome must not be stored.
    succeed(job)


def purge(job):
    job.snooze()
    ways.purge(job.id)
    job.reaches("discarded")


ENDINGS = [
    succeed,
    fail_and_succeed,
    crash_and_succeed,
    die,
    discard_dead_letter,
    crash_for_good,
    time_out,
    time_out_hard,
    expire,
    cancel_snoozed,
    cancel_running,
    cancel_by_force,
    lose_lease_and_succeed,
    purge,
]


# --- the test -------------------------------------------------------------------------------------


def is_allowed(option, way):
    return option not in REFUSED.get(way, ()) and not (way == "restart" and option in {"transactional", "ordered"})


PAIRS = [pair for pair in itertools.product(OPTIONS, WAYS) if is_allowed(*pair)]
SAMPLE = [(*pair, ending) for pair, ending in zip(PAIRS[::4], itertools.cycle(ENDINGS))]


def all_of(option):
    cases = [(*pair, ending) for pair in PAIRS if pair[0] == option for ending in ENDINGS]
    return pytest.param(cases, id=option, marks=pytest.mark.release)


# One worker runs many cases, because its start takes as long as ten of them.
@pytest.mark.parametrize("cases", [pytest.param(SAMPLE, id="sample"), *map(all_of, OPTIONS)])
def test_an_option_applies_and_leaves_nothing_behind(cases, settings, tmp_path):
    settings.PGBUS = inbox_settings({"TRANSPORT": MEMORY_TRANSPORT}, TASKS=[t.module_path for t in OPTIONS.values()])
    with socket.create_server(("127.0.0.1", 0)) as listener, started(tmp_path, connection.settings_dict) as start:
        worker = start(
            "--pool=process",
            "--threads=2",
            "--interval=0.05",
            hard_margin=0.1,
            environment={orders.ADDRESS: str(listener.getsockname()[1])},
        )
        processes = worker.ready()
        for option, way, ending in cases:
            job = Job(option, listener)
            try:
                WAYS[way](job)
                job.find()
                assert_applies(job.task, way, job.id)
                ending(job)
                if option == "ordered":  # A dead letter would halt the key.
                    operations.discard_dead([job.id])
                until(lambda: not left_behind())
            except Exception as error:
                error.add_note(
                    f"{option}-{way}-{ending.__name__}: {job.id and operations.find(job.id)}, {left_behind()}"
                )
                raise
        assert worker.children() == processes
        assert worker.stop() == 0
        assert "Unexpected error" not in worker.log
    assert value("SELECT count(*) FROM pgbus_dead_letters WHERE task = %s", tasks.previous.module_path) == 0


def test_the_sample_has_every_option_way_and_ending():
    assert [set(column) for column in zip(*SAMPLE, strict=True)] == [set(OPTIONS), set(WAYS), set(ENDINGS)]
