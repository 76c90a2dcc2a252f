"""Each recipe for events and streams keeps its promise."""

from __future__ import annotations

import logging
import shlex
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from types import ModuleType, SimpleNamespace
from unittest import mock

import pytest
from django.apps.registry import Apps
from django.db import connection, connections, models, transaction
from django.dispatch import receiver

from django_pgbus import Batch, GiveUp, Snooze, publish, report_progress, set_rate_limit, subscribe, task, workflows
from django_pgbus.events import subscriptions
from django_pgbus.events.handlers import handlers
from django_pgbus.models import Archived, BlockedExecution, DeadLetter, Delayed, EntryException, Subscription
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
README = "../README.md"
STREAMS = "guides/streams.md"
STUCK_JOBS = "guides/stuck-jobs.md"

APP = "messages_guides"
ANN = {"customer": 7, "email": "ann@example.com"}
BOB = {"customer": 8, "email": "bob@example.com"}

seen = []


@pytest.fixture
def paste(monkeypatch):
    """Return a function that loads one example, found by its mark or file, into an app with mock clients and models."""
    created = {}
    Subscription.objects.all().delete()  # those of the example project

    def load(page, need, **fields_by_model):
        for name, fields in fields_by_model.items():
            meta = type("Meta", (), {"app_label": APP, "apps": Apps()})
            created[name] = type(name, (models.Model,), {"__module__": APP, "Meta": meta, **fields})
            with connection.schema_editor() as editor:
                editor.create_model(created[name])
        module = ModuleType(f"{APP}.{Path(need).stem}")
        module.__package__ = APP
        monkeypatch.setitem(sys.modules, APP, ModuleType(APP))
        monkeypatch.setitem(sys.modules, f"{APP}.clients", mock.Mock(spec=["crm", "accounting"]))
        monkeypatch.setitem(sys.modules, f"{APP}.models", SimpleNamespace(**created))
        monkeypatch.setitem(sys.modules, module.__name__, module)
        (block,) = (
            block for block in blocks_of(page) if block.mark == f"need: {need}" or block.text.startswith(f"# {need}\n")
        )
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


def around_updates(model, before=lambda: None, after=lambda: None):
    """Call two functions around each `update()` of the model, which sends no signal."""
    plain_update = models.QuerySet.update

    def update(rows, **values):
        if rows.model is not model:
            return plain_update(rows, **values)
        before()
        count = plain_update(rows, **values)
        after()
        return count

    return mock.patch.object(models.QuerySet, "update", update)


@pytest.fixture(params=["guide", "readme"])
def adding(request, paste, monkeypatch):
    """Return the model of an example of totals, and a function that calls its handler with a cent for each given row."""
    cents = models.IntegerField(default=0)
    if request.param == "guide":
        shop = paste(STREAMS, "totals", Total={"customer": models.IntegerField(unique=True), "cents": cents})
        return shop.Total, lambda *rows: shop.add_up(
            [SimpleNamespace(payload={"customer": row, "cents": 1}) for row in rows]
        )
    monkeypatch.setitem(sys.modules, "shop.models", SimpleNamespace(Account=None))
    shop = paste(README, "shop/streams.py", Account={"cents": cents})
    shop.Account = sys.modules[f"{APP}.models"].Account
    return shop.Account, lambda row: shop.book(SimpleNamespace(payload={"account": row, "cents": 1}))


@pytest.mark.parametrize("earlier", [0, 1], ids=["new row", "stored row"])
def test_calls_with_different_keys_add_to_one_total(adding, in_background, earlier):
    model, add = adding
    if earlier:
        add(7)
    with transaction.atomic():
        add(7)
        other = in_background(transaction.atomic(add), 7)
        until(lambda: is_blocking(own_pid()))
    other.result()
    assert model.objects.get().cents == earlier + 2


@pytest.mark.parametrize("adding", ["guide"], indirect=True)
def test_batches_with_opposite_orders_of_rows_do_not_deadlock(adding, in_background):
    model, add = adding
    with transaction.atomic():
        add(7)
        other = in_background(transaction.atomic(add), 8, 7)
        until(lambda: is_blocking(own_pid()))
        add(8)
    other.result()
    assert [total.cents for total in model.objects.all()] == [2, 2]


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

    def wait_for_the_rebuild():
        if not has_written.is_set():
            has_written.set()
            until(lambda: is_blocking(own_pid()))

    totals.sales.append({"customer": customer, "cents": 1})
    with around_updates(totals.Total, after=wait_for_the_rebuild), a_stream_worker():
        assert has_written.wait(TIMEOUT_SECONDS)
        totals.rebuild_totals()
        assert sum(final_totals(totals)) == 501


