"""
Every waiting job gets its turn under every rule and allowed pair of rules, however slow its queue.

Time passes in steps, by ageing the rows. A job stays in its queue for longer than a job's lease, a slot's lease and a first
reservation. New jobs keep arriving, so that the first ones cannot simply wait until the others are gone.

Likewise, every entry of a stream gets its turn, however many others keep snoozing or failing.
"""

from __future__ import annotations

import contextlib
import random
from collections import Counter
from datetime import timedelta
from itertools import combinations

import pytest
from django.apps import apps
from django.db.models import DateTimeField

from django_pgbus import (
    ConcurrencyLimitExceeded,
    JobNotUnique,
    Snooze,
    cancel,
    circuit_breaker,
    debounce,
    ensures_uniqueness,
    limits_concurrency,
    limits_rate,
    set_concurrency_limit,
    task,
)
from django_pgbus.compat import InvalidTask
from django_pgbus.limits.breakers import hooks as breaker_hooks
from django_pgbus.limits.sweeps import PromotionSweep
from django_pgbus.models import BlockedExecution, Delayed, Message
from django_pgbus.storage.jobs import recover
from django_pgbus.storage.jobs.claim import pick_up
from django_pgbus.storage.jobs.parked_sql import GIVES_WAY_FROM
from django_pgbus.storage.queues.message import Level
from django_pgbus.storage.queues.requirements import UNREGISTERED_WORKER
from django_pgbus.streams import logs
from django_pgbus.streams.consuming import group_runner
from tests.limits.rated import claim_waiting
from tests.streams.producing import followed
from tests.support.constrained import alone, alone_and_one, alone_or_none, claim_and_pick_up, enqueue, keys, one, run
from tests.support.consumer_groups import as_module_level, run_consumer_groups
from tests.support.mutations import combined_mutations, fails_if, without
from tests.support.queueing import COMMITTED, LEASE, claim, complete, fail, snooze, state
from tests.support.ranges import a_group, a_stream, empty_registries
from tests.support.sessions import execute
from tests.support.waiting import until
from tests.tiers import examples

pytestmark = COMMITTED

STEP = LEASE * 1.5
MAX_STEPS = 120
OTHER_QUEUE = [Level("slow", 0)]
AGED_TABLES = ("messages", "delayed", "blocked_executions", "uniqueness_keys", "rate_limits", "breakers")
RULES = {
    "key": {
        "until_executed": ensures_uniqueness(),
        "while_executing": ensures_uniqueness(strategy="while_executing"),
        "keep_last": ensures_uniqueness(strategy="while_executing", on_conflict="keep_last"),
        "dropping": ensures_uniqueness(strategy="while_executing", on_conflict="discard"),
    },
    "limit": {
        "one": limits_concurrency(to=1, duration=LEASE),
        "three": limits_concurrency(to=3, duration=LEASE),
        "ordered": limits_concurrency(to=1, duration=LEASE, ordered=True),
        "releasing": limits_concurrency(to=2, duration=LEASE, on_retry="release"),
        "raising": limits_concurrency(to=3, duration=LEASE, on_conflict="raise"),
    },
    "rate": {"rate": limits_rate(to=1, per=STEP * 1.5)},
    "debounce": {"debounce": debounce(wait=LEASE, at_most=STEP * 2)},
    "breaker": {"breaker": circuit_breaker(on=ConnectionError, after=1, at_most=LEASE)},
}


def declare(name, *decorators):
    """Add a task with these rules to this module, where a worker can find it."""

    def function(): ...

    function.__name__ = function.__qualname__ = name
    for decorator in decorators:
        function = decorator(function)
    globals()[name] = task(function)
    return globals()[name]


def allowed_tasks():
    rules = [(kind, name) for kind, variants in RULES.items() for name in variants]
    pairs = [(first, second) for first, second in combinations(rules, 2) if first[0] != second[0]]
    tasks = {}
    for chosen in [*combinations(rules, 1), *pairs]:
        label = "_and_".join(name for _, name in chosen)
        with contextlib.suppress(InvalidTask):
            tasks[label] = declare(f"under_{label}", *(RULES[kind][name] for kind, name in chosen))
    return tasks


