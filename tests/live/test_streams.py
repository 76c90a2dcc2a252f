"""`stream_response()` and `position()`: order, gaps, resuming and resets. test_servers.py repeats them with real servers."""

import asyncio
import time
from datetime import timedelta
from decimal import Decimal
from types import SimpleNamespace

import pytest
from asgiref.sync import async_to_sync, sync_to_async
from django.db import connection, transaction
from django.test import AsyncRequestFactory

from django_pgbus import ConsumeRefused, InvalidStream, Stream, StreamDoesNotExist, live, signals
from django_pgbus.live import hub, positions, sql, streams
from django_pgbus.streams import sweeps
from tests.live.reading import Browser
from tests.support.queueing import COMMITTED
from tests.support.ranges import empty_registries
from tests.support.sessions import execute, repeatable_read_session, sessions

pytestmark = COMMITTED


@pytest.fixture(autouse=True)
def _as_a_new_process(monkeypatch):
    monkeypatch.setattr(positions, "_fences", {})
    monkeypatch.setattr(positions, "APPEND_WAIT_SECONDS", 0)
    monkeypatch.setattr(hub, "POLL_SECONDS", 0.02)
    monkeypatch.setattr(hub, "MIN_POLL_SECONDS", 0.01)
    with empty_registries():
        yield


@pytest.fixture
def orders():
    stream = Stream("orders")
    stream.ensure()
    return stream


def browser(stream, render=None, last_id="", **query):
    return Browser(lambda request: live.stream_response(request, stream, render), last_id, **query)


def roll_back_an_append(stream):
    with transaction.atomic():
        stream.append("never")
        transaction.set_rollback(True)


def number(position):
    return positions.Cursor.parse(position).position


@pytest.mark.parametrize(("end", "expected"), [("commit", [1, 2]), ("roll_back", [2])])
@pytest.mark.parametrize("query", [{"after": "0"}, {}])
def test_an_entry_waits_for_an_earlier_open_append(orders, end, expected, query):
    page = browser(orders, **query)
    with sessions() as slow:
        slow.open()
        slow.do(orders.append, 1)
        orders.append(2)
        assert page.data() == page.data() == []
        getattr(slow, end)()
    assert page.data() == expected
    assert page.data() == []


def test_an_append_in_a_savepoint_of_an_open_transaction_is_not_skipped(orders):
    def append_in_a_savepoint():
        with transaction.atomic():
            orders.append(1)

    page = browser(orders, after="0")
    with sessions() as slow:
        slow.open()
        slow.do(append_in_a_savepoint)
        orders.append(2)
        assert page.data() == []
        slow.commit()
    assert page.data() == [1, 2]


def test_an_unrelated_long_transaction_does_not_delay_entries_behind_a_rollback(orders):
    with sessions() as unrelated:
        unrelated.open()
        unrelated.sql("SELECT pg_current_xact_id()")
        roll_back_an_append(orders)
        orders.append(2)
        assert browser(orders, after="0").data() == [2]
        unrelated.commit()


def test_overlapping_appends_do_not_keep_a_gap_open(orders):
    page = browser(orders, after="0")
    roll_back_an_append(orders)
    with sessions(2) as (first, second):
        first.open()
        first.do(orders.append, 2)
        assert page.data() == []
        second.open()
        second.do(orders.append, 3)
        first.commit()
        assert page.data() == [2]
        second.commit()
    assert page.data() == [3]


def test_no_gap_is_passed_while_a_partition_may_be_being_attached(orders):
    roll_back_an_append(orders)
    orders.append(2)
    page = browser(orders, after="0")
    with sessions() as attaching:
        attaching.open()
        attaching.sql(f"LOCK TABLE ONLY pgbus_stream_{orders.id()} IN SHARE UPDATE EXCLUSIVE MODE")
        assert page.data() == []
        attaching.commit()
    assert page.data() == [2]


