"""A job that enqueues its own next run is warned if its key or slot makes pgbus drop that run."""

from __future__ import annotations

from datetime import timedelta

import pytest

from django_pgbus import ensures_uniqueness, limits_concurrency, task
from django_pgbus.storage.jobs import operations
from tests.support.constrained import alone_or_none, claim_and_pick_up, enqueue, run
from tests.support.queueing import COMMITTED
from tests.support.running import run_burst

pytestmark = COMMITTED


def later(poll, minutes):
    return poll.using(run_after=timedelta(minutes=minutes)) if minutes else poll


@ensures_uniqueness(key=lambda export: export, on_conflict="discard")
@task
def unique(export, following, minutes):
    later(unique, minutes).enqueue(following, following, minutes)


@ensures_uniqueness(key=lambda export: export, on_conflict="discard")
@task
async def unique_async(export, following, minutes):
    await later(unique_async, minutes).aenqueue(following, following, minutes)


@limits_concurrency(to=1, key=lambda export: export, on_conflict="discard")
@task
def limited(export, following, minutes):
    later(limited, minutes).enqueue(following, following, minutes)


@pytest.mark.parametrize("poll", [unique, unique_async, limited], ids=lambda poll: poll.name)
@pytest.mark.parametrize(("following", "minutes", "warnings"), [("own", 5, 1), ("own", 0, 0), ("other", 5, 0)])
def test_only_the_drop_of_a_delayed_successor_is_logged(caplog, poll, following, minutes, warnings):
    caplog.set_level("WARNING")
    later(poll, 60).enqueue("other", "other", 0)
    job = poll.enqueue("own", following, minutes)
    run_burst()
    job.refresh()
    assert job.status == "SUCCESSFUL"
    assert sum("Snooze" in line and poll.module_path in line for line in caplog.messages) == warnings


def test_a_delayed_duplicate_from_another_caller_is_dropped_quietly(caplog):
    caplog.set_level("WARNING")
    enqueue(alone_or_none, "a")
    run()
    operations.run_now([enqueue(alone_or_none, "a", after=60)])
    assert (len(claim_and_pick_up().dropped), caplog.messages) == (1, [])
