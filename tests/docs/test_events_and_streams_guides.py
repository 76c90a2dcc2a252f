"""Each recipe for events and streams keeps its promise."""

from __future__ import annotations

import logging
import shlex
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from types import ModuleType, SimpleNamespace
from unittest import mock

import pytest
from django.apps.registry import Apps
from django.db import connection, connections, models, transaction
from django.dispatch import receiver

from django_pgbus import GiveUp, Snooze, publish, set_rate_limit, subscribe
from django_pgbus.events import subscriptions
from django_pgbus.events.handlers import handlers
from django_pgbus.models import Archived, BlockedExecution, DeadLetter, EntryException, Subscription
from django_pgbus.streams import exceptions, groups
from django_pgbus.testing import consume_stream, deliver_published
from tests.support.consumer_groups import as_module_level
from tests.support.pages import blocks_of
from tests.support.queueing import COMMITTED
from tests.support.ranges import a_group, a_stream, empty_registries
from tests.support.running import a_worker, run_burst
from tests.support.sessions import execute
from tests.support.terminal import pgbus
from tests.support.waiting import TIMEOUT_SECONDS, until

pytestmark = COMMITTED

DEPLOYING = "operations/deploying.md"
EVENTS = "guides/events.md"
PRIVACY = "operations/data-and-privacy.md"
STREAMS = "guides/streams.md"
STUCK_JOBS = "guides/stuck-jobs.md"

APP = "messages_guides"
ANN = {"customer": 7, "email": "ann@example.com"}
BOB = {"customer": 8, "email": "bob@example.com"}

seen = []


@pytest.fixture
def paste(monkeypatch):
    """Return a function that loads one example into an app with mock clients and the given models."""
    created = {}
    Subscription.objects.all().delete()  # those of the example project

    def load(page, need, **fields_by_model):
        for name, fields in fields_by_model.items():
            meta = type("Meta", (), {"app_label": APP, "apps": Apps()})
            created[name] = type(name, (models.Model,), {"__module__": APP, "Meta": meta, **fields})
            with connection.schema_editor() as editor:
                editor.create_model(created[name])
        module = ModuleType(f"{APP}.{need}")
        module.__package__ = APP
        monkeypatch.setitem(sys.modules, APP, ModuleType(APP))
        monkeypatch.setitem(sys.modules, f"{APP}.clients", mock.Mock(spec=["crm", "accounting"]))
        monkeypatch.setitem(sys.modules, f"{APP}.models", SimpleNamespace(**created))
        monkeypatch.setitem(sys.modules, module.__name__, module)
        (block,) = (block for block in blocks_of(page) if block.mark == f"need: {need}")
        exec(compile("\n" * block.line + block.text, f"docs/{block.page}", "exec"), vars(module))
        subscriptions.declare()
        return module

    with mock.patch.dict(handlers, clear=True), empty_registries():
        yield load
    with connection.schema_editor() as editor:
        for model in created.values():
            editor.delete_model(model)


@pytest.fixture
def in_background():
    """Return a function that starts a call on another connection and returns its future."""

    def call(func, *args):
        try:
            return func(*args)
        finally:
            connections.close_all()

    with ThreadPoolExecutor() as pool:
        yield lambda *args: pool.submit(call, *args)


def a_stream_worker():
    return a_worker(streams=("*",))


def is_blocking(pid):
    return execute(f"SELECT 1 FROM pg_locks WHERE NOT granted AND {pid} = ANY (pg_blocking_pids(pid))")


def own_pid():
    return connection.connection.info.backend_pid


@pytest.fixture
def ordered(paste):
    shop = paste(STREAMS, "order", Order={"status": models.TextField()})
    shop.payments.ensure()
    return shop


