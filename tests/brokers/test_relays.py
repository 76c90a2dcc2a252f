"""Relays and remote jobs, on the in-memory transport."""

from __future__ import annotations

import json
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from uuid import UUID

import pytest
from asgiref.sync import async_to_sync
from django.core.exceptions import ImproperlyConfigured
from django.db import connection, transaction
from django.test.utils import CaptureQueriesContext
from django.urls import reverse
from django.utils import translation

from django_pgbus import (
    Batch,
    BatchError,
    Debounce,
    InvalidHandler,
    InvalidKey,
    InvalidPayload,
    Limit,
    Stream,
    StreamDoesNotExist,
    TryLater,
    Unique,
    apps,
    relay,
    remote,
    task,
)
from django_pgbus.brokers import apps as brokers_app
from django_pgbus.brokers import envelope, relays
from django_pgbus.brokers.remote import STREAM, declare, shard_of
from django_pgbus.brokers.transports import get_transport
from django_pgbus.compat import InvalidTask
from django_pgbus.exceptions import BrokerUnavailable
from django_pgbus.operations.doctor import streams as doctor
from django_pgbus.operations.reporting.masking import Code, Contents
from django_pgbus.streams import groups, logs, retry_entries
from django_pgbus.streams.consumers import consumers
from django_pgbus.streams.consuming.calling import entry_of
from django_pgbus.tasks import tracing
from django_pgbus.testing import consume_stream
from tests.processes.support.harness import execute
from tests.support.locks_page import confirm, logged
from tests.support.ranges import empty_registries
from tests.support.transports import MEMORY_TRANSPORT

SETTINGS = {
    "ORIGIN": "shop",
    "BROKERS": {"default": {"TRANSPORT": MEMORY_TRANSPORT}},
    "REMOTES": {
        "warehouse": {"DATABASES": {"east": range(32), "west": range(32, 64)}},
        "billing": {"DATABASES": ["billing"]},
    },
}


@task(limit=Limit(to=1, key=lambda order, **more: f"order-{order}"))
def ship(order, **more):
    pass


@task(sensitive=("card",))
def charge(order, card):
    pass


@task(limit=Limit(to=1, key=lambda order: "carrier"), unique=Unique(key=lambda order: f"order-{order}"))
def label(order):
    pass


@task(debounce=Debounce(wait=5, key=lambda order: f"order-{order}"))
def reindex(order):
    pass


@pytest.fixture
def broker(db, settings):
    """Return the in-memory broker. The stream `out` and the internal stream exist, and declarations end with the test."""
    settings.PGBUS = SETTINGS
    with empty_registries():
        declare()
        Stream(STREAM).ensure()
        Stream("out").ensure()
        yield get_transport()
    logs.forget()


@pytest.fixture
def sends(broker, monkeypatch):
    """Return a list that gets the messages of each call of `send()`."""
    calls, send = [], broker.send

    def recording(messages):
        calls.append(list(messages))
        return send(messages)

    monkeypatch.setattr(broker, "send", recording)
    return calls


@pytest.fixture
def traced():
    """Give each span a trace header that names its operation."""

    @contextmanager
    def span(sending):
        sending.headers["traceparent"] = sending.operation
        yield

    hook = tracing.Hook(sends=span)
    tracing.register(hook)
    yield
    tracing.unregister(hook)


def payloads(messages):
    return [json.loads(message.body)["payload"] for message in messages]


def failures():
    return execute("SELECT position, attempts, status = 'dead' FROM pgbus_stream_exceptions ORDER BY position")


def call_relay(*values):
    """Call the handler of out/relay as a worker does, with entries that have these payloads."""
    rows = [(position, 1, json.dumps(value)) for position, value in enumerate(values, 1)]
    consumers["out", "relay"].func([entry_of("out", row) for row in rows])


def sent_jobs(broker):
    consume_stream(STREAM)
    return [envelope.parse(message.body) for message in broker.messages]


# --- relays ---------------------------------------------------------------------------------------


def test_a_rolled_back_entry_does_not_reach_the_broker(broker):
    relay("out", to="east")
    Stream("out").append(1)
    with transaction.atomic():
        Stream("out").append(2)
        transaction.set_rollback(True)
    Stream("out").append({"name": "Zoë", "large": 2**70})

    consume_stream("out")

    assert [envelope.parse(message.body) for message in broker.messages] == [
        ("out", 1),
        ("out", {"name": "Zoë", "large": 2**70}),
    ]
    assert {message.subject for message in broker.messages} == {"pgbus.east.streams.out"}


