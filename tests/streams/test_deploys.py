"""Consumer groups and retention while several releases are deployed."""

from __future__ import annotations

from datetime import timedelta
from io import StringIO
from textwrap import dedent
from unittest import mock

import pytest
from django.core.management import call_command
from django.core.management.sql import emit_post_migrate_signal
from django.db.models import F, ProtectedError

from django_pgbus import Stream, consume
from django_pgbus.models import ConsumerGroup, Cursor, Release, StreamLog, Worker
from django_pgbus.operations.doctor import streams as doctor
from django_pgbus.operations.reporting.health import health_report
from django_pgbus.runtime.plugins.findings import Grade
from django_pgbus.streams import apps, declarations, group_sql, groups, sweeps
from django_pgbus.streams.consumers import consumers
from django_pgbus.tasks import lookup
from django_pgbus.testing import consume_stream, deliver_published
from tests.streams.logs import age, made, payloads
from tests.support import stored
from tests.support.plans import explained
from tests.support.sessions import execute

pytestmark = [pytest.mark.django_db(transaction=True), pytest.mark.usefixtures("declared")]

seen = []


def handle(entry):
    seen.append(entry.payload)


@pytest.fixture(autouse=True)
def _no_other_groups(declared):
    seen.clear()
    Release.objects.all().delete()
    with mock.patch.dict(consumers, clear=True):
        yield


def migrate():
    with mock.patch.object(apps, "is_test_run", return_value=False):
        emit_post_migrate_signal(0, False, "default", plan=[])


def is_reported(group):
    return any(one.code == "groups_holding_entries" and group in one.text for one in health_report().problems)


def test_status_names_a_removed_group_that_holds_expired_entries():
    log = made(retention=60)
    consume(log, group="removed")(handle)
    consume_stream(log)
    consumers.clear()
    log.append_many([1, 2])
    assert not is_reported("ledger/removed")
    age(log, 3600, upto=1)
    assert is_reported("ledger/removed")
    stored.start_worker("another service")
    Worker.objects.update(streams="ledger/other, ledger/removed")
    assert not is_reported("ledger/removed")
    stored.stop_workers("another service")
    StreamLog.objects.update(drops_unhandled=True)
    assert not is_reported("ledger/removed")


@pytest.mark.parametrize("model", [ConsumerGroup, StreamLog])
def test_a_group_cannot_be_deleted_while_a_worker_runs_it(model):
    consume(made(), group="mail")(handle)
    migrate()
    stored.start_worker("old")
    Worker.objects.update(streams="ledger/other, ledger/mail")
    with mock.patch.object(apps, "is_test_run", return_value=False):
        with pytest.raises(ProtectedError, match="ledger/mail"):
            model.objects.get().delete()
        assert Cursor.objects.exists()
        Worker.objects.update(streams="ledger/mail2")
        model.objects.get().delete()
    assert not ConsumerGroup.objects.exists()


def test_group_starts_at_migrate_except_in_a_test_database():
    log = made()
    log.append("before")
    consume(log, group="new", start="end")(handle)
    emit_post_migrate_signal(0, False, "default", plan=[])
    assert not ConsumerGroup.objects.exists()
    migrate()
    log.append("after")
    migrate()
    assert [one.grade for one in doctor.check() if one.grade is not Grade.OK] == [Grade.WARN]
    consume_stream(log)
    assert seen == ["after"]


def test_old_worker_keeps_the_newer_options_until_the_rollback_is_complete():
    def options():
        group = ConsumerGroup.objects.get()
        return group.handler, group.keyed, StreamLog.objects.get().retention

    consume(made(retention=60), group="readers")(handle)
    with lookup.as_worker(), stored.as_worker():
        groups.declare(consumers.values())
        old = options()
        group = stored.declared("ledger/readers", handler="shop.new", keyed=True, routes=False)
        stored.start_worker("new", group=group, stream=stored.declared("ledger", retention=None))
        assert sweeps.store_options() == 2
        groups.declare(consumers.values())
        assert options() == ("shop.new", True, None)
        stored.stop_workers("new")
        sweeps.store_options()
        assert options() == old


def test_migrate_of_old_code_does_not_shorten_the_retention_of_running_workers():
    made(retention=60)
    stored.start_worker("new", stream=stored.declared("ledger", retention=3600))
    sweeps.store_options()
    for step in (migrate, sweeps.store_options):
        step()
        assert StreamLog.objects.get().retention == timedelta(hours=1)
    stored.stop_workers("new")
    sweeps.store_options()
    assert StreamLog.objects.get().retention == timedelta(minutes=1)