TASKS = allowed_tasks()


def let_pass(seconds):
    """Age the rows. Only the leases of running jobs stay, as their heartbeats would renew them."""
    for model in apps.get_app_config("pgbus").get_models():
        if model._meta.managed and not model._meta.proxy and model._meta.db_table.removeprefix("pgbus_") in AGED_TABLES:
            times = {field.column for field in model._meta.fields if isinstance(field, DateTimeField)}
            changes = [f"{name} = {name} - interval '{seconds} s'" for name in times - {"leased_until", "claimed_at"}]
            execute(f"UPDATE {model._meta.db_table} SET {', '.join(changes)}")
    execute(
        "UPDATE pgbus_semaphore_slots SET leased_until = leased_until - %s::interval"
        " WHERE message_id NOT IN (SELECT id FROM pgbus_messages WHERE leased_until IS NOT NULL)",
        [timedelta(seconds=seconds)],
    )
    recover.move_due(["default"])
    PromotionSweep().sweep()


def unfinished():
    return {id for model in (Message, Delayed, BlockedExecution) for id in model.objects.values_list("id", flat=True)}


class SlowQueue:
    """Workers that reach each job of the default queue only after several steps."""

    def __init__(self, seed):
        self.random = random.Random(seed)
        self.wait = self.random.randint(2, 4)
        self.now = 0
        self.queued_at = {}  # by position
        self.ends_at = {}  # by run
        self.setbacks = [self.random.choice([snooze, fail]), self.fail_in_outage]
        self.loops = {}  # how each run ends, for the ids of the jobs that never finish
        self.succeeded = set()

    def fail_in_outage(self, job):
        breaker_hooks.grant_uncounted_retry(job, ConnectionError(), may_retry=True)
        fail(job)

    def start(self, claimed):
        for job in pick_up(claimed).taken:
            self.ends_at[job] = self.now + self.random.randint(1, 2)

    def step(self):
        self.now += 1
        let_pass(STEP)
        for job in [job for job, end in self.ends_at.items() if end <= self.now]:
            del self.ends_at[job]
            if job.id in self.loops:
                self.loops[job.id](job, delay=1)
            elif self.setbacks:
                self.setbacks.pop()(job)
            else:
                self.succeeded |= complete(job)
        self.start(claim(levels=OTHER_QUEUE))  # This queue has idle workers.
        self.start(claim_waiting(worker=UNREGISTERED_WORKER))
        ready = Message.objects.filter(queue="default", leased_until=None).values_list("position", flat=True)
        reached = sum(self.queued_at.setdefault(position, self.now) + self.wait <= self.now for position in ready)
        while reached:
            count = self.random.randint(1, reached)
            self.start(claim(limit=count, worker=UNREGISTERED_WORKER))
            reached -= count

    def finish(self, jobs, *, arriving):
        while left := jobs & unfinished() or not self.succeeded:
            assert self.now < MAX_STEPS, f"Still waiting: {left}"
            offer(*arriving)
            self.step()


def offer(*tasks):
    for offered in tasks:
        with contextlib.suppress(JobNotUnique, ConcurrencyLimitExceeded):
            offered.enqueue()


@pytest.mark.parametrize("seed", range(examples(full=5, quick=1)))
@pytest.mark.parametrize("name", TASKS)
def test_every_job_gets_its_turn(name, seed):
    offer(*[TASKS[name]] * 3)
    SlowQueue(f"{name} {seed}").finish(unfinished(), arriving=[TASKS[name]])


def can_be_passed(name, ending):
    """Return whether a task's other jobs can wait, and may run before a job whose runs all end like this."""
    rules = set(name.split("_and_"))
    keeps_its_slot = ending is fail and rules & {"one", "three"}
    return rules <= {"while_executing", "dropping", "one", "three", "releasing", "rate"} and not keeps_its_slot


