"""Random histories of a limit with shares, compared with a model of its caps and turns."""

from __future__ import annotations

import random
from collections import Counter
from itertools import permutations
from typing import NamedTuple

import pytest
from django.db import transaction

from django_pgbus import cancel, enqueue_many, limits_concurrency, set_concurrency_limit, task
from django_pgbus.storage.jobs import recover
from django_pgbus.storage.jobs.claim import pick_up
from django_pgbus.storage.queues.message import Level
from django_pgbus.storage.queues.requirements import UNREGISTERED_WORKER
from tests.support.constrained import make_parked_due, parked, slots
from tests.support.handover import hand_over
from tests.support.queueing import COMMITTED, claim, complete, fail, make_due, snooze

pytestmark = COMMITTED

KEY = "vendor"
LEVELS = (Level("default", 5), Level("default", 0))
STEPS = 120


def same_key(*args):
    """A computed key hides from the system checks that these tasks disagree about shares."""
    return KEY


@limits_concurrency(to=3, key=same_key, share_by=lambda customer: customer, each=2)
@task
def two_of_three(customer): ...


@limits_concurrency(to=2, key=same_key, share_by=lambda customer: customer, each=1)
@task
def one_of_two(customer): ...


@limits_concurrency(to=3, key=same_key, share_by=lambda customer: customer)
@task
def any_of_three(customer): ...


class Job(NamedTuple):
    id: int
    share: str
    priority: int


class Model:
    """Knows which jobs wait and which hold a slot, and judges each slot that is given out."""

    def __init__(self, to, each):
        self.to = to
        self.each = each
        self.waiting = set()
        self.holding = set()
        self.served_before = {}  # {(priority, share without a slot): the shares that went first}
        self.ties = 0

    def may_go_next(self, holding):
        """Return the jobs that may get the next slot, if these jobs have one."""
        held = Counter(job.share for job in holding)
        below_cap = [job for job in self.waiting - holding if self.each is None or held[job.share] < self.each]
        if len(holding) >= self.to or not below_cap:
            return set()
        best = min((-job.priority, held[job.share]) for job in below_cap)
        equals = [job for job in below_cap if (-job.priority, held[job.share]) == best]
        return {min(job for job in equals if job.share == share) for share in {job.share for job in equals}}

    def allows(self, order):
        return all(job in self.may_go_next(self.holding | set(order[:nth])) for nth, job in enumerate(order))

    def observe(self, holder_ids):
        served = {job for job in self.waiting if job.id in holder_ids}
        assert holder_ids == {job.id for job in self.holding | served}
        choice = self.may_go_next(self.holding)
        assert any(map(self.allows, permutations(served))), f"{served} went before {choice}, beside {self.holding}"
        self.ties += len(choice) > len(served) > 0
        self.holding |= served
        self.waiting -= served
        assert not self.may_go_next(self.holding), "A slot is idle."
        self.check_turns(served)

    def check_turns(self, served):
        """While a share waits without a slot, no other share is served twice at its priority."""
        busy = {job.share for job in self.holding}
        idle = {(job.priority, job.share) for job in self.waiting if job.share not in busy}
        self.served_before = {
            (priority, share): self.served_before.get((priority, share), [])
            + [job.share for job in served if job.priority == priority]
            for priority, share in idle
        }
        for line, shares in self.served_before.items():
            assert len(shares) == len(set(shares)), f"{line} was passed over by {shares}"