def test_statuses_apply_once_and_in_order_despite_failures(ordered, settings):
    settings.PGBUS = {**getattr(settings, "PGBUS", {}), "BACKOFF_BASE": 0, "MAX_ATTEMPTS": 2}
    committed = {ordered.Order.objects.create().pk: [] for _ in range(40)}
    statuses = ["authorized", "paid", "refunded"]
    failures = [RuntimeError("after the write") for _ in range(3)]

    @receiver(models.signals.post_save, sender=ordered.Order)
    def record(instance, **kwargs):
        transaction.on_commit(lambda: committed[instance.pk].append((written, instance.status)))
        [(written,)] = execute("SELECT clock_timestamp()")  # Hooks of different workers can run in either order.
        if (instance.pk, instance.status) == (1, "paid") and failures:
            raise failures.pop()

    for order in committed:  # The backlog spans two ranges, and its third entry could overtake the failing one.
        for status in statuses:
            ordered.payments.append({"order": order, "status": status})
    with a_stream_worker(), a_stream_worker():
        until(EntryException.objects.filter(status="dead").exists)  # The failures outlast the entry's attempts.
        assert pgbus("retry", "--stream", "payments/status", "--yes").code == 0
        until(lambda: committed[1] and not ordered.payments.lag("status").entries)
    assert not failures
    for writes in committed.values():
        assert [status for _, status in sorted(writes)] == statuses


@pytest.mark.parametrize(
    ("verb", "expected"), [("retry", ["authorized", "paid", "refunded"]), ("cancel", ["paid", "refunded"])]
)
def test_the_commands_repair_a_blocked_key(ordered, settings, verb, expected):
    settings.PGBUS = {**getattr(settings, "PGBUS", {}), "BACKOFF_BASE": 300}
    (block,) = (block for block in blocks_of(STUCK_JOBS) if block.mark == "need: repair")
    (command,) = (line.partition(" pgbus ")[2] for line in block.text.splitlines() if f" pgbus {verb} " in line)
    for status in ("authorized", "paid", "refunded"):
        ordered.payments.append({"order": 7, "status": status})
    written = []

    with a_stream_worker():
        until(lambda: EntryException.objects.count() == 3)  # The order is missing: one has failed, and two wait.
        until(lambda: "blocked by entry" in pgbus("status").out)
        assert "DoesNotExist" in pgbus("errors", "--stream", "payments/status").out
        ordered.Order.objects.create(pk=7)

        @receiver(models.signals.post_save, sender=ordered.Order)
        def record(instance, **kwargs):
            written.append(instance.status)

        assert pgbus(*shlex.split(command, comments=True), "--yes").code == 0
        until(lambda: not EntryException.objects.exists())
    assert written == expected


@pytest.fixture
def totals(paste):
    fields = {"customer": models.IntegerField(unique=True), "cents": models.IntegerField(default=0)}
    shop = paste(STREAMS, "totals", Total=fields)
    shop.sales.ensure()
    shop.sales.append_many([{"customer": customer, "cents": 100} for customer in range(5)])
    consume_stream(shop.sales)
    shop.Total.objects.update(cents=-1)  # the damage that a rebuild must repair
    return shop


def final_totals(shop):
    until(lambda: not shop.sales.lag("totals").entries)
    return list(shop.Total.objects.order_by("customer").values_list("cents", flat=True))


def test_totals_are_exact_after_each_rebuild_under_traffic(totals, in_background):
    def sell():
        for number in range(100):
            totals.sales.append({"customer": number % 5, "cents": 1})

    with a_stream_worker(), a_stream_worker():
        for expected in (120, 140, 160):
            traffic = in_background(sell)
            totals.rebuild_totals()
            until(totals.Total.objects.exists)
            totals.rebuild_totals()
            traffic.result()
            assert final_totals(totals) == [expected] * 5


