"""A dead letter halts the later entries of its key until it is retried or discarded. Other keys go on."""

from __future__ import annotations

import logging
import uuid
from datetime import timedelta

import pytest
from django.urls import reverse

from django_pgbus import GiveUp
from django_pgbus.exceptions import InvalidHandler
from django_pgbus.models import ConsumerGroup, EntryException
from django_pgbus.operations.reporting.health.report import health_report
from django_pgbus.streams import groups, metrics, retry_entries, stats, sweeps
from django_pgbus.testing import consume_stream
from tests.streams.logs import age
from tests.support.consumer_groups import at_once, by_account, failed, run_consumer_groups
from tests.support.factories import DeadEntryFactory, EntryExceptionFactory
from tests.support.ranges import a_group, a_stream
from tests.support.rows import now
from tests.support.sessions import execute
from tests.support.terminal import pgbus

pytestmark = pytest.mark.usefixtures("_only_declared_groups", "long_server_uptime")

done: list[int] = []
errors: dict[int, type[Exception]] = {}  # what the handlers raise, by position


@pytest.fixture(autouse=True)
def _entry_2_fails():
    done.clear()
    errors.clear()
    errors[2] = ValueError


def handle_batch(entries):
    for entry in entries:
        if entry.position in errors:
            raise errors[entry.position]("The service is down.")
    done.extend(entry.position for entry in entries)


def handle(entry):
    handle_batch([entry])


async def handle_async(entry):
    handle_batch([entry])


def run_inline():
    consume_stream("ledger", raise_failures=False)


def a_ledger(accounts="aaab", handler=handle, *, retention=None, **options):
    """Declare a group, and append an entry for each of `accounts`."""
    stream = a_stream(retention=retention)
    a_group(handler, **{"key": by_account, "max_attempts": 2, "backoff": at_once, **options})
    append(stream, accounts)
    return stream


def append(stream, accounts):
    stream.append_many([{"account": account} for account in accounts])


def dead_ids():
    return [letter.id for letter in failed(status="dead")]


def halts(**options):
    return [problem.text for problem in health_report(**options).problems if problem.code == "halted_entry_keys"]


TWINS = {
    "single": (handle, {}),
    "first attempt": (handle, {"max_attempts": 1}),
    "async": (handle_async, {}),
    "transactional": (handle, {"transactional": True}),
    "batch": (handle_batch, {"batch_size": 10}),
    "transactional batch": (handle_batch, {"batch_size": 10, "transactional": True, "max_attempts": 1}),
}


@pytest.mark.django_db(transaction=True, available_apps=["django_pgbus"])
@pytest.mark.parametrize("run", [run_consumer_groups, run_inline])
@pytest.mark.parametrize(("handler", "options"), TWINS.values(), ids=TWINS)
def test_a_dead_letter_keeps_its_place(handler, options, run):
    stream = a_ledger("aaab", handler, **options)
    run()
    append(stream, "ab")
    run()
    assert (done, [letter.position for letter in failed(status="dead")]) == ([1, 4, 6], [2])

    errors.clear()
    retry_entries.redrive(dead_ids())
    run()
    assert (done, failed()) == ([1, 4, 6, 2, 3, 5], [])


@pytest.mark.parametrize(("handler", "options"), TWINS.values(), ids=TWINS)
def test_with_continue_the_key_goes_on(db, handler, options):
    a_ledger("aaab", handler, on_dead_letter="continue", **options)
    run_inline()
    assert (sorted(done), len(dead_ids()), halts()) == ([1, 3, 4], 1, [])


@pytest.mark.parametrize(
    ("repair", "expected"),
    [(["retry"], [2, 3]), (["cancel"], [3]), (["rewind", "--position=1"], [2, 3]), (["rewind", "--position=2"], [])],
)
def test_the_commands_end_a_halt(db, repair, expected):
    a_ledger("aaa")
    run_inline()
    errors.clear()
    assert pgbus(*repair, "--stream=ledger/totals", "--yes").code == 0
    run_inline()
    assert (done, bool(halts())) == ([1, *expected], not expected)


def test_a_retry_that_fails_again_halts_again_and_each_failure_is_final(db, caplog):
    errors[2] = GiveUp
    a_ledger("aaa")
    run_inline()
    retry_entries.redrive(dead_ids())
    run_inline()
    assert done == [1]
    mailed = [record.getMessage() for record in caplog.records if record.levelno == logging.ERROR]
    assert ["its key wait" in message for message in mailed] == [True, True]


@pytest.mark.parametrize(("options", "expected"), [({}, []), ({"on_dead_letter": "continue"}, [3])])
def test_a_crash_in_the_last_attempt_halts_too(db, options, expected):
    a_ledger("aaa", backoff=3600, **options)
    consume_stream("ledger", raise_failures=False, include_delayed=False)
    EntryException.objects.filter(position=2).update(status="running", attempts=2, until=now() - timedelta(seconds=1))
    run_inline()
    assert "exited" in failed(status="dead")[0].traceback
    assert done == [1, *expected]


