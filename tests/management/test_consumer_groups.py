"""`pgbus pause`, `resume`, `retry`, `cancel` and `rewind` repair a consumer group."""

from __future__ import annotations

from datetime import timedelta

import pytest

from django_pgbus import Stream, consume
from django_pgbus.models import ConsumerGroup, EntryException
from django_pgbus.storage.queues import wake
from django_pgbus.streams import groups, retry_entries
from django_pgbus.testing import consume_stream
from tests.support.factories import ConsumerGroupFactory, DeadEntryFactory, EntryExceptionFactory, FailedEntryFactory
from tests.support.ranges import empty_registries
from tests.support.rows import now
from tests.support.terminal import Keyboard, document, pgbus

BOOKS = "--stream=payments/books"
NAMES = {"stream": "payments", "group": "books"}


def book(entry): ...


@pytest.fixture(autouse=True)
def group(db):
    """A group that has read five entries. 1 is dead, 2 is retrying, 3 waits behind it, and 4 is snoozed."""
    with empty_registries():
        stream = Stream("payments")
        stream.ensure()
        consume(stream, group="books", key=lambda entry: entry.payload)(book)
        stream.append_many(["a", "b", "b", "c", "d"])
        consume_stream(stream)
        group = ConsumerGroup.objects.get()
        DeadEntryFactory(group=group, position=1, key="a")
        FailedEntryFactory(group=group, position=2, key="b")
        EntryExceptionFactory(group=group, position=3, key="b")
        EntryExceptionFactory(group=group, position=4, key="c", due_at=now() + timedelta(hours=1))
        yield group


def rows():
    return {row["position"]: row for row in EntryException.objects.values()}


def test_a_group_is_paused_and_resumed():
    assert document("pause", BOOKS) == {**NAMES, "paused": True, "was_paused": False}
    assert document("pause", BOOKS)["was_paused"]
    assert document("resume", BOOKS) == {**NAMES, "paused": False, "was_paused": True}
    assert not document("resume", BOOKS)["was_paused"]


def test_resume_ends_a_backoff_which_is_no_pause():
    ConsumerGroup.objects.update(backoff_since=now(), backoff_until=now() + timedelta(hours=1))
    assert "backing off" in pgbus("retry", BOOKS, "--state=retrying", "--yes").err
    assert not document("resume", BOOKS)["was_paused"]
    assert ConsumerGroup.objects.get().backoff_until is None


def test_a_retrying_entry_becomes_due_and_nothing_else_changes():
    before = rows()
    assert document("retry", BOOKS, "--state=retrying", "--dry-run")["matched"] == 1
    assert rows() == before
    done = document("retry", BOOKS, "--state=retrying", "--yes")
    assert (done["matched"], done["made_due"], done["requeued"]) == (1, 1, 0)
    due_at = rows()[2]["due_at"]
    assert due_at <= now()
    assert rows() == {**before, 2: {**before[2], "due_at": due_at}}


def test_a_retry_wakes_the_workers_after_its_commit(group, monkeypatch, django_capture_on_commit_callbacks):
    sent = []
    monkeypatch.setattr(wake, "notify", sent.extend)
    with django_capture_on_commit_callbacks(execute=True):
        pgbus("retry", BOOKS, "--state=retrying", "--yes")
        assert sent == []
    assert sent == [["stream", group.stream_id]]


def test_both_states_can_be_retried_and_a_pause_is_reported():
    pgbus("pause", BOOKS)
    assert "is paused" in pgbus("retry", BOOKS, "--state=dead,retrying", "--dry-run").err
    done = document("retry", "--stream=payments", "--state=dead,retrying", "--yes")
    assert (done["matched"], done["made_due"], done["requeued"]) == (2, 1, 1)
    assert document("errors", BOOKS, "--state=retrying")["streams"][0]["position"] == 2


@pytest.mark.parametrize("command", ["retry", "cancel"])
def test_without_a_state_only_dead_letters_change(command):
    before = rows()
    ran = pgbus(command, BOOKS, "--yes")
    assert ran.code == 0
    assert "--state retrying" in ran.err
    assert [position for position in before if rows().get(position) != before[position]] == [1]
    assert retry_entries.redrive([before[2]["id"]]) == 0


@pytest.mark.parametrize("command", ["retry", "cancel"])
def test_an_entry_that_a_worker_is_handling_is_left_alone(command):
    EntryException.objects.filter(position=2).update(status="running", until=now() + timedelta(minutes=1))
    before = rows()
    assert document(command, BOOKS, "--state=retrying", "--yes", code=1)["unchanged"] == 1
    assert rows() == before


