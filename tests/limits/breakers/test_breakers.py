"""Circuit breakers: opening, probing, closing, and how they combine with the other features."""

from __future__ import annotations

from datetime import timedelta
from unittest import mock

import pytest
from django.db import connection, transaction
from django.test.utils import CaptureQueriesContext
from django.utils import timezone

from django_pgbus import (
    Batch,
    CircuitBreaker,
    GiveUp,
    JobNotUnique,
    Snooze,
    TaskTimeout,
    TryLater,
    cancel,
    circuit_breaker,
    enqueue_many,
    ensures_uniqueness,
    limits_concurrency,
    limits_rate,
    pause_queue,
    signals,
    task,
    workflows,
)
from django_pgbus.compat import InvalidTask
from django_pgbus.insights.counting import run_outcome_of
from django_pgbus.limits.breakers import hooks, state, stats, sweeps
from django_pgbus.limits.breakers.models import Breaker
from django_pgbus.limits.sweeps import PromotionSweep, SlotReaper
from django_pgbus.models import Archived, BlockedExecution, DeadLetter, Delayed, Message, Slot
from django_pgbus.models import Batch as BatchRow
from django_pgbus.operations.reporting import breakers
from django_pgbus.operations.reporting.filters import JobFilter
from django_pgbus.operations.reporting.health import health_report
from django_pgbus.runtime.execution import concluding, killed
from django_pgbus.storage.jobs import blocked_executions, end, recover
from django_pgbus.storage.jobs.claim import pick_up
from django_pgbus.storage.queues import requirements
from django_pgbus.tasks import redriving
from django_pgbus.tasks.scrubbing import MASK
from django_pgbus.tasks.task import changed
from django_pgbus.testing import inline, run_enqueued, run_workflow
from tests.observability.reading import Scraped
from tests.support import queueing
from tests.support.constrained import as_first_worker_without, enqueue
from tests.support.running import a_worker, run_burst
from tests.support.sessions import execute, sessions
from tests.support.terminal import document
from tests.support.waiting import until

pytestmark = [pytest.mark.usefixtures("long_server_uptime"), pytest.mark.django_db(transaction=True)]
SECOND = 100  # The waits are stretched by this factor, so that none ends by itself on a slow machine.
calls = []
errors = {}  # what a call raises, by its name or else by its key


def service(key, name):
    calls.append(name)
    if error := errors.get(name) or errors.get(key):
        raise error


def breaker(**terms):
    return circuit_breaker(
        **{"key": lambda key="a", name="": key, "on": ConnectionError, "after": 1, "at_most": 300 * SECOND} | terms
    )


@breaker(after=5, at_most=8 * SECOND)
@task(backoff=lambda error, result: 86400)
def patient(key="a", name=""):
    service(key, name)


@task(max_attempts=2, backoff=lambda error, result: 0, no_retry_on=ConnectionResetError)
@breaker(on=(ConnectionError, TaskTimeout))
def call(key="a", name=""):
    service(key, name)


@breaker()
@task(max_attempts=1)
async def awaited(key="a", name=""):
    service(key, name)


@task(
    transactional=True,
    max_attempts=1,
    breaker=CircuitBreaker(on=ConnectionError, after=1, at_most=3600, key=lambda *args: "a"),
)
def atomic(key="a", name=""):
    service(key, name)


@breaker()
@task(max_attempts=1)
def stepped(key="a", name=""):
    workflows.step("call", lambda: service(key, name))


@breaker()
@task(max_attempts=1)
def counted_step(key="a", name=""):
    workflows.step("call", lambda: service(key, name), max_attempts=1)


@breaker()
@limits_rate(to=1000, per=1, burst=10)
@task(max_attempts=1)
def paced(key="a", name=""):
    service(key, name)


@breaker()
@limits_concurrency(to=1)
@task(max_attempts=1)
def limited(key="a", name=""):
    service(key, name)


@breaker()
@limits_concurrency(to=1, ordered=True)
@task(max_attempts=1)
def ordered(key="a", name=""):
    service(key, name)


@breaker()
@ensures_uniqueness(key=lambda key, name: name)
@task(max_attempts=1)
def unique(key="a", name=""):
    service(key, name)


