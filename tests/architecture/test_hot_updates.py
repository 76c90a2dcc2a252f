"""Claims and heartbeats are HOT updates: they change no indexed column and find free space on their page."""

from __future__ import annotations

import re

import pytest
from django.db import connection

from django_pgbus.models import Message
from django_pgbus.storage.queues import leases
from django_pgbus.storage.queues.claimer import Claimer
from tests.settings import server_is_shared
from tests.support.privileges import skip_unless_superuser
from tests.support.queueing import COMMITTED, LEASE, claim, holding, put
from tests.support.sessions import execute, sessions

pytestmark = [
    pytest.mark.usefixtures("long_server_uptime"),
    COMMITTED,
    pytest.mark.skipif(server_is_shared(), reason="snapshots of the other test process keep old versions on the pages"),
]

CHANGED = {"leased_until", "delivery", "attempts", "started", "claimed_at", "worker", "discard_requested"}


def updates(worker):
    worker.sql("SELECT pg_stat_force_next_flush()")
    worker.sql("SELECT 1")
    return execute("SELECT n_tup_upd, n_tup_hot_upd FROM pg_stat_user_tables WHERE relname = 'pgbus_messages'")[0]


def test_claims_and_heartbeats_are_hot_updates():
    skip_unless_superuser(to="reset statistics")
    line = Claimer()
    with sessions() as worker:
        put(1000)
        worker.sql("SELECT pg_stat_reset_single_table_counters('pgbus_messages'::regclass)")
        held = holding(*(delivery for _ in range(10) for delivery in worker.do(claim, line)))
        claims, hot_claims = updates(worker)
        for _ in range(2):
            worker.do(leases.renew, held, LEASE)
        total, hot = updates(worker)
    assert claims == hot_claims == 1000
    assert hot / total > 0.9


def test_without_the_fillfactor_they_are_not_hot_updates():
    skip_unless_superuser(to="reset statistics")
    with sessions() as worker:
        worker.sql("ALTER TABLE pgbus_messages SET (fillfactor = 100)")
        try:
            put(1000)
            worker.sql("SELECT pg_stat_reset_single_table_counters('pgbus_messages'::regclass)")
            worker.do(claim, limit=1000)
            claims, hot_claims = updates(worker)
        finally:
            worker.sql("ALTER TABLE pgbus_messages SET (fillfactor = 45)")
    assert hot_claims / claims < 0.5


def test_no_index_covers_a_column_that_a_claim_or_heartbeat_changes():
    """In an index, in its expressions or in its condition, each of these would end HOT updates."""
    with connection.cursor() as cursor:
        constraints = connection.introspection.get_constraints(cursor, Message._meta.db_table)
    assert not CHANGED & {column for index in constraints.values() if index["index"] for column in index["columns"]}
    definitions = [text for (text,) in execute("SELECT indexdef FROM pg_indexes WHERE tablename = 'pgbus_messages'")]
    without_literals = re.sub(r"'[^']*'", "", " ".join(definitions))
    assert not CHANGED & set(re.findall(r"\w+", without_literals))
    options = execute("SELECT reloptions FROM pg_class WHERE oid = 'pgbus_messages'::regclass")[0][0]
    assert "fillfactor=45" in options
