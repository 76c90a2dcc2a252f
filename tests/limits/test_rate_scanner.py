"""A worker reads only the rate keys that have changed, and overlooks no job that could start."""

from __future__ import annotations

from types import SimpleNamespace

import pytest
from django.db import OperationalError, transaction
from django.utils import timezone

from django_pgbus import enqueue_many, set_rate_limit
from django_pgbus.limits.rate import pacing, scanner, tokens
from django_pgbus.limits.rate.backlog import Backlog
from django_pgbus.storage.jobs import operations
from django_pgbus.storage.releases import known
from tests.limits.rated import claim_waiting, hourly, let_pass
from tests.support.sessions import execute, sessions

pytestmark = pytest.mark.django_db(transaction=True)
KEYS = [f"k{n:02}" for n in range(30)]
LAST = KEYS[-1]  # The slow scan needs longest to reach it.


class Process:
    """The scanner of a worker that gets no notifications."""

    def __init__(self, tokens):
        self.tokens = tokens
        self.backlog = Backlog(lambda queue: 0)
        self.read = set()
        self.scanner = scanner.Scanner([self.backlog, SimpleNamespace(update=self.read.update, keys=list)])

    def tick(self, paused=()):
        """Do the work of one second, and return the keys that are due."""
        self.read.clear()
        self.scanner.on_poll(any_waiting=True, paused=paused)
        self.scanner._next_slow_step = 0.0
        while not self.scanner.next_due():
            self.scanner.read_if_due()
        return {head.key for head in self.backlog.choose(100, {}, paused)}


@pytest.fixture
def process(monkeypatch):
    """A process that knows that one job must wait an hour under each key."""
    monkeypatch.setattr(scanner, "KEYS_PER_SLOW_STEP", 2)
    monkeypatch.setattr(scanner, "KEYS_PER_PAGE", 7)
    monkeypatch.setattr(scanner, "CLOCK_READ_MARGIN_SECONDS", 0.0)
    enqueue_many(hourly, [([key], {}) for key in KEYS] * 2)
    process = Process({job.rate_token.key: job.rate_token for job in claim_waiting()})
    # Other tests share the server, and the end of one of their transactions makes a check read back to its start.
    execute("UPDATE pgbus_blocked_executions SET parked_at = '1960-01-01'")
    assert process.tick() == set()
    assert process.read == set(KEYS)
    return process


def test_keys_that_are_not_due_are_left_to_the_slow_scan(process):
    process.scanner.on_parked()
    process.tick()
    assert process.read == set(KEYS[:2])


def test_jobs_are_found_although_their_producer_marked_no_key(process):
    new = {f"new{n}" for n in range(20)}
    enqueue_many(hourly, [([key], {}) for key in new])
    execute("DELETE FROM pgbus_rate_limits WHERE key = ANY (%s)", [list(new)])
    assert process.tick() == new
    assert LAST not in process.read


@pytest.mark.parametrize("is_overtaken", [False, True])
def test_a_job_is_found_when_its_long_transaction_commits(process, is_overtaken):
    with sessions() as slow:
        slow.open()
        slow.do(transaction.atomic()(hourly.enqueue), "slow")
        for _ in range(3):
            if is_overtaken:
                hourly.enqueue(KEYS[0])
            assert process.tick() == set()
        slow.commit()
    execute("DELETE FROM pgbus_rate_limits WHERE key = 'slow'")
    assert process.tick() == {"slow"}


def test_a_token_that_another_process_gave_back_is_found(process):
    pacing.give_back([process.tokens[LAST]])
    assert process.tick() == {LAST}


def test_an_override_is_found(process):
    let_pass(10)
    set_rate_limit(LAST, 1000, per=1)
    assert process.tick() == {LAST}


def test_the_keys_of_a_resumed_queue_are_found(process):
    operations.pause_queue("default")
    hourly.enqueue("new")
    assert process.tick(paused={"default"}) == set()
    operations.resume_queue("default")
    assert process.tick() == {"new"}


def test_a_deploy_makes_the_process_read_all_keys_once(process, monkeypatch):
    release = known.Release("new", (), {}, known.State.RUNNING, timezone.now())
    monkeypatch.setattr(known, "view", lambda: known.View((release,), timezone.now()))
    for expected in (KEYS, KEYS[:2]):
        process.tick()
        assert process.read == set(expected)


def test_too_many_changes_lead_to_a_scan(process, monkeypatch):
    monkeypatch.setattr(scanner, "MAX_ROWS_PER_CHECK", 1)
    enqueue_many(hourly, [([key], {}) for key in "xyz"])
    assert process.tick() == set("xyz")


def test_a_failed_read_is_repeated(process, monkeypatch):
    def fail(keys):
        raise OperationalError

    hourly.enqueue("new")
    with monkeypatch.context() as patch:
        patch.setattr(pacing, "heads", fail)
        with pytest.raises(OperationalError):
            process.tick()
    assert process.tick() == {"new"}


def test_the_slow_scan_finds_a_key_whose_wake_time_is_wrong(process):
    execute("UPDATE pgbus_rate_limits SET next_at = now() - interval '1 minute' WHERE key = %s", [LAST])
    assert [process.tick() for _ in KEYS[::2]][-1] == {LAST}


def test_an_override_that_left_no_other_trace_is_found_before_the_slow_scan_reaches_it(process, monkeypatch):
    monkeypatch.setattr(tokens, "wake_now", lambda keys: None)
    let_pass(10)
    set_rate_limit(LAST, 1000, per=1)
    execute("SELECT pg_stat_force_next_flush()")
    assert process.tick() == set()
    process.scanner._scan._limits._next_write_count = 0.0
    assert process.tick() == {LAST}