@breaker()
@ensures_uniqueness(key=lambda key, name: key, strategy="while_executing")
@task(max_attempts=1)
def alone(key="a", name=""):
    service(key, name)


@breaker(after=2)
@task(backoff=lambda error, result: 86400)
def sleeper(key="a", name=""):
    workflows.step("prepare", lambda: None)
    workflows.step("call", lambda: service(key, name), max_attempts=5)
    workflows.sleep("day", 86400)


@breaker(after=2)
@limits_concurrency(to=5)
@task(backoff=lambda error, result: 86400)
def poller(key="a", name=""):
    service(key, name)
    raise Snooze(86400)


@breaker()
@task
def late_caller(key="a", name=""):
    workflows.sleep("day", 86400)
    service(key, name)


@breaker(at_most=SECOND)
@limits_rate(to=1, per=3600)
@task
def hourly(key="a", name=""):
    service(key, name)


@breaker(at_most=SECOND)
@task(max_attempts=1)
def brief(key="a", name=""):
    service(key, name)


@breaker(after=2)
@task(max_attempts=3, backoff=lambda error, result: 0)
def watcher(key="a", name=""):
    service(key, name)
    raise Snooze(86400)


@breaker(after=100, at_most=4 * SECOND)
@task(max_attempts=2, backoff=lambda error, result: 0)
def tolerant(key="a", name=""):
    service(key, name)


@breaker(after=100, at_most=4 * SECOND)
@task(backoff=lambda error, result: 0)
def tolerant_step(key="a", name=""):
    workflows.step("call", lambda: service(key, name), max_attempts=1)


@breaker(key=lambda token: f"hook-{token}")
@task(sensitive=["token"])
def secretive(token):
    raise ConnectionError(f"no answer for {token}")


@pytest.fixture(autouse=True)
def _healthy(monkeypatch):
    for name in ("FIRST_WAIT_SECONDS", "OFFER_SECONDS"):
        monkeypatch.setattr(state, name, getattr(state, name) * SECOND)
    monkeypatch.setattr(hooks, "FIRST_WAIT_SECONDS", state.FIRST_WAIT_SECONDS)
    for memory in (calls, errors, hooks._last_seen_by_key, hooks._needs_reset_by_key):
        memory.clear()


@pytest.fixture
def sent():
    found = []

    def receive(signal, **named):
        found.append(("opened" if signal is signals.breaker_opened else "closed", named["key"], named["reason"]))

    for signal in (signals.breaker_opened, signals.breaker_closed):
        signal.connect(receive)
    yield found
    for signal in (signals.breaker_opened, signals.breaker_closed):
        signal.disconnect(receive)


def work(queues=None):
    run_enqueued(queues, raise_failures=False)


def let_pass(seconds, queues=None):
    execute("UPDATE pgbus_breakers SET next_at = next_at - make_interval(secs => %s)", [seconds * SECOND])
    execute("UPDATE pgbus_blocked_executions SET due_at = due_at - make_interval(secs => %s)", [seconds * SECOND])
    work(queues)


def outage(what=call, names="xyz"):
    errors["a"] = ConnectionError()
    ids = [enqueue(what, "a", name) for name in names]
    work()
    calls.clear()
    return ids


def is_open(key="a"):
    return bool(stats.stopped_keys([key], 1))


def succeeded():
    return Archived.objects.filter(outcome="succeeded").count()


def claim(limit=100):
    return queueing.claim(limit=limit, worker=requirements.UNREGISTERED_WORKER)


def offer():
    """End the wait, and move the next job to its queue."""
    execute("UPDATE pgbus_breakers SET next_at = now()")
    assert state.advance(["a"]) == 1


def run(delivery):
    inline._InlineExecutor().run_and_settle(delivery)


@pytest.mark.parametrize(
    "terms",
    [
        {"on": ()},
        {"on": "ConnectionError"},
        {"on": ConnectionError()},
        {"after": 0},
        {"after": True},
        {"at_most": 0.5},
        {"at_most": float("nan")},
        {"at_most": timedelta(days=2)},
        {"key": 7},
    ],
)
def test_invalid_terms_are_refused(terms):
    with pytest.raises(InvalidTask):
        breaker(**terms)


# --- opening --------------------------------------------------------------------------------------