def test_cancel_discards_only_the_chosen_state_of_the_chosen_group(group):
    other = FailedEntryFactory(group=ConsumerGroupFactory(stream=group.stream, name="mail"), position=5)
    assert "counts as handled" in pgbus("cancel", BOOKS, "--state=retrying", "--dry-run").err
    done = document("cancel", BOOKS, "--state=retrying", "--yes")
    assert done == {**document("cancel", "--all", "--yes"), "matched": 1, "discarded": 1}
    assert set(rows()) == {1, 3, 4, other.position}
    assert document("cancel", BOOKS, "--state=retrying", "--yes")["matched"] == 0


def test_cancel_keeps_a_dead_letter_that_was_retried_during_the_question(monkeypatch):
    monkeypatch.setattr("sys.stdin", Keyboard("y\n", lambda: retry_entries.redrive([rows()[1]["id"]])))
    assert document("cancel", BOOKS, code=1)["unchanged"] == 1
    assert rows()[1]["status"] == "ready"


@pytest.mark.parametrize("change", [{"status": "dead"}, {"attempts": 0}], ids=["died", "died and was retried"])
def test_cancel_keeps_an_entry_that_stopped_retrying_during_the_question(monkeypatch, change):
    monkeypatch.setattr(
        "sys.stdin", Keyboard("y\n", lambda: EntryException.objects.filter(position=2).update(**change))
    )
    assert document("cancel", BOOKS, "--state=retrying", code=1)["unchanged"] == 1
    assert 2 in rows()


def test_retry_warns_that_a_retrying_entry_can_become_a_dead_letter(monkeypatch):
    monkeypatch.setattr("sys.stdin", Keyboard("n\n"))
    assert "becomes a dead letter" in pgbus("retry", BOOKS, "--state=retrying").err


def test_a_group_is_rewound(monkeypatch):
    expected = {**NAMES, "dry_run": False, "position": 4, "positions": 1}
    assert document("rewind", BOOKS, "--position=4", "--dry-run") == {**expected, "dry_run": True}
    monkeypatch.setattr("sys.stdin", Keyboard("n\n"))
    assert pgbus("rewind", BOOKS, "--position=4").code == 1
    assert document("rewind", BOOKS, position=4, yes=True) == expected
    assert document("rewind", BOOKS, "--since=1h", "--yes")["position"] == 0
    assert consume_stream("payments") == 5


def test_rewind_reports_expired_entries_and_needs_force_even_with_yes(monkeypatch):
    monkeypatch.setattr(groups, "expired_before", lambda *args, **kwargs: 3)
    monkeypatch.setattr(groups, "earliest_safe_rewind", lambda *args: 4)
    refused = pgbus("rewind", BOOKS, "--position=0", "--yes")
    assert (refused.code, "--force" in refused.err, len(rows())) == (2, True, 4)
    forced = pgbus("rewind", BOOKS, "--position=0", "--yes", "--force")
    assert (forced.code, "no longer stored" in forced.err) == (0, True)


def test_invalid_or_unconfirmed_commands_change_nothing(group):
    ConsumerGroupFactory(stream=group.stream, name="new")
    before = rows()
    for command, named in {
        "pause --stream=payments": "payments/books",
        "pause --stream=payments/boks": "payments/books",
        f"pause {BOOKS} --force": "--force",
        f"pause {BOOKS} --for=1h": "--for",
        f"pause default {BOOKS}": "exactly one",
        "cancel --stream=payments --yes": "payments/books",
        f"cancel {BOOKS}": "--yes",
        f"cancel {BOOKS} --yes --force": "--force",
        f"cancel {BOOKS} --yes --all": "--all",
        f"cancel {BOOKS} --yes --queue=default": "--queue",
        f"cancel {BOOKS} --yes --state=ready": "retrying",
        f"cancel 1 {BOOKS} --yes": "both",
        f"retry {BOOKS} --state=retrying": "--yes",
        "rewind --position=0 --yes": "--stream",
        f"rewind {BOOKS} --yes": "neither",
        f"rewind {BOOKS} --position=0": "--yes",
        f"rewind {BOOKS} --position=0 --since=1h --yes": "both",
        f"rewind {BOOKS} --position=9 --yes": "0 to 4",
        f"rewind {BOOKS} --position=-1 --dry-run": "0 to 4",
        f"rewind {BOOKS} --since=soon --yes": "--since",
        "rewind --stream=payments/new --position=0 --yes": "not read",
    }.items():
        ran = pgbus(*command.split())
        assert (ran.code, named in ran.err) == (2, True), (command, ran)
    assert rows() == before
    assert not ConsumerGroup.objects.filter(paused_at__isnull=False).exists()