def test_two_relays_of_one_stream_are_not_duplicates_of_each_other(broker):
    relay("out", to="east")
    relay("out", group="events", subject=lambda entry: f"pgbus.west.{entry.payload}", topic="order.placed")
    Stream("out").append(7)

    consume_stream("out")

    assert {message.subject: type(envelope.parse(message.body)) for message in broker.messages} == {
        "pgbus.east.streams.out": envelope.EntryMessage,
        "pgbus.west.7": envelope.EventMessage,
    }
    assert {(one.stream, one.group) for one in relays.declared()} >= {("out", "events"), (STREAM, "relay")}


def test_a_too_large_entry_is_one_dead_letter_and_its_neighbours_arrive(broker, sends):
    relay("out", to="east")
    Stream("out").append_many([1, "x" * ((1 << 20) - 2), 3])

    consume_stream("out", raise_failures=False)

    assert payloads(broker.messages) == [1, 3]
    assert failures() == [(2, 1, True)]
    assert len(sends) == 1


@pytest.mark.parametrize("fault", [{"subject": "pgbus.east", "text": "x" * 1000}, {}], ids=["rejected", "not built"])
@pytest.mark.parametrize(
    ("options", "before", "after"),
    [({}, [1, 4], [1, 4, 2, 3]), ({"on_dead_letter": "continue"}, [1, 4, 3], [1, 4, 3, 2])],
)
def test_an_entry_that_cannot_be_sent_halts_its_key(broker, fault, options, before, after):
    defaults = {}
    relay(
        "out",
        subject=lambda entry: (defaults | entry.payload)["subject"],
        key=lambda entry: entry.payload["key"],
        **options,
    )
    good = {"subject": "pgbus.east"}
    contents = [("a", good), ("a", fault), ("a", good), ("b", good)]
    Stream("out").append_many([{"n": n, "key": key, **more} for n, (key, more) in enumerate(contents, 1)])
    broker.max_payload = 800
    consume_stream("out", raise_failures=False)
    assert [payload["n"] for payload in payloads(broker.messages)] == before

    broker.max_payload = 5000
    defaults.update(good)
    retry_entries.redrive(id for (id,) in execute("SELECT id FROM pgbus_stream_exceptions"))
    consume_stream("out")
    assert [payload["n"] for payload in payloads(broker.messages)] == after


def test_a_redriven_entry_keeps_its_id(broker, sends):
    relay("out", to="east")
    Stream("out").append_many([1, "x" * 1000])
    broker.max_payload = 500
    consume_stream("out", raise_failures=False)
    broker.max_payload = 5000

    retry_entries.redrive(id for (id,) in execute("SELECT id FROM pgbus_stream_exceptions"))
    consume_stream("out")

    assert [message.id for message in broker.messages] == [message.id for message in sends[0]]
    assert failures() == []


def test_an_entry_without_a_valid_subject_is_a_dead_letter_at_once(broker):
    relay("out", subject=lambda entry: entry.payload["subject"])
    Stream("out").append_many([{}, {"subject": "pgbus.a b"}, {"subject": "pgbus.east"}, {"subject": None}])

    consume_stream("out", raise_failures=False)

    assert [message.subject for message in broker.messages] == ["pgbus.east"]
    assert failures() == [(1, 1, True), (2, 1, True), (4, 1, True)]


def test_a_dead_entry_does_not_show_the_error_of_another_entry(broker):
    relay("out", subject=lambda entry: entry.payload["subject"])
    Stream("out").append_many([{}, {"subject": "pgbus.a b"}])

    consume_stream("out", raise_failures=False)

    stored = execute("SELECT traceback FROM pgbus_stream_exceptions ORDER BY position")
    assert ["KeyError" in traceback for (traceback,) in stored] == [True, False]


def test_an_outage_or_a_broken_transport_is_no_fault_of_an_entry(broker, monkeypatch):
    relay("out", to="east")
    with broker.outage("no quorum"), pytest.raises(TryLater, match="no quorum"):
        call_relay(1, 2)

    monkeypatch.setattr(broker, "send", lambda messages: 1 / 0)
    with pytest.raises(TryLater):
        call_relay(1, 2)


def test_an_unknown_broker_makes_the_relay_wait(broker):
    relay("out", to="east", broker="other")

    with pytest.raises(TryLater, match="other"):
        call_relay(1)


