"""A group gains or loses `route_to`, also while workers of both kinds run: each entry is handled once."""

from __future__ import annotations

import uuid
from collections.abc import Iterator
from dataclasses import replace
from typing import Any

import pytest
from django.db import connection, transaction

from django_pgbus.models import DeadLetter, Message, RoutedEntry
from django_pgbus.runtime.execution import runnable
from django_pgbus.streams import groups
from django_pgbus.streams.consumers import Consumer, consume, consumers
from django_pgbus.streams.consuming import leases, routing
from django_pgbus.testing import consume_stream, deliver_published
from tests.streams.producing import append, cursor, lapse_ranges
from tests.support.guards import waits
from tests.support.mutations import fails_if, without
from tests.support.queueing import COMMITTED
from tests.support.ranges import Claimer, a_group, a_stream, empty_registries, positions
from tests.support.sessions import sessions

pytestmark = [COMMITTED, pytest.mark.races]

seen: list[Any] = []


@pytest.fixture(autouse=True)
def _only_these() -> Iterator[None]:
    seen.clear()
    runnable.forget()
    with empty_registries():
        yield
    runnable.forget()


def takes(argument):
    seen.append((argument, connection.in_atomic_block))


def route(consumer: Consumer, how: Any = routing.route, router: Claimer | None = None) -> None:
    router = router or Claimer()
    router.probe()
    how(replace(consumer, route_to="@mail"), router.group, router.fence, system=router.system)


def routed_above_a_late_entry(**options: Any) -> Consumer:
    """Return a group without `route_to` that has routed the entries 2 and 3, but not 1."""
    stream = a_stream()
    consumer = a_group(takes, **options)
    with sessions() as late:
        late.open()
        late.do(append, stream)
        append(stream, 2)
        route(consumer)
        late.commit()
    assert Message.objects.count() == 2
    return consumer


@pytest.mark.parametrize("options", [{}, {"key": repr}, {"batch_size": 1, "transactional": True}])
def test_routed_entries_run_as_jobs_only_and_as_the_group_is_declared_now(options):
    routed_above_a_late_entry(**options)
    assert consume_stream("ledger", "totals") == 1
    assert (cursor()[:2], RoutedEntry.objects.count()) == ((3, 3), 0)
    deliver_published("mail")
    entries = [argument[0] if "batch_size" in options else argument for argument, _ in seen]
    assert [entry.position for entry in entries] == [1, 2, 3]
    assert all(atomic for _, atomic in seen) or "transactional" not in options


@fails_if(without("streams.PURGE_ROUTED", ("min(lease.low)", "NULL::bigint + min(lease.low)")))
def test_a_reclaimed_range_skips_routed_entries_after_a_router_has_passed_it():
    consumer = routed_above_a_late_entry()
    claimer = Claimer()
    assert claimer.poll() == [1]
    append(a_stream())
    route(consumer)
    lapse_ranges()
    assert positions(leases.reclaim(claimer.group, worker=uuid.uuid4(), lease=30.0, token=uuid.uuid4())) == [1]


@fails_if(without("streams.CLAIM", ("OR (SELECT version FROM cursor) <>", "OR NULL::tid <>")))
def test_a_claim_that_waited_for_a_router_skips_what_the_router_sent():
    stream = a_stream()
    consumer = a_group(takes)
    claimer, router = Claimer(), Claimer()
    with sessions(2) as (late, other):
        late.open()
        late.do(append, stream)
        append(stream, 2)
        route(replace(consumer, path="earlier"))  # This stores the observation, so the next router has none to store.
        RoutedEntry.objects.all().delete()
        with transaction.atomic():
            route(consumer, routing.route_in_transaction, router)
            late.commit()
            claim = other.begin(claimer.claim)
            assert waits(other, claim)
        assert positions(claim.result().range) == [1]


def test_a_rewind_hands_routed_entries_to_the_handler_again():
    routed_above_a_late_entry()
    assert Claimer().poll() == [1]
    groups.rewind("ledger", "totals", 0)
    assert Claimer().poll() == [1, 2, 3]


# --- one function in several groups -------------------------------------------------------------------------


def leaks(entry):
    seen.append(entry.stream)
    raise ValueError(entry.payload.pop("token"))


def two_routed_groups() -> None:
    for name, options in {
        "a": {"max_attempts": 1, "readable": ["token"]},
        "b": {"max_attempts": 3, "sensitive": ["token"]},
    }.items():
        a_stream(name).append({"token": f"value-of-{name}"})
        consume(name, group="totals", route_to="mail", **options)(leaks)
        consume_stream(name)


def stored_errors() -> str:
    deliver_published("mail", include_delayed=True, raise_failures=False)
    return str(list(DeadLetter.objects.values_list("errors")))


def test_each_routed_group_keeps_its_own_policy():
    two_routed_groups()
    errors = stored_errors()
    assert sorted(seen) == ["a", "b", "b", "b"]
    assert ("value-of-a" in errors, "value-of-b" in errors) == (True, False)


def test_jobs_of_a_renamed_group_run_and_stay_masked():
    two_routed_groups()
    consumers["b", "new"] = replace(consumers.pop(("b", "totals")), group="new")
    assert "value-of-b" not in stored_errors()
    assert "b" in seen
