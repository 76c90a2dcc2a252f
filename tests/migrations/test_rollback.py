"""A rollback converts or refuses the work that older code would strand, lose or run wrongly."""

from __future__ import annotations

from datetime import timedelta
from decimal import Decimal

import pytest
from django.core.management import CommandError, call_command
from django.db import connection
from django.db.migrations.recorder import MigrationRecorder

from django_pgbus import (
    Batch,
    GiveUp,
    Stream,
    cancel,
    debounce,
    limits_rate,
    pause_queue,
    relay,
    remote,
    schedule,
    set_concurrency_limit,
    set_rate_limit,
    task,
    workflows,
)
from django_pgbus.brokers.remote import STREAM, declare
from django_pgbus.models import ReceivedMessage
from django_pgbus.streams import logs
from django_pgbus.testing import consume_stream, run_enqueued
from tests.admin.workflow_jobs import races
from tests.jobs import noop
from tests.migrations.ours import OURS
from tests.support.ranges import a_stream, empty_registries
from tests.support.requirements import requiring
from tests.support.sessions import execute
from tests.support.transports import MEMORY_TRANSPORT

pytestmark = pytest.mark.django_db


@limits_rate(to=1, per=3600)
@task
def paced():
    pass


@debounce(wait=60)
@task
def merged():
    pass


@task
def sleeps():
    workflows.sleep("rest", 3600)


@task
def gives_up(amount):
    raise GiveUp


@pytest.fixture(autouse=True)
def _project(settings):
    settings.PGBUS = {
        "ORIGIN": "shop",
        "BROKERS": {"default": {"TRANSPORT": MEMORY_TRANSPORT}},
        "REMOTES": {"billing": {"DATABASES": ["billing"]}},
    }
    with empty_registries():
        yield
    logs.forget()


def refusing():
    """Return the numbers of the migrations since the first release that would refuse to be reversed."""
    with connection.cursor() as cursor:
        return {
            migration.name[:4]
            for migration in OURS[10:]
            if any(guard.objection(cursor, lock=True) for guard in migration.rollback_guards)
        }


def migrate(target, **options):
    execute("SET CONSTRAINTS ALL IMMEDIATE")
    call_command("migrate", "pgbus", target, verbosity=0, skip_checks=True, **options)


def applied():
    return MigrationRecorder.Migration.objects.filter(app="pgbus").count()


def sleeping_workflow():
    sleeps.enqueue()
    run_enqueued()


def typed_dead_letter():
    gives_up.enqueue(Decimal(10))
    run_enqueued(raise_failures=False)


def callback_with_options():
    with Batch(on_success=noop.using(max_attempts=1)):
        noop.enqueue()


def remote_job():
    declare()
    Stream(STREAM).ensure()
    remote(noop, to="billing").enqueue()


@pytest.mark.parametrize(
    ("number", "work"),
    [
        ("0012", lambda: schedule("nightly", noop, "0 3 * * *")),
        ("0015", lambda: pause_queue("default", until=timedelta(hours=1))),
        ("0016", lambda: noop.enqueue(Decimal(10))),
        ("0016", lambda: noop.using(expires=60, run_after=timedelta(hours=1)).enqueue()),
        ("0016", typed_dead_letter),
        ("0016", callback_with_options),
        ("0018", lambda: (paced.enqueue(), paced.enqueue())),
        ("0020", lambda: workflows.chain(noop, noop).enqueue()),
        ("0020", sleeping_workflow),
        ("0020", lambda: workflows.send("paid")),
        ("0023", remote_job),
        ("0023", lambda: ReceivedMessage.objects.create(inbox="orders", message_id="1")),
        ("0024", lambda: requiring("teleport")),
    ],
)
def test_work_that_needs_a_migration_keeps_it(number, work):
    work()
    assert refusing() == {number}


@task(on_failure=noop)
def followed():
    pass


def test_a_job_with_on_failure_keeps_its_migration():
    followed.enqueue()
    assert refusing() == {"0024", "0043"}


@task
def compensated():
    workflows.on_cancel("undo", noop)
    workflows.sleep("wait", 600)


def test_a_registered_compensation_keeps_its_migration():
    compensated.enqueue()
    run_enqueued()
    assert refusing() == {"0020", "0026"}


def test_concurrent_waits_keep_their_migration_until_the_job_ends():
    result = races.enqueue()
    run_enqueued()
    assert refusing() == {"0020", "0027"}
    cancel(result)
    assert refusing() == set()


def test_plain_and_finished_work_keeps_no_migration():
    noop.enqueue(Decimal(10))
    workflows.chain(noop, noop).enqueue()
    run_enqueued()
    noop.enqueue({"types": 1, "chain": "\\u"}, options={}, context="rate")
    execute("UPDATE pgbus_messages SET payload = replace(payload::text, 'rate', %s)::json", ["\\u0000"])
    pause_queue("default")
    assert refusing() == set()


def test_a_relay_keeps_its_migration_until_it_has_sent_everything():
    relay(a_stream(entries=2), to="billing")
    consume_stream("ledger")
    assert refusing() == set()
    Stream("ledger").append({})
    assert refusing() == {"0023"}


def test_a_refused_rollback_reverses_nothing_and_gives_every_reason():
    job = paced.enqueue()
    schedule("nightly", noop, "0 3 * * *")
    with pytest.raises(CommandError, match=rf"(?s)0018.*\b{job.id}\b.*0012.*nightly"):
        migrate("0010")
    assert applied() == len(OURS)


def test_a_rollback_keeps_plain_jobs_and_converts_debounced_ones():
    plain, debounced = noop.enqueue(), merged.enqueue()
    due = execute("SELECT due_at FROM pgbus_delayed")[0][0]
    migrate("0010")
    assert applied() == 10
    assert execute("SELECT id::text FROM pgbus_messages") == [(plain.id,)]
    assert execute("SELECT id::text, reason, due_at FROM pgbus_delayed") == [(debounced.id, "scheduled", due)]


def test_fake_migrations_check_nothing():
    paced.enqueue()
    migrate("0010", fake=True)
    assert applied() == 10
    execute("DROP TABLE pgbus_workflow_messages")
    migrate(OURS[-1].name, fake=True)
    assert applied() == len(OURS)


def test_migrating_to_zero_removes_everything():
    paced.enqueue()
    a_stream(entries=1)
    migrate("zero")
    assert execute("SELECT tablename FROM pg_tables WHERE schemaname = 'public' AND tablename ~ '^pgbus_'") == []


@pytest.mark.parametrize("set_limit", [set_concurrency_limit, set_rate_limit])
def test_a_paused_key_keeps_its_migration(set_limit):
    set_limit("k", 0)
    assert refusing() == {"0030"}
    set_limit("k", None)
    assert refusing() == set()