@pytest.mark.parametrize(
    "key",
    [
        lambda entry: entry.payload[0],
        lambda entry: {"b": "b"}[entry.payload[0]],
        lambda entry: {"a1": "", "a2": "\x00", "a3": "\ud800"}.get(entry.payload, "b"),
    ],
    ids=["works", "raises", "invalid"],
)
def test_the_order_of_a_key_holds_across_a_failed_send(broker, monkeypatch, key):
    relay("out", to="east", key=key)
    values, send = ["a1", "a2", "b1", "a3", "b2"], broker.send

    def losing_a1(messages):
        send([message for message in messages if payloads([message]) != ["a1"]])
        raise BrokerUnavailable("timeout")

    with monkeypatch.context() as patch:
        patch.setattr(broker, "send", losing_a1)
        with pytest.raises(TryLater):
            call_relay(*values)
    call_relay(*values)

    assert payloads(broker.messages) == ["b1", "a1", "a2", "b2", "a3"]


def test_an_entry_carries_the_relays_span_and_a_job_its_callers(broker, traced):
    relay("out", to="east")
    Stream("out").append(1)
    remote(ship, to="warehouse").enqueue(1)

    consume_stream("out")
    consume_stream(STREAM)

    assert [message.headers for message in broker.messages] == [{"traceparent": "publish"}, {"traceparent": "send"}]


@pytest.mark.parametrize(
    "options",
    [
        {},
        {"to": "east", "subject": "pgbus.east"},
        {"to": "East.1"},
        {"subject": "pgbus.>"},
        {"subject": 7},
        {"to": "east", "group": "my relay"},
        {"to": "east", "batch_size": None},
        {"to": "east", "key": ""},
        {"to": "west", "group": "taken"},
    ],
)
def test_an_invalid_relay_is_refused(broker, options):
    relay("out", to="east", group="taken")

    with pytest.raises(InvalidHandler):
        relay("out", **options)


# --- remote jobs ----------------------------------------------------------------------------------


def test_the_shard_of_a_key_never_changes():
    assert [shard_of(key, 64) for key in ("order-1", "order-2", "Zoë", 7, "7", UUID(int=1))] == [12, 3, 16, 14, 14, 13]
    assert shard_of("order-1", 1000) == 396


@pytest.mark.parametrize(
    ("target", "key"),
    [
        (charge, lambda order: f"order-{order}"),
        (charge, lambda card, order: f"order-{order}"),
        (charge, lambda pk, number: f"order-{pk}"),
        (charge, lambda: "order-1"),
        ("other.tasks.charge", lambda: "order-1"),
        ("other.tasks.charge", lambda order, *args, **kwargs: f"order-{order}"),
    ],
)
def test_every_spelling_of_a_call_reaches_the_same_shard(broker, target, key):
    sender = remote(target, to="warehouse", key=key)
    jobs = [sender.enqueue(1, "visa"), sender.enqueue(1, card="visa"), sender.enqueue(card="visa", order=1)]
    assert {job.shard for job in jobs} == {shard_of("order-1", 64)}


def test_the_tasks_own_key_chooses_the_database(broker):
    shard = shard_of("order-1", 64)
    database = "east" if shard < 32 else "west"

    jobs = [remote(one, to="warehouse").enqueue(1) for one in (ship, reindex)]
    jobs.append(remote(label, to="warehouse", key=lambda order: f"order-{order}").enqueue(order=1))
    jobs.append(async_to_sync(remote("other.tasks.pack", to="warehouse", key="order-1").aenqueue)(1))
    consume_stream(STREAM)

    assert jobs == [(database, shard)] * 4
    assert [message.subject for message in broker.messages] == [f"pgbus.{database}.jobs.{shard}"] * 4


def test_a_single_database_needs_no_key(broker):
    assert [remote(one, to="billing").enqueue(1).database for one in (label, "other.tasks.pack")] == ["billing"] * 2


def test_a_remote_job_keeps_its_typed_values_options_and_context(broker, settings):
    settings.PGBUS = {**SETTINGS, "MIDDLEWARE": ["django_pgbus.middleware.LanguageMiddleware"]}
    delayed = ship.using(priority=5, run_after=timedelta(hours=1), max_attempts=2)
    with translation.override("fr"):
        remote(delayed, to="warehouse").using(queue_name="far", expires=60, timeout=9).enqueue(
            UUID(int=1), price=Decimal("1.10")
        )

    (job,) = sent_jobs(broker)

    due = Stream(STREAM).read()[0].appended_at + timedelta(hours=1)
    assert job[:4] == (ship.module_path, [UUID(int=1)], {"price": Decimal("1.10")}, {"language": "fr"})
    assert job.using(due - timedelta(minutes=1)) == {
        "queue_name": "far",
        "priority": 5,
        "run_after": due,
        "max_attempts": 2,
        "timeout": 9,
        "expires": 60,
    }
    assert job.using(due + timedelta(seconds=45))["expires"] == 15
    assert 0 < job.using(due + timedelta(days=1))["expires"] < 0.001