def test_a_halt_outlasts_both_retentions(db):
    stream = a_ledger("aa", retention=60)
    run_inline()
    EntryException.objects.update(failed_at=now() - timedelta(days=3650))
    age(stream, 3600)
    assert (sweeps.purge_dead(), sweeps.trim_tail()) == (0, 2)
    assert halts(dead_within=timedelta(hours=1))

    append(stream, "a")
    run_inline()
    age(stream, 3600)
    assert (sweeps.trim_tail(), done) == (0, [1])

    # The stream cannot deliver the dead letter's entry again, so a rewind does not replace the retry.
    groups.rewind("ledger", "totals", 0)
    errors.clear()
    run_inline()
    assert done == [1]
    retry_entries.redrive(dead_ids())
    run_inline()
    assert done == [1, 2, 3]


def test_a_dead_letter_that_was_stored_without_the_mark_halts_nothing(db):
    stream = a_ledger("a")
    run_inline()
    DeadEntryFactory(group=ConsumerGroup.objects.get(), position=1, key="a", failed_at=now() - timedelta(days=3650))
    errors.clear()
    append(stream, "a")
    run_inline()
    assert (done, halts(), sweeps.purge_dead()) == ([1, 2], [], 1)


def rows_read() -> int:
    [(count,)] = execute(
        "SELECT seq_tup_read + idx_tup_fetch FROM pg_stat_xact_user_tables WHERE relname = 'pgbus_stream_exceptions'"
    )
    return count


def test_other_keys_do_not_read_the_entries_that_wait_for_a_halted_one(db):
    stream = a_ledger("a" * 2000)
    consume_stream("ledger", raise_failures=False, limit=3000)
    execute("ANALYZE pgbus_stream_exceptions")
    append(stream, ["b", None])
    before = rows_read()
    run_inline()
    assert not retry_entries.claim(groups.find("ledger", "totals"), limit=20, token=uuid.uuid4(), lease=30)
    assert done == [1, 2001, 2002]
    assert rows_read() - before < 100


def test_the_halted_keys_of_a_group_are_counted(db):
    errors[3] = ValueError
    stream = a_ledger("aabb")
    run_inline()
    (gauge,) = [metric for metric in metrics.OF_GROUPS if metric.name == "pgbus_stream_group_halted_keys"]
    (group,) = stats.stream(stream.id()).groups
    assert gauge.value(group).number == 2
    assert "2 keys" in halts()[0]


def test_an_entry_without_a_key_halts_nothing(db):
    a_ledger([None, None, None])
    run_inline()
    assert (done, halts()) == ([1, 3], [])


def test_an_entry_that_was_deleted_from_the_stream_halts_nothing(db):
    stream = a_ledger("a", retention=60)
    run_inline()
    age(stream, 3600)
    assert sweeps.trim_tail() == 1
    EntryExceptionFactory(group=ConsumerGroup.objects.get(), position=1, key="a")
    errors.clear()
    append(stream, "a")
    run_inline()
    assert (done, len(dead_ids())) == ([1, 2], 1)


def test_a_halt_moves_to_the_entrys_own_key_once_the_key_function_works(db):
    field = ["acount"]
    a_ledger("aaab", key=lambda entry: entry.payload[field[0]])
    with pytest.warns(RuntimeWarning):
        run_inline()
    assert done == [1]

    field[0] = "account"
    run_inline()
    assert (done, [letter.key for letter in failed(status="dead")]) == ([1, 4], ["a"])


@pytest.mark.parametrize(("sensitive", "is_named"), [((), True), (("account",), False)])
def test_status_and_the_admin_name_the_key_and_the_repair(admin_client, sensitive, is_named):
    stream = a_ledger(["acme-4711"] * 3, sensitive=sensitive)
    run_inline()
    status = pgbus("status", "--check")
    page = admin_client.get(reverse("admin:pgbus_streamlog_change", args=[stream.id()])).content.decode()
    assert status.code != 0
    for text in (" ".join(status.out.split()), page):
        assert ("acme-4711" in text) is is_named
        assert "pgbus retry --stream ledger/totals" in text


@pytest.mark.parametrize(
    "options",
    [
        {"on_dead_letter": "halt"},
        {"on_dead_letter": "halt", "route_to": "mail"},
        {"on_dead_letter": "skip", "key": "all"},
    ],
)
def test_an_option_that_cannot_apply_is_refused(options):
    with pytest.raises(InvalidHandler, match="on_dead_letter"):
        a_group(handle, **options)