@pytest.mark.parametrize("customer", [4, 5], ids=["update", "insert"])
def test_a_rebuild_waits_for_a_call_that_has_written(totals, customer):
    has_written = threading.Event()

    @receiver(models.signals.post_save, sender=totals.Total)
    def wait_for_the_rebuild(**kwargs):
        if not has_written.is_set():
            has_written.set()
            until(lambda: is_blocking(own_pid()))

    totals.sales.append({"customer": customer, "cents": 1})
    with a_stream_worker():
        assert has_written.wait(TIMEOUT_SECONDS)
        totals.rebuild_totals()
        assert sum(final_totals(totals)) == 501


def test_a_call_that_read_before_a_rebuild_is_rolled_back(totals):
    has_read, is_rebuilt = threading.Event(), threading.Event()

    @receiver(models.signals.pre_save, sender=totals.Total)
    def wait_for_the_rebuild(**kwargs):
        has_read.set()
        assert is_rebuilt.wait(TIMEOUT_SECONDS)

    totals.sales.append({"customer": 0, "cents": 1})
    with a_stream_worker():
        assert has_read.wait(TIMEOUT_SECONDS)
        totals.rebuild_totals()
        is_rebuilt.set()
        assert final_totals(totals) == [101, 100, 100, 100, 100]


@pytest.fixture
def report(paste, totals, monkeypatch):
    """Return a function that runs the report up to a position, and returns its result, or None if it has to wait."""
    totals.Total.objects.update(cents=100)
    monkeypatch.setitem(sys.modules, f"{APP}.streams", totals)
    shop = paste(STREAMS, "report")

    def run(position):
        with suppress(Snooze):
            return shop.report_sales.call(position)

    return run


@pytest.mark.parametrize(("repair", "expected"), [(exceptions.redrive, 502), (exceptions.discard, 501)])
def test_a_report_waits_for_a_dead_letter_although_the_lag_is_0(totals, report, repair, expected):
    earlier = totals.sales.append({"customer": 0, "cents": 1})
    assert report(earlier) is None
    consume_stream(totals.sales)
    position = totals.sales.append({"customer": 1, "cents": 1})
    with mock.patch.object(totals.Total, "save", side_effect=GiveUp):
        consume_stream(totals.sales, raise_failures=False)
    assert not totals.sales.lag("totals").entries
    assert (report(earlier), report(position)) == (501, None)

    repair([EntryException.objects.get(status="dead").id])
    assert report(position) in (None, expected)
    consume_stream(totals.sales)
    assert report(position) == expected


@pytest.mark.parametrize(("rolls_back", "expected"), [(False, 501), (True, 500)])
def test_a_report_waits_for_an_open_append(totals, report, in_background, rolls_back, expected):
    with a_stream_worker():
        with transaction.atomic():
            position = totals.sales.append({"customer": 0, "cents": 1})
            assert in_background(lambda: report(totals.sales.head())).result() is None
            transaction.set_rollback(rolls_back)
        assert until(lambda: report(position)) == expected


def test_the_service_is_called_at_its_rate(paste):
    shop = paste(EVENTS, "rate")
    for order in (1, 1, 2, 3):
        publish("orders.paid", {"order": order}, event_id=f"paid-{order}")
    with a_worker("*, @*"):
        until(lambda: shop.crm.push.called and BlockedExecution.objects.count() == 2)
        assert shop.crm.push.call_count == 1

        set_rate_limit("crm", 1000, per=1)
        until(lambda: Archived.objects.filter(topic=None, outcome="succeeded").count() == 3)
    assert sorted(call.args for call in shop.crm.push.call_args_list) == [(1,), (2,), (3,)]


def test_both_shapes_of_a_payload_have_the_same_effect(paste):
    shop = paste(DEPLOYING, "shape")
    publish("orders.refunded", {"order": 1, "euros": 19.99})
    publish("orders.refunded", {"version": 2, "order": 1, "cents": 1999})
    deliver_published()
    assert shop.accounting.refund.call_args_list == [mock.call(1, 1999)] * 2


def is_anns(payload):
    return isinstance(payload, dict) and payload.get("customer") == ANN["customer"]


