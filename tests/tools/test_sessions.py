"""A test can rely on the state that a closed session leaves."""

import pytest

from tests.support.sessions import execute, sessions

pytestmark = pytest.mark.django_db(transaction=True)


def test_the_transaction_of_a_closed_session_has_ended():
    with sessions() as other:
        other.open()
        ((xid,),) = other.sql("SELECT pg_current_xact_id()::text")
        other.sql("SAVEPOINT nested;" * 20_000)  # The server needs a while to roll these back.
    assert execute("SELECT FROM pg_locks WHERE transactionid = %s::xid8::xid", [xid]) == []