def test_an_outage_of_twenty_seconds_costs_nine_calls_and_no_job(sent):
    errors["a"] = ConnectionError()
    enqueue_many(patient, [(("a", str(n)), {}) for n in range(200)])
    worker_like = inline._InlineExecutor()
    for delivery in pick_up(claim(200)).taken:  # All are in the buffer before the first one fails.
        worker_like.run_and_settle(delivery)
    pick_up(claim(200))
    for _ in range(20):
        let_pass(1)
    assert len(calls) == 9
    assert Breaker.objects.get().wait == 8 * SECOND
    assert sum(BlockedExecution.objects.values_list("attempts", flat=True)) == 0
    errors.clear()
    execute("UPDATE pgbus_delayed SET due_at = now()")
    execute("UPDATE pgbus_blocked_executions SET due_at = now() WHERE due_at IS NOT NULL")
    assert run_burst() == 0
    assert (succeeded(), DeadLetter.objects.count(), Breaker.objects.count()) == (200, 0, 0)
    assert sent == [("opened", "a", "builtins.ConnectionError"), ("closed", "a", "recovered")]


@pytest.mark.parametrize("what", [call, limited])
def test_a_healthy_key_runs_during_the_outage_of_another(what):
    outage(what)
    for name in "123":
        enqueue(what, "b", name)
    work()
    assert calls == list("123")


@pytest.mark.parametrize("is_stored_late", [False, True])
def test_a_success_restarts_the_count(is_stored_late):
    errors["bad"] = ConnectionError()
    for name in ["bad"] * 4 + ["good"] + ["bad"] * 5:
        enqueue(patient, "a", name)
    jobs = pick_up(claim()).taken
    for job in jobs[:9]:
        if job is jobs[4] and is_stored_late:
            inline._InlineExecutor().prepare(job).sync()
        else:
            run(job)
    if is_stored_late:
        queueing.complete(jobs[4])
    assert not is_open()
    run(jobs[9])
    assert is_open()


@pytest.mark.parametrize("error", [ValueError(), GiveUp(), ExceptionGroup("", [ValueError()])])
def test_other_errors_follow_the_retry_rules(error):
    errors["a"] = error
    enqueue(patient)
    run_enqueued(include_delayed=True, raise_failures=False)
    assert DeadLetter.objects.get().attempts == len(calls) == (1 if isinstance(error, GiveUp) else 5)
    assert not Breaker.objects.exists()


@pytest.mark.parametrize(
    "error", [TaskTimeout(), TryLater(), ExceptionGroup("", [ValueError(), ExceptionGroup("", [ConnectionError()])])]
)
def test_errors_that_open_the_breaker(error):
    errors["a"] = error
    enqueue(call)
    work()
    assert is_open()
    assert BlockedExecution.objects.get().attempts == 0


def test_an_error_that_must_not_be_retried_opens_the_breaker_and_ends_its_job():
    errors["a"] = ConnectionResetError()
    first, second = enqueue(call), enqueue(call)
    work()
    assert (DeadLetter.objects.get().id, BlockedExecution.objects.get().id) == (first, second)
    redriving.redrive([first])
    work()
    assert (len(calls), BlockedExecution.objects.count()) == (1, 2)


def test_try_later_sets_the_wait_even_under_a_burst():
    errors["a"] = TryLater(delay=60 * SECOND)
    for _ in range(10):
        enqueue(paced)
    work()
    let_pass(50)
    assert len(calls) == 1
    let_pass(10)
    assert len(calls) == 2


def test_jobs_that_fail_together_count_as_one_wait(sent):
    errors["a"] = ConnectionError()
    for _ in range(10):
        enqueue(patient)
    runs = [inline._InlineExecutor().prepare(job) for job in pick_up(claim()).taken]
    with sessions(3) as others:
        started = [other.begin(lambda n=n: [one.sync() for one in runs[n::3]]) for n, other in enumerate(others)]
        outcomes = [outcome for one in started for outcome in one.result()]
    assert sorted(outcome.reason for outcome in outcomes) == ["retry"] * 4 + ["snoozed"] * 6
    assert {run_outcome_of(outcome).name for outcome in outcomes} == {"FAILED"}
    assert (Breaker.objects.get().wait, len(sent)) == (SECOND, 1)


