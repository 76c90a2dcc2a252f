"""Searching jobs by text and by exact filters, in every state."""

from __future__ import annotations

from datetime import timedelta
from decimal import Decimal
from uuid import UUID, uuid4

import pytest
from django.db import OperationalError, connection
from django.utils import timezone

from django_pgbus import task
from django_pgbus.admin.common import formatting
from django_pgbus.operations.reporting import scan
from django_pgbus.operations.reporting.search import (
    Count,
    JobFilter,
    argument_previews,
    count,
    find,
    matching_ids,
    parse_time,
)
from django_pgbus.storage.formats import payload
from django_pgbus.storage.jobs import stats
from tests.support import rows
from tests.support.factories import (
    ArchivedFactory,
    BlockedExecutionFactory,
    DeadLetterFactory,
    DelayedFactory,
    MessageFactory,
    ReceiveStepFactory,
    RunningMessageFactory,
)
from tests.support.terminal import document

pytestmark = [pytest.mark.django_db]

MAKERS = (
    MessageFactory,
    RunningMessageFactory,
    DelayedFactory,
    BlockedExecutionFactory,
    ArchivedFactory,
    DeadLetterFactory,
)
NOOP = "tests.storage.jobs.noop"
SHIP = f"{__name__}.ship"
NO_RESTRICTIONS = dict.fromkeys(["line_ids", "delayed_ids", "parked_ids", "done_ids", "dead_ids"])
ORDER = UUID("0192b3f4-aaaa-7000-8000-0123456789ab")


@task
def ship(order_id, note=None):
    pass


def job(*args, make=MessageFactory, **kwargs):
    return make(task=NOOP, payload=payload.encode(args, kwargs))


def ids(limit=50, seconds=60, **conditions):
    """Return the ids of all pages, after checking that `count()` and `matching_ids()` agree with them."""
    filter, found, cursor = JobFilter(**conditions), [], ""
    while True:
        page = find(filter, cursor=cursor, limit=limit, seconds=seconds)
        assert len(page.jobs) <= limit
        found += [one.id for one in page.jobs]
        if not page.cursor:
            break
        assert page.cursor != cursor
        cursor = page.cursor
    assert [id for batch in matching_ids(filter) for id in batch] == sorted(found, reverse=True)
    assert count(filter, seconds=60) == Count(len(found))
    return found


@pytest.fixture
def small_steps(monkeypatch):
    """Make every step cover two jobs, so that all but the first go through the preselection in SQL."""
    for name in ("FIRST_STEP_ROWS", "MAX_STEP_ROWS", "MIN_STEP_ROWS"):
        monkeypatch.setattr(scan, name, 2)


@pytest.mark.parametrize("limit", [1, 5, 50])
def test_a_number_finds_the_job_with_that_id_first_and_then_the_arguments(limit):
    exact = MessageFactory(id=987_654_321_042, task=NOOP, payload=payload.encode([987_654_321_042], {}))
    newer = MessageFactory(id=exact.pk + 1, task=NOOP, payload=exact.payload)
    made = [job(value, make=make).pk for make in MAKERS for value in (exact.pk, f"order-{exact.pk}")]
    job("other")
    assert ids(text=str(exact.pk), limit=limit) == [exact.pk, newer.pk, *reversed(made)]
    assert ids(text=str(exact.pk), states=["dead"]) == made[:-3:-1]


@pytest.mark.usefixtures("small_steps")
@pytest.mark.parametrize(
    ("value", "searched"),
    [
        ("Müller", "MÜLL"),
        ("ПРИВЕТ 東京 🎉", "привет 東京 🎉"),
        ('say "hi" it\'s', '"hi" it\'s'),
        ("C:\\temp\\new", "c:\\temp\\n"),
        ("two\nlines", "two\nli"),
        ("100%_[a](b)*^$", "%_[a](b)*^$"),
        (ORDER, str(ORDER).upper()),
        (ORDER, ORDER.hex),
        (Decimal("19.90"), "19.90"),
        ({"order_id": 77}, "order_id=77"),
        ({"user": "ann"}, 'user="ann"'),
        ("ab" * 300, "ab" * 300),
    ],
    ids=lambda value: ascii(value)[:20],
)
def test_values_are_found_as_they_were_passed(value, searched):
    wanted = job(value)
    job("other"), job("other")
    assert ids(text=searched) == [wanted.pk]


