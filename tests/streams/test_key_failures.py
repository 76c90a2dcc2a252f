"""Entries whose key function fails share one key, and the failure is reported until the function works again."""

from __future__ import annotations

import uuid
from dataclasses import replace
from datetime import timedelta
from functools import partial

import pytest
from django.db import connection
from django.db.models import F
from django.test.utils import CaptureQueriesContext

from django_pgbus.admin.streams.labels import stream_warnings
from django_pgbus.models import ConsumerGroup, Cursor, EntryException, KeyLease, RangeLease
from django_pgbus.observability.mcp.tools import streams as mcp_streams
from django_pgbus.operations.doctor.checklist import diagnose
from django_pgbus.operations.reporting.health import health_report
from django_pgbus.operations.reporting.job_status import read_snapshot
from django_pgbus.streams import groups, retry_entries, stats
from django_pgbus.streams.consumers import SHARED_KEY, consumers
from django_pgbus.streams.consuming import keys, leases
from django_pgbus.streams.consuming.leases import SPLIT_AFTER_CLAIMS
from django_pgbus.testing import consume_stream
from tests.support import rows
from tests.support.consumer_groups import failed, run_consumer_groups
from tests.support.ranges import Claimer, a_group, a_stream
from tests.support.sessions import execute

pytestmark = [
    pytest.mark.usefixtures("_only_declared_groups"),
    pytest.mark.django_db(transaction=True),
    pytest.mark.filterwarnings("ignore:The key function of:RuntimeWarning"),
]

OLD, NEW = {"customer": 1}, {"customer_id": 1}


def old_field(entry):
    return entry.payload["customer"]


def either_field(entry):
    return entry.payload.get("customer") or entry.payload["customer_id"]


def fails(entry):
    raise ValueError


def in_an_hour(exception, entry):
    return 3600


def deploy(key):
    consumers["ledger", "totals"] = replace(consumers["ledger", "totals"], key=key)
    return consumers["ledger", "totals"]


def reports():
    return [one.text for one in health_report().problems if one.code == "failing_key_function"]


def let_pass(time):
    Cursor.objects.update(key_failed_at=F("key_failed_at") - time)


@pytest.fixture(params=["worker", "helper"])
def run(request):
    """Handle the stream as a process does that has just started."""
    return run_consumer_groups if request.param == "worker" else lambda: consume_stream("ledger", raise_failures=False)


def test_entries_without_a_valid_key_wait_for_each_other_and_for_no_other_entry(run):
    a_stream().append_many([NEW, {"customer": ""}, {"customer": None}, OLD, {"customer": SHARED_KEY}, NEW])
    a_group(fails, key=old_field, backoff=in_an_hour)
    run()
    assert [one.attempts for one in failed()] == [1, 0, 1, 1, 1, 0]
    assert [one.position for one in failed(key=SHARED_KEY)] == [1, 2, 6]
    assert [one.position for one in failed(key=None)] == [3]


def test_a_key_of_none_is_not_reported(run):
    a_stream().append(OLD)
    a_group(key=lambda entry: None)
    run()
    assert not reports()


def test_the_report_outlasts_successes_and_restarts_and_ends_with_the_fix(run):
    stream = a_stream()
    a_group(key=old_field)
    for payload in (NEW, OLD, OLD):
        stream.append(payload)
        run()
        assert reports()
    assert stream.lag("totals").entries == 0
    deploy(either_field)
    run()
    assert not reports()


@pytest.mark.parametrize("first", ["entry", "time"])
def test_after_the_producer_is_fixed_the_report_needs_a_good_entry_and_a_quiet_period(run, first):
    stream = a_stream()
    stream.append(NEW)
    a_group(key=old_field)
    steps = [lambda: stream.append(OLD), lambda: let_pass(keys.QUIET_PERIOD)]
    run()
    for step in steps if first == "entry" else reversed(steps):
        run()
        assert reports()
        step()
        run()
    run()
    assert not reports()


def test_a_failure_that_an_old_process_records_during_the_review_stays_until_the_next_one(monkeypatch):
    a_stream().append(NEW)
    a_group(key=old_field)
    consume_stream("ledger")
    fixed, group, review = deploy(either_field), groups.find("ledger", "totals"), keys.FailureReview()
    seen = Cursor.objects.get().key_failed_at
    Cursor.objects.update(key_failed_at=seen + timedelta(seconds=1))
    monkeypatch.setattr(keys, "REVIEW_SECONDS", 0.0)
    review.run(fixed, group, seen)
    assert reports()
    review.run(fixed, group, Cursor.objects.get().key_failed_at)
    assert not reports()


def test_a_review_is_not_repeated_at_every_probe(django_assert_num_queries):
    a_stream().append(NEW)
    consumer = a_group(key=old_field)
    consume_stream("ledger")
    arguments = (consumer, groups.find("ledger", "totals"), Cursor.objects.get().key_failed_at)
    review = keys.FailureReview()
    review.run(*arguments)
    with django_assert_num_queries(0):
        review.run(*arguments)


def test_if_retention_has_removed_the_entry_the_report_ends_after_the_quiet_period(run):
    a_stream().append(NEW)
    a_group(key=old_field)
    run()
    execute(f"DELETE FROM pgbus_stream_{groups.find('ledger', 'totals').stream}")
    deploy(either_field)
    run()
    assert reports()
    let_pass(keys.QUIET_PERIOD)
    run()
    assert not reports()


handled = []


def fails_if_bad(entry):
    if entry.payload.get("bad"):
        raise ValueError
    handled.append(entry.position)


