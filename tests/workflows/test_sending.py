"""The value and the id of a message."""

from __future__ import annotations

from datetime import date
from uuid import UUID

import pytest
from asgiref.sync import async_to_sync
from django.db import transaction

from django_pgbus import InvalidPayload, workflows
from django_pgbus.storage.formats.payload import decode_result
from django_pgbus.worker import sql as worker_sql
from django_pgbus.workflows import mailbox, stats
from django_pgbus.workflows.models import WorkflowMessageId
from tests.support.guards import outcome_of
from tests.support.queueing import COMMITTED, state
from tests.support.sessions import execute, sessions
from tests.workflows.waiting import receives, result, run_next, sleeper, unread


@pytest.mark.parametrize(("value", "path"), [([object()], "value[0]"), ("x" * 2**24, "value")], ids=["type", "size"])
def test_an_invalid_value_is_named_as_the_argument(value, path):
    with pytest.raises(InvalidPayload) as raised:
        workflows.send("k", value)
    assert raised.value.path == path


@COMMITTED
def test_typed_values_are_restored():
    workflows.send("k", {"on": date(2030, 1, 2)})
    ((stored,),) = execute("SELECT value FROM pgbus_workflow_messages")
    assert decode_result(stored) == {"on": date(2030, 1, 2)}


@pytest.mark.parametrize(
    ("id", "error"),
    [
        (True, TypeError),
        (1.5, TypeError),
        (b"x", TypeError),
        ("", ValueError),
        ("x" * 256, ValueError),
        ("\0", ValueError),
    ],
)
def test_an_invalid_id_is_refused_before_any_sql(id, error):
    with pytest.raises(error):
        workflows.send("k", id=id)


@COMMITTED
def test_a_second_message_with_the_same_key_and_id_is_ignored():
    ids = ["evt-1", 0, UUID(int=1), "x" * 255]
    assert [workflows.send("k", "first", id=id) for id in ids] == [True] * 4
    assert [async_to_sync(workflows.asend)("k", "second", id=str(id)) for id in ids] == [False] * 4
    assert [workflows.send("other", "key", id="evt-1"), workflows.send("k", "no id")] == [True, True]
    assert unread() == ["first"] * 4 + ["key", "no id"]


@COMMITTED
def test_the_id_of_a_received_message_is_kept_but_is_not_unread():
    workflows.send("k", 1, id="evt-1")
    id = int(receives.enqueue().id)
    run_next()
    assert (result(id), workflows.send("k", 2, id="evt-1")) == (1, False)
    assert (unread(), stats.counts().unread.number) == ([], 0)


@COMMITTED
@pytest.mark.parametrize(("expires", "kept"), [(1, 100), (None, 100), (500, 500)])
def test_an_id_is_kept_for_the_retention_and_as_long_as_its_message(settings, expires, kept):
    settings.PGBUS = {**getattr(settings, "PGBUS", {}), "WORKFLOW_MESSAGE_RETENTION": 100}
    workflows.send("k", id=1, expires=expires)
    assert execute(
        "SELECT extract(epoch FROM known.expires_at - sent_at) FROM pgbus_workflow_message_ids AS known, "
        "pgbus_workflow_messages"
    ) == [(kept,)]


@COMMITTED
@pytest.mark.parametrize("keys", ["abcde", "aaaaa"])
def test_a_commit_wakes_a_job_for_every_message(monkeypatch, keys):
    ids = [sleeper(receives, key) for key in keys]
    monkeypatch.setattr(mailbox, "MAX_ROWS", 2)
    with transaction.atomic():
        for key in keys:
            workflows.send(key)
    assert {state(id) for id in ids} == {"ready"}


@COMMITTED
def test_an_expired_id_can_be_used_again_and_is_purged(monkeypatch):
    for id in range(4):
        workflows.send("k", id=id)
    execute("UPDATE pgbus_workflow_message_ids SET expires_at = statement_timestamp()")
    assert [workflows.send("k", id=0), workflows.send("k", id=0)] == [True, False]
    assert worker_sql.IN_USE.row().expired_message_ids
    monkeypatch.setattr(mailbox, "MAX_ROWS", 2)
    assert [mailbox.purge_ids() for _ in range(3)] == [2, 1, 0]
    assert WorkflowMessageId.objects.get().message_id == "0"


@COMMITTED
@pytest.mark.parametrize(("ending", "stored"), [("commit", "first"), ("roll_back", "second")])
def test_of_two_racing_messages_with_one_id_exactly_one_counts(ending, stored):
    with sessions(2) as (first, second):
        first.open()
        first.do(lambda: workflows.send("k", "first", id=1))
        sending = second.begin(lambda: workflows.send("k", "second", id=1))
        second.wait_until_blocked()
        getattr(first, ending)()
        assert outcome_of(sending) is (stored == "second")
    assert unread() == [stored]