class History:
    """Takes random steps, each in the database and in the model."""

    def __init__(self, task, to, each, seed):
        self.task = task
        self.declared = to
        self.model = Model(to, each)
        self.random = random.Random(seed)
        self.jobs = {}
        self.running = {}
        self.resting = set()
        self.customers = "a"

    def step(self):
        if self.random.random() < 0.1:  # A lone customer reaches its cap, and many customers have to take turns.
            self.customers = self.random.choice(["a", "aaab", "abc", "abcde"])
        enqueues = [self.enqueue, self.enqueue, self.enqueue_in_transaction, self.enqueue_in_bulk]
        endings = [self.succeed, self.hand_over, self.hand_over, self.hand_over, self.fail, self.snooze]
        steps = [self.claim, self.claim, self.claim, self.cancel, self.override, self.come_due]
        steps += enqueues if len(self.model.waiting) < 10 else []
        steps += endings * 2 if self.running else []
        self.random.choice(steps)()
        self.model.observe(set(slots(KEY)))

    def some(self, items, most):
        return self.random.sample(sorted(items), min(len(items), self.random.randint(1, most)))

    def some_priority(self):
        return self.random.choice([0, 0, 0, 5])

    def note(self, result, share, priority):
        job = self.jobs[int(result.id)] = Job(int(result.id), share, priority)
        self.model.waiting.add(job)

    def enqueue(self):
        share, priority = self.random.choice(self.customers), self.some_priority()
        self.note(self.task.using(priority=priority).enqueue(share), share, priority)

    def enqueue_in_transaction(self):
        with transaction.atomic():
            for _ in range(self.random.choice([1, 1, 3])):
                self.enqueue()

    def enqueue_in_bulk(self):
        shares, priority = self.random.choices(self.customers, k=4), self.some_priority()
        results = enqueue_many(self.task.using(priority=priority), [([share], {}) for share in shares])
        for result, share in zip(results, shares, strict=True):
            self.note(result, share, priority)

    def claim(self):
        for delivery in claim(levels=LEVELS, worker=UNREGISTERED_WORKER):
            if pick_up([delivery]).taken:
                self.running[delivery.id] = delivery
            else:  # The job has no slot, or its key is paused or has a lower limit now.
                self.wait_again([delivery])
            self.model.observe(set(slots(KEY)))

    def stop_some(self):
        runs = [self.running.pop(id) for id in self.some(self.running, 3)]
        self.model.holding -= {self.jobs[run.id] for run in runs}
        return runs

    def wait_again(self, runs):
        jobs = {self.jobs[run.id] for run in runs}
        self.model.holding -= jobs
        self.model.waiting |= jobs

    def succeed(self):
        complete(*self.stop_some())

    def hand_over(self):
        leased = hand_over(*self.stop_some(), levels=self.random.choice([LEVELS, ()]))
        self.running |= {delivery.id: delivery for delivery in leased}

    def fail(self):
        runs = self.stop_some()
        fail(*runs, delay=600)
        self.resting |= {run.id for run in runs}

    def snooze(self):
        runs = self.stop_some()
        snooze(*runs, delay=600)
        self.resting |= {run.id for run in runs}

    def come_due(self):
        """End the delay of a failed or snoozed job. It may be claimed once before it asks for a slot."""
        for id in self.some(self.resting, 1):
            self.resting.remove(id)
            make_due(id)
            make_parked_due(id)
            recover.move_due(["default"])
            if id in parked(KEY) or id in slots(KEY):
                self.model.waiting.add(self.jobs[id])

    def cancel(self):
        for job in self.some([job for job in self.model.waiting | self.model.holding if job.id not in self.running], 1):
            assert cancel(job.id)
            self.model.waiting.discard(job)
            self.model.holding.discard(job)

    def override(self):
        to = self.random.choice([None, None, None, None, 0, 1, 4, 5])
        set_concurrency_limit(KEY, to)
        self.model.to = self.declared if to is None else to


@pytest.mark.parametrize("seed", range(2))
@pytest.mark.parametrize(
    ("task", "to", "each"),
    [(two_of_three, 3, 2), (one_of_two, 2, 1), (any_of_three, 3, None)],
    ids=["two of three", "one of two", "any of three"],
)
def test_slots_are_given_out_within_both_caps_and_in_turn(task, to, each, seed):
    history = History(task, to, each, seed)
    for _ in range(STEPS):
        history.step()
    assert {job.id for job in history.model.waiting} <= set(parked(KEY))
    assert history.model.ties, "No shares had to take turns, so this history shows little."