@pytest.mark.parametrize("was_run", [False, True])
def test_only_a_group_that_never_ran_stops_holding_back_retention(was_run):
    def kept():
        sweeps.trim_tail()
        return payloads(log)

    log = made(retention=60)
    consume(log, group="new")(handle)
    if was_run:
        consume_stream(log)
    migrate()
    log.append_many([1, 2])
    age(log, 3600, upto=1)
    long_ago = declarations.MAX_AWAITED + timedelta(seconds=1)
    ConsumerGroup.objects.update(declared_at=F("declared_at") - long_ago, awaited_at=F("awaited_at") - long_ago)
    assert kept() == [1, 2], "the release is in force"
    consumers.clear()
    migrate()
    assert is_reported("ledger/new") is was_run
    assert kept() == ([1, 2] if was_run else [2])
    consume(log, group="new")(handle)
    consume_stream(log)
    assert seen == ([1, 2] if was_run else [2])


def test_loaddata_replaces_the_groups_and_releases_that_migrate_created(tmp_path):
    log, file = made(), str(tmp_path / "dump.json")
    consume(log, group="second")(handle)
    consume(log, group="first")(handle)
    migrate()
    Cursor.objects.filter(group__name="second").update(claimed=5, committed=5)
    before = set(ConsumerGroup.objects.values_list("pk", "name", "cursor__committed"))
    call_command("dumpdata", "pgbus", output=file, verbosity=0)
    ConsumerGroup.objects.all().delete()
    migrate()
    call_command("loaddata", file, verbosity=0)
    assert set(ConsumerGroup.objects.values_list("pk", "name", "cursor__committed")) == before
    assert Release.objects.count() == 1


def renamed(entry):
    seen.append(("renamed", entry.payload))


def test_routed_job_of_a_renamed_function_runs_the_current_one(monkeypatch):
    log = made()
    consume(log, group="routed", route_to="entries")(handle)
    log.append(1)
    consume_stream(log)
    consumers.clear()
    monkeypatch.delitem(globals(), "handle")
    consume(log, group="routed", route_to="entries")(renamed)
    deliver_published()
    assert seen == [("renamed", 1)]


@pytest.mark.parametrize(("verbosity", "expected"), [(0, []), (1, ["ledger.", "ledger/totals."])])
def test_migrate_names_each_stream_and_group_that_it_creates(verbosity, expected):
    def names_in_output():
        output = StringIO()
        with mock.patch.object(apps, "is_test_run", return_value=False):
            call_command("migrate", "pgbus", verbosity=verbosity, stdout=output)
        return [word for word in output.getvalue().split() if "ledger" in word]

    consume(Stream("ledger", retention=60), group="totals")(handle)
    assert names_in_output() == expected
    assert names_in_output() == []

    StreamLog.objects.update(retention=timedelta(seconds=30))
    ConsumerGroup.objects.update(handler="shop.streams.moved")
    assert names_in_output() == []  # Both are stored again, but neither is new.


def test_flush_does_not_name_the_streams_that_it_creates_again(capsys):
    Stream("ledger")
    emit_post_migrate_signal(1, False, "default")
    assert StreamLog.objects.filter(name="ledger").exists()
    assert "ledger" not in capsys.readouterr().out


@pytest.mark.parametrize(("start", "size"), [("beginning", "about 7 entries"), (5, "of 3 entries"), (7, "of 1 entry")])
def test_migrate_names_a_new_group_with_its_backlog_once(capsys, monkeypatch, start, size):
    monkeypatch.setattr(groups, "MAX_COUNTED_BACKLOG", 5)
    made().append_many(range(7))
    consume("ledger", group="new", start=start)(handle)
    migrate()
    said = capsys.readouterr().err
    assert "ledger/new" in said
    assert size in said
    migrate()
    assert capsys.readouterr().err == ""


@pytest.mark.parametrize("remedy", [{"group": "old"}, {"group": "it's new", "start": "end"}])
def test_the_remedies_that_migrate_gives_avoid_the_replay(capsys, remedy):
    def deploy(**options):
        consumers.clear()
        consume(log, **options)(handle)
        migrate()
        return capsys.readouterr().err

    log = made()
    assert deploy(group="old") == ""
    log.append("before")
    consume_stream(log)
    code = deploy(group="it's new").partition(":\n")[2]
    call_command("shell", command=dedent(code), no_imports=True)
    assert deploy(**remedy) == ""
    log.append("after")
    consume_stream(log)
    assert seen == ["before", "after"]


def test_counting_a_backlog_stops_at_the_limit():
    log = made()
    log.append_many(range(5000))
    execute(f"ANALYZE pgbus_stream_{log.id()}")
    plan = explained(group_sql.BACKLOG.of(log.id()).sql, {"after": 1000, "limit": 10}, analyze=True)
    assert sum(node["Actual Rows"] for node in plan if "Relation Name" in node) == 10
