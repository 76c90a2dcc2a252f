"""Running the handler for one entry affects no other entry."""

from __future__ import annotations

import asyncio
import threading
from contextvars import ContextVar
from functools import wraps

import pytest
from asgiref.sync import sync_to_async
from django.contrib.auth.models import Group
from django.core.cache import caches
from django.db import transaction
from django.utils import timezone

from django_pgbus import GiveUp
from django_pgbus.streams import groups, sweeps
from tests.streams.logs import age
from tests.streams.producing import followed
from tests.support.consumer_groups import COMMITTED_WITH_AUTH, effects, failed, run_consumer_groups
from tests.support.ranges import a_group, a_stream
from tests.support.sessions import execute
from tests.support.waiting import TIMEOUT_SECONDS, until

pytestmark = [pytest.mark.usefixtures("_only_declared_groups"), *COMMITTED_WITH_AUTH]

seen = []
gate = threading.Event()
tenant = ContextVar("tenant", default=None)


@pytest.fixture(autouse=True)
def _fresh():
    seen.clear()
    gate.clear()
    yield
    gate.set()


def takes(entry):
    seen.append(entry.position)


@pytest.mark.parametrize("wrap", [wraps(takes), lambda wrapper: wrapper], ids=["wraps", "bare"])
def test_a_decorator_above_consume_is_called(wrap, monkeypatch):
    a_stream(entries=1)
    inner = a_group(takes).func
    monkeypatch.setitem(globals(), "takes", wrap(lambda entry: seen.append("around") or inner(entry)))
    run_consumer_groups()
    assert seen == ["around", 1]


def test_another_function_of_the_same_name_is_not_called(monkeypatch):
    a_stream(entries=1)
    a_group(takes)
    monkeypatch.setattr(activates, "__qualname__", "takes")
    monkeypatch.setitem(globals(), "takes", activates)
    run_consumer_groups()
    assert seen == [1]


def test_a_wrapper_that_was_given_to_consume_stays():
    a_stream(entries=1)
    a_group(wraps(takes)(lambda entry: seen.append("around") or takes(entry)))
    run_consumer_groups()
    assert seen == ["around", 1]


def uses_the_cache(entry):
    seen.append(caches["default"])


def test_calls_share_their_connection_to_a_cache():
    a_stream(entries=2)
    a_group(uses_the_cache)
    run_consumer_groups()
    assert seen[0] is seen[1]


def activates(entry):
    seen.append((tenant.get(), timezone.get_current_timezone_name()))
    tenant.set("A")
    timezone.activate("Asia/Tokyo")


async def aactivates(entry):
    activates(entry)


@pytest.mark.parametrize("handler", [activates, aactivates])
def test_state_activated_by_one_call_does_not_reach_the_next(handler):
    a_stream(entries=2)
    a_group(handler)
    run_consumer_groups()
    assert seen == [(None, timezone.get_default_timezone_name())] * 2


def leaves_a_hook(entry):
    transaction.on_commit(lambda: takes(entry) if entry.position > 1 else 1 / 0)


def test_a_hook_that_fails_spares_those_of_the_other_entries():
    a_stream(entries=3)
    a_group(leaves_a_hook, transactional=True)
    run_consumer_groups()
    assert (seen, failed()) == ([2, 3], [])


def points_nowhere(entry):
    group = Group.objects.create(name=str(entry.position))
    if entry.position == 2:
        Group.permissions.through.objects.create(group=group, permission_id=10**8)


def test_a_constraint_that_is_checked_at_the_commit_fails_its_own_entry():
    a_stream(entries=3)
    a_group(points_nowhere, transactional=True, max_attempts=1)
    run_consumer_groups()
    assert effects() == [1, 3]
    assert [(one.position, one.exception) for one in failed()] == [(2, "django.db.utils.IntegrityError")]


async def sleeps(entry):
    takes(entry)
    await asyncio.sleep(TIMEOUT_SECONDS / 2)
    seen.append("went on")


def test_an_async_handler_is_cancelled_when_its_lease_is_lost():
    a_stream(entries=2)
    with followed(a_group(sleeps)) as worker:
        until(lambda: worker.steps() or seen)
        groups.rewind("ledger", "totals", 0)
        worker.follower.renew()
        until(lambda: worker.runner.unwritten_results)
        assert (seen, worker.runner.unwritten_results[0].handled.lost) == ([1], True)


async def hangs(entry):
    await sync_to_async(lambda: takes(entry) or gate.wait(TIMEOUT_SECONDS))()


def test_an_async_handler_past_its_hard_limit_is_reported_as_stuck_until_it_ends():
    a_stream(entries=1)
    with followed(a_group(hangs, timeout=60)) as worker:
        until(lambda: worker.steps() or seen)
        assert worker.runner._watch.interrupt(float("inf")) == worker.runner.held()
        gate.set()
        until(lambda: worker.runner.unwritten_results)
        assert worker.runner._watch.interrupt(float("inf")) == []


def fails_twice(entry):
    if entry.position in {2, 22}:
        raise ValueError


def rewound_past_what_is_kept(**options):
    stream = a_stream(entries=25, partition_size=10, retention=86400)
    a_group(fails_twice, max_attempts=1, **options)
    run_consumer_groups()
    groups.roll_forward()
    sweeps.make_partitions_ahead()
    age(stream, 2 * 86400)
    assert sweeps.drop_old_partitions() == 2
    groups.rewind("ledger", "totals", 0)


def test_a_rewind_keeps_the_dead_letter_that_has_the_only_copy_of_its_entry():
    rewound_past_what_is_kept()
    assert [one.position for one in failed()] == [2]


def test_an_entry_redriven_after_a_rewind_holds_back_its_key_in_a_lower_range():
    rewound_past_what_is_kept(key=lambda entry: "a", on_dead_letter="continue")
    execute("UPDATE pgbus_stream_exceptions SET status = 'running', until = now() + interval '1 h'")
    run_consumer_groups()
    assert [(one.position, one.attempts) for one in failed(status="ready")] == [(n, 0) for n in range(20, 26)]


def gives_up(entry):
    seen.append(entry.position)
    raise GiveUp("Not worth a retry.")


def test_give_up_dead_letters_an_entry_at_once():
    a_stream(entries=1)
    a_group(gives_up, max_attempts=3, backoff=lambda exception, entry: 0)
    run_consumer_groups()
    assert (seen, [entry.exception for entry in failed(status="dead")]) == ([1], ["django_pgbus.exceptions.GiveUp"])
