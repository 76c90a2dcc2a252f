"""UUIDs, decimals, dates, times, durations and non-string keys come back as they were, wherever a payload is read."""

from __future__ import annotations

import decimal
import json
import random
from datetime import UTC, date, datetime, time, timedelta, timezone
from decimal import Decimal
from uuid import UUID
from zoneinfo import ZoneInfo

import pytest
from django.urls import reverse

from django_pgbus import Batch, enqueue_many, ensures_uniqueness, publish, publish_many, run_schedule, schedule, task
from django_pgbus.admin.schedules.forms import ScheduleForm
from django_pgbus.events.handlers import handler_at
from django_pgbus.events.publishing import encode_payload
from django_pgbus.events.running import decode_event
from django_pgbus.exceptions import InvalidPayload, InvalidPayloadType, JobNotUnique
from django_pgbus.models import Archived, DeadLetter, Message, Schedule
from django_pgbus.operations.reporting.masking import Code, Contents
from django_pgbus.storage.formats import payload
from django_pgbus.storage.formats.payload import (
    decode,
    decode_leniently,
    decode_result,
    encode,
    encode_result,
    encode_value,
)
from django_pgbus.tasks import lifecycle
from django_pgbus.tasks.masking import MASK, without
from django_pgbus.testing import assert_enqueued, assert_not_enqueued, run_enqueued
from django_pgbus.testing.events import assert_not_published, assert_published, deliver_published, subscribed
from tests.support.running import run_burst
from tests.support.sessions import execute
from tests.tasks.examples import echo

BERLIN = ZoneInfo("Europe/Berlin")
ID = UUID("0192f0c1-7a3e-7b11-8c55-3d9a6f1e2b44")
BORN = date(1984, 2, 29)
VALUES = [
    *(ID, str(ID), Decimal("1.10"), "1.10", Decimal("-0"), Decimal("1E+30"), Decimal("NaN"), Decimal("-Infinity")),
    *(BORN, date.min, datetime.min, datetime.max, datetime(2026, 1, 1, fold=1), datetime(2026, 1, 1, tzinfo=UTC)),
    datetime(2026, 1, 1, 0, 0, 0, 1, tzinfo=timezone(-timedelta(hours=3, minutes=30))),
    datetime(2026, 10, 25, 2, 30, tzinfo=BERLIN),
    datetime(2026, 10, 25, 2, 30, tzinfo=BERLIN, fold=1),
    datetime(2026, 3, 29, 2, 30, tzinfo=BERLIN),  # This time does not exist.
    *(datetime.min.replace(tzinfo=BERLIN), datetime(2026, 1, 1, tzinfo=ZoneInfo("Etc/GMT+5"))),
    *(time.max, time(2, 30, tzinfo=BERLIN, fold=1), time(1, tzinfo=UTC)),
    *(timedelta(), timedelta.min, timedelta.max, -timedelta.resolution),
    *({404: 2, -(2**70): ID}, {1: {2: [ID]}, "3": 4, None: 5, False: 6, 1.5: 7}, {ID: BORN, BORN: {}}),
]


@task(sensitive=("secret",), max_attempts=1)
def leaks(secret, shown=None):
    raise ValueError(f"{secret} {secret!r}")


@ensures_uniqueness(key=lambda id: f"typed-{id.hex}")
@task
def once(id):
    return id


@task
def finished(batch):
    return {batch["properties"]["types"]: BORN}


def read_back(value):
    """Return `value` after a round trip as an argument, a keyword argument, a result and an event payload."""
    prepared = payload.prepare([value], {"types": value})
    args, kwargs = decode(prepared.text)
    event, _ = decode_event(f'{{"payload":{encode_payload(value)},"headers":{{}}}}')
    return [prepared.args[0], args[0], kwargs["types"], decode_result(encode_result(value)), event]