def tables_with(customer):
    tables = [name for name in connection.introspection.table_names() if name.startswith("pgbus_")]
    condition = f"strpos(stored::text, '{customer['email']}') > 0"
    return {name for name in tables if execute(f"SELECT 1 FROM {name} AS stored WHERE {condition}")}


def succeed(message):
    pass


def remember(entry):
    seen.append(entry.position)


def give_up(message):
    logging.getLogger("shop").warning("Cannot handle %s", message.payload)
    raise GiveUp(str(message.payload))


def snooze(message):
    raise Snooze(3600)


def test_erasing_events_removes_every_copy_of_one_customer(paste):
    for handler in (succeed, give_up, snooze):
        subscribe("customers.moved", idempotent=True)(handler)
    shop = paste(PRIVACY, "erase_events")
    for payload in (ANN, BOB, None):
        publish("customers.moved", payload)
    run_burst("@*")
    for payload in (ANN, BOB):
        publish("customers.moved", payload)
    places = {"pgbus_messages", "pgbus_delayed", "pgbus_dead_letters", "pgbus_archive", "pgbus_job_logs"}
    assert tables_with(ANN) == places

    assert shop.erase_events(is_anns) == 6
    assert shop.erase_events(is_anns) == 0
    assert not tables_with(ANN)
    assert tables_with(BOB) == places


def test_erasing_events_covers_routed_entries(paste):
    shop = paste(PRIVACY, "erase_events")
    a_stream("moves").append_many([ANN, BOB])
    a_group(give_up, stream="moves", route_to="mail")
    with a_worker("@*", streams=("*",)):
        until(lambda: DeadLetter.objects.count() == 2)
    assert shop.erase_events(is_anns) == 1
    assert BOB["email"] in DeadLetter.objects.get().payload


@pytest.mark.parametrize("is_retry", [False, True])
def test_erasing_waits_until_no_worker_holds_an_entry(paste, is_retry):
    shop = paste(PRIVACY, "erase_entries")
    moves = a_stream("moves")
    moves.append_many([BOB] if is_retry else [BOB, ANN])
    has_begun, may_end = threading.Event(), threading.Event()

    @as_module_level
    def slow(entry):
        assert entry.attempt > 1 or not is_retry
        has_begun.set()
        assert may_end.wait(TIMEOUT_SECONDS)

    a_group(slow, stream="moves", backoff=0)
    shop.time = SimpleNamespace(sleep=lambda seconds: may_end.set())  # The call ends only if the recipe waits for it.
    with a_stream_worker():
        until(has_begun.is_set)
        groups.pause(moves, "totals")
        shop.erase_entries(moves, is_anns)
        assert may_end.is_set()
    assert not tables_with(ANN)


def test_groups_continue_and_replay_after_entries_are_erased(paste):
    shop = paste(PRIVACY, "erase_entries")
    moves = a_stream("moves")
    a_group(remember, stream="moves", group="seen")
    a_group(give_up, stream="moves", group="dead")
    a_group(snooze, stream="moves", group="waiting", key=lambda entry: entry.payload["email"])
    moves.append_many([ANN, BOB, ANN])
    consume_stream(moves, raise_failures=False)
    execute(f"DELETE FROM pgbus_stream_{moves.id()} WHERE position = 1")  # Its dead letter outlives it.
    EntryException.objects.filter(group__name="waiting", position=1).delete()
    moves.append_many([*[ANN] * 1000, BOB, ANN])
    places = tables_with(ANN)
    assert places >= {"pgbus_stream_exceptions", f"pgbus_stream_{moves.id()}"}

    shop.erase_entries(moves, is_anns)
    assert not tables_with(ANN)
    assert tables_with(BOB) == places

    seen.clear()
    with a_stream_worker():
        until(lambda: not moves.lag("seen").entries)
        groups.rewind(moves, "seen", 0)
        until(lambda: not moves.lag("seen").entries)
    assert seen == [1004, 2, 1004]