def test_a_job_without_overrides_leaves_the_options_to_the_receiver(broker):
    remote(ship, to="warehouse").enqueue(1)

    assert sent_jobs(broker)[0].using(datetime.now(UTC)) == {}


def test_remote_jobs_are_stored_by_one_insert_in_the_callers_transaction(broker):
    shipping = remote(ship, to="warehouse")
    shipping.enqueue(0)
    with transaction.atomic():
        shipping.enqueue(9)
        transaction.set_rollback(True)

    with CaptureQueriesContext(connection) as queries:
        shipping.enqueue(1)
        shipping.enqueue_many([([2], {}), ((), {"order": 3})])
        assert shipping.enqueue_many([]) == []

    # Any append may add a savepoint and a look at the stream's partitions.
    assert len([query for query in queries if "pgbus_stream_" in query["sql"] and "INSERT" in query["sql"]]) == 2
    assert [job.args or job.kwargs for job in sent_jobs(broker)] == [[0], [1], [2], {"order": 3}]


@pytest.mark.parametrize(
    ("error", "call"),
    [
        (InvalidPayload, lambda: remote(ship, to="warehouse").enqueue()),
        (InvalidPayload, lambda: remote(ship, to="warehouse").enqueue(object())),
        (InvalidPayload, lambda: remote(charge, to="warehouse").enqueue(1, "x" * ((1 << 20) - 100))),
        (InvalidPayload, lambda: remote(ship, to="warehouse").enqueue_many([([1], {}), (["\x00"], {})])),
        (InvalidPayload, lambda: remote(ship, to="warehouse").enqueue_many([1])),
        (InvalidKey, lambda: remote(label, to="warehouse").enqueue(1)),
        (InvalidKey, lambda: remote("other.tasks.pack", to="warehouse").enqueue(1)),
        (InvalidKey, lambda: remote(ship, to="warehouse", key=lambda order: None).enqueue(1)),
        (InvalidKey, lambda: remote(label, to="warehouse", key=lambda order, unknown: "a")),
        (InvalidKey, lambda: remote(ship, to="warehouse", key=1.5)),
        (InvalidTask, lambda: remote("pack", to="billing")),
        (InvalidTask, lambda: remote(print, to="billing")),
        (InvalidTask, lambda: remote(ship, to="billing").using(priority=101)),
        (InvalidTask, lambda: remote(ship, to="billing").using(queue_name="a b,")),
        (InvalidTask, lambda: remote(ship, to="billing").using(run_after=datetime.fromisoformat("2030-01-01"))),
        (InvalidTask, lambda: remote(reindex, to="billing").using(run_after=timedelta(1))),
        (ImproperlyConfigured, lambda: remote(ship, to="nowhere").enqueue(1)),
    ],
)
def test_an_invalid_remote_job_is_refused_before_any_sql(broker, django_assert_num_queries, error, call):
    with django_assert_num_queries(0), pytest.raises(error):
        call()


def test_the_largest_accepted_job_fits_the_broker(broker):
    remote(charge, to="billing").using(expires=5, run_after=timedelta(1)).enqueue(1, "x" * ((1 << 20) - 1024 - 200))

    assert len(sent_jobs(broker)) == 1


def test_a_remote_job_cannot_join_a_batch(broker):
    with pytest.raises(BatchError), Batch():
        remote(ship, to="warehouse").enqueue(1)

    assert Stream(STREAM).read() == []


def test_sensitive_arguments_are_masked_in_dead_letters_and_logs(broker, caplog):
    remote(charge, to="billing").enqueue(1, "card-4242")
    remote("other.tasks.pack", to="billing").enqueue("card-4242")
    remote(ship, to="billing").enqueue("plain-order")
    broker.max_payload = 10

    consume_stream(STREAM, raise_failures=False)

    consumer = consumers[STREAM, "relay"]
    stored = execute("SELECT payload::text, traceback FROM pgbus_stream_exceptions")
    assert len(stored) == 3
    entries = [(Contents(Code("entry", consumer), text), traceback) for text, traceback in stored]
    shown = str([(contents.document, contents.mask_text(traceback)) for contents, traceback in entries])
    assert "card-4242" not in shown
    assert "plain-order" in shown
    assert charge.module_path in shown


