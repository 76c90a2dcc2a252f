"""Put event claims into the states that the tests need, and read them."""

from __future__ import annotations

import uuid

import pytest

from django_pgbus.events import claiming
from django_pgbus.events.processed_events import completed
from django_pgbus.models import Archived, DeadLetter, Delayed, Message
from django_pgbus.storage.jobs import recover
from django_pgbus.storage.jobs.outcomes import HeldMessage
from django_pgbus.storage.queues import leases
from tests.events import sample_handlers
from tests.events.sample_handlers import (
    ONCE,
    claim_events,
    claim_of,
    expire_event_claim,
    pick_up,
    picked_up,
    publish_once,
)
from tests.support.queueing import (
    LEASE,
    complete,
    expire_leases,
    holding,
    make_due,
    requeue_expired,
)
from tests.support.sessions import execute


@pytest.fixture
def nothing_is_remembered():
    completed.clear()
    sample_handlers.ran.clear()
    yield
    completed.clear()


def holder_and_duplicate(number=1):
    """Return the event, the delivery that runs, and another message of the same event that was claimed."""
    event = uuid.uuid4()
    holder = picked_up(event)
    for _ in range(number):
        publish_once(event)
    duplicates = sorted(claim_events(), key=lambda delivery: delivery.id)
    assert len(duplicates) == number
    return event, holder, *duplicates


def fall_silent(delivery):
    """Let its process have been silent for longer than a lease."""
    expire_leases(delivery.id)
    expire_event_claim(delivery.event)


def silent_holder_and_duplicate(number=1):
    event, holder, *duplicates = holder_and_duplicate(number)
    fall_silent(holder)
    return event, holder, *duplicates


def pass_by(seconds):
    """Let so much time have passed for all leases."""
    for table in ("pgbus_messages", "pgbus_processed_events"):
        execute(f"UPDATE {table} SET leased_until = leased_until - make_interval(secs => %s)", [seconds])


def held_by(event, handler=ONCE):
    """Return (message, delivery, completed) of a claim, or None."""
    claim = claim_of(event, handler)
    return claim and (claim.message_id, claim.delivery, claim.completed_at is not None)


def is_held(event, delivery):
    return held_by(event) == (delivery.id, delivery.delivery, False)


def copies(event):
    """Return where the copies of an event are that may still run."""
    found = []
    for model in (Message, Delayed, DeadLetter):
        found += list(model.objects.filter(event_id=event).values_list("id", flat=True))
    return sorted(found)


def beat(delivery):
    return leases.renew(holding(delivery), LEASE)


def age(seconds, event):
    """Let a claim have been completed so long ago."""
    execute(
        "UPDATE pgbus_processed_events SET completed_at = completed_at - make_interval(secs => %s) WHERE event_id = %s",
        [seconds, event],
    )


def redelivered(delivery):
    """Claim its message again."""
    (again,) = [one for one in claim_events() if one.id == delivery.id]
    assert again.delivery > delivery.delivery
    return again


def comes_to_one_run(event, running=()):
    """Let everything come to its end that is there, and see that it was done once, and nothing of it is left."""
    for run in running:
        complete(run)
    for _ in range(10):
        pass_by(LEASE + 1)
        requeue_expired(*Message.objects.filter(leased_until__isnull=False).values_list("id", flat=True))
        make_due(*Delayed.objects.values_list("id", flat=True))
        recover.move_due(["@events"])
        if found := claim_events():
            complete(*pick_up(*found).taken)
        if not copies(event):
            break
    assert copies(event) == [], "it is somewhere for ever"
    assert held_by(event)[2], "nobody has done it"
    done = Archived.objects.filter(event_id=event, outcome="succeeded").count()
    assert done == 1, f"it counts as done {done} times"


def its_only_copy_is_a_duplicate(monkeypatch):
    """if a message that meets its own claim is a duplicate"""

    def judge(decided, delivery, claim):
        if claim is None or claim.silent:
            decided.picked.contested.append(delivery)
        else:
            decided.skipped.append(claiming.Skip(delivery, "completed" if claim.completed else "owned", claim.age))

    monkeypatch.setattr(claiming, "_decide_unclaimed", judge)


def reap(delivery, *, running):
    return recover.reap([HeldMessage(id=delivery.id, delivery=delivery.delivery, started=running, running=running)])


def run_beside_another():
    """Return a run whose claim was deleted by hand, the duplicate that has the claim now, and a neighbour of the first."""
    event, holder, duplicate = holder_and_duplicate()
    neighbour = picked_up()
    execute("DELETE FROM pgbus_processed_events WHERE event_id = %s", [event])
    assert pick_up(duplicate).taken == [duplicate]
    return event, holder, duplicate, neighbour