@pytest.mark.usefixtures("small_steps")
def test_escaped_and_malformed_payloads_do_not_stop_a_search():
    wanted = MessageFactory(task=NOOP, payload='{"args": ["M\\u00fcller", "\\u0000"], "kwargs": {}}')
    for stored in ("7", "[]", '{"args": 1}', '"\\ud800"'):
        DelayedFactory(task=NOOP, payload=stored, errors=[{"failed_at": "2030-13-45T00:00:00+00:00"}])
        DelayedFactory(task=NOOP, payload=stored, errors="text")
    assert ids(text="müller", since=parse_time("1d")) == [wanted.pk]


@pytest.mark.parametrize("searched", ["args", "kwargs", "types", "uuid", "tenant", "[", '"', "4711", "most recent"])
def test_the_structure_of_payloads_and_tracebacks_does_not_match(searched):
    stored = payload.encode([ORDER], {})[:-1] + ',"context":{"tenant":"x"}}'
    trace = 'Traceback (most recent call last):\n  File "a.py", line 4711, in f\n    f(*args)\nKeyError: no such row'
    made = DeadLetterFactory(id=10**12, task=NOOP, payload=stored, errors=[rows.error(traceback=trace)])
    assert ids(text=searched) == []
    assert ids(text="No such ROW") == [made.pk]


def test_events_match_by_payload_topic_id_and_own_headers():
    stored = '{"payload": {"order": "A-17"}, "headers": {"correlation_id": "req-x", "traceparent": "00-feed"}}'
    made = MessageFactory(**{**rows.event(topic="orders.created"), "payload": stored, "event_id": ORDER})
    for searched in ("a-17", "ORDERS.c", "req-x", str(ORDER)):
        assert ids(text=searched) == [made.pk]
    for searched in ("feed", "traceparent", "headers", "aaaa"):
        assert ids(text=searched) == []


@pytest.mark.usefixtures("small_steps")
@pytest.mark.parametrize(("limit", "seconds"), [(1, 60), (5, 0), (12, 60)])
def test_every_job_is_listed_once(limit, seconds):
    made = [make(queue=queue) for queue in ("a", "ab") for make in MAKERS][::-1]
    assert ids(limit, seconds) == [one.pk for one in made]
    assert ids(limit, seconds, name="IMPORT_ORDER") == [one.pk for one in made]
    assert ids(limit, seconds, name="nowhere") == []
    assert ids(limit, seconds, queue="a") == [one.pk for one in made if one.queue == "a"]


@pytest.mark.parametrize(
    ("nth", "state"), list(enumerate(["ready", "running", "delayed", "parked", "succeeded", "dead"]))
)
def test_a_search_can_be_limited_to_one_state(nth, state):
    made = [make() for make in MAKERS]
    assert ids(states=[state]) == [made[nth].pk]


def test_exact_filters_do_not_match_longer_names():
    worker = uuid4()
    wanted = DeadLetterFactory(task="a.send", worker=worker, errors=[{"exception": "a.b.Error"}])
    DeadLetterFactory(task="a.send_more", errors=[{"exception": "a.b.Error"}, {"exception": "a.b.KeyError"}])
    MessageFactory(worker=worker)  # It ran there before, and is now waiting.
    for conditions in ({"task": "a.send"}, {"exception": "Error"}, {"exception": "a.b.Error"}, {"worker": str(worker)}):
        assert ids(**conditions) == [wanted.pk]


