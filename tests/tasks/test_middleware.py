"""Middleware carries context from an enqueue or publish to the run."""

from __future__ import annotations

import asyncio
import json
import threading
import time
from contextlib import asynccontextmanager, contextmanager, suppress
from contextvars import ContextVar
from datetime import UTC, datetime
from zoneinfo import ZoneInfo

import pytest
from asgiref.sync import async_to_sync
from django.contrib.auth.models import Group
from django.core.exceptions import ImproperlyConfigured
from django.db import connection, transaction
from django.utils import timezone, translation

import django_pgbus
from django_pgbus import (
    Batch,
    GiveUp,
    InvalidPayload,
    JobCancelled,
    TaskTimeout,
    cancel,
    debounce,
    enqueue_many,
    publish,
    signals,
    subscribe,
    task,
)
from django_pgbus.checks import check_project
from django_pgbus.events import subscriptions
from django_pgbus.events.handlers import handlers
from django_pgbus.middleware import Middleware
from django_pgbus.models import Archived, DeadLetter, Message
from django_pgbus.operations.reporting.masking import Code, Contents
from django_pgbus.runtime.execution import runnable
from django_pgbus.runtime.execution.timeouts import TimeoutWatch
from django_pgbus.storage.formats import payload
from django_pgbus.storage.formats.document import PLAIN, context_in, headers_in
from django_pgbus.storage.jobs import operations
from django_pgbus.tasks import lifecycle, middleware, tracing
from django_pgbus.testing import deliver_published, run_enqueued
from tests.support.running import a_worker, run_burst
from tests.support.waiting import TIMEOUT_SECONDS, until

pytestmark = pytest.mark.django_db
in_worker = pytest.mark.django_db(transaction=True)
LOCALE = ["django_pgbus.middleware.LanguageMiddleware", "django_pgbus.middleware.TimeZoneMiddleware"]

tenant = ContextVar("tenant", default=None)
seen = []
steps = []
hanging = []


def hang():
    try:
        hanging.append(True)
        while True:
            time.sleep(0.01)
    finally:
        hanging.clear()


@contextmanager
def as_tenant(value):
    token = tenant.set(value)
    try:
        yield
    finally:
        tenant.reset(token)


class Tenant(Middleware):
    """Carries `tenant`. Some tenant names make it misbehave."""

    name = "tenant"

    def capture(self):
        if tenant.get() == "fail capture":
            raise LookupError
        return tenant.get()

    @contextmanager
    def wrap(self, context, job):
        if context == "fail entry":
            raise LookupError
        if context == "give up":
            raise GiveUp("The tenant was deleted.")
        if context == "hang":
            hang()
        with as_tenant(context), suppress(KeyError):
            yield
        if context == "fail exit":
            raise LookupError


class Recording(Middleware):
    @contextmanager
    def wrap(self, context, job):
        steps.append(("enter", job, tenant.get(), connection.in_atomic_block))
        try:
            yield
        finally:
            steps.append(("exit", job, tenant.get(), connection.in_atomic_block))


class Awaiting(Middleware):
    @asynccontextmanager
    async def awrap(self, context, job):
        steps.append(await Group.objects.acount())
        yield


class Atomic(Middleware):
    def wrap(self, context, job):
        return transaction.atomic()


class Undecorated(Middleware):
    def wrap(self, context, job):
        yield


class SameName(Tenant):
    pass


class NeedsArgument(Middleware):
    def __init__(self, get_response):
        pass


@pytest.fixture(autouse=True)
def install(settings):
    def install(*names):
        paths = [name if "." in name else f"{__name__}.{name}" for name in names]
        settings.PGBUS = {**getattr(settings, "PGBUS", {}), "MIDDLEWARE": paths}

    seen.clear()
    steps.clear()
    install("Tenant")
    return install


@task(max_attempts=1)
def plain(*args, **kwargs):
    seen.append(tenant.get())


@task(max_attempts=1)
async def awaited():
    await asyncio.sleep(0)
    seen.append(tenant.get())