def park(*payloads):
    """Leave entries under the shared key, behind a first one whose handler has failed."""
    handled.clear()
    a_stream().append_many(list(payloads))
    a_group(fails_if_bad, key=old_field, backoff=in_an_hour)
    consume_stream("ledger", raise_failures=False)
    assert len(failed(key=SHARED_KEY)) == len(payloads)


def review_after_the_fix():
    keys.FailureReview().run(deploy(either_field), groups.find("ledger", "totals"), Cursor.objects.get().key_failed_at)


BAD = {"customer_id": 2, "bad": True}


@pytest.mark.parametrize(("limit", "padding"), [(3, 0), (100, 1_040_000)], ids=["row limit", "byte limit"])
def test_after_the_fix_waiting_entries_get_their_keys_before_a_new_entry_runs(run, monkeypatch, limit, padding):
    monkeypatch.setattr(keys, "REVIEW_ENTRIES", limit)
    large = NEW | {"padding": "x" * padding}
    park(BAD, {"customer_id": 2}, {"customer_id": 3}, *[large] * 5, NEW)
    deploy(either_field)
    a_stream().append_many([NEW, {"customer_id": 2}])
    run()
    assert [position for position in handled if position != 3] == [4, 5, 6, 7, 8, 9, 10]
    assert 3 in handled
    assert [(one.position, one.key, one.attempts) for one in failed()] == [(1, "2", 1), (2, "2", 0), (11, "2", 0)]
    assert not reports()


def test_the_report_stays_while_an_entry_has_the_shared_key(run):
    park({"bad": True}, NEW, NEW)
    deploy(either_field)
    run()
    assert handled == [2, 3]
    assert reports()
    retry_entries.discard([one.id for one in failed()])
    run()
    assert not reports()


def test_a_running_entry_gets_its_key_and_keeps_its_lease():
    park(BAD, {"customer_id": 2}, NEW)
    EntryException.objects.update(due_at=rows.now())
    claim = partial(retry_entries.claim, groups.find("ledger", "totals"), limit=10, lease=30.0)
    (running,) = claim(token=uuid.uuid4())
    review_after_the_fix()
    assert [one.position for one in claim(token=uuid.uuid4())] == [3]
    assert retry_entries.complete(running)
    assert [one.position for one in claim(token=uuid.uuid4())] == [2]


def test_entries_behind_a_range_with_the_shared_key_keep_that_key_and_the_report():
    a_stream().append(NEW)
    consumer = a_group(key=old_field)
    group = abandoned_range()
    keys.keys_of_range(consumer, leases.reclaim(group, worker=uuid.uuid4(), lease=30.0, token=uuid.uuid4()))
    review_after_the_fix()
    assert reports()
    a_stream().append(NEW)
    EntryException.objects.create(group_id=group.id, position=2, key=SHARED_KEY)
    review_after_the_fix()
    assert failed(key=SHARED_KEY)


def test_removing_the_key_ends_the_report():
    a_stream().append(NEW)
    a_group(key=old_field)
    run_consumer_groups()
    deploy(None)
    run_consumer_groups()
    assert not reports()
    assert Cursor.objects.get().key_failed_at is None


def abandoned_range(reclaims=0):
    claimer = Claimer()
    claimer.probe()
    claimer.claim()
    RangeLease.objects.update(until=rows.now() - timedelta(seconds=1), reclaims=reclaims)
    return claimer.group


@pytest.mark.parametrize("reclaims", [0, SPLIT_AFTER_CLAIMS])
def test_a_reclaimed_or_split_range_shares_the_key_and_is_reported(run, reclaims):
    a_stream().append_many([NEW, NEW])
    a_group(fails, key=old_field, backoff=in_an_hour)
    abandoned_range(reclaims)
    run()
    assert [(one.key, one.attempts) for one in failed()] == [(SHARED_KEY, 1), (SHARED_KEY, 0)]
    assert reports()


def test_a_reclaimed_range_holds_the_shared_key_once_against_later_ranges():
    a_stream().append(NEW)
    consumer = a_group(key=old_field)
    group = abandoned_range()
    held = leases.reclaim(group, worker=uuid.uuid4(), lease=30.0, token=uuid.uuid4())
    for _ in range(2):
        keys.keys_of_range(consumer, held)
    assert KeyLease.objects.count() == 1
    assert SHARED_KEY in keys.blocked(group, held.high, [SHARED_KEY], first=held.high + 1)


def test_a_healthy_group_sends_no_statement_about_failures():
    a_stream().append(OLD)
    a_group(key=old_field)
    with CaptureQueriesContext(connection) as sent:
        assert consume_stream("ledger") == 1
    assert not [one for one in sent if "key_failed_position" in one["sql"]]


def test_status_the_doctor_the_admin_and_mcp_name_the_group_and_the_error_but_no_secret(admin_client):
    a_stream().append({"card": "secret-4242"})
    a_group(fails, key=lambda entry: float(entry.payload["card"]), sensitive=["card"], backoff=in_an_hour)
    run_consumer_groups()
    (state,) = stats.named("ledger").groups
    overview = admin_client.get("/admin/pgbus/")
    (alarm,) = [one for one in overview.context["warnings"] if one["code"] == "failing_key_function"]
    page = admin_client.get(alarm["url"]).content.decode()
    findings = " ".join(one.text for one in diagnose("streams"))
    for text in (*reports(), findings, alarm["text"], page, mcp_streams.holds(state, read_snapshot())[0]):
        assert "ledger/totals" in text
        assert "ValueError" in text
        assert "secret-4242" not in text
    assert SHARED_KEY[:20] not in page
    warnings = list(stream_warnings(stats.named("ledger"), []))
    ConsumerGroup.objects.update(keyed=False)
    assert not reports()
    assert len(list(stream_warnings(stats.named("ledger"), []))) == len(warnings) - 1