def test_a_period_applies_to_when_the_job_entered_its_state():
    now = timezone.now()
    made = {}
    for hours in (1, 3, 5):
        at = now - timedelta(hours=hours)
        made[hours] = [
            MessageFactory(ready_at=at).pk,
            RunningMessageFactory(claimed_at=at).pk,
            DelayedFactory(enqueued_at=at).pk,
            DelayedFactory(errors=[{"failed_at": at.isoformat()}]).pk,
            BlockedExecutionFactory(parked_at=at).pk,
            ArchivedFactory(finished_at=at).pk,
            DeadLetterFactory(died_at=at).pk,
        ][::-1]
    assert ids(since=parse_time("2h")) == made[1]
    assert ids(since=parse_time("4h"), until=parse_time("120m")) == made[3]
    assert ids(until=parse_time((now - timedelta(hours=4)).isoformat())) == made[5]


@pytest.mark.parametrize(("make", "column"), [(ArchivedFactory, "finished_at"), (DeadLetterFactory, "died_at")])
def test_a_period_reads_only_its_own_rows_unless_there_are_too_many(make, column, monkeypatch):
    recent = make()
    for _ in range(5):
        make(**{column: timezone.now() - timedelta(days=1)})
    found = find(JobFilter(since=parse_time("1h")))
    assert ([one.id for one in found.jobs], found.scanned, found.cursor) == ([recent.pk], 1, "")
    monkeypatch.setattr(scan, "MAX_INDEXED_ROWS", 1)
    found = find(JobFilter(since=parse_time("1h")))
    assert ([one.id for one in found.jobs], found.scanned) == ([recent.pk], 6)


@pytest.mark.usefixtures("small_steps")
def test_a_scan_of_a_period_survives_deleted_and_moved_jobs():
    moves = MessageFactory()
    letters = [DeadLetterFactory() for _ in range(7)]
    kept = [letter.pk for letter in letters[:3]]
    running = scan.Scan(JobFilter(since=parse_time("1h")))
    assert len(running.run(2, 60)) == 2
    for letter in letters[3:5]:
        letter.delete()
    moved = ArchivedFactory(id=moves.pk)
    moves.delete()
    assert running.run(50, 60) == [*kept[::-1], moved.pk]


@pytest.mark.usefixtures("small_steps")
def test_a_search_that_runs_out_of_time_says_what_it_covered():
    made = [job("x") for _ in range(5)]
    found = find(JobFilter(text="nowhere"), seconds=0)
    made[3].refresh_from_db()
    assert (found.jobs, found.scanned, found.cursor, found.covered_to) == ([], 2, str(made[3].pk), made[3].enqueued_at)
    assert count(JobFilter(), seconds=0) == Count(2, more=True)


def test_a_step_fetches_a_bounded_number_of_bytes(monkeypatch):
    monkeypatch.setattr(scan, "MAX_FETCHED_BYTES", 1_500)
    made = [job("z" * 1_000).pk for _ in range(5)]
    assert find(JobFilter(text="zz"), seconds=0).scanned == 2
    assert ids(text="zz") == made[::-1]


@pytest.mark.parametrize(
    "conditions",
    [
        {"states": "dead"},
        {"states": ["gone"]},
        {"text": "a\x00"},
        {"task": "\ud800"},
        {"queue": None},
        {"text": "x" * 1_001},
        {"worker": "w1"},
        {"since": "1h"},
        {"since": timezone.now(), "until": timezone.now() - timedelta(days=1)},
    ],
)
def test_invalid_filters_are_rejected(conditions):
    with pytest.raises(ValueError, match=r"."):
        JobFilter(**conditions)


def test_invalid_arguments_are_rejected_before_any_query(django_assert_num_queries):
    with django_assert_num_queries(0):
        for given in ("", "soon", "-1h", "99999999d", "2030-13-01", "0001-01-01T00:00+10:00"):
            with pytest.raises(ValueError, match="Expected"):
                parse_time(given)
        for name, value in (("cursor", "x"), ("limit", 0), ("seconds", float("nan"))):
            with pytest.raises(ValueError, match=name):
                find(JobFilter(), **{name: value})