def test_a_buffered_job_notices_that_another_process_has_opened_the_breaker(monkeypatch):
    enqueue(call)
    [job] = pick_up(claim()).taken
    execute("INSERT INTO pgbus_breakers (key, opened_at, next_at) VALUES ('a', now(), now() + '1 hour')")
    monkeypatch.setattr(hooks, "FRESH_SECONDS", 0)
    run(job)
    work()
    assert (calls, BlockedExecution.objects.get().attempts) == ([], 0)


def test_a_late_success_does_not_close_the_breaker():
    enqueue(call)
    [early] = pick_up(claim()).taken
    outage()
    queueing.complete(early)
    assert is_open()


def test_a_failure_is_counted_after_the_job_has_lost_its_connection():
    enqueue(call)
    [job] = pick_up(claim()).taken
    with sessions(1) as thread:
        thread.do(lambda: connection.connection.close())
        assert thread.do(hooks.grant_uncounted_retry, job, ConnectionError(), may_retry=True)
    assert is_open()


def test_a_healthy_key_writes_no_row():
    for _ in range(3):
        enqueue(call)
    jobs = claim()
    with CaptureQueriesContext(connection) as queries:
        queueing.complete(*pick_up(jobs).taken)
    assert sum("pgbus_breakers" in query["sql"] for query in queries) == 2
    assert not Breaker.objects.exists()


def test_a_worker_without_the_feature_does_not_get_the_job():
    enqueue(call)
    assert queueing.claim() == []
    assert BlockedExecution.objects.get().waits_for == "feature"


# --- probing --------------------------------------------------------------------------------------


@pytest.mark.parametrize("what", [awaited, atomic, stepped, counted_step, paced, limited, ordered, unique, alone])
def test_jobs_with_one_attempt_survive_failed_probes(what):
    outage(what)
    let_pass(1)
    let_pass(2)
    assert (len(calls), Breaker.objects.get().wait) == (2, 4 * SECOND)
    errors.clear()
    let_pass(4)
    assert (succeeded(), Slot.objects.count(), Breaker.objects.count()) == (3, 0, 0)


def test_an_ordered_key_keeps_its_order():
    first, *_ = outage(ordered)
    SlotReaper().reap()
    assert Slot.objects.get().message_id == first
    let_pass(1)
    errors.clear()
    let_pass(2)
    assert calls == list("xxyz")


def test_a_parked_job_keeps_its_uniqueness_key_and_its_batch_open():
    with Batch():
        enqueue(unique, "a", "w")
    outage(unique)
    with pytest.raises(JobNotUnique):
        enqueue(unique, "a", "w")
    assert BatchRow.objects.get().finished_at is None
    errors.clear()
    let_pass(1)
    assert BatchRow.objects.get().finished_at is not None


@pytest.mark.parametrize("what", [call, limited])
@pytest.mark.parametrize("names", ["xy", "xyz"])
def test_a_job_that_always_fails_is_not_every_probe(what, names, sent):
    errors["x"] = ConnectionError()
    outage(what, names)
    del errors["a"]
    let_pass(1)
    let_pass(2)
    assert succeeded() == len(names) - 1
    assert sent[1] == ("closed", "a", "recovered")


def test_jobs_that_always_fail_do_not_take_every_token():
    errors["x"] = errors["y"] = ConnectionError()
    outage(hourly)
    del errors["a"]
    while "z" not in calls and len(calls) < 4:
        before = len(calls)
        for _ in range(2):  # Several waits end before the next token.
            let_pass(3)
        execute("UPDATE pgbus_rate_limits SET next_at = now()")
        work()
        assert len(calls) == before + 1
    assert succeeded() == 1


def test_a_probe_keeps_its_turn_while_it_can_get_a_token():
    outage(hourly, "x")
    let_pass(1)
    errors.clear()
    enqueue(call)
    work()
    assert calls == []
    pause_queue("default")
    assert not state.read(["a"])["a"].probe_left


def test_a_probe_that_waits_for_a_token_does_not_hold_up_jobs_that_need_none():
    outage(hourly, "xy")
    let_pass(1)
    errors.clear()
    enqueue(call, "a", "free")
    blocked_executions.move_to_queues(
        [enqueue(hourly, "a", "z")]
    )  # The newest job is the first choice, if it needs no token.
    work()
    let_pass(1)
    assert (calls, is_open()) == (["free"], False)


