"""An application asks which jobs have a key, and `status` notes a key that only retries hold."""

from __future__ import annotations

from datetime import timedelta

import pytest
from asgiref.sync import async_to_sync
from django.core.exceptions import SynchronousOnlyOperation
from django.db import transaction

from django_pgbus import Batch, InvalidKey, Limit, Unique, concurrency, set_concurrency_limit, task, uniqueness
from django_pgbus.concurrency import lookup
from django_pgbus.storage.queues.message import Level
from django_pgbus.storage.queues.requirements import UNREGISTERED_WORKER
from django_pgbus.tasks.middleware import TenantAware
from tests.support.factories import UniquenessKeyFactory
from tests.support.queueing import COMMITTED, claim, claim_one, complete, dead_letter, fail, snooze
from tests.support.sessions import execute
from tests.support.terminal import document, pgbus

pytestmark = COMMITTED


@task(unique=Unique(key=lambda key: key))
def unique(key): ...


@task(limit=Limit(to=2, key=lambda key, text="": key))
def limited(key, text=""): ...


@task(limit=Limit(to=1, key="in-shares", share_by=lambda customer: customer))
def in_shares(customer): ...


@task(limit=Limit(to=1, key="in-order", ordered=True, on_dead_letter="halt"))
def ordered(): ...


@task(unique=Unique(), limit=Limit(to=1))
def keyless(): ...


@task(
    sensitive=("password",),
    unique=Unique(key=lambda password, n: f"{password}-{n}"),
    limit=Limit(to=1, key=lambda password, n: password),
)
def secretive(password, n): ...


class Tenant(TenantAware):
    name = "tenant"
    selected = None

    def capture(self):
        return self.selected


@pytest.fixture
def select(settings, monkeypatch):
    settings.PGBUS = {"MIDDLEWARE": [f"{__name__}.Tenant"]}
    return lambda name: monkeypatch.setattr(Tenant, "selected", name)


def listed(key, **options):
    return [job.id for job in concurrency.jobs(key, **options)]


def test_the_holder_is_returned_until_it_ends():
    assert uniqueness.holder("a") is None
    id = unique.enqueue("a").id
    assert uniqueness.holder("a") == unique.get_result(id)
    running = claim_one()
    assert async_to_sync(uniqueness.aholder)("a").status == "RUNNING"
    complete(running)
    assert uniqueness.holder("a") is None
    UniquenessKeyFactory(key="a", message_id=int(id))  # as if the job had ended after the key was read
    assert uniqueness.holder("a") is None


def test_a_batch_is_not_returned_as_a_holder():
    with Batch(key="a"):
        limited.enqueue("b")
    assert uniqueness.holder("a") is None


def test_holders_are_listed_before_the_parked_jobs_in_their_order(django_assert_num_queries):
    first, second, third = (limited.enqueue("a").id for _ in range(3))
    later = limited.using(run_after=timedelta(hours=1), priority=9).enqueue("a").id
    urgent = limited.using(priority=5).enqueue("a").id
    fail(claim()[0], delay=60)
    limited.enqueue("other")
    with django_assert_num_queries(1):
        found = concurrency.jobs("a")
    assert found == [limited.get_result(id) for id in (first, second, urgent, third, later)]
    assert async_to_sync(concurrency.ajobs)("a", limit=3) == found[:3]
    assert listed("a", limit=1) == [first]
    assert listed("unused") == []


def test_jobs_with_shares_are_listed_in_the_order_in_which_they_run(settings):
    settings.TASKS = {"default": settings.TASKS["default"] | {"QUEUES": []}}
    for number, customer in enumerate("aaaaaabbbcddddde"):
        in_shares.using(queue_name="other" if number % 3 else "default").enqueue(customer)
    for customer in "aab":
        in_shares.using(priority=5).enqueue(customer)

    levels = [Level("default", 0), Level("default", 5), Level("other", 0)]
    while remaining := listed("in-shares"):
        for limit in range(1, len(remaining)):
            assert listed("in-shares", limit=limit) == remaining[:limit]
        complete(claim_one(levels=levels, worker=UNREGISTERED_WORKER))
        assert listed("in-shares") == remaining[1:]


@pytest.mark.parametrize("shares", [2, 5000])
def test_listing_jobs_with_shares_does_not_read_the_backlog(shares):
    for _ in range(2):
        in_shares.enqueue("a")
    columns = "queue, priority, task, backend, payload, enqueued_at, waits_for, key, semaphore"
    execute(
        f"""
        INSERT INTO pgbus_blocked_executions (id, constraints, {columns})
        SELECT id + n, regexp_replace(constraints::text, '(?<="share": ")\\w+', left(md5(mod(n, %s)::text), 16))::json,
               {columns}
        FROM pgbus_blocked_executions, generate_series(1, 10000) AS n
        """,
        [shares],
    )
    read = "SELECT sum(pg_stat_get_xact_tuples_returned(oid)) FROM pg_class WHERE relname ~ '^pgbus_blocked'"
    with transaction.atomic():
        [(before,)] = execute(read)
        assert len(listed("in-shares", limit=20)) == 20
        [(after,)] = execute(read)
    assert 20 < after - before < 200


