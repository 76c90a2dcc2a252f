"""What an inbox stores for a batch of messages."""

from __future__ import annotations

import json
import sys
import uuid
from datetime import timedelta

import pytest
from django.db import OperationalError, connection
from django.test.utils import CaptureQueriesContext
from django.utils import timezone

from django_pgbus import Stream
from django_pgbus.brokers import sweeps
from django_pgbus.brokers.config import get_config
from django_pgbus.brokers.inbox import RECEIVE_AGAIN, receiving, redrive
from django_pgbus.brokers.inbox.dead_letters import unescaped
from django_pgbus.brokers.transports import Incoming, get_transport
from django_pgbus.exceptions import JobNotUnique, MessageRefused
from django_pgbus.models import BlockedExecution, DeadLetter, Delayed, Message, ReceivedMessage
from django_pgbus.signals import message_rejected
from django_pgbus.storage.formats import document as job_options
from django_pgbus.storage.formats.document import context_in, headers_in
from django_pgbus.streams import logs
from django_pgbus.streams.stream import streams
from django_pgbus.tasks import lifecycle, middleware
from django_pgbus.testing import run_enqueued
from tests.brokers import inbox_tasks as tasks
from tests.brokers.inbox_tasks import SUBJECT, inbox_settings, job, message
from tests.brokers.inboxes import receive
from tests.events import sample_handlers
from tests.support.sessions import execute, sessions
from tests.support.transports import MEMORY_TRANSPORT

pytestmark = pytest.mark.django_db
committed = pytest.mark.django_db(transaction=True)

TRACE = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"


class Tenant(middleware.Middleware):
    name = "tenant"


@pytest.fixture(autouse=True)
def configure(settings):
    def apply(more=None, **inbox):
        settings.PGBUS = {**inbox_settings({"TRANSPORT": MEMORY_TRANSPORT}, **inbox), **(more or {})}

    apply()
    return apply


def store(*messages):
    return receiving.store(get_config().inboxes["default"], messages)


def documents(table="pgbus_messages"):
    return [text for (text,) in execute(f"SELECT payload::text FROM {table} ORDER BY id")]


def arguments(table="pgbus_messages"):
    return [json.loads(text)["args"] for text in documents(table)]


def shown(letter):
    return repr(tasks.ship.get_backend().get_result(str(letter.id)))


def test_a_message_becomes_one_job_and_is_acknowledged():
    broker, order = get_transport(), uuid.uuid4()
    for _ in range(2):
        broker.inject(SUBJECT, job(tasks.ship, str(order), types=[[["args", 0], "uuid"]]), id="a")
        receive()
    assert [result.return_value for result in run_enqueued()] == [order]
    assert broker.status(get_config().inboxes["default"].subscription).unacknowledged == 0


def test_the_first_of_duplicates_in_one_batch_is_stored():
    batch = store(message("a", job(tasks.ship, 1)), message("b", job(tasks.ship, 2)), message("a", job(tasks.ship, 3)))
    assert arguments() == [[1], [2]]
    assert (len(batch.stored), batch.totals) == (3, {"accepted": 2, "duplicates": 1})


def test_the_receiving_declaration_applies_unless_the_sender_overrides_it():
    store(
        message("a", job(tasks.declared)),
        message("b", job(tasks.declared, queue="other", priority=-1, max_attempts=2)),
        message("c", job(tasks.declared, run_after="2999-01-01T00:00:00Z")),
    )
    assert list(Message.objects.order_by("id").values_list("queue", "priority")) == [("urgent", 5), ("other", -1)]
    options = [job_options.options_in(text) for text in documents()]
    assert [(one.expires, one.max_attempts) for one in options] == [(60, None), (60, 2)]
    assert Delayed.objects.get().due_at.year == 2999


def test_rate_limits_and_debouncing_apply():
    calls = [job(tasks.debounced, "a", 1), job(tasks.debounced, "a", 2), job(tasks.paced)]
    store(*(message(str(number), body) for number, body in enumerate(calls)))
    assert arguments("pgbus_delayed") == [["a", 2]]
    assert BlockedExecution.objects.get().task == tasks.paced.module_path


