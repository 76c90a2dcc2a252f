"""Transaction ids, job ids and positions beyond 32 bits."""

from __future__ import annotations

import os
import re

import pytest
from django.db import transaction

from django_pgbus.storage.postgres.sequences import advance
from django_pgbus.streams import partitions
from tests.settings import XID_EPOCH
from tests.streams.logs import made, payloads
from tests.support.queueing import claim, complete, put
from tests.support.sessions import execute
from tests.support.statements import all_statements

pytestmark = [pytest.mark.django_db(transaction=True), pytest.mark.usefixtures("declared")]


@pytest.mark.skipif(bool(os.environ.get("DATABASE_URL")), reason="only the embedded server gets the epoch")
def test_the_server_has_the_requested_epoch():
    assert execute("SELECT pg_current_xact_id()::text::bigint >> 32") == [(XID_EPOCH,)]


def test_no_statement_parses_an_xid8_as_an_xid():
    assert [name for name, statement in all_statements() if re.search(r"::text::xid\b", statement.sql)] == []


def test_appends_in_one_transaction_work_with_large_transaction_ids():
    log = made()
    with transaction.atomic():
        log.append(1)
        log.append(2)
    assert payloads(log) == [1, 2]


def test_a_partition_created_in_a_later_savepoint_is_not_treated_as_committed():
    log = made(partition_size=10)
    with transaction.atomic():
        log.append(1)
        partitions.create_for_append(log.id(), 10, 10)
        assert not partitions.attached(log.id())[-1].is_committed


def test_ids_and_positions_beyond_32_bits_work():
    log = made()
    before = execute("SELECT nextval('pgbus_task_id'), nextval('pgbus_position')")[0]
    for name in ("pgbus_task_id", "pgbus_position", f"pgbus_stream_{log.id()}_position"):
        advance(name, 1 << 40)
    try:
        ids = put(2)
        assert min(ids) > 1 << 40
        assert complete(*claim()) == set(ids)
        assert log.append("far") > 1 << 40
        assert payloads(log, after=1 << 40) == ["far"]
    finally:
        execute("SELECT setval('pgbus_task_id', %s), setval('pgbus_position', %s)", before)