def test_a_call_that_read_before_a_rebuild_is_rolled_back(totals):
    has_read, is_rebuilt = threading.Event(), threading.Event()

    def wait_for_the_rebuild():
        has_read.set()
        assert is_rebuilt.wait(TIMEOUT_SECONDS)

    totals.sales.append({"customer": 0, "cents": 1})
    with around_updates(totals.Total, before=wait_for_the_rebuild), a_stream_worker():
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
    with around_updates(totals.Total, before=mock.Mock(side_effect=GiveUp)):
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


@task
def export(customer, email, fails=False):
    report_progress(1, 2, email)
    logging.getLogger("shop").warning("Exporting %s", email)
    if fails:
        raise GiveUp(email)


@task
def take(value):
    return value


@task
def book_trip(customer, email):
    workflows.step("address", lambda: email)
    workflows.on_cancel("release", (take, ["seat"]))
    workflows.sleep("wait", 3600)


@task
def export_all():
    return len(workflows.gather("exports", [(take, [ANN]), (take.using(queue_name="later"), [BOB])]))


def test_erasing_finds_a_job_that_moves_between_tables(paste, in_background):
    subscribe("customers.moved")(snooze)
    shop = paste(PRIVACY, "erase_events")
    publish("customers.moved", ANN)
    publish("customers.moved", BOB, delay=3600)
    has_moved = threading.Event()

    def matches(data):
        if not has_moved.is_set():
            has_moved.set()
            in_background(run_burst, "@*").result()
            assert Delayed.objects.count() == 2
        return is_anns(data)

    assert shop.erase_events(matches) == 1
    assert not tables_with(ANN)


def test_erasing_covers_tasks_with_their_progress_and_logs(paste):
    shop = paste(PRIVACY, "erase_events")
    for customer in (ANN, BOB):
        export.enqueue(**customer)
        export.enqueue(**customer, fails=True)
    run_burst("*")
    for customer in (ANN, BOB):
        take.enqueue([customer])
    places = {"pgbus_messages", "pgbus_dead_letters", "pgbus_archive", "pgbus_job_logs", "pgbus_progress"}
    assert tables_with(ANN) == places

    assert [shop.erase_events(is_anns) for _ in range(2)] == [3, 0]
    assert not tables_with(ANN)
    assert tables_with(BOB) == places


def test_erasing_finds_a_task_by_its_positional_arguments(paste):
    shop = paste(PRIVACY, "erase_events")
    for customer in (ANN, BOB):
        export.enqueue(*customer.values())
    assert shop.erase_events(lambda data: data.get("task") == export.module_path and data["args"][0] == 7) == 1
    assert (tables_with(ANN), tables_with(BOB)) == (set(), {"pgbus_messages"})


@pytest.mark.parametrize("is_finished", [False, True])
def test_erasing_covers_a_batch_with_its_members_and_callbacks(paste, is_finished):
    shop = paste(PRIVACY, "erase_events")
    for customer in (ANN, BOB):
        with Batch(customer["email"], properties=customer, on_finish=take):
            take.enqueue(customer["email"])
    if is_finished:
        run_burst("*")
    places = tables_with(BOB)
    assert "pgbus_batches" in places

    until(lambda: not shop.erase_events(is_anns))
    assert not tables_with(ANN)
    assert tables_with(BOB) == places


def test_a_shared_batch_finishes_without_its_erased_member(paste):
    shop = paste(PRIVACY, "erase_events")
    with Batch("Everyone") as batch:
        take.enqueue(ANN)
        take.enqueue(BOB)
    assert shop.erase_events(is_anns) == 1
    run_burst("*")
    progress = batch.progress()
    assert (progress.succeeded, progress.failed, progress.outstanding) == (1, 1, 0)


def test_an_erased_workflow_loses_its_steps_and_still_undoes_its_work(paste):
    shop = paste(PRIVACY, "erase_events")
    book_trip.enqueue(**ANN)
    run_burst("*")
    assert "pgbus_steps" in tables_with(ANN)
    with a_worker("*"):
        until(lambda: not shop.erase_events(is_anns))
        until(Archived.objects.filter(task=take.module_path, outcome="succeeded").exists)
    assert not tables_with(ANN)


def test_erasing_keeps_a_child_until_its_parent_has_the_result(paste):
    shop = paste(PRIVACY, "erase_events")
    parent = export_all.enqueue()
    run_burst("default")
    assert [shop.erase_events(is_anns) for _ in range(2)] == [1, 1]
    with a_worker("*"):
        until(Archived.objects.filter(id=parent.id, outcome="succeeded").exists)
    assert [shop.erase_events(is_anns) for _ in range(2)] == [1, 0]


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