def random_leaf(rng):
    at = datetime.min + timedelta(microseconds=rng.randrange(315_537_897_600_000_000))
    zone = rng.choice([None, UTC, BERLIN, timezone(timedelta(seconds=rng.randrange(-86_399, 86_400)))])
    at = at.replace(tzinfo=zone, fold=rng.randrange(2))
    return rng.choice(
        [
            *(at, at.date(), at.timetz(), timedelta(microseconds=rng.randrange(-(2**66), 2**66))),
            *(UUID(int=rng.getrandbits(128)), Decimal(f"{rng.randrange(-(10**40), 10**40)}E{rng.randrange(-50, 9)}")),
            *(rng.randrange(-(2**70), 2**70), rng.random(), None, True, at.isoformat() + "!"),
            rng.choice(["types", "keys", "args", "uuid", "0", "", "a\nb", 'ä"\\']),
        ]
    )


def random_value(rng, depth=4):
    shape = rng.randrange(3) if depth else 0
    if shape == 0:
        return random_leaf(rng)
    parts = [random_value(rng, depth - 1) for _ in range(rng.randrange(4))]
    return parts if shape == 1 else {random_leaf(rng): part for part in parts}


# --- encoding -----------------------------------------------------------------------------------------


@pytest.mark.usefixtures("writer")
def test_edge_values_come_back_as_they_were():
    for value in VALUES:
        assert list(map(repr, read_back(value))) == [repr(value)] * 5


@pytest.mark.usefixtures("writer")
@pytest.mark.parametrize("seed", range(3))
def test_random_values_come_back_as_they_were(seed):
    rng = random.Random(seed)
    for _ in range(100):
        value = random_value(rng)
        assert list(map(repr, read_back(value))) == [repr(value)] * 5


def test_the_stored_form_is_plain_text_with_the_types_beside_it():
    assert json.loads(encode([{7: Decimal("1.10")}], {"at": datetime(2026, 1, 1, tzinfo=BERLIN)})) == {
        "args": [{"7": "1.10"}],
        "kwargs": {"at": "2026-01-01T00:00:00+01:00"},
        "types": [
            [["args", 0, "7"], "decimal"],
            [["args", 0], "keys", "int"],
            [["kwargs", "at"], "datetime@Europe/Berlin"],
        ],
    }
    assert encode([(1,), b"a"], {}) == '{"args":[[1],"a"],"kwargs":{}}'


def test_user_data_that_looks_like_types_is_only_data():
    value = {"args": ["1"], "result": "1", "payload": "1", "types": [[["result"], "decimal"], [["args", 0], "decimal"]]}
    assert read_back(value) == [value] * 5
    assert decode_result(json.dumps(value, indent=1)) == value


def test_subclasses_become_their_base_class():
    for base, arguments in [(datetime, (2026, 1, 1)), (date, (2026, 1, 1)), (timedelta, (1,)), (Decimal, ("1.0",))]:
        assert repr(read_back(type("Sub", (base,), {})(*arguments))[1]) == repr(base(*arguments))


def test_the_decimal_context_changes_nothing():
    with decimal.localcontext(prec=2, traps=[]):
        assert str(read_back(Decimal("1.2345"))[1]) == "1.2345"
        with pytest.raises(InvalidPayload):
            decode('{"args":["x"],"kwargs":{},"types":[[["args",0],"decimal"]]}')


def test_the_instant_is_kept_if_the_rules_of_a_zone_changed():
    stored = '{"args":["2026-01-01T12:00:00+03:00"],"kwargs":{},"types":[[["args",0],"datetime@Europe/Berlin"]]}'
    assert repr(decode(stored)[0]) == repr([datetime(2026, 1, 1, 10, tzinfo=BERLIN)])


class NotATime(datetime):
    """Unequal to itself, as pandas.NaT is."""

    __hash__ = datetime.__hash__

    def __ne__(self, other):
        return True


@pytest.mark.parametrize(
    "value", [b"\xff", b"\x00", {b"\xff": 1}, {1: 1, "1": 2}, {b"a": 1, "a": 2}, {float("nan"): 1}, NotATime(1, 1, 1)]
)
def test_what_cannot_come_back_is_refused(value):
    with pytest.raises(InvalidPayload) as caught:
        encode([0, value], {})
    assert caught.value.path == "args[1]"


@pytest.mark.parametrize("value", [ID, BORN, Decimal(1), b"a", {1: 2}])
def test_stream_entries_headers_and_batch_properties_stay_plain_json(value):
    with pytest.raises(InvalidPayloadType):
        encode_value({"a": value}, "payload", "The payload takes")