def test_a_job_that_is_not_unique_is_recorded_and_the_rest_is_stored():
    errors = []

    def note(exception, **kwargs):
        errors.append(type(exception))

    tasks.unique.enqueue({"id": 1})
    message_rejected.connect(note)
    try:
        batch = store(*(message(f"m{id}", job(tasks.unique, {"id": id})) for id in (1, 2)))
    finally:
        message_rejected.disconnect(note)
    assert (len(batch.stored), batch.totals, errors) == (2, {"accepted": 1, "rejected": 1}, [JobNotUnique])
    assert (Message.objects.count(), ReceivedMessage.objects.count(), DeadLetter.objects.count()) == (2, 2, 0)


def test_a_concurrency_limit_rejects_the_surplus():
    assert store(*(message(id, job(tasks.limited, "a")) for id in "abc")).totals == {"accepted": 2, "rejected": 1}


def test_the_number_of_statements_does_not_depend_on_the_batch_size():
    def statements(numbers):
        bodies = [
            body
            for number in numbers
            for body in (
                job(tasks.ship, expires_at=f"2030-01-01T00:00:{number:02}Z"),
                job(tasks.unique, {"id": number}),
                job(tasks.limited, number),
                job(tasks.debounced, str(number), 1),
                b"not JSON",
            )
        ]
        with CaptureQueriesContext(connection) as queries:
            store(*(message(uuid.uuid4().hex, body) for body in bodies))
        return len(queries)

    assert statements(range(2)) == statements(range(2, 40))


def test_trace_and_middleware_context_are_kept_and_other_members_are_not(configure):
    configure({"MIDDLEWARE": [f"{__name__}.Tenant"]})
    link = {"task": tasks.unlisted.module_path}
    context = {"tenant": 7, "os.system": "x"}
    body = job(
        tasks.ship, 1, context=context, chain=[link], batch=1, on_success=link, backend="x", options={"timeout": 1}
    )
    store(message("a", body, traceparent=TRACE, authorization="secret"))
    (document,) = documents()
    assert json.loads(document).keys() == {"args", "kwargs", "context", "trace"}
    assert (context_in(document), headers_in(document)) == ({"tenant": 7}, {"traceparent": TRACE})
    assert Message.objects.values_list("batch_id", "backend").get() == (None, "default")


def test_each_job_of_a_batch_keeps_its_own_trace_and_options():
    store(
        message("a", job(tasks.ship, 1)),
        message("b", job(tasks.ship, 2), traceparent=TRACE),
        message("c", job(tasks.ship, 3, max_attempts=2)),
        message("d", job(tasks.ship, 4)),
        message("e", job(tasks.ship, 5)),
    )
    stored = [json.loads(document) for document in documents()]
    assert [(one["args"], one.get("trace"), one.get("options")) for one in stored] == [
        ([1], None, None),
        ([2], {"traceparent": TRACE}, None),
        ([3], None, {"max_attempts": 2}),
        ([4], None, None),
        ([5], None, None),
    ]


def test_listed_events_are_published_and_listed_entries_appended(configure, monkeypatch):
    configure(TOPICS=["eventful.*"], STREAMS=["inbox-log"])
    sample_handlers.declare()
    logs.ensure("inbox-log")
    monkeypatch.setitem(streams, "inbox-log", None)  # This undoes the declaration below.
    del streams["inbox-log"]
    batch = store(
        message("a", {"topic": "eventful.plain", "payload": 1, "headers": {"h": 1}}, traceparent=TRACE),
        message("b", {"topic": "other", "payload": 2}),
        *(message(f"c{number}", {"stream": "inbox-log", "payload": number}) for number in (2, 1)),
        message("d", {"stream": "other"}),
    )
    assert batch.totals == {"accepted": 3, "dead_lettered": 2}
    assert json.loads(documents()[0]) == {"payload": 1, "headers": {"h": 1}, "trace": {"traceparent": TRACE}}
    assert [entry.payload for entry in Stream("inbox-log").read()] == [2, 1]


