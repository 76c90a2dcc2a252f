"""Create a job of each kind in a real worker, and bring it to each ending. The promises are in `table.py`."""

from __future__ import annotations

import time
import uuid
from contextlib import nullcontext
from datetime import timedelta

from django.db import transaction
from django.utils import timezone

import django_pgbus
from django_pgbus.runtime.execution.concluding import SHORT_RUN_SECONDS
from django_pgbus.runtime.joblogs.reading import logs_of
from django_pgbus.storage.jobs import operations
from tests.guarantees.project import celery_app, journal, tasks, work
from tests.guarantees.project.apps import TenantMiddleware
from tests.processes.support.harness import execute, until, value

HELD = """
    SELECT 'key' FROM pgbus_uniqueness_keys WHERE message_id = %s
    UNION ALL SELECT 'slot' FROM pgbus_semaphore_slots WHERE message_id = %s
    UNION ALL SELECT 'claim' FROM pgbus_processed_events WHERE event_id = %s AND completed_at IS NULL
"""
# A job that waits for its first slot has not been claimed.
WAITS_FOR_KEY = "SELECT 1 FROM pgbus_blocked_executions WHERE id = %s AND delivery > 0"
DROP_CLAIM = "DELETE FROM pgbus_processed_events WHERE event_id = %s AND delivery = %s"
HELD_WHILE_RUNNING = {"task": {"key", "slot"}, "workflow": {"key", "slot"}, "handler": {"claim"}, "celery": set()}
TASK_OPTIONS = {"once": {}, "retried": {"max_attempts": 2}, "timed": {"timeout": work.TIMEOUT_SECONDS}}


class Job:
    """The job of one cell. Its `name` is its argument, its tenant, its keys, and its event id or Celery id."""

    def __init__(self, kind, pool, folder):
        self.kind, self.pool, self.folder = kind, pool, folder
        self.id = None
        self.needs_coroutine = False  # If set, a sync function returns one.
        self.name = str(uuid.uuid4())

    def create(self, variant="once", *, expires=None):
        """Create a job that has one attempt ("once"), a second one ("retried") or a timeout ("timed")."""
        self.name = str(uuid.uuid4())
        create = {"handler": self._publish, "celery": self._send}.get(self.kind, self._enqueue)
        with TenantMiddleware().wrap(self.name, None), transaction.atomic():
            self.id = create(variant, expires)

    @property
    def _style(self):
        if self.pool == "coroutine":
            return "async"
        return "decorated" if self.needs_coroutine else "sync"

    def _enqueue(self, variant, expires):
        options = TASK_OPTIONS[variant] | ({"expires": expires} if expires else {})
        task = getattr(tasks, f"{self._style}_{self.kind}").using(**options)
        with self.batch():
            result = task.enqueue(self.name)
        return int(result.id)

    def batch(self):
        callbacks = {"on_success": tasks.batch_succeeded, "on_failure": tasks.batch_failed}
        return django_pgbus.Batch(**callbacks, properties={"name": self.name})

    def create_yielding(self, *, in_batch=False):
        """Create a job with `on_conflict="keep_last"` and `on_retry="release"`."""
        task = getattr(tasks, f"yielding_{self._style}_{self.kind}")
        with TenantMiddleware().wrap(tasks.key(self.name), None), self.batch() if in_batch else nullcontext():
            self.id = int(task.enqueue(self.name).id)

    def rival(self, role):
        """Create and return another yielding job with this job's tenant and keys."""
        rival = Job(self.kind, self.pool, self.folder)
        rival.name = f"{self.name}+{role}"
        rival.create_yielding()
        return rival

    def _publish(self, variant, expires):
        until(
            lambda: django_pgbus.publish(f"contract.{self._style}.{variant}", self.name, event_id=uuid.UUID(self.name))
        )
        return value("SELECT id FROM pgbus_messages WHERE event_id = %s", self.name)

    def _send(self, variant, expires):
        getattr(celery_app, variant).apply_async(
            [self.name],
            task_id=self.name,
            expires=expires and timezone.now() + timedelta(seconds=expires),
            link=celery_app.link.si(self.name),
            link_error=[celery_app.called_errback.s(), celery_app.queued_errback.s()],
        )
        return value("SELECT job_id FROM pgbus_celery_ids WHERE task_id = %s", self.name)

    def entries(self, topic):
        return journal.read(topic, self.id, self.name, folder=self.folder)

    def stored(self):
        return operations.find(self.id)

    def held(self):
        return {what for (what,) in execute(HELD, self.id, self.id, tasks.key(self.name))}

    def has_ended(self):
        return self.stored().finished_at is not None

    def wait_until_parked(self):
        until(lambda: execute(WAITS_FOR_KEY, self.id))

    def wait_for_run(self, number=1):
        until(lambda: len(self.entries("run")) >= number or self.has_ended())
        assert self.held() == HELD_WHILE_RUNNING[self.kind]

    def tell(self, order, *, run=1):
        """Make a run call this function of `tests/storage/jobs/orders.py`."""
        draft = self.folder / "draft"
        draft.write_text(order)
        draft.rename(self.folder / work.order_file(self.name, run))

    def run(self, *orders):
        for number, order in enumerate(orders, start=1):
            self.wait_for_run(number)
            self.tell(order, run=number)


