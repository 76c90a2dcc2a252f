"""An asynchronous block draws the ids of its members before it stores them; the server can change in between."""

from __future__ import annotations

import pytest
from asgiref.sync import async_to_sync

from django_pgbus import Batch
from django_pgbus.batches import context
from django_pgbus.exceptions import BatchError
from django_pgbus.models import Message
from tests.storage.jobs import noop
from tests.support.mutations import mutated_statement
from tests.support.queueing import COMMITTED

pytestmark = COMMITTED


def test_ids_from_another_server_are_not_stored(monkeypatch):
    async def fill():
        async with Batch():
            await noop.aenqueue()
            other = mutated_statement("jobs.SERVER", "pg_postmaster_start_time()", "to_timestamp(0)")
            monkeypatch.setattr(context, "SERVER", other)

    with pytest.raises(BatchError):
        async_to_sync(fill)()
    assert not Message.objects.exists()