@task(max_attempts=1, transactional=True)
def writes():
    Group.objects.create(name=f"written {len(seen)}")
    transaction.on_commit(lambda: seen.append(tenant.get()))


@task(max_attempts=2, backoff=lambda exception, result: 0)
def fails():
    seen.append(tenant.get())
    raise KeyError


@task(max_attempts=1)
async def afails():
    raise KeyError


@task(max_attempts=1, timeout=0.05)
def endless():
    seen.append(tenant.get())
    hang()


@task
def enqueues():
    plain.enqueue()


@task
def localized():
    offset = timezone.localtime(datetime(2026, 1, 1, tzinfo=UTC)).isoformat()[-6:]
    return [translation.gettext("Monday"), offset]


@task
async def alocalized():
    return localized.func()


@subscribe("middleware.tested")
def handler(event):
    seen.append((tenant.get(), dict(event.headers)))


def errors_of(result):
    result.refresh()
    return [error.exception_class for error in result.errors]


@pytest.mark.ci
@in_worker
def test_each_job_runs_in_its_own_context():
    for one in (plain, awaited, writes):
        for name in (one.name, None):
            with as_tenant(name):
                one.enqueue()
    run_burst(threads=1)
    assert sorted(seen, key=str) == [None, None, None, "awaited", "plain", "writes"]


def test_context_reaches_bulk_jobs_async_enqueues_and_child_jobs():
    with as_tenant("äcme"):
        enqueue_many(plain, [((), {}), ((), {})])
        async_to_sync(awaited.aenqueue)()
        enqueues.using(max_attempts=2).enqueue()
    run_enqueued()
    assert seen == ["äcme"] * 4


def test_job_without_context_gets_none_even_if_an_argument_looks_like_context(install):
    install()
    with as_tenant("acme"):
        plain.enqueue(first=1, context={"tenant": "other"})
        assert "context" not in json.loads(Message.objects.values_list("payload", flat=True).get())
        install("Tenant")
        run_enqueued()
    assert seen == [None]


def test_scheduled_job_captures_nothing():
    with as_tenant("acme"):
        django_pgbus.schedule("hourly", plain, every=3600)
        django_pgbus.run_schedule("hourly")
    run_enqueued()
    assert seen == [None]


def test_handler_gets_the_context_of_the_publish(install):
    install("Tenant", "Recording")
    subscriptions.declare([handlers[f"{__name__}.handler"]])
    with as_tenant("acme"):
        publish("middleware.tested", {})
    deliver_published()
    assert seen == [("acme", {})]
    assert steps[0][1].kind == "handler"


def test_callback_gets_the_context_of_the_block_that_opened_the_batch():
    batch = Batch(on_finish=plain)
    with as_tenant("opener"), batch, as_tenant("member"):
        plain.enqueue()
    with as_tenant("reopener"), Batch.get(batch.id):
        pass
    run_enqueued()
    assert seen == ["member", "opener"]


def test_async_batch_captures_when_its_block_starts():
    async def open_batch():
        tenant.set("opener")
        async with Batch(on_finish=plain):
            tenant.set("member")
            await plain.aenqueue()

    with as_tenant(None):
        async_to_sync(open_batch)()
    run_enqueued()
    assert seen == ["member", "opener"]


def test_context_survives_retries_and_a_redrive():
    with as_tenant("acme"):
        result = fails.using(expires=60).enqueue()
    run_enqueued(include_delayed=True, raise_failures=False)
    lifecycle.redrive([int(result.id)])
    run_enqueued(include_delayed=True, raise_failures=False)
    assert seen == ["acme"] * 4


def test_tracing_headers_stay_readable():
    @contextmanager
    def sends(about):
        about.headers["span"] = "1"
        yield

    tracing.register(hook := tracing.Hook(sends=sends))
    try:
        with as_tenant("acme"):
            result = plain.enqueue()
    finally:
        tracing.unregister(hook)
    stored = operations.find(int(result.id)).payload
    assert (headers_in(stored), context_in(stored)) == ({"span": "1"}, {"tenant": "acme"})