def wait_for_heartbeats():
    """Wait until a whole heartbeat has begun and ended, so that the worker knows of a cancel request."""
    seen = set()
    until(lambda: seen.add(value("SELECT max(beat_at) FROM pgbus_workers")) or len(seen) > 3)


# --- the endings ----------------------------------------------------------------------------------


def success(job):
    job.create()
    job.run("succeed")


def exception(job):
    job.create()
    job.run("fail")


def exception_then_success(job):
    job.create("retried")
    job.run("fail", "succeed")


def timeout(job, order=None, *, begins_with="run"):
    for _ in range(5):  # On a busy machine, the time can be up before the job's body begins.
        with transaction.atomic():
            job.create("timed")
            if order:
                job.tell(order)
        until(job.has_ended)
        if job.entries(begins_with):
            return


def ignored_timeout(job):
    timeout(job, "ignore_interrupts")


def timeout_during_call(job, order="outlive"):
    job.needs_coroutine = True
    timeout(job, order, begins_with="call")


def timeout_between_queries(job):
    timeout_during_call(job, "keep_querying")


def crash(job):
    job.create()
    until(lambda: logs_of(job.id))  # Only stored lines survive a crash.
    job.run("crash")


def crash_then_success(job):
    job.create("retried")
    job.run("crash", "succeed")


def cancel(job):
    job.create("retried")
    job.wait_for_run()
    assert django_pgbus.cancel(job.id, force=True)


def begin_call(job):
    job.needs_coroutine = True
    job.create("retried")
    job.run("outlive")
    until(lambda: job.entries("call"))


def cancel_during_call(job):
    begin_call(job)
    assert django_pgbus.cancel(job.id)


def cancel_before_start(job):
    with transaction.atomic():
        job.create()
        assert django_pgbus.cancel(job.id)


def cancel_then_exception(job, order="give_up"):
    job.create("retried")
    job.wait_for_run()
    assert django_pgbus.cancel(job.id)
    wait_for_heartbeats()
    job.tell(order)


def cancel_then_crash(job):
    cancel_then_exception(job, "crash")


def expiry(job):
    with transaction.atomic():
        job.create(expires=0.01)
        execute("SELECT pg_sleep(0.02)")  # The deadline passes before a worker can see the job.


def expiry_after_snooze(job):
    job.create(expires=200)
    job.run("snooze")


def requeue(job, last_order=None):
    """Requeue a running job. The worker stops the old run, unless `last_order` ends it first."""
    job.create("retried")
    job.wait_for_run()
    requeue_running(job, last_order)


def requeue_during_call(job):
    begin_call(job)
    requeue_running(job)


def requeue_running(job, last_order=None):
    def runs_again():
        # An idempotent handler would wait for the lease of the old run's claim.
        execute(DROP_CLAIM, job.name, old_delivery)
        operations.run_now([job.id])
        return len(job.entries("run")) > 1

    old_delivery = job.stored().delivery
    assert operations.requeue_running([job.id]) == [job.id]
    if last_order:
        time.sleep(SHORT_RUN_SECONDS)  # A shorter run reports its success without reading its row.
        job.tell(last_order)
    until(runs_again)
    job.tell("succeed", run=2)
    until(lambda: any(entry.what == "task_superseded" for entry in job.entries("signal")))


def requeue_then_exception(job):
    requeue(job, "give_up")


def requeue_then_success(job):
    requeue(job, "succeed")


def refused_requeue(job):
    job.create()
    job.wait_for_run()
    assert operations.requeue_running([job.id]) == []
    job.tell("succeed")


def meet_successor(job, make_ready):
    """Park the job behind a running one, and then a newer job. Let both rivals succeed, and return the newer one."""
    holder = job.rival("holder")
    holder.wait_for_run()
    make_ready()
    job.wait_until_parked()
    successor = job.rival("successor")
    successor.wait_until_parked()
    successor.tell("succeed")
    holder.tell("succeed")
    return successor


def replacement(job):
    """The job is replaced when its successor is claimed or, if a row is locked just then, after the holder's run."""
    successor = meet_successor(job, job.create_yielding)
    until(successor.has_ended)
    assert successor.stored().state == "succeeded"
    assert str(successor.id) in job.stored().note


def no_replacement_in_batch(job):
    meet_successor(job, lambda: job.create_yielding(in_batch=True))
    job.run("succeed")


def released_slot_then_success(job):
    """The job holds nothing until its retry."""
    job.create_yielding()
    job.run("fail")
    until(lambda: execute("SELECT 1 FROM pgbus_delayed WHERE id = %s", job.id))
    assert job.held() == set()
    operations.run_now([job.id])
    job.wait_for_run(2)
    job.tell("succeed", run=2)