def test_a_tenant_finds_its_share_behind_a_backlog(select, monkeypatch):
    monkeypatch.setattr(lookup, "MAX_JOBS", 2)
    for _ in range(5):
        in_shares.enqueue("a")
    select("acme")
    id = in_shares.enqueue("a").id
    assert listed("in-shares", limit=2) == [id]


def test_a_snoozed_job_is_listed():
    id = limited.enqueue("a").id
    snooze(claim_one())
    assert listed("a") == [id]


def test_a_dead_letter_that_halts_its_key_is_listed():
    ids = [ordered.enqueue().id for _ in range(2)]
    dead_letter(claim_one(worker=UNREGISTERED_WORKER))
    assert concurrency.jobs("in-order") == [ordered.get_result(id) for id in ids]


@pytest.mark.parametrize("key", ["hunter2-hunter2", "é" * 300, "sha256:" + "0" * 64], ids=["short", "long", "hash"])
def test_secret_and_long_keys_are_found(key):
    id = secretive.enqueue(key, 1).id
    found = [uniqueness.holder(f"{key}-1"), *concurrency.jobs(key)]
    assert [job.id for job in found] == [id, id]
    assert key not in repr(found)


def test_the_path_of_a_task_stands_for_its_default_key():
    id = keyless.enqueue().id
    assert uniqueness.holder(keyless.module_path).id == id
    assert listed(keyless.module_path) == [id]


def test_a_tenant_sees_only_its_own_jobs(select):
    own = {}
    for name in ("acme", "müller", None):
        select(name)
        own[name] = (unique.enqueue("a").id, [limited.enqueue("a", "\\u0000 é").id for _ in range(3)])
    for name, (holder, ids) in own.items():
        select(name)
        assert uniqueness.holder("a").id == holder
        assert listed("a") == ids
        assert listed("a", limit=1) == ids[:1]


def test_a_prefix_does_not_reveal_the_job_of_another_tenant(select):
    unique.enqueue("acme:public")
    select("acme")
    unique.enqueue("own")
    assert uniqueness.holder("public") is None
    select(None)
    assert uniqueness.holder("acme:own") is None


def test_the_search_for_the_jobs_of_a_tenant_is_bounded(select, monkeypatch):
    monkeypatch.setattr(lookup, "MAX_JOBS", 2)
    for _ in range(3):
        limited.enqueue("a")
    select("acme")
    ids = [limited.enqueue("a").id for _ in range(2)]
    assert listed("a", limit=2) == ids[:1]


def test_bad_input_is_refused_before_any_sql(django_assert_num_queries):
    with django_assert_num_queries(0):
        for key in ("", None, 7, "a\x00", "\ud800", keyless):
            for function in (uniqueness.holder, concurrency.jobs):
                with pytest.raises(InvalidKey):
                    function(key)
        for limit in (0, -1, True, "5", None, 10_001):
            with pytest.raises(ValueError, match="limit"):
                concurrency.jobs("a", limit)


@pytest.mark.parametrize("function", [uniqueness.holder, concurrency.jobs])
def test_a_coroutine_is_told_the_async_name(function):
    async def view():
        function("a")

    with pytest.raises(SynchronousOnlyOperation, match=f"a{function.__name__}"):
        async_to_sync(view)()


def notes():
    return document("status")["notes"]


def test_status_notes_a_key_once_all_its_holders_wait_for_retries():
    for _ in range(3):
        limited.enqueue("payments")
    first, second = claim()
    fail(first, delay=60)
    assert notes() == []
    code = pgbus("status", "--check").code
    fail(second, delay=60)
    (note,) = notes()
    assert "payments" in note
    assert "pause --key payments" in note
    assert note not in document("status")["reasons"]
    ran = pgbus("status", "--check")
    assert note in ran.out
    assert ran.code == code
    set_concurrency_limit("payments", 0)
    assert notes() == []


def test_status_has_no_note_while_no_parked_job_is_due():
    for run_after in (None, None, timedelta(hours=1)):
        limited.using(run_after=run_after).enqueue("a")
    fail(*claim(worker=UNREGISTERED_WORKER), delay=60)
    assert notes() == []


def test_a_note_hides_secrets_and_suggests_no_option_that_is_refused():
    for n in range(2):
        ordered.enqueue()
        secretive.enqueue("hunter2-hunter2", n)
    fail(*claim(worker=UNREGISTERED_WORKER), delay=60)
    of_ordered, of_secret = notes()
    assert "on_retry" not in of_ordered
    assert "hunter2" not in of_secret
