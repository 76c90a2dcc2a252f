"""The report of an ending agrees with the stored outcome, and has the job's middleware context."""

from __future__ import annotations

import threading
from contextlib import contextmanager
from contextvars import Context, ContextVar
from types import SimpleNamespace
from unittest import mock

import pytest
from asgiref.sync import async_to_sync
from django.db import DataError, OperationalError, connection, transaction
from psycopg.errors import DiskFull

from django_pgbus import signals, task, workflows
from django_pgbus.compat import task_enqueued, task_finished
from django_pgbus.exceptions import GiveUp, TaskSuperseded, TaskTimeout
from django_pgbus.runtime.execution import concluding, deciding, killed, shortages
from django_pgbus.runtime.execution.executor import Executor, JobRun
from django_pgbus.runtime.execution.timeouts import Aborted, TimeoutWatch
from django_pgbus.storage.jobs import operations, recover
from django_pgbus.storage.jobs.outcomes import HeldMessage
from django_pgbus.storage.queues import lease_sql
from django_pgbus.storage.queues.leases import mark_lost
from django_pgbus.storage.queues.message import current_job
from django_pgbus.storage.queues.requirements import UNREGISTERED_WORKER
from django_pgbus.tasks.middleware import Middleware
from django_pgbus.worker.loops.completer import Completer
from django_pgbus.worker.reports import Reporter
from tests.support.queueing import claim_one, holding, state

pytestmark = pytest.mark.django_db

tenant = ContextVar("tenant", default=None)
reports = []
timed = []
unblocked = threading.Event()

DEAD = ["FAILED", "task_dead_lettered", "failed"]


class Tenant(Middleware):
    def capture(self):
        return "acme"

    @contextmanager
    def wrap(self, context, job):
        token = tenant.set(context)
        try:
            yield
        finally:
            tenant.reset(token)

    def on_outcome(self, context, job, outcome):
        reports.append((outcome.state, tenant.get()))


class Timer(Middleware):
    @contextmanager
    def wrap(self, context, job):
        timed.append(job.id)
        yield


@task(max_attempts=1)
def plain(fails=False):
    if fails:
        raise GiveUp


@task(max_attempts=1)
async def awaited(fails):
    plain.func(fails)


@task(on_failure=plain)
def followed(fails):
    plain.func(fails)


@task(no_retry_on=(TaskTimeout,))
def impatient(): ...


@task(backoff=lambda error, result: result.args[0])
def backs_off(seconds): ...


@task(backoff=lambda error, result: unblocked.wait(60) and None)
def undecided(): ...


@pytest.fixture(autouse=True)
def _listening(settings):
    settings.PGBUS = {**getattr(settings, "PGBUS", {}), "MIDDLEWARE": [f"{__name__}.Tenant", f"{__name__}.Timer"]}
    reports.clear()
    timed.clear()
    own = ["attempt_failed", "task_dead_lettered", "task_discarded", "task_superseded"]
    names = {getattr(signals, name): name for name in own}

    def note(signal, task_result=None, **kwargs):
        reports.append((names.get(signal) or str(task_result.status), tenant.get()))

    for signal in (task_finished, *names):
        signal.connect(note)
    yield
    for signal in (task_finished, *names):
        signal.disconnect(note)


def in_tenant(names):
    return [(name, "acme") for name in names]


def run_job(delivery):
    executor = Executor(worker="w", watch=TimeoutWatch())
    outcome = run = executor.prepare(delivery)
    if isinstance(run, JobRun):
        outcome = Context().run(async_to_sync(executor.arun), run) if run.runnable.is_async else run.sync()
    return outcome


def run_and_store(delivery):
    outcome = run_job(delivery)
    held = holding(delivery)
    Completer(held, Reporter(None, held), lambda: None)._settle_without_extras(outcome)
    return outcome


def crash(delivery):
    recover.reap([HeldMessage(id=delivery.id, delivery=delivery.delivery, started=True, suspect=False)])


@pytest.mark.parametrize("function", [plain, awaited], ids=["sync", "async"])
@pytest.mark.parametrize(
    ("action", "fails", "stored", "expected"),
    [
        (None, False, "succeeded", ["SUCCESSFUL", "succeeded"]),
        (None, True, "dead", DEAD),
        (operations.cancel, False, "succeeded", ["SUCCESSFUL", "succeeded"]),
        (operations.cancel, True, "discarded", ["cancelled", "task_discarded"]),
        (operations.requeue_running, False, "ready", ["interrupted", "task_superseded"]),
        (operations.requeue_running, True, "ready", ["interrupted", "task_superseded"]),
    ],
)
def test_a_run_reports_what_is_stored_without_waiting_for_a_heartbeat(
    function, action, fails, stored, expected, monkeypatch
):
    monkeypatch.setattr(concluding, "SHORT_RUN_SECONDS", 3600 if fails else 0)  # Even a short failure reads its row.
    function.enqueue(fails)
    delivery = claim_one()
    if action:
        action([delivery.id])
    run_and_store(delivery)
    assert (state(delivery.id), reports) == (stored, in_tenant(expected))
    assert timed == [delivery.id]