def test_what_another_server_has_proven_is_not_used(orders):
    positions._fences["orders"] = positions._Fence(server="another", settled=9, passable=9)
    page = browser(orders, after="0")
    with sessions() as slow:
        slow.open()
        slow.do(orders.append, 1)
        orders.append(2)
        assert page.data() == []
        slow.commit()
    assert page.data() == [1, 2]


def test_the_header_takes_precedence_over_the_query(orders):
    orders.append_many(range(1, 6))
    third = browser(orders, after="0").poll()[2]
    assert browser(orders, last_id=third.id, after="1").data() == [4, 5]


def test_the_id_advances_past_skipped_entries(orders):
    orders.append_many(range(2500))
    page = browser(orders, lambda entry: None, after="0")
    assert page.data() == []
    assert number(page.last_id) == 2500


@pytest.mark.parametrize("length", [100, 100_000], ids=["plain", "compressed"])
def test_large_entries_are_read_in_several_pages(orders, monkeypatch, length):
    monkeypatch.setattr(positions, "PAGE_BYTES", length * 3 // 2)
    orders.append_many([[index, "x" * length] for index in range(5)])
    assert len(positions.read_page("orders", positions.Cursor(0, "")).entries) == 2
    assert [index for index, _ in browser(orders, after="0").data()] == [0, 1, 2, 3, 4]


@pytest.mark.parametrize("after", ["0", "1"])
@pytest.mark.parametrize("later", [[], ["kept"]])
def test_a_position_that_retention_has_removed_is_reset_once(after, later):
    brief = Stream("brief", retention=timedelta(0))
    brief.ensure()
    brief.append_many([1, 2, 3])
    assert sweeps.trim_tail() == 3
    brief.append_many(later)
    page = browser(brief, after=after)
    assert page.data() == ["reset"]
    brief.append([5])
    assert page.data() == [[5]]


def test_a_client_that_had_received_all_removed_entries_is_not_reset():
    brief = Stream("brief", retention=timedelta(0))
    brief.ensure()
    brief.append_many([1, 2])
    page = browser(brief, after="0")
    assert page.data() == [1, 2]
    sweeps.trim_tail()
    assert page.data() == []
    brief.append(3)
    assert page.data() == [3]


@pytest.mark.parametrize("last_id", ["1-0123456789ab", "99"])
def test_a_position_of_another_server_is_reset(orders, last_id):
    orders.append_many([1, 2])
    page = browser(orders, last_id=last_id)
    assert page.data() == ["reset"]
    orders.append(3)
    assert page.data() == [3]


def change_identity(stream, head):
    """Look like another server, on which the stream's sequence has reached `head`."""
    execute(f"ALTER SEQUENCE pgbus_stream_{stream.id()}_position RESTART")
    if head:
        execute(f"SELECT setval('pgbus_stream_{stream.id()}_position', {head})")


@pytest.mark.parametrize(("entries", "rollbacks", "jump"), [(0, 0, 0), (0, 1, 0), (2, 0, 0), (2, 0, 32), (2, 1, 32)])
def test_another_server_that_has_lost_nothing_resets_nobody(orders, entries, rollbacks, jump):
    orders.append_many(range(entries))
    for _ in range(rollbacks):
        roll_back_an_append(orders)
    cached, page = live.position(orders), browser(orders, after="0")
    page.data()
    change_identity(orders, entries + rollbacks + jump)
    assert browser(orders, after=cached).data() == []
    orders.append(7)
    assert page.data() == browser(orders, after=cached).data() == [7]


@pytest.mark.parametrize(("end", "expected"), [("commit", ["reset"]), ("roll_back", [3])])
def test_another_server_may_fill_a_gap_that_the_client_has_passed(orders, end, expected):
    orders.append(1)
    roll_back_an_append(orders)
    page = browser(orders, after=live.position(orders))
    change_identity(orders, 1)
    with sessions() as slow:
        slow.open()
        slow.do(orders.append, 2)
        orders.append(3)
        assert page.data() == []
        getattr(slow, end)()
    assert page.data() == expected


def test_a_restarted_sequence_resets_the_client(orders):
    orders.append(1)
    page = browser(orders, after=live.position(orders))
    execute(f"TRUNCATE pgbus_stream_{orders.id()} RESTART IDENTITY")
    execute(f"ALTER SEQUENCE pgbus_stream_{orders.id()}_position RESTART")
    orders.append_many([1, 2])
    assert page.data() == ["reset"]


def test_position_stays_before_an_open_append(orders):
    orders.append_many([1, 2])
    with sessions() as slow:
        slow.open()
        slow.do(orders.append, 3)
        orders.append(4)
        with transaction.atomic():
            start = live.position(orders)
        slow.commit()
    assert browser(orders, after=start).data() == [3, 4]
    assert number(async_to_sync(live.aposition)("orders")) == 4


def test_position_in_an_appending_transaction_proves_nothing_to_others(orders):
    page = browser(orders, after="0")
    with sessions() as view:
        view.open()
        view.do(orders.append, 1)
        assert number(view.do(live.position, orders)) == 1
        orders.append(2)
        assert page.data() == []
        view.commit()
    assert page.data() == [1, 2]


def test_a_page_loaded_during_a_long_append_is_reset_when_it_ends(orders, monkeypatch):
    monkeypatch.setattr(positions, "MAX_REPEATS", 1000)
    roll_back_an_append(orders)
    orders.append_many(range(positions.PAGE_ENTRIES))
    with sessions() as slow:
        slow.open()
        slow.do(orders.append, "late")
        page = browser(orders, after=live.position(orders))
        assert page.data() == []
        positions._fences["orders"].settled = 1001  # Another process may know more.
        assert page.data() == []
        slow.commit()
    assert page.data() == ["reset"]
    assert page.data() == []


def test_a_page_loaded_during_overlapping_bulk_appends_gets_their_entries(orders, monkeypatch):
    monkeypatch.setattr(positions, "MAX_REPEATS", 5)
    with sessions(2) as (first, second):
        first.open()
        first.do(orders.append_many, range(1100))
        waiting = browser(orders, after=live.position(orders))
        second.open()
        second.do(orders.append_many, range(1100))
        first.commit()
        assert waiting.data() == ["reset"]
        reloaded = browser(orders, after=live.position(orders))
        first.open()
        first.do(orders.append, "later")
        second.commit()
        assert waiting.data() == reloaded.data() == list(range(1100))
        first.commit()


def test_position_waits_for_a_short_append_each_time(orders, monkeypatch):
    monkeypatch.setattr(positions, "APPEND_WAIT_SECONDS", 60)
    with sessions() as short:
        short.open()
        short.do(orders.append, 1)
        assert browser(orders, after="0").data() == []  # This leaves an observation.
        short.commit()
        short.open()
        short.do(orders.append, 2)
        monkeypatch.setattr(
            positions, "time", SimpleNamespace(monotonic=time.monotonic, sleep=lambda _: short.commit())
        )
        assert number(live.position(orders)) == 2


def test_position_refuses_an_old_snapshot(orders):
    with repeatable_read_session() as view:
        assert number(view.do(live.position, orders)) == 0
        view.open()
        with pytest.raises(ConsumeRefused):
            view.do(live.position, orders)
        view.commit()


@pytest.mark.parametrize("text", ["a\n\nevent: x\nid: 9", "a\r\rdata: b\r\nretry: 1", "", " \u2028\x85é\n"])
def test_text_stays_the_data_of_one_event(orders, text):
    orders.append(text)
    [event] = browser(orders, after="0").poll()
    assert (event.name, event.data) == ("message", text.replace("\r\n", "\n").replace("\r", "\n"))
    assert number(event.id) == 1


def test_json_contains_no_markup(orders):
    orders.append("<b>&")
    [event] = browser(orders, lambda entry: {"name": entry.payload, "amount": Decimal("1.50")}, after="0").poll()
    assert event.json == {"name": "<b>&", "amount": "1.50"}
    assert not set("<>&") & set(event.data)


@pytest.mark.parametrize("render", [lambda entry: 2 // entry.payload, lambda entry: [object(), 2, 1][entry.payload]])
def test_an_entry_that_cannot_be_rendered_is_logged_once_and_passed(orders, render, caplog):
    orders.append_many([2, 0, 1, 0])
    for _ in range(2):
        page = browser(orders, render, after="0")
        assert page.data() == [1, 2]
        assert number(page.last_id) == 4
    assert [record.args for record in caplog.records if record.exc_info] == [(2, "orders", 1)]


def test_a_connection_that_is_lost_in_render_skips_nothing(orders):
    def render(entry):
        return execute("SELECT pg_terminate_backend(pg_backend_pid())") if entry.payload == 2 else entry.payload

    orders.append_many([1, 2, 3])
    page = browser(orders, render, after="0")
    received = page.data()
    connection.close()
    assert received + browser(orders, last_id=page.last_id, after="0").data() == [1, 2, 3]


@pytest.mark.parametrize("after", ["-1", "x", "1-", "9" * 19, "1\n"])
def test_a_malformed_position_gets_status_400(after, django_assert_num_queries):
    with django_assert_num_queries(0):
        assert browser("orders", after=after).request().status_code == 400


def test_bad_arguments_raise():
    with pytest.raises(InvalidStream):
        browser(None).request()
    with pytest.raises(TypeError):
        browser("orders", render="template.html").request()
    with pytest.raises(StreamDoesNotExist):
        browser("missing").poll()


def test_a_lost_connection_only_makes_the_browser_ask_again(orders):
    orders.append(1)
    page = browser(orders, after="0")
    [(pid,)] = execute("SELECT pg_backend_pid()")
    with sessions() as other:
        other.sql("SELECT pg_terminate_backend(%s, 10000)", pid)
    assert page.data() == []
    connection.close()
    assert page.data() == [1]


# --- ASGI ---------------------------------------------------------------------------------------------------


async def take(events, count):
    return [(await events.get()).json for _ in range(count)]


def test_an_open_response_catches_up_and_then_follows(orders):
    orders.append_many(range(1500))

    async def follow():
        async with browser(orders, after="0").connected() as events:
            assert await take(events, 1500) == list(range(1500))
            await orders.aappend_many(range(3500))
            assert await take(events, 3500) == list(range(3500))

    async_to_sync(follow)()


def test_a_reconnecting_client_is_served_from_memory(orders, monkeypatch):
    async def follow():
        away = browser(orders, last_id=await live.aposition(orders))
        async with browser(orders, after="0").connected() as present:
            await orders.aappend(1)
            assert await take(present, 1) == [1]
            feed = hub.feed_for(streams.StreamFeed, "orders")
            while feed.cursor is None or feed.cursor.position < 1:
                await feed.polled.wait()
            away.last_id = str(feed.cursor)
            await orders.aappend_many([2, 3])
            assert await take(present, 2) == [2, 3]
            while feed.cursor.position < 3:
                await feed.polled.wait()
            calls, call = [], feed.hub.call_or_none
            monkeypatch.setattr(feed.hub, "call_or_none", lambda *args: calls.append(args[0]) or call(*args))
            async with away.connected() as events:
                assert await take(events, 2) == [2, 3]
            assert positions.read_page not in calls

    async_to_sync(follow)()


def test_a_client_that_falls_behind_is_disconnected_and_resumes(orders, monkeypatch):
    monkeypatch.setattr(streams, "KEPT_ENTRIES", 2)

    async def follow():
        feed = hub.feed_for(streams.StreamFeed, "orders")
        await feed.polled.wait()
        slow = browser(orders, last_id=str(feed.cursor))
        chunks = aiter(slow.request(AsyncRequestFactory))
        await anext(chunks)
        waiting = asyncio.ensure_future(anext(chunks))
        await orders.aappend(1)
        assert [event.json for event in slow.parse(await waiting)] == [1]
        for position in range(2, 7):
            await orders.aappend(position)
            while feed.cursor.position < position:
                await feed.polled.wait()
        assert slow.parse(b"".join([chunk async for chunk in chunks])) == []
        async with slow.connected() as events:
            assert await take(events, 5) == [2, 3, 4, 5, 6]

    async_to_sync(follow)()


def test_an_open_response_is_reset_only_after_a_loss_and_continues(orders):
    def lose_the_second():
        change_identity(orders, 9)
        execute(f"DELETE FROM pgbus_stream_{orders.id()} WHERE position = 2")

    async def follow():
        async with browser(orders, after="0").connected() as events:
            await orders.aappend(1)
            assert await take(events, 1) == [1]
            await sync_to_async(transaction.atomic(change_identity))(orders, 1)
            await orders.aappend(2)
            assert await take(events, 1) == [2]
            await sync_to_async(transaction.atomic(lose_the_second))()
            assert (await events.get()).name == "reset"
            await orders.aappend(10)
            assert await take(events, 1) == [10]

    async_to_sync(follow)()


def test_an_open_response_raises_for_a_missing_stream():
    async def follow():
        async with browser("missing").connected() as events:
            assert await events.get() is None

    with pytest.raises(StreamDoesNotExist):
        async_to_sync(follow)()


def test_a_locked_stream_holds_up_no_other(orders):
    locked = Stream("locked")
    locked.ensure()
    locked.append(1)
    orders.append(2)

    async def follow(migration):
        async with browser(locked, after="0").connected() as waiting:
            async with browser(orders, after="0").connected() as events:
                assert await take(events, 1) == [2]
            await asyncio.to_thread(migration.commit)
            assert await take(waiting, 1) == [1]

    with sessions() as migration:
        migration.open()
        migration.sql(f"LOCK TABLE pgbus_stream_{locked.id()}")
        async_to_sync(follow)(migration)


def test_the_readers_lock_timeout_does_not_apply_to_receivers():
    query = "SELECT current_setting('lock_timeout')"
    timeouts = []

    def receive(**named):
        timeouts.extend(execute(query))

    async def report_an_error():
        shared = hub.Hub()
        try:
            await shared.call_or_none(signals.report_error, "live", ValueError())
            return await shared.call_or_none(execute, query)
        finally:
            shared.remove_idle_feeds(None)

    signals.loop_failed.connect(receive)
    try:
        assert async_to_sync(report_an_error)() == [("100ms",)]
    finally:
        signals.loop_failed.disconnect(receive)
    assert timeouts == [("0",)]


def test_a_large_event_is_sent_in_slices_so_that_a_slow_reader_is_not_dropped(orders):
    orders.append("x" * 200_000)

    async def follow():
        chunks, received = aiter(browser(orders, after="0").request(AsyncRequestFactory)), []
        while sum(map(len, received)) < 200_000:
            received.append(await anext(chunks))
        assert max(map(len, received)) <= 65_536

    async_to_sync(follow)()


def test_the_shared_connection_reads_a_small_stream_by_index(orders):
    """The plan is kept while the stream grows."""
    orders.append(1)
    id = orders.id()
    execute(f"ANALYZE pgbus_stream_{id}")

    def plan():
        params = {"stream": id, "after": 0, "final": 0, "limit": 1000, "bytes": 1000}
        return "\n".join(line for (line,) in execute(f"EXPLAIN {sql.READ_ENTRIES.of(id).sql}", params))

    async def on_the_shared_connection():
        return await hub.feed_for(streams.StreamFeed, "orders").hub.call_or_none(plan)

    assert f"Seq Scan on pgbus_stream_{id}_" in plan()
    assert f"Seq Scan on pgbus_stream_{id}_" not in async_to_sync(on_the_shared_connection)()