def test_previews_are_one_masked_line_per_job(django_assert_num_queries):
    made = [
        job(42, user="Zoë\n\u202e", make=ArchivedFactory),
        DeadLetterFactory(task="tests.storage.jobs.login", payload=payload.encode(["ann"], {"token": "hunter2"})),
        DelayedFactory(task="gone.task", payload=payload.encode(["hunter2"], {})),
        job("x" * 500),
    ]
    with django_assert_num_queries(1):
        previews = argument_previews(made)
    assert [previews[one.pk] for one in made] == [
        '42, user="Zoë\\n\\u202e"',
        '"ann", token=********',
        "********",
        f'"{"x" * 198}…',
    ]


@pytest.mark.usefixtures("small_steps")
@pytest.mark.parametrize("make", MAKERS)
def test_keys_are_found(make):
    wanted = make(constraints=rows.constraints(unique="customer:Zoë", limit="tenant-north"))
    make(), make()
    assert ids(text="ZOË") == ids(text="tenant-n") == [wanted.pk]
    assert ids(text="on_conflict") == []


@pytest.mark.parametrize("failures", [1, 2])
def test_a_step_that_times_out_is_retried_once_with_fewer_rows(failures):
    made, slowed = MessageFactory(), []

    def time_out(execute, sql, params, many, context):
        if "max_bytes" in sql and len(slowed) < failures:
            slowed.append(sql)
            return execute("SELECT pg_cancel_backend(pg_backend_pid()), pg_sleep(30)", None, many, context)
        return execute(sql, params, many, context)

    with connection.execute_wrapper(time_out):
        if failures == 1:
            assert [one.id for one in find(JobFilter()).jobs] == [made.pk]
        else:
            with pytest.raises(OperationalError):
                find(JobFilter())
    assert ids() == [made.pk]  # The caller's transaction is still usable.


def test_finished_jobs_are_told_apart_by_outcome():
    succeeded, discarded, skipped = (ArchivedFactory(outcome=one).pk for one in ("succeeded", "discarded", "skipped"))
    assert ids(states=["succeeded"]) == [succeeded]
    assert ids(states=["discarded", "skipped"]) == [skipped, discarded]


def test_a_name_matches_topics_and_fetches_no_payload():
    MessageFactory()
    copy = MessageFactory(**rows.event(topic="orders.created"))
    assert ids(name="ORDERS.c") == [copy.pk]
    (row,) = scan.Scan(JobFilter(name="ORDERS.c"))._fetch_candidates(0, stats.MAX_JOB_ID, 9, NO_RESTRICTIONS)
    assert (row.payload, row.errors) == (None, None)


def test_a_job_that_left_its_state_during_the_search_is_not_listed(monkeypatch):
    moved, stays = MessageFactory(), MessageFactory()
    read = stats.jobs

    def later(*asked):
        type(moved).objects.filter(pk=moved.pk).update(leased_until=rows.now(), worker=uuid4())
        return read(*asked)

    monkeypatch.setattr(stats, "jobs", later)
    assert [one.id for one in find(JobFilter(states=["ready"])).jobs] == [stays.pk]


@pytest.mark.usefixtures("small_steps")
def test_a_search_stops_after_its_steps_and_can_be_continued():
    made = [job().pk for _ in range(7)][::-1]
    first = find(JobFilter(task=NOOP), seconds=60, steps=2)
    assert [one.id for one in first.jobs] == made[:4]
    assert [one.id for one in find(JobFilter(task=NOOP), cursor=first.cursor, seconds=60).jobs] == made[4:]
    assert count(JobFilter(task=NOOP), seconds=60, steps=3) == Count(6, more=True)
    with pytest.raises(ValueError, match="steps"):
        find(JobFilter(), steps=0)


@pytest.mark.usefixtures("small_steps")
@pytest.mark.parametrize(
    "searched", ["order_id=42", "ORDER_ID = 42", '"order_id": 42', '"order_id": 42,', '{"order_id":42}']
)
def test_a_name_with_a_value_matches_the_whole_value(searched):
    wanted = [job(order_id=42), job({"order": {"order_id": "42"}})]
    for value in (420, 4200, 42.5, -42, "42 b", "42-1", [42]):
        job(order_id=value)
    job(old_order_id=42), job("order_id=420"), job("order_id=42.5"), job('{"order_id":420}')
    assert ids(text=searched) == [one.pk for one in reversed(wanted)]