@pytest.mark.parametrize(("mark", "expected"), [(mark_lost, ["interrupted", "task_superseded"]), (None, DEAD)])
def test_a_run_that_cannot_read_its_row_relies_on_the_heartbeat(mark, expected, monkeypatch):
    def cancel_the_query(**params):
        if mark:
            operations.requeue_running([delivery.id])
            mark(delivery)
        raise OperationalError("canceling statement due to user request")

    plain.enqueue(True)
    delivery = claim_one()
    monkeypatch.setattr(lease_sql, "OWN_CLAIM", SimpleNamespace(row=cancel_the_query))
    run_and_store(delivery)
    assert reports == in_tenant(expected)


@pytest.fixture
def _short_runs(monkeypatch):
    """Count every run as short and its claim as recent, however slow the machine is."""
    monkeypatch.setattr(concluding, "SHORT_RUN_SECONDS", 3600)
    monkeypatch.setattr(concluding, "RECENT_LEASE_SECONDS", 600)


@pytest.mark.usefixtures("_short_runs")
@pytest.mark.parametrize("function", [plain, awaited], ids=["sync", "async"])
def test_a_short_success_is_reported_without_a_statement(function, django_assert_num_queries):
    function.enqueue(False)
    delivery = claim_one()
    with django_assert_num_queries(0):
        run_job(delivery)
    assert reports == in_tenant(["SUCCESSFUL", "succeeded"])


@pytest.mark.usefixtures("_short_runs")
@pytest.mark.parametrize("function", [plain, awaited], ids=["sync", "async"])
def test_a_short_job_that_was_requeued_during_a_long_wait_reports_no_success(function):
    function.enqueue(False)
    delivery = claim_one()
    delivery.confirmed_at, delivery.lease = delivery.confirmed_at - 601, 3600
    operations.requeue_running([delivery.id])
    run_and_store(delivery)
    assert reports == in_tenant(["interrupted", "task_superseded"])


@task
def loses_its_lease(field, value):
    operations.requeue_running([current_job.get().id])
    setattr(current_job.get(), field, value)


@pytest.mark.usefixtures("_short_runs")
@pytest.mark.parametrize("doubt", [("superseded", True), ("lease", 0.0)], ids=["lost", "expired"])
def test_a_short_job_whose_lease_is_in_doubt_reports_no_success(doubt):
    loses_its_lease.enqueue(*doubt)
    run_and_store(claim_one())
    assert reports == in_tenant(["interrupted", "task_superseded"])


def test_a_crash_in_the_last_attempt_is_reported_as_a_final_failure():
    plain.enqueue()
    crash(delivery := claim_one())
    run_and_store(claim_one())
    assert (state(delivery.id), reports) == ("dead", in_tenant(DEAD))


def test_recovery_reports_a_cancelled_job(django_capture_on_commit_callbacks):
    plain.enqueue()
    delivery = claim_one()
    operations.cancel([delivery.id])
    with django_capture_on_commit_callbacks(execute=True):
        crash(delivery)
        crash(delivery)
    assert reports == in_tenant(["task_discarded", "cancelled"])


@pytest.mark.parametrize(
    ("function", "limit", "stored", "expected"),
    [
        (plain, 1, "dead", DEAD),
        (plain, 2, "delayed", ["attempt_failed", "retrying"]),
        (impatient, 2, "dead", DEAD),
        (plain, 1, "discarded", ["task_discarded", "cancelled"]),
    ],
)
def test_the_supervisor_reports_a_hard_timeout(function, limit, stored, expected):
    function.enqueue()
    delivery = claim_one()
    if stored == "discarded":
        operations.cancel([delivery.id])
    for _ in range(2):
        killed.fail_timed_out(delivery.id, delivery.delivery, max_attempts=limit, ran_for=1, worker="w")
    assert (state(delivery.id), reports) == (stored, in_tenant(expected))


@pytest.mark.parametrize(("seconds", "stored"), [(4321, "delayed"), (None, "dead")])
def test_the_supervisor_uses_the_tasks_backoff(seconds, stored):
    backs_off.enqueue(seconds)
    delivery = claim_one()
    outcome = killed.fail_timed_out(delivery.id, delivery.delivery, max_attempts=2, ran_for=1, worker="w")
    assert (state(delivery.id), getattr(outcome, "delay", None)) == (stored, seconds)