@pytest.mark.parametrize(
    "send",
    [
        plain.enqueue,
        lambda: enqueue_many(plain, [((), {})]),
        lambda: publish("middleware.tested"),
        lambda: Batch(on_finish=plain).__enter__(),
    ],
)
@pytest.mark.parametrize(
    ("value", "error"),
    [("fail capture", LookupError), (object(), InvalidPayload), ("x" * middleware.MAX_CONTEXT_BYTES, InvalidPayload)],
    ids=["raises", "not JSON", "too large"],
)
def test_bad_capture_fails_before_any_sql(send, value, error, django_assert_num_queries):
    with as_tenant(value), django_assert_num_queries(0), pytest.raises(error):
        send()


@pytest.mark.parametrize("one", [plain, awaited, writes], ids=lambda one: one.name)
def test_error_on_entry_fails_the_attempt_without_calling_the_function(one, install):
    install("Recording", "Tenant")
    with as_tenant("fail entry"):
        result = one.enqueue()
    run_enqueued(raise_failures=False)
    assert (errors_of(result), seen, Group.objects.count()) == ([LookupError], [], 0)
    assert [step[0] for step in steps] == ["enter", "exit"]


def test_middleware_can_give_up():
    with as_tenant("give up"):
        result = fails.enqueue()
    run_enqueued(include_delayed=True, raise_failures=False)
    assert errors_of(result) == [GiveUp]


@pytest.mark.parametrize("one", [fails, afails], ids=lambda one: one.name)
def test_middleware_cannot_suppress_an_exception(one):
    one.enqueue()
    with pytest.raises(KeyError):
        run_enqueued()


@pytest.mark.parametrize("one", [plain, awaited], ids=lambda one: one.name)
def test_error_on_exit_fails_the_attempt(one):
    with as_tenant("fail exit"):
        result = one.enqueue()
    run_enqueued(raise_failures=False)
    assert errors_of(result) == [LookupError]


@pytest.mark.ci
@in_worker
def test_error_on_exit_after_the_commit_is_only_reported(install):
    install("Tenant", "Recording")
    reported = []

    def receiver(exception, **kwargs):
        reported.append(type(exception))

    with as_tenant("fail exit"):
        result = writes.using(max_attempts=3).enqueue()
    signals.loop_failed.connect(receiver)
    try:
        run_burst()
    finally:
        signals.loop_failed.disconnect(receiver)
    assert (errors_of(result), result.status, reported) == ([], "SUCCESSFUL", [LookupError])
    assert (Group.objects.count(), Archived.objects.count(), seen) == (1, 1, ["fail exit"])
    # The second middleware ran inside the first, and outside the task's transaction.
    assert [(step[0], *step[2:]) for step in steps] == [("enter", "fail exit", False), ("exit", "fail exit", False)]
    job = steps[0][1]
    assert (job.id, job.kind, job.path, job.attempt) == (int(result.id), "task", writes.module_path, 1)


@pytest.mark.ci
@in_worker
def test_timeout_interrupts_entry_and_function_and_the_middleware_exits(install, monkeypatch):
    # On a busy machine, the timeout could otherwise end a job before it has reached the place under test.
    interrupt = TimeoutWatch.interrupt
    monkeypatch.setattr(TimeoutWatch, "interrupt", lambda watch, now: interrupt(watch, now) if hanging else [])
    install("Recording", "Tenant")
    results = []
    for name in ("hang", "acme"):
        with as_tenant(name):
            results.append(endless.enqueue())
    run_burst(threads=1)
    assert [errors_of(result) for result in results] == [[TaskTimeout], [TaskTimeout]]
    assert seen == ["acme"]
    assert [step[0] for step in steps] == ["enter", "exit"] * 2


