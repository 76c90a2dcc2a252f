"""Sequences that are behind their tables are advanced: by loaddata, by migrate and by a sweep."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.apps import apps
from django.core.management import call_command
from django.core.management.sql import emit_post_migrate_signal
from django.db import IntegrityError, connection, models

from django_pgbus import Batch
from django_pgbus.models import Cursor, Message, StreamLog, Subscription
from django_pgbus.storage.postgres import sequences as one_sequence
from django_pgbus.storage.postgres.sequences import advance
from django_pgbus.streams import logs
from django_pgbus.worker import sequences
from django_pgbus.worker.loops.sweeps import SWEEPS
from django_pgbus.workflows import chain, get_chain
from tests.streams.logs import group, made, payloads
from tests.support.factories import SubscriptionFactory
from tests.support.queueing import claim, complete, put
from tests.support.sessions import execute, sessions
from tests.workflows.chained import add

pytestmark = [pytest.mark.django_db(transaction=True), pytest.mark.usefixtures("declared")]


@pytest.fixture
def numbers():
    execute("CREATE SEQUENCE numbers")
    yield lambda: execute("SELECT nextval('numbers')")[0][0]
    execute("DROP SEQUENCE numbers")


@pytest.mark.parametrize("highest", [1, 2, 500, 1 << 40])
def test_the_next_number_follows_the_highest(numbers, highest):
    assert advance("numbers", highest)
    assert not advance("numbers", highest)
    assert numbers() == highest + 1


def test_a_restarted_sequence_is_not_moved_backwards(numbers):
    execute("ALTER SEQUENCE numbers RESTART WITH 5000000000")
    advance("numbers", 3_000_000)
    assert numbers() >= 5_000_000_000


def test_no_number_repeats_beside_other_sessions(numbers):
    def take():
        return [numbers() for _ in range(200)]

    def push():
        for _ in range(100):
            advance("numbers", numbers() + 2)
        return []

    with sessions(4) as them:
        running = [session.begin(work) for session, work in zip(them, (take, take, push, push), strict=True)]
        taken = [number for one in running for number in one.result(60)]
    assert len(set(taken)) == 400


def test_a_large_gap_is_closed_in_steps_while_another_session_may_set_the_sequence(numbers, monkeypatch):
    monkeypatch.setattr(one_sequence, "MAX_STEPS", 10)
    with sessions() as other:
        other.open()
        other.do(advance, "numbers", 100)
        advance("numbers", 1000)
        other.commit()
    assert numbers() == 112


def sweep():
    next(one for one in SWEEPS if one.name == "advance sequences").function()


def migrate():
    emit_post_migrate_signal(0, False, "default", plan=[])


@pytest.mark.parametrize("repair", [sweep, migrate])
def test_copied_rows_get_no_duplicates(repair):
    log = made()
    log.append_many([1, 2, 3])
    put(3)
    row = SubscriptionFactory(handler="h")
    last = Message.objects.latest("id")
    for name in ("pgbus_task_id", "pgbus_position", "pgbus_subscriptions_id_seq", f"pgbus_stream_{log.id()}_position"):
        execute("SELECT setval(%s, 1, false)", [name])
    repair()
    new = Message.objects.get(id=put()[0])
    assert (new.id, new.position) == (last.id + 1, last.position + 1)
    assert SubscriptionFactory(handler="h", pattern="b").id > row.id
    assert log.append("d") == 4
    assert sequences.advance_all() == 0


def test_every_sequence_is_covered():
    made()
    every = execute("SELECT relname FROM pg_class WHERE relkind = 'S' AND relname LIKE 'pgbus%%'")
    assert {row.sequence for row in sequences.usage()} == {name for (name,) in every}


def test_every_model_with_a_job_id_has_a_receiver():
    for model in apps.get_app_config("pgbus").get_models():
        if type(getattr(model._meta.pk, "db_default", None)).__name__ == "NextId":
            assert models.signals.pre_save.has_listeners(model), model


@pytest.fixture
def fixture_file(tmp_path):
    return str(tmp_path / "dump.json")


def empty_database():
    tables = [model._meta.db_table for model in apps.get_app_config("pgbus").get_models()]
    with connection.cursor() as cursor:
        cursor.execute("; ".join(f"DELETE FROM {table}" for table in tables))
    logs.drop_orphaned_tables()
    execute("SELECT setval('pgbus_task_id', 1, false)")


@pytest.mark.parametrize("first", [add, add.using(max_attempts=2, run_after=timedelta(hours=1))])
@pytest.mark.parametrize("copy", ["rows", "loaddata"])
def test_ids_that_a_chain_has_reserved_are_not_issued_again(first, copy, fixture_file):
    result = chain(first, add, add).enqueue(0)
    if copy == "loaddata":
        call_command("dumpdata", "pgbus", output=fixture_file, verbosity=0)
        empty_database()
        call_command("loaddata", fixture_file, verbosity=0)
    else:
        execute("SELECT setval('pgbus_task_id', 1, false)")
        sweep()
    assert put()[0] > int(result.job_ids[-1])
    assert get_chain(result.id).job_ids == result.job_ids


def test_jobs_enqueued_after_loaddata_get_new_ids(fixture_file):
    put(2)
    complete(*claim())
    (waiting,) = put()
    with Batch() as batch:
        pass
    position = Message.objects.get().position
    call_command("dumpdata", "pgbus", output=fixture_file, verbosity=0)
    empty_database()
    call_command("loaddata", fixture_file, verbosity=0)
    assert Message.objects.get().position > position, "a running worker has passed the old position"
    assert put() == [batch.id + 1]
    assert complete(*claim()) == {waiting, batch.id + 1}


def test_loaddata_replaces_what_migrate_created_under_other_ids(fixture_file):
    log = made(partition_size=10)
    stream, subscription = log.id(), SubscriptionFactory(handler="h").id
    group(log, committed=45)
    execute("UPDATE pgbus_stream_cursors SET pending_head = 50, pending_xid = pg_current_xact_id()")
    call_command("dumpdata", "pgbus", output=fixture_file, verbosity=0)
    empty_database()
    made()
    SubscriptionFactory(handler="h")
    call_command("loaddata", fixture_file, verbosity=0)
    assert (StreamLog.objects.get().id, Subscription.objects.get(handler="h").id) == (stream, subscription)
    assert Cursor.objects.get().pending_xid is None
    assert log.append("next") > 45


def test_loaddata_does_not_replace_a_stream_with_entries(fixture_file):
    made()
    call_command("dumpdata", "pgbus", output=fixture_file, verbosity=0)
    empty_database()
    log = made()
    log.append("kept")
    with pytest.raises(IntegrityError):
        call_command("loaddata", fixture_file, verbosity=0)
    assert payloads(log) == ["kept"]