@pytest.mark.parametrize(("what", "attempts"), [(tolerant, 2), (tolerant_step, 1)])
def test_a_breaker_that_stays_closed_respects_max_attempts(what, attempts):
    errors["a"] = ConnectionError()
    enqueue(what)
    work()
    assert (len(calls), DeadLetter.objects.count(), is_open()) == (attempts, 1, False)


def excuse_once(what, name):
    """Let a job open its breaker, and leave the job in its queue with the breaker closed again."""
    with mock.patch.object(hooks, "_rule_for", return_value=CircuitBreaker(on=ConnectionError, after=1)):
        [id] = outage(what, [name])
    errors[name] = errors.pop("a")
    execute("DELETE FROM pgbus_breakers")
    state.advance(["a"])
    return id


@pytest.mark.parametrize(("what", "expected"), [(tolerant, [4, 4]), (tolerant_step, [2, 4, 4])])
def test_a_last_attempt_backs_off_until_its_time_is_spent_although_others_succeed(what, expected, monkeypatch):
    monkeypatch.setattr(hooks, "EXCUSED_WAITS", 2)
    poison = excuse_once(what, "poison")
    work()
    for wait in expected:
        assert round((Delayed.objects.get().due_at - timezone.now()).total_seconds() / SECOND) == wait
        enqueue(what)
        execute("UPDATE pgbus_delayed SET due_at = now()")
        work()
    assert (DeadLetter.objects.get().id, succeeded()) == (poison, len(expected))


def test_a_job_expires_instead_of_backing_off_past_its_deadline():
    excuse_once(tolerant.using(expires=2 * SECOND), "x")
    work()
    assert Archived.objects.get().note == "expired"


def test_a_last_attempt_is_kept_if_the_failure_cannot_be_counted(monkeypatch):
    excuse_once(brief, "x")
    monkeypatch.setattr(hooks, "_query_or_none", lambda query: None)
    work()
    assert Delayed.objects.get().attempts == 0


def test_a_job_that_fails_alone_is_excused_for_a_limited_time_and_again_after_a_redrive(monkeypatch):
    monkeypatch.setattr(hooks, "EXCUSED_WAITS", 3)
    [id] = outage(brief, "x")
    for _ in range(3):
        assert not DeadLetter.objects.exists()
        let_pass(1)
    redriving.redrive([DeadLetter.objects.get().id])
    let_pass(1)
    assert (len(calls), BlockedExecution.objects.get().id) == (4, id)


def test_a_recovery_that_does_not_last_costs_no_job():
    errors["x"] = errors["y"] = ConnectionError()
    outage(brief, "xy")
    let_pass(1)
    execute("DELETE FROM pgbus_breakers")
    state.advance(["a"])
    runs = [inline._InlineExecutor().prepare(job) for job in pick_up(claim()).taken]
    assert [(outcome.reason, outcome.delay) for outcome in (one.sync() for one in runs)] == [("snoozed", SECOND)] * 2
    assert sorted(calls) == list("xyy")


@pytest.mark.parametrize("error", [ConnectionError(), TryLater()])
def test_a_new_job_is_probed_before_a_row_of_jobs_that_always_fail(error):
    errors["bad"] = error
    outage(brief, ["bad"] * 6)
    del errors["a"]
    enqueue(brief, "a", "good")
    work()
    for _ in range(2):
        let_pass(10)
    assert succeeded() == 1


def test_the_probe_is_the_job_that_has_failed_least():
    outage(call, "xy")
    let_pass(1)
    enqueue(call, "a", "z")
    work()
    let_pass(2)
    assert calls == list("yz")


@pytest.mark.parametrize("ending", ["never", "success", "failure"])
def test_a_slow_probe_is_overtaken_after_the_longest_wait_and_still_counts(ending):
    outage(brief)
    offer()
    [slow] = pick_up(claim()).taken
    let_pass(0.5)
    assert calls == []
    if ending == "never":
        errors.clear()
    let_pass(0.5)
    if ending == "never":
        assert (succeeded(), is_open()) == (2, False)
        return
    assert len(calls) == 1
    if ending == "success":
        errors.clear()
    run(slow)
    assert (is_open(), DeadLetter.objects.count()) == (ending == "failure", 0)