@pytest.mark.parametrize("seed", range(examples(full=5, quick=1)))
@pytest.mark.parametrize(
    ("name", "ending"), [(name, ending) for name in TASKS for ending in (snooze, fail) if can_be_passed(name, ending)]
)
def test_every_job_gets_its_turn_behind_older_jobs_that_never_finish(name, ending, seed):
    queue = SlowQueue(f"{name} {seed}")
    queue.wait = seed % 2  # The sooner the older jobs are back, the fewer gaps they leave.
    queue.setbacks.clear()
    queue.loops = {enqueue(TASKS[name]): ending for _ in range(4)}
    others = {enqueue(TASKS[name]) for _ in range(2)}
    while waiting := unfinished():
        assert queue.now < MAX_STEPS * 3, f"Still waiting: {waiting}"
        if not waiting & others:
            queue.loops.clear()  # The jobs that gave way must run again too.
        queue.step()


@pytest.mark.parametrize("ending", [snooze, fail])
@pytest.mark.parametrize("name", ["ordered", "ordered_and_rate"])
def test_an_ordered_job_that_never_finishes_is_not_passed(name, ending):
    queue = SlowQueue(name)
    queue.wait = 0
    queue.loops = {enqueue(TASKS[name]): ending}
    later = enqueue(TASKS[name])
    for _ in range(40):
        queue.step()
    assert BlockedExecution.objects.get(id=later).delivery == 0


@pytest.mark.parametrize(
    ("other", "seconds", "gives_way"),
    [
        ({}, 100, True),
        ({}, 2000, False),  # longer than the job's age
        ({"priority": -1}, 0, False),
        ({"queue_name": "slow"}, 1, True),
        ({"queue_name": "slow"}, 100, False),  # No worker has taken the token.
    ],
)
def test_a_job_gives_way_only_while_that_can_help(other, seconds, gives_way):
    looping = enqueue(TASKS["rate"])
    enqueue(TASKS["rate"].using(**other))
    let_pass(1000)
    snooze(*pick_up(claim_waiting()).taken, delay=1)
    Delayed.objects.update(delivery=GIVES_WAY_FROM)
    let_pass(2)
    claim_and_pick_up()
    let_pass(seconds)
    assert (BlockedExecution.objects.get(id=looping).due_at is not None) is gives_way


SHARED_KEY = ensures_uniqueness(key="progress", strategy="while_executing")
RIVAL = declare("rival", SHARED_KEY)
SHARED_RULES = {
    "nothing": [],
    "slot": [limits_concurrency(to=1, key="progress")],
    "token": [limits_rate(to=1, per=STEP * 1.5, key="progress")],
}
NEEDS_BOTH = {name: declare(f"key_and_{name}", SHARED_KEY, *rules) for name, rules in SHARED_RULES.items()}
NEEDS_NO_KEY = {name: declare(f"only_{name}", *rules) for name, rules in SHARED_RULES.items()}


@pytest.mark.parametrize("name", SHARED_RULES)
def test_a_job_gets_its_turn_while_other_tasks_keep_all_that_it_needs_busy(name):
    queue = SlowQueue(name)
    queue.setbacks.clear()
    job = enqueue(NEEDS_BOTH[name])
    rivals = [RIVAL.using(queue_name="slow"), NEEDS_NO_KEY[name]]
    queue.finish({job}, arriving=rivals)
    assert job in queue.succeeded


NO_CYCLE = ("mod(candidate.delivery, 17)", "candidate.delivery")


@fails_if(combined_mutations(without("FIND_GIVING_WAY", NO_CYCLE), without("MAKE_DUE", NO_CYCLE)))
def test_a_job_that_has_begun_to_give_way_still_gets_its_key_and_a_token_at_once():
    """A job that gave way at every turn would always find its key or the token taken by a younger job."""
    queue = SlowQueue("token")
    queue.setbacks.clear()
    job = enqueue(NEEDS_BOTH["token"])
    for model in (Message, BlockedExecution):
        model.objects.filter(id=job).update(delivery=GIVES_WAY_FROM)
    let_pass(MAX_STEPS * STEP)  # A job gives way for no longer than its age.
    queue.finish({job}, arriving=[RIVAL.using(queue_name="slow"), NEEDS_NO_KEY["token"]])
    assert job in queue.succeeded


