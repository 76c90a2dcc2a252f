"""A process loads only a limited number of bytes at once, and still handles every entry once and in order."""

from __future__ import annotations

import random
import uuid
from typing import Any

import pytest

from django_pgbus.models import EntryException
from django_pgbus.streams import retry_entries
from django_pgbus.streams.consuming import keys, leases, routing
from tests.streams.races.backlogs import BOTH, claimed, handled
from tests.streams.races.keyed import Worker, at_once, broken, seen, takes, waiting
from tests.support.queueing import COMMITTED
from tests.support.ranges import Claimer, a_group, a_stream, positions
from tests.support.sessions import execute

pytestmark = [pytest.mark.usefixtures("_only_these"), COMMITTED, pytest.mark.races]

LARGE = "x" * 1_000_000  # The fifth entry reaches the limit, although PostgreSQL stores only 12 kB of each.
ALL = list(range(1, 13))
PARTS = [ALL[:5], ALL[5:10], ALL[10:]]


def one_key(entry: Any) -> str:
    return "a"


def a_worker(**options: Any) -> Worker:
    a_stream().append_many([LARGE] * len(ALL))
    return Worker(a_group(takes, key=one_key, backoff=at_once, **options), limit=100)


def reclaimed(worker: Worker) -> leases.Range | None:
    return leases.reclaim(worker.claimer.group, worker=uuid.uuid4(), lease=30.0, token=uuid.uuid4())


def leave_oversized_range(worker: Worker) -> None:
    """Leave one expired range with all entries, as a release without the limit did."""
    worker.claim()
    execute("UPDATE pgbus_stream_leases SET high = %s, until = now() - interval '1 s'", [ALL[-1]])
    execute("UPDATE pgbus_stream_cursors SET claimed = %s", [ALL[-1]])


def postpone_all(worker: Worker, key: str | None) -> None:
    while worker.claimer.probe().claimed < ALL[-1]:
        held = worker.claim()
        leases.commit(
            held.token, [leases.EntryFailure(position=n, attempts=0, delay=0, key=key) for n in positions(held)]
        )


def routed() -> list[int]:
    return [n for (n,) in execute("SELECT (payload->>'position')::int FROM pgbus_messages ORDER BY position")]


@pytest.mark.parametrize("text", [LARGE, random.Random(0).randbytes(500_000).hex()], ids=["compressed", "plain"])
def test_a_range_ends_with_the_entry_that_reaches_the_limit(text):
    a_stream().append_many([text] * len(ALL))
    a_group()
    claimer = Claimer()
    assert [claimer.poll() for _ in PARTS] == PARTS


def test_a_claim_that_may_pass_a_gap_stops_at_the_limit():
    stream = a_stream()
    stream.append_many([LARGE] * len(ALL))
    execute(f"DELETE FROM pgbus_stream_{stream.id()} WHERE position IN (1, 7)")
    a_group()
    claimer = Claimer()
    assert [found for _ in range(6) if (found := claimer.poll())] == [[2, 3, 4, 5, 6], [8, 9, 10, 11, 12]]


def test_an_entry_above_the_limit_is_a_range_of_its_own(settings):
    settings.PGBUS = {"MAX_PAYLOAD_BYTES": 8 << 20}
    a_stream().append_many([LARGE * 5, 1, 2])
    a_group()
    claimer = Claimer()
    assert [claimer.poll(), claimer.poll()] == [[1], [2, 3]]


def test_a_large_batch_of_ordinary_entries_is_full():
    a_stream().append_many(["x" * 4000] * 2001)
    a_group()
    assert len(Claimer(limit=2000).poll()) == 2000


@BOTH
def test_an_oversized_range_is_handled_in_parts(transactional):
    worker = a_worker(transactional=transactional)
    leave_oversized_range(worker)
    parts = []
    while held := reclaimed(worker):
        parts.append((positions(held), held.reclaims))
        worker.handle(held)
    assert (parts, seen) == ([(part, 1) for part in PARTS], ALL)
    assert execute("SELECT id FROM pgbus_stream_leases") == []


def test_a_failure_in_one_part_of_an_oversized_range_holds_back_its_key_in_the_others():
    worker = a_worker()
    leave_oversized_range(worker)
    broken.add(4)
    while held := reclaimed(worker):
        worker.handle(held)
    assert seen == [1, 2, 3]
    broken.clear()
    while worker.alone():
        pass
    assert seen == ALL


def test_splitting_an_oversized_range_loses_no_entry():
    worker = a_worker()
    leave_oversized_range(worker)
    counts = []
    while held := reclaimed(worker):
        counts.append(leases.split(held, keys.keys_of(worker.consumer, held.rows), ""))
    assert (counts, waiting()) == ([5, 5, 2], dict.fromkeys(ALL, ("ready", "a", 0)))


def test_retries_beyond_the_limit_stay_ready():
    worker = a_worker()
    postpone_all(worker, None)
    assert [[retry.position for retry in claimed(worker)] for _ in PARTS] == PARTS


@pytest.mark.parametrize("key", ["a", None], ids=["backlog of a key", "snoozed"])
def test_waiting_entries_return_in_batches_up_to_the_limit(key):
    worker = a_worker()
    postpone_all(worker, key)
    batches = []
    while found := retry_entries.gather_snoozed(claimed(worker), 100, lease=30.0):
        handled(worker, found[0], lambda entries: batches.append([one.position for one in entries]), batch_size=100)
        assert not EntryException.objects.filter(suspect=True).exists()
    assert (batches, waiting()) == (PARTS, {})


def test_routing_stops_at_the_limit():
    a_stream().append_many([LARGE] * len(ALL))
    consumer = a_group(route_to="mail")
    claimer = Claimer()
    for part in PARTS:
        claimer.probe()
        step = routing.route(consumer, claimer.group, claimer.fence, system=claimer.system)
        assert (step.claimed, routed()) == (part[-1], ALL[: part[-1]])


def test_an_oversized_range_is_routed_in_parts():
    worker = a_worker()
    leave_oversized_range(worker)
    consumer = a_group(group="router", route_to="mail")
    for part in PARTS:
        assert routing.route_claimed(consumer, worker.claimer.group, worker=uuid.uuid4(), lease=30.0)
        assert routed() == ALL[: part[-1]]
    assert execute("SELECT id FROM pgbus_stream_leases") == []