def test_a_backoff_function_that_hangs_does_not_block_the_supervisor(monkeypatch):
    monkeypatch.setattr(concluding, "WAIT_SECONDS", 0.05)
    undecided.enqueue()
    delivery = claim_one()
    unblocked.clear()
    killed.fail_timed_out(delivery.id, delivery.delivery, max_attempts=2, ran_for=1, worker="w")
    unblocked.set()
    for thread in threading.enumerate():
        if thread.name == "pgbus-report":
            thread.join(60)
    assert state(delivery.id) == "delayed"


def test_a_lost_attempt_is_reported_by_one_of_the_later_claims():
    impatient.enqueue()
    crash(claim_one())
    recover.requeue_held([claim_one()])
    Executor(worker="w", watch=TimeoutWatch()).prepare(delivery := claim_one())
    recover.requeue_held([delivery])
    run_and_store(claim_one())
    assert reports == in_tenant(["attempt_failed", "retrying", "SUCCESSFUL", "succeeded"])


def test_a_refused_result_corrects_the_report_of_its_success():
    plain.enqueue()
    held = holding(delivery := claim_one())
    success = Executor(worker="w", watch=TimeoutWatch()).prepare(delivery).sync()
    Completer(held, Reporter(None, held), lambda: None)._write_substitute(success, DataError(), {})
    assert (state(delivery.id), reports) == ("dead", in_tenant(["SUCCESSFUL", "succeeded", *DEAD]))


def test_the_fallback_gives_the_same_reason(monkeypatch):
    monkeypatch.setattr(deciding, "_fail_by_policy", lambda *args: 1 / 0)
    plain.enqueue(fails=True)
    assert run_and_store(claim_one()).reason == "gave_up"
    assert reports == in_tenant(DEAD)


@pytest.mark.parametrize("function", [plain, awaited], ids=["sync", "async"])
def test_a_pick_up_that_fails_for_good_is_reported_like_any_failure(function):
    function.enqueue(fails=False)
    delivery = claim_one()
    delivery.not_picked_up = DataError()
    run_and_store(delivery)
    assert reports == in_tenant(DEAD)


@pytest.mark.parametrize(("expires", "reason", "sent"), [(3600, "snoozed", 1), (60, "expired", 0)])
def test_a_job_waits_after_a_failed_pick_up_unless_it_would_expire(monkeypatch, expires, reason, sent):
    monkeypatch.setattr(shortages, "delay_after", lambda retry_number: 900.0)
    plain.using(expires=expires).enqueue()
    delivery = claim_one()
    delivery.not_picked_up = DiskFull()
    with mock.patch.object(signals.task_snoozed, "send_robust") as send:
        assert run_and_store(delivery).reason == reason
    assert send.call_count == sent


@task(max_attempts=1)
def loses_lease_during_rollback(aborts):
    def interrupted_rollback():
        connection.connection.pgconn.send_query(b"ROLLBACK")
        current_job.get().superseded = True
        raise Aborted if aborts else TaskSuperseded

    operations.requeue_running([current_job.get().id])
    with mock.patch.object(connection, "rollback", interrupted_rollback), transaction.atomic():
        transaction.set_rollback(True)


@pytest.mark.django_db(transaction=True)
@pytest.mark.parametrize("aborts", [False, True])
def test_a_lost_lease_is_no_failure_even_if_its_interrupt_breaks_the_connection(aborts):
    loses_lease_during_rollback.enqueue(aborts)
    try:
        Executor(worker="w", watch=TimeoutWatch()).prepare(claim_one()).sync()
    finally:
        connection.close()
    assert reports == in_tenant(["interrupted"])


def by_tenant(error, result):
    return 777 if tenant.get() == "acme" else 0


@task(backoff=by_tenant)
def refused():
    raise OSError


@task(backoff=by_tenant)
async def arefused():
    raise OSError


@pytest.mark.parametrize("function", [refused, arefused], ids=["sync", "async"])
def test_a_backoff_function_gets_the_context(function):
    function.enqueue()
    assert run_and_store(delivery := claim_one()).delay == 777
    assert timed == [delivery.id]


@pytest.mark.parametrize(
    "enqueue",
    [lambda: workflows.chain(plain, plain).enqueue(), lambda: followed.enqueue(fails=True)],
    ids=["link", "on_failure"],
)
def test_an_enqueue_receiver_gets_the_context(enqueue, monkeypatch, django_capture_on_commit_callbacks):
    def note(**kwargs):
        seen.append(tenant.get())

    seen = []
    enqueue()
    monkeypatch.setattr(Tenant, "capture", lambda self: tenant.get())
    task_enqueued.connect(note)
    try:
        with django_capture_on_commit_callbacks(execute=True):
            run_and_store(claim_one(worker=UNREGISTERED_WORKER))
    finally:
        task_enqueued.disconnect(note)
    assert (seen, tenant.get()) == (["acme"], None)