def waiting_behind_a_run(*tasks):
    """Park one job of each task for the key "a", and then free that key."""
    enqueue(alone, "a")
    holder = run()
    ids = [enqueue(waiter, "a") for waiter in tasks]
    claim_and_pick_up(levels=[Level("default", 0), *OTHER_QUEUE])
    complete(holder)
    return ids


def test_jobs_whose_reservations_have_ended_need_no_second_pass_through_the_queue():
    ids = waiting_behind_a_run(alone, alone, alone)
    let_pass(STEP)
    let_pass(STEP)
    for id in ids:
        assert complete(run(limit=1)) == {id}


def test_the_end_of_a_reservation_is_not_reported_as_a_lost_lease(caplog):
    caplog.set_level("WARNING")
    _, second = waiting_behind_a_run(alone, alone)
    let_pass(STEP)
    assert (keys(), caplog.messages) == ({"a": second}, [])


@pytest.mark.parametrize("delivery", [2, 2000])
def test_a_queue_without_workers_does_not_keep_the_key(delivery):
    stranded, other = waiting_behind_a_run(alone.using(queue_name="slow"), alone)
    Message.objects.filter(id=stranded).update(delivery=delivery)
    let_pass(LEASE * 3)
    assert run().id == other


def test_a_higher_priority_takes_a_reservation_and_an_older_job_does_not_take_its():
    (old,) = waiting_behind_a_run(alone)
    first, second = (enqueue(alone.using(priority=5), "a") for _ in range(2))
    running = run(levels=[Level("default", 5)])
    assert keys() == {"a": first}
    let_pass(STEP)
    complete(running)
    claim_and_pick_up()
    assert (state(old), keys()) == ("parked", {"a": second})


def test_an_older_job_that_snoozes_leaves_a_full_reservation_alone():
    enqueue(alone, "a")
    looping = run()
    waiting = enqueue(alone.using(queue_name="slow"), "a")
    claim_and_pick_up(levels=OTHER_QUEUE)
    snooze(looping, delay=1)
    let_pass(2)
    claim_and_pick_up()
    assert (state(looping.id), keys()) == ("parked", {"a": waiting})


@pytest.mark.parametrize("ending", ["paused", "cancelled"])
def test_a_job_that_cannot_get_its_slot_loses_its_reservation(ending):
    enqueue(alone, "a")
    holder = run()
    overdue = enqueue(alone_and_one, "a", "busy")
    other = enqueue(alone, "a")
    enqueue(one, "busy")
    claim_and_pick_up()
    run()  # This job has got the slot.
    BlockedExecution.objects.filter(id=overdue).update(delivery=6)
    complete(holder)
    assert (state(overdue), keys()) == ("parked", {"a": overdue})
    if ending == "paused":
        set_concurrency_limit("busy", 0)
    else:
        cancel(str(overdue))
    PromotionSweep().sweep()
    assert run().id == other


@pytest.mark.parametrize("waits_in", ["queue", "line for a slot"])
def test_a_job_is_not_dropped_for_a_key_that_is_only_reserved(waits_in):
    enqueue(alone, "a")
    holder = run()
    waiter = enqueue((alone if waits_in == "queue" else alone_and_one).using(queue_name="slow"), "a", "busy")
    enqueue(one, "busy")
    claim_and_pick_up(levels=OTHER_QUEUE)
    in_slot = run()
    BlockedExecution.objects.filter(id=waiter).update(delivery=6)
    complete(holder)
    droppable = enqueue(alone_or_none, "a")
    claim_and_pick_up()
    assert (state(droppable), keys()) == ("parked", {"a": waiter})
    complete(in_slot)
    complete(run(levels=OTHER_QUEUE))
    enqueue(alone_or_none, "a")
    picked = claim_and_pick_up()
    assert ([job.id for job in picked.taken], len(picked.dropped)) == ([droppable], 1)