def test_the_time_of_a_failed_probe_counts_towards_the_longest_wait():
    outage(brief)
    offer()
    [slow] = pick_up(claim()).taken
    let_pass(0.7)
    run(slow)
    work()
    errors.clear()
    let_pass(0.3)
    assert succeeded() == 3


@pytest.mark.parametrize("what", [watcher, poller])
def test_a_success_returns_only_the_attempts_that_the_outage_cost(what):
    def run_again(error):
        errors["a"] = error
        execute("UPDATE pgbus_delayed SET due_at = now()")
        execute("UPDATE pgbus_breakers SET next_at = now()")
        execute("UPDATE pgbus_blocked_executions SET due_at = now()")
        recover.move_due(["default"])
        [job] = pick_up(claim()).taken or pick_up(claim()).taken
        run(job)

    enqueue(what)
    for error in [ConnectionError(), ValueError(), None, *[ConnectionError(), None] * 2]:
        run_again(error)
    (job,) = [*Delayed.objects.all(), *BlockedExecution.objects.all()]
    assert (job.attempts, len(job.errors)) == (1, 4)


@pytest.mark.parametrize("what", [sleeper, poller])
def test_a_run_that_calls_the_service_and_then_waits_is_a_success(what, sent):
    errors["bad"] = ConnectionError()
    for name in ["bad", "good", "bad", "good"]:
        enqueue(what, "a", name)
    work()
    assert (len(calls), sent) == (4, [])
    outage(what)
    assert is_open()
    errors.clear()
    let_pass(1)
    assert (sorted(calls), is_open()) == (["y", "z"], False)


def test_a_probe_that_waits_without_running_a_step_is_no_success():
    execute("INSERT INTO pgbus_breakers (key, opened_at) VALUES ('a', now())")
    enqueue(late_caller)
    work()
    assert (Delayed.objects.count(), is_open()) == (1, True)


def test_a_probe_that_the_worker_postpones_is_no_success():
    outage()
    offer()
    [probe] = pick_up(claim()).taken
    executor = inline._InlineExecutor()
    outcome = executor.snooze_unstarted(executor.prepare(probe), "start of the event loop", OSError())
    end.transition_for(outcome)([outcome], outcome.ended)
    assert is_open()


def test_two_workers_get_one_probe():
    outage(names="x")
    offer()
    enqueue(call)
    first, second = claim()
    with sessions(1) as other:
        with transaction.atomic():
            assert pick_up([first]).taken == [first]
            assert other.begin(lambda: pick_up([second])).result().contested == [second]
        assert other.begin(lambda: pick_up([second])).result().parked == [second]


def test_a_killed_probe_is_replaced():
    outage()
    offer()
    [probe] = pick_up(claim()).taken
    assert state.advance(["a"]) == 0
    queueing.expire_leases(probe.id)
    queueing.requeue_expired(probe.id)
    errors.clear()
    work()
    assert succeeded() == 3


@pytest.mark.parametrize("error", [GiveUp(), ValueError()])
def test_a_probe_that_ends_another_way_is_followed_by_the_next(error):
    outage()
    errors.clear()
    offer()
    [probe] = pick_up(claim()).taken
    errors["a"] = error
    run(probe)
    errors.clear()
    assert Message.objects.count() == 1
    work()
    assert not is_open()


@pytest.mark.parametrize("stage", ["timer", "offered", "running"])
def test_a_cancelled_probe_is_replaced(stage):
    outage()
    errors.clear()
    id = Breaker.objects.get().timer_id
    if stage != "timer":
        offer()
    running = pick_up(claim()).taken if stage == "running" else []
    cancel(id)
    queueing.requeue(*running)
    let_pass(state.OFFER_SECONDS / SECOND)
    assert succeeded() == 2


@pytest.mark.parametrize("is_paused", [True, False])
def test_jobs_of_a_paused_or_unserved_queue_do_not_hold_up_the_others(is_paused):
    outage(call.using(queue_name="other"), "uvwxyz")
    outage(names="1")
    errors.clear()
    if is_paused:
        pause_queue("other")
    for _ in range(2):
        let_pass(state.OFFER_SECONDS / SECOND, "default")
        PromotionSweep().sweep()
    work("default")
    assert (calls, is_open()) == (["1"], False)