def test_async_job_uses_awrap(install):
    install("Awaiting")
    awaited.enqueue()
    plain.enqueue()
    run_enqueued()
    assert steps == [0]


@pytest.mark.parametrize(
    ("name", "error"), [("Atomic", ImproperlyConfigured), ("Undecorated", TypeError), ("Gone", ImproperlyConfigured)]
)
def test_unusable_middleware_fails_the_attempt(name, error, install):
    result = writes.enqueue()
    install(name)
    run_enqueued(raise_failures=False)
    assert (errors_of(result), Group.objects.count(), DeadLetter.objects.count()) == ([error], 0, 1)


def test_malformed_context_fails_the_attempt():
    plain.get_backend().enqueue_payloads(
        plain, [payload.Payload('{"args":[],"kwargs":{},"context":7}', [], {})], [PLAIN]
    )
    with pytest.raises(InvalidPayload):
        run_enqueued()
    assert seen == []


@pytest.mark.ci
@in_worker
def test_the_built_in_middleware_carries_language_and_time_zone(install, settings):
    settings.TIME_ZONE, settings.LANGUAGE_CODE = "UTC", "en"
    results = [localized.enqueue()]
    install(*LOCALE)
    for one in (localized, alocalized):
        for language, zone in (("de", ZoneInfo("Asia/Tokyo")), ("fr", timezone.get_fixed_timezone(-90))):
            with translation.override(language), timezone.override(zone):
                results.append(one.enqueue())
    install()
    results.append(localized.enqueue())
    install(*LOCALE)
    run_burst(threads=1)
    for result in results:
        result.refresh()
    default, carried = ["Monday", "+00:00"], [["Montag", "+09:00"], ["lundi", "-01:30"]]
    assert [result.return_value for result in results] == [default, *carried, *carried, default]


@pytest.mark.parametrize(
    "names", [["Gone"], ["no.such.Module"], ["as_tenant"], ["NeedsArgument"], ["Tenant", "SameName"]]
)
def test_check_reports_a_bad_entry(names, install):
    assert "pgbus.E016" not in [message.id for message in check_project()]
    install(*names)
    assert "pgbus.E016" in [message.id for message in check_project()]


@pytest.mark.parametrize("start", ['{"args":[],"kwargs":{},"payload":1,"headers":{}', '{"malformed":1'])
def test_admin_and_mcp_never_show_context(start):
    stored, found = start + ',"context":{"tenant":"s3cret"}}', handlers[f"{__name__}.handler"]
    for code in (Code("task", plain), Code("handler", found)):
        assert "s3cret" not in str(Contents(code, stored).document)


@task
@debounce(key=lambda when: "middleware", wait=500)
def debounced(when):
    seen.append((tenant.get(), when))


def test_debounced_job_gets_the_context_and_typed_arguments_of_the_last_call():
    for name, year in (("first", 2025), ("last", 2026)):
        with as_tenant(name):
            debounced.enqueue(datetime(year, 1, 1, tzinfo=UTC))
    run_enqueued(include_delayed=True)
    assert seen == [("last", datetime(2026, 1, 1, tzinfo=UTC))]


running = threading.Event()


@task
def until_cancelled():
    running.set()
    while True:
        time.sleep(0.01)


@pytest.mark.ci
@in_worker
def test_middleware_exits_after_a_forced_cancellation(install):
    install("Recording")
    running.clear()
    result = until_cancelled.using(timeout=60).enqueue()
    with a_worker():
        assert running.wait(TIMEOUT_SECONDS)
        assert cancel(result, force=True)
        until(lambda: result.refresh() or result.is_finished)
    assert errors_of(result) == [JobCancelled]
    assert [step[0] for step in steps] == ["enter", "exit"]


def test_routed_stream_entry_is_not_wrapped(monkeypatch):
    monkeypatch.setitem(runnable.loaders, "entry", lambda path: runnable.Runnable())
    try:
        assert not runnable.load_path("shop.streams.follow", "entry").has_middleware
    finally:
        runnable.forget()
