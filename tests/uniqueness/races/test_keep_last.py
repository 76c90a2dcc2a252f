"""With `on_conflict="keep_last"`, one job runs and the last one waits."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from django_pgbus import (
    Batch,
    Limit,
    Unique,
    cancel,
    debounce,
    ensures_uniqueness,
    limits_concurrency,
    limits_rate,
    set_concurrency_limit,
    set_rate_limit,
    signals,
    task,
    workflows,
)
from django_pgbus.compat import InvalidTask
from django_pgbus.concurrency.policy import BoundLimit
from django_pgbus.jobs import constraints, recover
from django_pgbus.jobs.claim import pick_up
from django_pgbus.models import Archived, BlockedExecution, Message
from django_pgbus.queues.requirements import UNREGISTERED_WORKER
from django_pgbus.tasks.middleware import TenantAware
from django_pgbus.uniqueness import keep_last
from tests.limits.rated import claim_waiting, let_pass, start_all
from tests.support.constrained import claim_and_pick_up, enqueue, parked, slots
from tests.support.guards import run_without_blocking, started
from tests.support.mutations import fails_if, without, without_code
from tests.support.queueing import COMMITTED, LEASE, claim, complete, fail, make_due, requeue, snooze, state
from tests.support.sessions import execute, sessions

pytestmark = [COMMITTED, pytest.mark.races]

keeps_last = ensures_uniqueness(key=lambda key: f"index-{key}", strategy="while_executing", on_conflict="keep_last")


@task
def afterwards(key): ...


@keeps_last
@task
def reindex(key): ...


@keeps_last
@task(on_failure=afterwards)
def with_failure_task(key): ...


@keeps_last
@task
def other_task(key): ...


@keeps_last
@limits_concurrency(to=2)
@task
def limited(key): ...


@keeps_last
@limits_concurrency(to=1)
@task
def lowered(key): ...


@keeps_last
@debounce(key=lambda key: key, wait=60)
@limits_concurrency(to=2)
@task
def debounced(key): ...


@keeps_last
@limits_rate(to=1, per=3600)
@task
def rated(key): ...


@keeps_last
@limits_rate(to=1, per=3600)
@limits_concurrency(to=3)
@task
def rated_and_limited(key): ...


class Tenant(TenantAware):
    name = "tenant"
    selected = None

    def capture(self):
        return self.selected


@pytest.fixture
def select(settings, monkeypatch):
    settings.PGBUS = {"MIDDLEWARE": [f"{__name__}.Tenant"]}
    return lambda name: monkeypatch.setattr(Tenant, "selected", name)


def park(declared=reindex, key="a"):
    id = enqueue(declared, key)
    claim_and_pick_up()
    return id


def test_only_the_last_of_many_calls_runs_next(request):
    sent = []

    def receiver(holder, policy, **named):
        sent.append((holder, policy))

    signals.job_not_unique.connect(receiver)
    request.addfinalizer(lambda: signals.job_not_unique.disconnect(receiver))
    running = started(reindex, "a")
    first = park()
    second = enqueue(reindex, "a")
    last = park()
    assert parked() == [last]
    assert sent == [(last, "keep_last")] * 2
    for id in (first, second):
        assert reindex.get_result(str(id)).status == "FAILED"
        assert str(last) in Archived.objects.get(id=id).note
    complete(running)
    assert [job.id for job in claim_and_pick_up().taken] == [last]


def test_a_replaced_job_does_not_run_its_failure_task():
    running, replaced, last = (enqueue(with_failure_task, "a") for _ in range(3))
    claim_and_pick_up(worker=UNREGISTERED_WORKER)
    assert state(replaced) == "discarded"
    assert parked() == [last]
    assert Message.objects.get().id == running


def test_jobs_of_another_key_or_task_are_kept():
    started(reindex, "a")
    started(reindex, "b")
    waiting = [enqueue(reindex, "a"), enqueue(reindex, "b"), park(other_task)]
    assert parked() == waiting


@pytest.mark.parametrize("stop", [fail, snooze, requeue])
@fails_if(
    without_code(
        "key and key.unstarted_delivery == job.delivery - 1",
        "key",
        fault="a job that has started is marked as unstarted",
    )
)
def test_a_job_that_has_started_is_kept(stop):
    earlier = started(reindex, "a")
    enqueue(reindex, "a")
    holder = claim()
    stop(earlier)
    pick_up(holder)
    make_due(earlier.id)
    recover.move_due(["default"])
    claim_and_pick_up()
    last = park()
    assert parked() == [earlier.id, last]


def in_batch():
    with Batch():
        reindex.enqueue("a")


@pytest.mark.parametrize(
    "send", [in_batch, lambda: workflows.chain(reindex, afterwards).enqueue("a")], ids=["batch", "chain"]
)
def test_a_job_whose_result_is_awaited_is_kept(send):
    started(reindex, "a")
    send()
    park()
    send()
    claim_and_pick_up()
    assert len(parked()) == 3


@pytest.mark.parametrize("change", [{"queue": "urgent"}, {"priority": 5}])
def test_a_job_is_not_replaced_by_one_that_may_run_much_later(change):
    started(reindex, "a")
    first = park()
    BlockedExecution.objects.update(**change)
    last = park()
    assert parked() == [first, last]


def test_a_job_that_is_not_due_is_kept():
    started(limited, "a")
    later = enqueue(limited, "a", after=60)
    last = park(limited)
    assert parked() == [later, last]


def test_a_job_is_not_replaced_by_one_that_expires_first():
    started(reindex, "a")
    waiting = [park(), park(reindex.using(expires=60))]
    assert parked() == waiting
    last = park()
    assert parked() == [last]


def test_it_combines_with_debouncing_and_a_limit():
    ids = []
    for _ in range(3):
        ids.append(enqueue(debounced, "a"))
        make_due(ids[-1])
        recover.move_due(["default"])
        claim_and_pick_up()  # The job asks for a slot,
        claim_and_pick_up()  # and then for its key.
    assert state(ids[1]) == "discarded"
    assert parked() == [ids[2]]
    assert list(slots()) == [ids[0]]


def test_a_job_that_was_parked_under_a_lowered_limit_is_replaced(monkeypatch):
    started(reindex, "a")
    slot_holder = started(limited, "b")
    first = enqueue(limited, "a")
    monkeypatch.setattr("django_pgbus.tasks.rules.find_task", lambda path: lowered)
    claim_and_pick_up()  # The job loses the second slot.
    assert parked() == [first]
    complete(slot_holder)
    (waiting_for_key,) = claim_and_pick_up().parked
    assert constraints.read(waiting_for_key.constraints).get(BoundLimit).to == 1
    last = park(limited)
    assert parked() == [last]
    assert state(first) == "discarded"


@fails_if(
    without_code(
        "_with_lowered_limit(updated,",
        "_with_lowered_limit(stored,",
        fault="storing a lowered limit drops the unstarted mark",
    )
)
def test_a_job_that_was_parked_under_a_lowered_limit_is_replaced_within_its_tenant(select, monkeypatch):
    select("globex")
    started(reindex, "a")
    of_other_tenant = park(limited)
    select("acme")
    started(reindex, "a")
    slot_holder = started(limited, "b")
    first = enqueue(limited, "a")

    select(None)  # A worker claims jobs outside any tenant.
    monkeypatch.setattr("django_pgbus.tasks.rules.find_task", lambda path: lowered)
    claim_and_pick_up()  # The job loses the second slot.
    assert BlockedExecution.objects.get(id=first).waits_for == "semaphore"
    complete(slot_holder)
    (waiting_for_key,) = claim_and_pick_up().parked
    assert constraints.read(waiting_for_key.constraints).get(BoundLimit).to == 1
    assert parked("acme:index-a") == [first]

    select("acme")
    last = enqueue(limited, "a")
    select(None)
    claim_and_pick_up()
    assert state(first) == "discarded"
    assert parked("acme:index-a") == [last]
    assert parked("globex:index-a") == [of_other_tenant]


def test_a_call_in_an_open_transaction_blocks_nobody_and_still_runs():
    running = started(reindex, "a")
    with sessions(2) as (importer, web):
        importer.open()
        late = importer.do(enqueue, reindex, "a")
        run_without_blocking(web, park)
        complete(running)
        complete(*claim_and_pick_up().taken)
        importer.commit()
    assert [job.id for job in claim_and_pick_up().taken] == [late]


@fails_if(without("LOCK_WAITERS", "SKIP LOCKED"))
def test_a_locked_job_is_kept():
    started(reindex, "a")
    first = park()
    with sessions(2) as (operator, worker):
        operator.open()
        operator.sql("SELECT FROM pgbus_blocked_executions FOR UPDATE")
        try:
            last = run_without_blocking(worker, park)
        finally:
            operator.roll_back()
    assert parked() == [first, last]


def before(monkeypatch, name, action):
    """Call `action` on another connection, just before a step of the replacement."""
    step = getattr(keep_last, name)

    def delayed_step(*args):
        with sessions() as other:
            other.do(action)
        return step(*args)

    monkeypatch.setattr(keep_last, name, delayed_step)


@fails_if(
    without_code(
        " and delivery_by_id.get(successor.id) == successor.delivery",
        "",
        fault="a cancelled successor still replaces the job",
    )
)
def test_a_job_whose_successor_is_cancelled_meanwhile_is_kept(monkeypatch):
    started(reindex, "a")
    first = park()
    before(monkeypatch, "_archive", lambda: cancel(str(parked()[-1])))
    park()
    assert parked() == [first]


def test_a_job_that_gets_the_key_meanwhile_is_kept(monkeypatch):
    running = started(reindex, "a")
    first = park()
    before(monkeypatch, "_archive", lambda: complete(running))
    last = park()
    assert state(first) == "ready"
    assert parked() == [last]


def test_the_successor_gets_a_key_that_is_freed_while_both_jobs_are_locked(monkeypatch):
    running = started(reindex, "a")
    first = park()
    before(monkeypatch, "end", lambda: complete(running))
    last = park()
    assert (state(first), state(last)) == ("discarded", "ready")


def test_a_failed_replacement_keeps_both_jobs(monkeypatch):
    started(reindex, "a")
    before(monkeypatch, "end", lambda: 1 / 0)
    waiting = [park(), park()]
    assert parked() == waiting


def start_first():
    (job,) = pick_up(claim(limit=1) or claim_waiting(limit=1)).taken
    return job


def replaced_ids():
    return sorted(Archived.objects.filter(outcome="discarded").values_list("id", flat=True))


@pytest.mark.parametrize("declared", [reindex, limited, rated, rated_and_limited], ids=lambda one: one.name)
def test_a_backlog_is_reduced_to_its_last_job(declared, monkeypatch):
    monkeypatch.setattr(keep_last, "PAGE_SIZE", 3)
    first, *between, last = (enqueue(declared, "a") for _ in range(12))
    running = start_first()
    assert running.id == first
    assert replaced_ids() == between
    assert all(str(last) in job.note for job in Archived.objects.all())
    assert set(slots()) == ({first, last} if declared.limit else set())
    complete(running)
    let_pass(2 * 3600)
    assert start_all() == [last]


def test_the_backlogs_of_keys_with_any_characters_are_merged_separately():
    keys = ["a", 'a", "name": "', "a\\", "ü😀%s", "x" * 5000, "x" * 5001]
    _, between, _ = ([enqueue(reindex, key) for key in keys] for _ in range(3))
    claim_and_pick_up(limit=len(keys))
    assert replaced_ids() == between


def test_a_backlog_is_merged_within_its_tenant(select):
    ids = {}
    for tenant in ("acme", "globex"):
        select(tenant)
        ids[tenant] = [enqueue(reindex, "a") for _ in range(3)]
    select(None)
    start_first()
    assert replaced_ids() == [ids["acme"][1]]


def test_a_backlog_keeps_the_jobs_that_may_not_be_replaced():
    _, older, requeued, elsewhere = (enqueue(reindex, "a") for _ in range(4))
    Message.objects.filter(id=requeued).update(delivery=2)
    Message.objects.filter(id=elsewhere).update(queue="other")
    in_batch()
    workflows.chain(reindex, afterwards).enqueue("a")
    enqueue(other_task, "a")
    enqueue(reindex, "a", after=60)
    enqueue(reindex, "a")
    enqueue(reindex.using(expires=60), "a")
    enqueue(reindex.using(priority=-1), "a")
    start_first()
    assert replaced_ids() == [older]


def test_a_slow_merge_stops_before_the_leases_end(monkeypatch):
    clock = SimpleNamespace(monotonic=lambda: len(replaced_ids()) * LEASE / 6)
    monkeypatch.setattr(keep_last, "time", clock)
    monkeypatch.setattr(keep_last, "PAGE_SIZE", 4)
    for _ in range(12):
        enqueue(reindex, "a")
    start_first()
    assert 0 < clock.monotonic() < LEASE


def test_the_next_job_merges_what_one_claim_has_left(monkeypatch):
    monkeypatch.setattr(keep_last, "PAGE_SIZE", 4)
    monkeypatch.setattr(keep_last, "MAX_REPLACED_PER_CLAIM", 3)
    ids = [enqueue(reindex, "a") for _ in range(9)]
    complete(start_first())
    assert replaced_ids() == ids[5:8]
    start_first()
    assert replaced_ids() == ids[2:8]


@pytest.mark.parametrize("rows", ["pgbus_messages WHERE id", "pgbus_semaphore_slots WHERE message_id"])
def test_a_ready_job_is_kept_if_it_or_its_slot_is_locked(rows):
    _, locked, free, _ = (enqueue(limited, "a") for _ in range(4))
    with sessions(2) as (operator, worker):
        operator.open()
        operator.sql(f"SELECT FROM {rows} = {locked} FOR UPDATE")
        try:
            run_without_blocking(worker, start_first)
        finally:
            operator.roll_back()
    assert replaced_ids() == [free]


def test_a_ready_job_that_is_claimed_meanwhile_is_kept(monkeypatch):
    _, _, unclaimed, _ = (enqueue(reindex, "a") for _ in range(4))
    before(monkeypatch, "_archive", lambda: claim(limit=1))
    start_first()
    assert replaced_ids() == [unclaimed]


def test_a_ready_job_whose_successor_is_cancelled_meanwhile_is_kept(monkeypatch):
    _, older, last = (enqueue(reindex, "a") for _ in range(3))
    before(monkeypatch, "_archive", lambda: cancel(str(last)))
    start_first()
    assert state(older) == "ready"


@pytest.mark.parametrize(
    "key", [r'"\u0000"', r'"\ud800"', "1e999999", str(list(range(9000)))], ids=["NUL", "surrogate", "number", "long"]
)
def test_the_indexes_accept_any_stored_value(key):
    for _ in range(3):
        enqueue(limited, "a")
    text = f'{{"unique": {{"key": {key}, "unstarted_delivery": 0}}}}'
    for table in ("pgbus_messages", "pgbus_blocked_executions"):
        assert execute(f"UPDATE {table} SET constraints = %s::json, task = %s RETURNING id", [text, key])


def undeclared(key): ...


@pytest.mark.parametrize(
    "options",
    [
        {"unique": Unique(key="index", on_conflict="keep_last")},
        {"unique": reindex.unique, "limit": Limit(to=2, on_conflict="discard")},
        {"unique": reindex.unique, "limit": Limit(to=2, on_conflict="raise")},
        {"unique": reindex.unique, "limit": Limit(to=1, ordered=True)},
    ],
    ids=["until_executed", "discard", "raise", "ordered"],
)
def test_a_combination_that_could_lose_the_last_call_is_refused(options):
    with pytest.raises(InvalidTask):
        task(**options)(undeclared)


@keeps_last
@limits_concurrency(to=2, key=lambda region: region)
@task
def limited_by_region(key, region): ...


@keeps_last
@limits_rate(to=1, per=3600, key=lambda region: region)
@task
def rated_by_region(key, region): ...


@pytest.mark.parametrize("is_paused_first", [True, False])
@pytest.mark.parametrize(
    ("regional", "set_limit"), [(limited_by_region, set_concurrency_limit), (rated_by_region, set_rate_limit)]
)
def test_a_job_of_a_paused_limit_replaces_only_jobs_of_that_limit(regional, set_limit, is_paused_first):
    if is_paused_first:
        set_limit("paused", 0)
    ids = [enqueue(regional, "a", region) for region in ("eu", "eu", "us", "paused", "paused")]
    set_limit("paused", 0)
    start_first()
    assert replaced_ids() == [ids[1], ids[3]]