@pytest.mark.usefixtures("small_steps")
@pytest.mark.parametrize(
    "searched",
    ['"user": "Ann \\"A\\" Lee",', '"Ann \\"A\\" Lee",', "4711,", '"n": 1,   "tags": [ "a", "b" ]', '"ok": true'],
)
def test_text_copied_from_a_jobs_page_matches(searched):
    wanted = job(4711, user='Ann "A" Lee', n=1, tags=["a", "b"], ok=True)
    job(user="Ann", n=1, tags=["a"], ok=False), job("other")
    assert ids(text=searched) == [wanted.pk]


def test_a_name_with_a_value_is_found_in_messages_too():
    wanted = DeadLetterFactory(task=NOOP, errors=[rows.error(traceback="KeyError: no order_id=42.")])
    DeadLetterFactory(task=NOOP, errors=[rows.error(traceback="KeyError: no order_id=421.")])
    assert ids(text="order_id=42") == ids(text="no order_id=42") == [wanted.pk]
    for odd in ('"a": "\\ud800"', '"\\u0000"', '""', "{}", '"a": ' + "[" * 990):
        assert ids(text=odd) == []


def fetched(searched):
    """Return the ids that PostgreSQL preselects once the tasks are known."""
    running = scan.Scan(JobFilter(text=searched))
    running.run(50, 60)
    return [row.id for row in running._fetch_candidates(0, stats.MAX_JOB_ID, 50, running._id_params({}, 0))]


@pytest.mark.usefixtures("small_steps")
def test_a_positional_argument_is_found_by_its_name():
    def ship(*args, **kwargs):
        return MessageFactory(task=SHIP, payload=payload.encode(args, kwargs)).pk

    wanted = [ship(4711), ship(order_id=4711), ship("4711", "x")][::-1]
    by_uuid, as_note = ship(ORDER, ["a", "b"]), ship(1, 4711)
    ship(47110), ship(-4711), ship(2), ship(3)
    assert ids(text="order_id=4711") == ids(text='"order_id": 4711') == wanted
    assert ids(text=f"order_id={ORDER}") == ids(text='note=["a", "b"]') == [by_uuid]
    assert ids(text="=4711 note") == ids(text="note 4711") == [as_note, wanted[0]]
    assert fetched("order_id=4711") == [as_note, *wanted]


@pytest.mark.usefixtures("small_steps")
def test_all_words_must_match_in_any_order_and_quotes_make_a_phrase():
    error = [rows.error(traceback="OSError: card was refused")]
    both = DeadLetterFactory(task=NOOP, payload=payload.encode([], {"user": "Ann Lee", "n": 7}), errors=error).pk
    apart = job("Lee", "Ann", n=70).pk
    job("Ann"), job("Lee"), job("other")
    assert ids(text="lee  ann") == fetched("lee ann") == [apart, both]
    for searched in ('"ann lee"', "refused n=7 card", 'noop "was refused"', "user=Ann Lee", 'n = 7, user="Ann Lee"'):
        assert ids(text=searched) == [both], searched
    assert ids(text='"lee ann"') == ids(text="ann refused nowhere") == []


@pytest.mark.usefixtures("small_steps")
@pytest.mark.parametrize("key", ["tenant=7, eu", "a\x1b[2J\u202eb\nc", "long-" * 60])
def test_a_key_is_found_as_a_page_shows_it(key):
    wanted = MessageFactory(task=NOOP, constraints=rows.constraints(unique=key))
    waiting = job(make=DelayedFactory)
    ReceiveStepFactory(job_id=waiting.pk, key=key)
    job("other"), job("other")
    assert ids(text=formatting.shortened(key, 80)) == [waiting.pk, wanted.pk]


def test_on_call_find_why_order_4711_has_not_run():
    waiting = ship.using(run_after=timezone.now() + timedelta(days=1)).enqueue(4711)
    ship.enqueue(47110)
    (found,) = document("jobs", "--search", "order_id=4711")["jobs"]
    assert (found["id"], found["state"]) == (int(waiting.id), "delayed")
    assert found["reason"]