BAD = {
    "no id": Incoming(None, SUBJECT, job(tasks.ship), {}, "1"),
    "huge id": Incoming("x" * 100_000, SUBJECT, job(tasks.ship), {}, "1"),
    "NUL in the id and the subject": Incoming("\x00", "\x00\ud800", job(tasks.ship), {}, "1"),
    "not JSON": message("bad", b"{"),
    "empty": message("bad", b""),
    "invalid UTF-8": message("bad", b'"\xff\x00"'),
    "NUL": message("bad", job(tasks.ship, "\x00")),
    "surrogate": message("bad", job(tasks.ship, "\ud800")),
    "deep": message("bad", b"[" * 100_000),
    "too large": message("bad", job(tasks.ship, "x" * (1 << 20))),
    "priority": message("bad", job(tasks.ship, priority=10**6)),
    "event queue": message("bad", job(tasks.ship, queue="@events")),
    "arguments": message("bad", job(tasks.ship, 1, 2)),
    "unknown type": message("bad", job(tasks.ship, "x", types=[[["args", 0], "os.system"]])),
    "not listed": message("bad", job("tests.processes.support.broken_module.task")),
    "listed but missing": message("bad", job("tests.missing.task")),
    "key function raises": message("bad", job(tasks.unique, {})),
    "delayed and debounced": message("bad", job(tasks.debounced, "a", 1, run_after="2999-01-01T00:00:00Z")),
    "missing stream": message("bad", {"stream": "inbox-missing"}),
}


@pytest.mark.parametrize("name", BAD)
def test_a_bad_message_is_one_dead_letter_and_its_neighbours_are_stored(name, configure):
    configure(TASKS=[*tasks.LISTED, "tests.missing.task"], STREAMS=["inbox-missing"])
    messages = [message("a", job(tasks.ship, 1)), BAD[name], message("b", job(tasks.ship, 2))]
    first, second = store(*messages), store(*messages)
    assert (first.totals, second.totals) == ({"accepted": 2, "dead_lettered": 1}, {"duplicates": 3})
    assert len(first.stored) == len(second.stored) == 3
    assert arguments() == [[1], [2]]
    letter = DeadLetter.objects.get()
    assert letter.task == RECEIVE_AGAIN == redrive.receive_again.module_path
    (error,) = tasks.ship.get_backend().get_result(str(letter.id)).errors
    assert error.exception_class is MessageRefused
    kwargs = json.loads(documents("pgbus_dead_letters")[0])["kwargs"]
    assert kwargs["message_id"].isprintable()
    assert unescaped(kwargs.get("body", kwargs.get("masked_body"))) == BAD[name].body


def test_a_task_that_is_not_listed_is_not_imported(tmp_path, monkeypatch):
    (tmp_path / "inbox_stranger.py").touch()
    monkeypatch.syspath_prepend(tmp_path)
    assert store(message("a", job("inbox_stranger.task"))).totals == {"dead_lettered": 1}
    assert "inbox_stranger" not in sys.modules


def test_a_message_that_the_database_refuses_is_a_dead_letter_without_its_secret(caplog):
    execute("ALTER TABLE pgbus_messages ADD CHECK (payload::text NOT LIKE '%%4111%%')")
    batch = store(*(message(card[0], job(tasks.charge, card)) for card in ("1000", "4111-1111", "2000")))
    assert (batch.totals, arguments()) == ({"accepted": 2, "dead_lettered": 1}, [["1000"], ["2000"]])
    letter = DeadLetter.objects.get()
    assert "4111-1111" not in f"{shown(letter)}{letter.errors}{caplog.text}"


@pytest.mark.parametrize(
    ("body", "is_shown"),
    [
        (job(tasks.ship, "hunter2", "surplus"), True),
        (job(tasks.ship, 1, 2, context={"tenant": "hunter2"}), False),
        (job(tasks.charge, "hunter2", "surplus"), False),
        (job(tasks.unlisted, "hunter2"), False),
        (b"hunter2", False),
    ],
)
def test_the_raw_message_is_shown_only_if_it_is_known_to_have_no_secrets(body, is_shown):
    store(message("a", body))
    assert ("hunter2" in shown(DeadLetter.objects.get())) == is_shown