def test_jobs_expire_while_they_are_parked():
    outage(call.using(expires=600))
    for table, change in (("pgbus_blocked_executions", ", deadline = deadline - 3600"), ("pgbus_messages", "")):
        execute(f"UPDATE {table} SET enqueued_at = enqueued_at - interval '1 hour' {change}")
    PromotionSweep().sweep()
    work()
    assert (calls, Archived.objects.filter(note="expired").count()) == ([], 3)
    errors.clear()
    enqueue(call)
    let_pass(1)
    assert (succeeded(), is_open()) == (1, False)


def test_a_worker_probes_by_itself():
    outage()
    errors.clear()
    execute("UPDATE pgbus_blocked_executions SET due_at = now() + '0.1 s' WHERE due_at IS NOT NULL")
    with a_worker():
        until(lambda: succeeded() == 3)


def test_a_burst_does_not_wait_for_an_open_breaker():
    errors["a"] = TryLater(delay=3600)
    for name in "xyz":
        enqueue(awaited, "a", name)
    assert run_burst() == 0
    assert BlockedExecution.objects.count() + Delayed.objects.count() == 3


@pytest.mark.django_db
def test_the_test_helpers_skip_the_waits():
    outage()
    errors.clear()
    run_enqueued(include_delayed=True)
    assert succeeded() == 3
    errors["a"] = ConnectionError()
    result = stepped.enqueue()
    with pytest.raises(ConnectionError):
        run_workflow(result)
    errors.clear()
    assert run_workflow(result).status == "SUCCESSFUL"


@pytest.mark.django_db
@pytest.mark.parametrize("is_workflow", [False, True])
def test_the_test_helpers_leave_a_job_parked_if_its_probes_keep_failing(is_workflow, monkeypatch):
    monkeypatch.setattr("django_pgbus.testing.claiming.MAX_BREAKER_WAITS", 2)
    errors["a"] = ConnectionError()
    result = stepped.enqueue("a", "down")
    if is_workflow:
        run_workflow(result, raise_failures=False, limit=15)
    else:
        call.using(run_after=timezone.now() + timedelta(days=30)).enqueue("b", "later")
        run_enqueued(include_delayed=True, raise_failures=False, limit=15)
    assert calls == ["down"] * 3 + ([] if is_workflow else ["later"])
    assert BlockedExecution.objects.get().attempts == 0


# --- closing --------------------------------------------------------------------------------------


def test_a_backlog_is_released_in_steps_that_a_burst_completes(monkeypatch, sent):
    monkeypatch.setattr(state, "JOBS_PER_PAGE", 2)
    outage(names="1234567")
    errors.clear()
    assert stats.stopped_keys(None, 10)[0].resume()
    assert (Message.objects.count(), state.resume("a"), sent[1:]) == (2, False, [("closed", "a", "resumed")])
    recover.move_due(["default"])
    assert Message.objects.count() == 4
    assert run_burst() == 0
    assert succeeded() == 7


def test_the_sweep_releases_jobs_after_a_crash():
    outage()
    Breaker.objects.all().delete()
    assert PromotionSweep().sweep() == 3


def test_a_deploy_that_removes_the_breaker_releases_its_jobs(monkeypatch, sent):
    outage()
    errors.clear()
    monkeypatch.setitem(globals(), "call", changed(call, breaker=None))
    with as_first_worker_without("breaker", call):
        let_pass(1)
    assert (succeeded(), sent[-1]) == (3, ("closed", "a", "removed"))


def test_an_outage_is_reported_with_its_masked_error(admin_client):
    id = int(secretive.enqueue("hunter22").id)
    work()
    execute("INSERT INTO pgbus_breakers (key, opened_at) VALUES ('without a cause', now())")
    ours, theirs = [problem.text for problem in health_report().problems if problem.code == "open_breaker"]
    assert ("ConnectionError" in ours, "no answer" in ours, "without a cause" in theirs) == (True, False, True)
    (listed,) = document("errors", "--task", secretive.module_path)["breakers"]
    assert (listed["key"], listed["message"], listed["job"]) == (f"hook-{MASK}", f"no answer for {MASK}", id)
    assert not breakers.shown_beside_errors(JobFilter(states=("dead",))).listed
    for url, text in [("/admin/pgbus/", "ConnectionError"), ("/admin/pgbus/error/", "no answer for")]:
        page = admin_client.get(url).content.decode()
        assert (text in page, "hunter22" in page) == (True, False)


