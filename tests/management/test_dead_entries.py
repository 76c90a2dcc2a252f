"""`pgbus errors` lists the failed entries of streams, and `pgbus retry` retries the dead ones."""

from __future__ import annotations

from datetime import datetime, timedelta

import pytest

from django_pgbus import Stream, consume
from django_pgbus.models import EntryException
from django_pgbus.operations.reporting import dead_entries
from django_pgbus.testing import consume_stream
from tests.storage.jobs import noop
from tests.support.ranges import empty_registries
from tests.support.terminal import Keyboard, dead, document, listed, pgbus

BROKEN: dict[int, type[Exception]] = {}


def book(entry):
    if error := BROKEN.get(entry.payload["n"]):
        raise error(f"card {entry.payload['card']} was refused")


@pytest.fixture(autouse=True)
def _dead_letters(db, monkeypatch):
    monkeypatch.setattr(dead_entries, "ROWS_PER_STATEMENT", 2)
    BROKEN.update({1: ValueError, 2: OSError, 3: ValueError})
    with empty_registries():
        stream = Stream("payments")
        stream.ensure()
        consume(stream, group="books", max_attempts=1, sensitive=["card"])(book)
        stream.append_many([{"n": n, "card": "4111-2222"} for n in range(1, 5)])
        consume_stream(stream, raise_failures=False)
        BROKEN.clear()
        yield


def counts(*arguments):
    return [group["count"] for group in document("errors", *arguments)["streams"]]


def test_errors_groups_them_and_masks_their_messages():
    EntryException.objects.filter(position=2).update(traceback="OSError: stored before 4111-2222 was sensitive")
    found = document("errors")
    first, second = found["streams"]
    assert (first["stream"], first["consumer_group"], first["count"], first["position"]) == ("payments", "books", 2, 3)
    assert first["location"].endswith(" in book")
    assert "stored before" in second["message"]
    assert (found["groups"], found["streams_complete"]) == ([], True)
    ran = pgbus("errors")
    assert (ran.code, ran.err) == (0, "")
    assert first["id"] in ran.out
    assert "4111" not in ran.out


def test_filters_and_bounds():
    dead(noop)
    assert counts("--error", "OSError") == [1]
    assert counts("--task", f"{__name__}.book", "--since", "1h") == counts("--stream", "payments/books") == [2, 1]
    Stream("other").ensure()
    for excluding in ("--queue=default", "--state=delayed", "--until=1h", "--task=a.b", "--stream=other"):
        assert counts(excluding) == []
    assert document("errors", "--stream", "payments")["groups"] == []
    assert counts("--limit", 1) == [2]
    assert document("errors", "--limit", 1)["more"]
    assert not document("errors", "--timeout", 0)["streams_complete"]


def test_retry_changes_only_what_is_selected():
    of_jobs = document("retry", "--all", "--yes")
    job = dead(noop)
    assert document("retry", "--stream", "payments", "--dry-run")["matched"] == 3
    done = document("retry", "--group", document("errors")["streams"][0]["id"], "--yes")
    assert done.keys() == of_jobs.keys()
    assert done == {**of_jobs, "matched": 2, "requeued": 2}
    assert counts() == [1]
    assert pgbus("retry", "--stream", "payments", "--yes").code == 0
    assert consume_stream("payments") == 3
    assert not EntryException.objects.exists()
    assert listed("--state", "dead") == [job]


def test_retry_fails_for_an_entry_that_was_discarded_during_the_question(monkeypatch):
    monkeypatch.setattr("sys.stdin", Keyboard("y\n", EntryException.objects.filter(position=1).delete))
    done = document("retry", "--stream", "payments", code=1)
    assert (done["requeued"], done["unchanged"]) == (2, 1)


def test_invalid_or_unconfirmed_commands_change_nothing():
    for extra in ("1", "--queue=a", "--search=a", "--state=delayed", "--group=a", "--stream=", "--stream=payments/x"):
        assert pgbus("retry", "--stream=payments", extra, "--yes").code == 2, extra
    assert pgbus("retry", "--stream=payments").code == 2
    assert pgbus("cancel", "--group", document("errors")["streams"][0]["id"], "--yes").code == 2
    assert counts() == [2, 1]


def test_errors_lists_retrying_entries_but_not_those_behind_them():
    stream = Stream("refunds")
    stream.ensure()
    consume(stream, group="books", key=lambda entry: "one", sensitive=["card"])(book)
    stream.append_many([{"n": n, "card": "4111-2222"} for n in range(1, 5)])
    BROKEN[1] = ValueError
    consume_stream(stream, raise_failures=False)
    EntryException.objects.filter(position=1).update(traceback="ValueError: stored before 4111-2222 was sensitive")
    (group,) = document("errors", "--stream=refunds", "--state=delayed")["streams"]
    assert (group["state"], group["count"], group["position"]) == ("retrying", 1, 1)
    assert "stored before" in group["message"]
    assert "4111" not in group["message"]
    assert group["id"] in pgbus("errors").out


def test_dead_and_retrying_entries_with_one_error_stay_apart():
    EntryException.objects.filter(position=1).update(status="ready", payload=None)
    assert counts() == [1, 1, 1]
    assert counts("--state=dead") == [1, 1]
    assert document("retry", "--stream=payments", "--yes")["matched"] == 2


def test_errors_gives_the_first_failure_of_an_entry_that_failed_again():
    first = EntryException.objects.get(position=2).created_at - timedelta(hours=1)
    EntryException.objects.filter(position=2).update(created_at=first)
    (group,) = document("errors", "--error=OSError")["streams"]
    assert datetime.fromisoformat(group["first_at"]) == first < datetime.fromisoformat(group["last_at"])
