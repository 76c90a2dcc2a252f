"""
The low-water mark of a level never passes a position whose transaction is still open.

Positions between the mark and the floor are rescanned every second, and those below the mark never again. So the mark
moves only when no open transaction is older than a transaction id that was taken after the floor was reached.
"""

from __future__ import annotations

import itertools
import os
from unittest import mock

import pytest
from django.db import connection

from django_pgbus.storage.queues import claim_sql
from django_pgbus.storage.queues.claimer import Claimer
from tests.support.mutations import fails_if, mutated_statement, resolve_statement, without_code
from tests.support.queueing import COMMITTED, DEFAULT, LEASE, claim, claim_one, complete, put
from tests.support.sessions import execute, sessions
from tests.support.waiting import until

pytestmark = [COMMITTED, pytest.mark.races]


def look(line):
    line.rescan_soon()
    return line.poll([DEFAULT], ["default"], LEASE)


def looks(line, number=4):
    for _ in range(number):
        look(line)


def base(line):
    return line.floors[DEFAULT].base


def look_until(line, reached):
    """Look until the base is there; transactions of other tests on this server may hold it up for a moment."""
    until(lambda: look(line) and base(line) >= reached)


def last_position():
    return execute("SELECT last_value FROM pgbus_position")[0][0]


def work_off(line, number=1):
    """Claim and finish what is there."""
    claimed = claim(line)
    assert len(claimed) == number
    complete(*claimed)
    return max(delivery.position for delivery in claimed)


@pytest.fixture
def line():
    line = Claimer()
    line.floors.clear()
    look(line)
    return line


def test_the_low_water_mark_advances_once_no_older_transaction_is_open(line):
    put(5)
    look_until(line, work_off(line, 5))


@pytest.mark.parametrize("ending", ["commit", "roll_back"])
@fails_if(
    without_code(
        " and self._saved_floors[0].xid <= xmin", "", fault="the base advances while an older transaction is open"
    )
)
def test_no_job_is_lost_if_the_older_transaction_takes_the_lower_position(line, ending):
    with sessions() as a:
        a.open()
        (id,) = a.do(put)
        below = last_position() - 1
        put()
        work_off(line)
        looks(line)
        assert base(line) <= below
        getattr(a, ending)()
    looks(line, 1)
    found = [delivery.id for delivery in claim(line)]
    assert found == ([id] if ending == "commit" else [])


@pytest.mark.parametrize("first", ["older", "newer"])
def test_no_job_is_lost_if_the_newer_transaction_takes_the_lower_position(line, first):
    """A has the older transaction id and B the newer; B takes 1 and A takes 2."""
    with sessions(2) as (a, b):
        a.open()
        a.sql("SELECT pg_current_xact_id()")
        b.open()
        (lower,) = b.do(put)
        below = last_position() - 1
        (higher,) = a.do(put)
        ids = {"older": higher, "newer": lower}
        sides = {"older": a, "newer": b}
        looks(line)
        sides[first].commit()
        looks(line)
        assert claim_one(claimer=line).id == ids[first]
        looks(line)
        assert base(line) <= below + (first == "newer")
        (second,) = set(sides) - {first}
        sides[second].commit()
        looks(line, 1)
        assert claim_one(claimer=line).id == ids[second]


def test_saved_floors_are_kept_while_newer_transactions_overlap(line):
    """A mark that a newer one replaced would never be proven while each look meets an open transaction."""
    put()
    reached = work_off(line)
    with sessions(2) as pair:
        turns = itertools.cycle(pair)
        current = next(turns)
        current.open()
        current.do(put)

        def overlapped():
            nonlocal current
            following = next(turns)
            following.open()
            following.do(put)
            look(line)
            current.commit()
            current = following
            return base(line) >= reached

        until(overlapped)
        current.commit()


def test_a_read_only_transaction_does_not_hold_the_mark_back(line):
    with sessions() as reader:
        reader.open()
        reader.sql("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")
        reader.sql("SELECT count(*) FROM pgbus_messages")
        put()
        look_until(line, work_off(line))