def test_types_count_towards_the_size_limit(settings):
    settings.PGBUS = {"MAX_PAYLOAD_BYTES": 1000}
    encode([["1"] * 100], {})
    for value in ([Decimal(1)] * 100, {"k" * 500: [Decimal(1)] * 10}):
        for write in (lambda value: encode([value], {}), encode_result, encode_payload):
            with pytest.raises(InvalidPayload):
                write(value)


@pytest.mark.parametrize(
    "types",
    [
        *(None, {}, "uuid", [None], [[]], [[[], "uuid"]], [["args", "uuid"]], [[["args"], "uuid"]]),
        *([[["args", step], "decimal"]] for step in (9, -3, "0", None, [], False)),
        *([[["args", 1], kind]] for kind in ("uuid", "decimal", "timedelta", "fraction", 7, "date@UTC")),
        *([[["args", 2], f"time@{zone}"]] for zone in ("Mars/Olympus", "../x", "Europe")),
        [[["args", 0], "decimal"], [["args", 0], "decimal"]],
        [[["args", 0, 0], "decimal"]],
        [[["args", 0], "keys", "int"]],
        [[["kwargs"], "keys", "int"]],
        [[["args", 0], "decimal", "newer"]],
    ],
)
def test_damaged_or_newer_types_are_an_error_for_the_task_and_text_for_readers(types):
    args = ["1.10", "hunter2", "10:00"]
    stored = json.dumps({"args": args, "kwargs": {"1": 2}, "types": types})
    with pytest.raises(InvalidPayload) as caught:
        decode(stored)
    assert "hunter2" not in str(caught.value)
    assert caught.value.__context__ is None
    assert decode_leniently(stored) == (args, {"1": 2})
    assert decode_result(f'["1.10"]\n{json.dumps(types)}') == ["1.10"]


# --- masking and display ------------------------------------------------------------------------------


def test_every_usual_spelling_of_a_secret_is_masked():
    at = datetime(2026, 1, 1, 10, tzinfo=BERLIN)
    for secret, text in [(ID, ID.hex), (ID, str(ID)), (at, at.isoformat()), (at, str(at)), (BORN, repr(BORN))]:
        assert without(f"<{text}>", [{1: secret}]) == f"<{MASK}>"


@pytest.mark.parametrize("kind", ["date", "newer"])
def test_admin_and_mcp_show_the_text_and_mask_secrets(kind):
    stored = encode([BORN, {ID: Decimal("1.10")}], {}).replace('"date"', f'"{kind}"')
    contents = Contents(Code("task", leaks), stored)
    assert contents.document["args"] == [MASK, {str(ID): "1.10"}]
    assert contents.mask_text(str(BORN)) == MASK

    event = f'{{"payload":{encode_payload({ID: BORN})},"headers":{{}}}}'.replace('"date"', f'"{kind}"')
    handler = handler_at("django_pgbus.testing.events.nobody")
    assert Contents(Code("handler", handler), event).document["payload"] == {str(ID): str(BORN)}


# --- jobs ---------------------------------------------------------------------------------------------


@pytest.mark.django_db(transaction=True)
def test_a_worker_receives_and_returns_typed_values():
    results = [echo.enqueue(VALUES), *enqueue_many(echo, [([VALUES], {})])]
    bare, plain = echo.enqueue(Decimal("1.10")), echo.enqueue("1.10")
    run_burst()
    for result in results:
        stored = echo.get_result(result.id)
        assert repr(result.args[0]) == repr(stored.args[0]) == repr(stored.return_value) == repr(VALUES)
    assert [echo.get_result(one.id).return_value for one in (bare, plain)] == [Decimal("1.10"), "1.10"]
    # The `result` column holds plain JSON, and the types are beside it.
    assert Archived.objects.get(pk=bare.id).result == Archived.objects.get(pk=plain.id).result == '"1.10"'
    assert Archived.objects.get(pk=plain.id).result_types is None