def test_a_corrected_prefix_applies_to_waiting_jobs(broker, settings):
    settings.PGBUS = {**SETTINGS, "BROKERS": {"default": {"TRANSPORT": MEMORY_TRANSPORT, "PREFIX": "wrong"}}}
    job = remote(ship, to="billing").enqueue(1)
    settings.PGBUS = SETTINGS

    consume_stream(STREAM)

    assert [message.subject for message in get_transport().messages] == [f"pgbus.billing.jobs.{job.shard}"]


def test_remote_jobs_wait_if_their_broker_is_removed(broker, settings):
    remote(ship, to="billing").enqueue(1)
    settings.PGBUS = {}

    with pytest.raises(TryLater):
        consumers[STREAM, "relay"].func(Stream(STREAM).read())


def test_a_remote_job_before_migrate_does_not_advise_declaring_the_internal_stream(db, settings):
    settings.PGBUS = SETTINGS

    with pytest.raises(StreamDoesNotExist, match="migrate") as raised:
        remote(ship, to="billing").enqueue(1)

    assert "Stream(" not in str(raised.value)


def test_the_doctor_counts_what_deleting_an_undeclared_group_abandons(broker):
    relay("out", to="east")
    consume_stream("out")
    consume_stream(STREAM)
    Stream("out").append_many(list(range(12)))
    remote(ship, to="billing").enqueue_many([([order], {}) for order in range(13)])

    with empty_registries():
        advice = {found.where: found.remedy for found in doctor.check()}

    assert "12" in advice["out/relay"]
    assert "REMOTES" not in advice["out/relay"]
    assert "13" in advice[f"{STREAM}/relay"]
    assert "REMOTES" in advice[f"{STREAM}/relay"]


def test_a_rewound_relay_sends_the_same_ids_to_the_same_database(broker, sends, settings):
    remote(ship, to="warehouse").enqueue_many([([order], {}) for order in range(5)])
    consume_stream(STREAM)
    settings.PGBUS = {**SETTINGS, "REMOTES": {"warehouse": {"DATABASES": ["north"]}}}

    groups.rewind(STREAM, "relay", 0)
    consume_stream(STREAM)

    assert sends[1] == sends[0]
    assert len(broker.messages) == 5


def test_a_relay_that_is_rewound_in_the_admin_resends_old_entries_only_by_force(broker, sends, admin_client):
    relay("out", to="east")
    Stream("out").append_many([1, 2, 3])
    stream_id = logs.find("out").id
    execute(f"UPDATE pgbus_stream_{stream_id} SET appended_at = now() - interval '29 days' WHERE position = 1")
    consume_stream("out")
    path = reverse("admin:pgbus_streamlog_rewind", query={"stream": stream_id, "group": "relay"})

    confirm(admin_client, f"{path}&to=beginning")
    assert consume_stream("out") == 0
    confirm(admin_client, f"{path}&to=position&position=1")
    consume_stream("out")
    confirm(admin_client, f"{path}&to=beginning&force=yes")
    consume_stream("out")

    first, later_ones, forced = sends
    assert (later_ones, forced) == (first[1:], first)
    assert ["by force" in text for _model, _id, text in logged()] == [False, True]


@pytest.mark.parametrize(("remotes", "expected"), [({}, []), (SETTINGS["REMOTES"], [(STREAM, timedelta(days=7))])])
def test_migrate_creates_the_internal_stream_only_with_remotes(db, settings, remotes, expected):
    settings.PGBUS = {**SETTINGS, "REMOTES": remotes}
    with empty_registries():
        brokers_app.ready()
        apps._after_migrate(using="default", plan=[])

        assert [one.stream for one in relays.declared()] == [name for name, _ in expected]
    logs.forget()

    assert execute("SELECT name, retention FROM pgbus_streams WHERE name = %s", STREAM) == expected


def test_a_declared_relay_refuses_a_rewind_past_inbox_retention(db, settings):
    settings.PGBUS = SETTINGS
    with empty_registries():
        logs.forget()
        relay("out", to="east")
        Stream("out").ensure()
        Stream("out").append(1)
        consume_stream("out")
        execute(f"UPDATE pgbus_stream_{logs.find('out').id} SET appended_at = now() - interval '29 days'")
        with pytest.raises(ValueError, match="force"):
            groups.rewind("out", "relay", 0)
    logs.forget()