def test_a_prepared_transaction_is_still_open(line):
    if execute("SHOW max_prepared_transactions")[0][0] == "0":
        pytest.skip("this server has no prepared transactions")
    with sessions() as a:
        a.sql("BEGIN")
        with mock.patch("django_pgbus.storage.queues.wake.notify"):  # which a transaction that is prepared must not say
            (id,) = a.do(put)
        below = last_position() - 1
        a.sql("PREPARE TRANSACTION 'pgbus_test'")
        put()
        work_off(line)
        looks(line)
        assert base(line) <= below
        a.sql("COMMIT PREPARED 'pgbus_test'")
    looks(line, 1)
    assert claim_one(claimer=line).id == id


def test_an_idle_worker_takes_no_transaction_ids(line):
    put()
    work_off(line)
    looks(line)
    took_xid = []

    def note(run, text, params, *rest):
        took_xid.append(params.get("take_xid"))
        return run(text, params, *rest)

    with connection.execute_wrapper(note):
        looks(line)
    assert took_xid == [False] * 4
    put()
    work_off(line)
    with connection.execute_wrapper(note):
        looks(line)
    assert True in took_xid[4:]


def test_a_bound_by_the_snapshots_xmax_would_lose_a_message(line, monkeypatch):
    """What the transaction id is for: a producer that runs can sit at or above xmax, and would be passed over."""
    monkeypatch.setattr(
        claim_sql,
        "POLL",
        mutated_statement("POLL", "pg_current_xact_id()::text", "pg_snapshot_xmax(pg_current_snapshot())::text"),
    )

    def loses_it():
        with sessions() as a:
            a.open()
            (id,) = a.do(put)  # its transaction id is xmax of every snapshot until a newer one ends
            higher = execute("SELECT nextval('pgbus_position')")[0][0]
            line._last_issued_position = higher
            looks(line)
            passed = base(line) >= higher
            a.commit()
        looks(line)
        return passed and id not in [delivery.id for delivery in claim(line)]

    # Any other transaction that ends meanwhile, such as autovacuum's, hides the loss.
    lost = any(loses_it() for _ in range(300))
    if not lost and os.environ.get("DATABASE_URL"):
        pytest.skip("other clients of this server keep ending transactions")
    assert lost


def test_a_position_taken_before_the_transaction_id_would_be_lost(line):
    """Why the default of `position` asks for the transaction id first."""
    with sessions() as a:
        position = execute("SELECT nextval('pgbus_position')")[0][0]  # as a default without it would, in the gap
        line._last_issued_position = position
        look_until(line, position)
        a.open()
        a.sql("INSERT INTO pgbus_messages (queue, task, payload, position) VALUES ('default', 't', '{}', %s)", position)
        a.commit()
    looks(line)
    assert claim(line) == []


def test_every_insert_into_the_queue_takes_its_transaction_id_before_its_position():
    """`pg_current_xact_id_if_assigned()` evaluated beside the position: it is there already, whoever inserts."""
    default = execute(
        "SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef JOIN pg_attribute ON attrelid = adrelid AND attnum = adnum "
        "WHERE adrelid = 'pgbus_messages'::regclass AND attname = 'position'"
    )[0][0]
    assert default.index("pg_current_xact_id()") < default.index("pgbus_position")
    for name in ("SEND", "SEND_WITH_ID", "SEND_MANY", "SEND_LATER", "MOVE_DUE", "REDRIVE"):
        text = getattr(*resolve_statement(name)).sql
        (columns,) = [part.split(")")[0] for part in text.split("INSERT INTO pgbus_messages (")[1:]]
        assert "position" not in columns, name
    for name in ("REQUEUE", "REQUEUE_EXPIRED"):
        text = getattr(*resolve_statement(name)).sql
        assert text.index("FOR UPDATE OF message") < text.index("nextval('pgbus_position')"), name