def test_a_redrive_examines_the_message_again(configure):
    configure(TASKS=[])
    store(message("a", job(tasks.ship, "é"), traceparent=TRACE))
    id = DeadLetter.objects.get().id
    lifecycle.redrive([id])
    run_enqueued(raise_failures=False)
    assert len(DeadLetter.objects.get().errors) == 2
    configure()
    lifecycle.redrive([id])
    redriven, shipped = run_enqueued()
    assert (redriven.return_value, shipped.return_value) == ("accepted", "é")
    assert redrive.receive_again.call(**redriven.kwargs) == "duplicates"
    assert not Message.objects.exists()


def test_a_database_outage_stores_and_acknowledges_nothing():
    def fail(execute, sql, *rest):
        if "INSERT INTO pgbus_messages" in sql:
            raise OperationalError("server closed the connection unexpectedly")
        return execute(sql, *rest)

    broker = get_transport()
    broker.inject(SUBJECT, job(tasks.ship, 1), id="a")
    with connection.execute_wrapper(fail), pytest.raises(OperationalError):
        receive()
    broker.redeliver()
    assert receive().totals == {"accepted": 1}


@committed
def test_a_lost_commit_reply_leaves_the_message_unacknowledged(monkeypatch):
    commit = connection.commit

    def lose_reply():
        commit()
        raise OperationalError("server closed the connection unexpectedly")

    broker = get_transport()
    broker.inject(SUBJECT, job(tasks.ship, 1), id="a")
    with monkeypatch.context() as patch:
        patch.setattr(connection, "commit", lose_reply)
        with pytest.raises(OperationalError):
            receive()
    broker.redeliver()
    assert (receive().totals, arguments()) == ({"duplicates": 1}, [[1]])


@committed
def test_two_inboxes_get_the_same_ids_in_opposite_order():
    """Both wait for the middle id. Unsorted, each would then hold an id that the other needs."""
    messages = [message(id, job(tasks.ship, id)) for id in "abc"]
    with sessions(3) as (holder, one, other), pytest.MonkeyPatch.context() as patch:
        patch.setattr(receiving, "LOCK_TIMEOUT", "20s")
        patch.setattr(receiving, "_is_outage", lambda error: True)  # A deadlock must raise instead of being retried.
        holder.open()
        holder.do(ReceivedMessage.objects.create, inbox="default", message_id="b")
        forward = one.begin(store, *messages)
        one.wait_until_blocked()
        backward = other.begin(store, *reversed(messages))
        other.wait_until_blocked()
        holder.roll_back()
        assert forward.result(20).totals + backward.result(20).totals == {"accepted": 3, "duplicates": 3}
    assert arguments() == [["a"], ["b"], ["c"]]


@committed
def test_a_key_that_an_open_transaction_holds_delays_only_its_message(monkeypatch):
    monkeypatch.setattr(receiving, "LOCK_TIMEOUT", "10ms")
    messages = [message(f"m{id}", job(tasks.unique, {"id": id})) for id in (1, 2, 3)]
    with sessions() as application:
        application.open()
        application.do(tasks.unique.enqueue, {"id": 2})
        assert [one.id for one in store(*messages).stored] == ["m1", "m3"]
        application.roll_back()
    assert store(messages[1]).totals == {"accepted": 1}


def test_no_transaction_locks_keys_with_two_statements():
    bodies = [job(tasks.limited, "a"), job(tasks.ship), job(tasks.debounced, "a", 1), job(tasks.unique, {"id": 1})]
    with CaptureQueriesContext(connection) as queries:
        store(*(message(str(number), body) for number, body in enumerate(bodies)))
    assert sum("INSERT INTO pgbus_inbox_messages" in query["sql"] for query in queries) == 2


def test_old_ids_are_purged_in_bounded_steps(monkeypatch):
    monkeypatch.setattr(sweeps, "MAX_ROWS", 2)
    store(*(message(id, job(tasks.ship)) for id in "abcd"))
    ReceivedMessage.objects.exclude(message_id="d").update(received_at=timezone.now() - timedelta(days=31))
    assert [sweeps.purge_ids() for _ in range(3)] == [2, 1, 0]
    assert ReceivedMessage.objects.get().message_id == "d"