@pytest.mark.django_db
@pytest.mark.parametrize(
    ("value", "read"), [({404: 2}, {404: 2}), (b"text", "text"), ({b"k": "ä".encode()}, {"k": "ä"})]
)
def test_what_djangos_backends_accept_is_accepted(value, read):
    result = echo.enqueue(value)
    run_enqueued()
    result.refresh()
    assert result.args == [read]
    assert result.return_value == decode_result(encode_result(value)) == read


@pytest.mark.django_db
def test_key_functions_and_assertions_get_the_values():
    once.enqueue(ID)
    with pytest.raises(JobNotUnique):
        once.enqueue(ID)
    assert_enqueued(once, args=[ID], count=1)
    assert_not_enqueued(once, args=[str(ID)])


@pytest.mark.django_db
def test_a_secret_is_masked_in_errors_and_survives_a_redrive(admin_client):
    result = leaks.enqueue(BORN, shown={7: ID})
    run_enqueued(raise_failures=False)
    result.refresh()
    assert f"ValueError: {MASK} {MASK}" in result.errors[0].traceback
    page = admin_client.get(reverse("admin:pgbus_deadletter_change", args=[result.id])).text
    assert str(ID) in page
    assert str(BORN) not in page
    lifecycle.redrive([DeadLetter.objects.get().pk])
    assert_enqueued(leaks, args=[BORN], kwargs={"shown": {7: ID}})


@pytest.mark.django_db
def test_a_job_with_types_from_a_newer_release_fails_its_attempt_without_running():
    result = once.enqueue(ID)
    execute("UPDATE pgbus_messages SET payload = replace(payload::text, 'uuid', 'newer')::json")
    run_enqueued(raise_failures=False)
    result = once.get_result(result.id)
    assert (result.status, result.args) == ("READY", [str(ID)])
    assert result.errors[0].exception_class is InvalidPayload


@pytest.mark.django_db(transaction=True)
def test_batch_members_and_callbacks_keep_typed_values():
    batch = Batch(on_finish=finished, properties={"types": 7})
    with batch:
        member = echo.enqueue(ID)
    run_enqueued()
    assert echo.get_result(member.id).return_value == ID
    assert finished.get_result(str(Archived.objects.get(task=finished.module_path).pk)).return_value == {7: BORN}


@pytest.mark.django_db
def test_events_keep_typed_values():
    with subscribed("typed.#"):
        publish("typed.bare", ID, headers={"types": 1})
        publish_many([("typed.all", VALUES)])
        assert_published("typed.bare", ID)
        assert_not_published("typed.bare", str(ID))
        assert repr([one.event.payload for one in deliver_published()]) == repr([ID, VALUES])


# --- schedules ----------------------------------------------------------------------------------------


@pytest.mark.django_db
def test_a_schedule_enqueues_typed_values():
    schedule("typed", echo, every=3600, args=[{7: ID}])
    run_schedule("typed")
    assert Message.objects.get().payload.startswith('{"slot":')
    assert_enqueued(echo, args=[{7: ID}])


@pytest.mark.django_db
def test_the_schedule_form_keeps_types():
    at = datetime(2026, 10, 25, 2, 30, tzinfo=BERLIN, fold=1)
    schedule("typed", leaks, every=3600, args=[BORN], kwargs={"shown": {7: [Decimal("1.10"), at]}})
    row = Schedule.objects.get(name="typed")
    initial = ScheduleForm(schedule=row).initial
    assert json.loads(initial["args"]) == [MASK]

    def submitted(**changes):
        form = ScheduleForm({**initial, **changes}, schedule=row)
        return repr((form.cleaned_data["args"], form.cleaned_data["kwargs"])) if form.is_valid() else list(form.errors)

    assert submitted() == repr(([BORN], {"shown": {7: [Decimal("1.10"), at]}}))
    assert submitted(args='["2000-01-01"]', kwargs='{"shown": {"7": ["2.50", null, "3"], "8": 1}}') == repr(
        ([date(2000, 1, 1)], {"shown": {7: [Decimal("2.50"), None, "3"], 8: 1}})
    )
    for invalid in ('{"7": ["much"]}', '{"7": [2.5]}', '{"x": 1}'):
        assert submitted(kwargs=f'{{"shown": {invalid}}}') == ["kwargs"]