def test_a_droppable_job_that_has_often_snoozed_leaves_its_key_free_while_it_waits_for_a_token():
    polling = enqueue(TASKS["dropping_and_rate"])
    snooze(*pick_up(claim_waiting()).taken, delay=1)
    Delayed.objects.update(delivery=10)
    let_pass(2)
    claim_and_pick_up()
    assert (state(polling), keys()) == ("parked", {})


# --- streams ------------------------------------------------------------------------------------------------

PER_CLAIM = group_runner.MAX_RETRY_ENTRIES_PER_CLAIM


@pytest.fixture
def stream():
    with empty_registries():
        logs.forget()
        yield a_stream()
        logs.forget()


@pytest.fixture(params=["fast searches", "slow searches"])
def searches(request, monkeypatch):
    monkeypatch.setattr(group_runner, "SLOW_SEARCH_SECONDS", 0 if request.param == "slow searches" else float("inf"))
    monkeypatch.setattr(group_runner, "MAX_SEARCH_BACKOFF_SECONDS", 0.01)


def looping_group(*, rounds=float("inf"), **options):
    """Return a group whose entries snooze or fail as their payloads say, and its number of calls by position."""
    calls = Counter()

    @as_module_level
    def handler(given):
        entries = given if isinstance(given, list) else [given]
        calls.update(entry.position for entry in entries)
        if calls[entries[0].position] <= rounds:
            raise ConnectionError if any(entry.payload == "fail" for entry in entries) else Snooze(0)

    return a_group(handler, max_attempts=1000, backoff=0, **options), calls


def claim_and_handle(worker):
    worker.steps()
    until(
        lambda: len(worker.runner.unwritten_results) + len(worker.runner.finished_ranges) == len(worker.runner.held())
    )


@pytest.mark.parametrize("seed", range(examples(full=6, quick=2)))
@pytest.mark.parametrize(
    "options", [{}, {"batch_size": 30}, {"key": lambda entry: entry.position}], ids=["plain", "batches", "keys"]
)
@pytest.mark.usefixtures("searches")
def test_every_entry_gets_its_turn_among_entries_that_never_finish(stream, options, seed):
    chance = random.Random(seed)
    consumer, calls = looping_group(**options)
    first = chance.randint(2 * PER_CLAIM, 3 * PER_CLAIM)
    stream.append_many(chance.choices(["snooze", "fail"], k=first))
    with contextlib.ExitStack() as stack:
        workers = [stack.enter_context(followed(consumer)) for _ in range(1 + seed % 2)]
        for _ in range(MAX_STEPS):
            claim_and_handle(chance.choice(workers))
            # Entries arrive faster than they are retried, so a search never reaches the last one.
            stream.append_many(chance.choices(["snooze", "fail"], k=PER_CLAIM * 3 // 4))
            waiting = [position for position in range(1, first + PER_CLAIM) if calls[position] < 3]
            if not waiting:
                break
    assert waiting == []


@pytest.mark.usefixtures("searches")
def test_a_failed_entry_gets_its_turn_in_the_middle_of_a_snoozing_batch(stream):
    consumer, calls = looping_group(batch_size=100)
    stream.append_many(["snooze"] * (PER_CLAIM + 5) + ["fail"] + ["snooze"] * 5)
    with followed(consumer) as worker:
        until(lambda: claim_and_handle(worker) or calls[1] > 10)
    assert min(calls.values()) > 5


@pytest.mark.parametrize("entries", [PER_CLAIM, PER_CLAIM + 1, 2 * PER_CLAIM])
@pytest.mark.usefixtures("searches")
def test_a_burst_goes_on_after_a_pass_that_ends_with_a_full_claim(stream, entries):
    _, calls = looping_group(rounds=3)
    stream.append_many(["snooze"] * (entries + 1))
    calls[entries + 1] = 3  # The last entry succeeds at once, so the cursor is beyond the last retry.
    assert run_consumer_groups() == 0
    assert set(calls.values()) == {4}