def reported():
    return [problem.subject for problem in health_report().problems if problem.code == "open_breaker"]


@pytest.mark.parametrize("kind", [call, awaited, atomic, stepped])
def test_a_requested_delay_is_reported_only_after_at_most(kind):
    errors["a"] = TryLater(86_400)
    enqueue(kind)
    work()
    assert (reported(), len(document("locks")["stopped"]), len(document("errors")["breakers"])) == ([], 1, 1)
    execute("UPDATE pgbus_breakers SET opened_at = opened_at - make_interval(secs => at_most)")
    assert reported() == ["a"]


def test_the_latest_probe_decides_whether_a_breaker_is_reported():
    enqueue(call)
    for error, expected in [
        (ConnectionError(), ["a"]),
        (TryLater(SECOND), []),
        (TryLater(), ["a"]),
        (TryLater(SECOND), []),
        (ConnectionError(), ["a"]),
    ]:
        errors["a"] = error
        let_pass(20)
        assert reported() == expected
    assert len(calls) == 5


@pytest.mark.parametrize("names", ["xy", "yx"])
def test_a_requested_delay_counts_among_jobs_that_fail_together(names):
    errors.update(x=ConnectionError(), y=TryLater(60 * SECOND))
    for name in names:
        enqueue(call, "a", name)
    for run in [inline._InlineExecutor().prepare(job) for job in pick_up(claim()).taken]:
        run.sync()
    assert (calls, reported()) == (list(names), [])


def test_requested_delays_do_not_hide_an_outage(monkeypatch):
    monkeypatch.setattr(breakers, "MAX_READ", 2)
    errors.update(a=TryLater(3600), b=TryLater(3600), c=ConnectionError())
    for key in "abc":
        enqueue(call, key)
    work()
    assert reported() == ["c"]


def test_the_gauge_counts_open_breakers():
    outage()
    execute("INSERT INTO pgbus_breakers (key, failures) VALUES ('counting', 1)")
    assert Scraped().value("pgbus_breakers_open") == 1


def test_only_idle_rows_are_swept():
    outage()
    execute("INSERT INTO pgbus_breakers (key, opened_at) VALUES ('counting', NULL), ('unused', now())")
    assert sweeps.delete_idle() == 0
    execute("UPDATE pgbus_breakers SET next_at = now() - interval '2 hours'")
    assert sweeps.delete_idle() == 2
    assert is_open()


def test_a_timeout_that_kills_the_worker_opens_the_breaker_and_keeps_the_last_attempt(monkeypatch):
    monkeypatch.setattr(concluding, "WAIT_SECONDS", 60)
    call.using(max_attempts=1).enqueue(name="killed")
    (job,) = pick_up(claim()).taken
    killed.fail_timed_out(job.id, job.delivery, max_attempts=1, ran_for=1, worker="w")
    run_burst()
    assert (calls, DeadLetter.objects.count()) == ([], 0)
    assert BlockedExecution.objects.get().attempts == 0


@pytest.mark.parametrize("what", [tolerant, tolerant_step])
@pytest.mark.parametrize("recovers", [True, False])
def test_a_parked_job_that_fails_only_while_the_breaker_is_closed_keeps_its_last_attempt(what, recovers):
    execute("INSERT INTO pgbus_breakers (key, opened_at, next_at) VALUES ('a', now(), now() + '1 hour')")
    errors["x"] = ConnectionError()
    id = enqueue(what, "a", "x")
    work()
    execute("UPDATE pgbus_breakers SET next_at = now()")
    enqueue(what, "a", "returns early")
    work()
    assert (calls[:2], is_open(), DeadLetter.objects.count()) == (["returns early", "x"], False, 0)
    if recovers:
        errors.clear()
    for _ in range(hooks.EXCUSED_WAITS + 2):
        execute("UPDATE pgbus_delayed SET due_at = now()")
        work()
    assert queueing.state(id) == ("succeeded" if recovers else "dead")
