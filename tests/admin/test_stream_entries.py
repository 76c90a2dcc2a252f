"""Reading a stream's entries in the admin, and rewinding a group to a time."""

from dataclasses import replace
from datetime import timedelta

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext
from django.urls import reverse

from django_pgbus.admin.streams.entries import MAX_LOADED_BYTES
from django_pgbus.models import Cursor, StreamLog
from django_pgbus.streams import groups, stats
from django_pgbus.streams.consumers import consumers
from tests.admin import consumers as declared  # noqa: F401  (declares ledger/totals and ledger/mail)
from tests.support.factories import ConsumerGroupFactory
from tests.support.locks_page import confirm, logged, open_confirmation
from tests.support.markup import EVIL, harmless
from tests.support.stream_rows import GONE_CONSUMER, a_stream, a_timed_stream, age, append, on_log

pytestmark = pytest.mark.django_db
SECRET = "tok_live_31337"


def url(page, stream, *args):
    return reverse(f"admin:pgbus_streamlog_{page}", args=[stream.pk, *args])


def positions(response):
    return [int(row["position"].replace(",", "")) for row in response.context["rows"]]


def both_pages(client, stream):
    """Return the HTML of the list and of the first entry."""
    responses = [client.get(url("entries", stream)), client.get(url("position", stream, 1))]
    assert [response.status_code for response in responses] == [200, 200]
    return [response.content.decode() for response in responses]


def rewind_url(group, time, **query):
    query = {"stream": group.stream_id, "group": group.name, "to": "time", "time": time, **query}
    return reverse("admin:pgbus_streamlog_rewind", query=query)


def claimed(group):
    return Cursor.objects.get(group=group).claimed


def test_paging_lists_every_entry_once_and_newest_first(admin_client):
    stream = a_stream(entries=130, partition_size=40)
    on_log(stream, "DELETE FROM {log} WHERE position BETWEEN 61 AND 90")
    first = admin_client.get(url("entries", stream))
    second = admin_client.get(first.context["older_url"])
    assert positions(first) + positions(second) == [*range(130, 90, -1), *range(60, 0, -1)]
    assert first.context["newer_url"] == second.context["older_url"] == ""
    assert positions(admin_client.get(second.context["newer_url"])) == positions(first)


def test_the_list_starts_at_a_position_or_a_time(admin_client, settings):
    settings.TIME_ZONE = "Europe/Berlin"
    stream = a_timed_stream(1_100)
    on_log(stream, "UPDATE {log} SET appended_at = appended_at + interval '0.4 s'")
    for given, first in {
        "7": [7],
        "1,050": [1_050],
        "0": [],
        "2025-10-26 02:30": [30],
        "2025-10-26 02:30 CET": [90],
        "2025-10-26T00:05Z": [5],
        "1h": [1_100],
        "9999-12-31": [1_100],
        "2001-01-01": [],
    }.items():
        assert positions(admin_client.get(url("entries", stream), {"from": given}))[:1] == first, given


@pytest.mark.parametrize("given", ["-1", "1.5", "9" * 5_000, "2025-13-01", "0001-01-01 00:00+14:00", "a\x00"], ids=len)
def test_invalid_input_shows_an_error(admin_client, given):
    group = ConsumerGroupFactory(stream=a_stream(entries=3), cursor__claimed=3)
    assert admin_client.get(url("entries", group.stream), {"from": given}).context["error"]
    assert admin_client.get(rewind_url(group, given)).context["error"]


@pytest.mark.parametrize("position", [0, 2, 10**30])
def test_a_position_without_an_entry_leads_to_its_neighbour(admin_client, position):
    stream = a_stream(entries=1)
    context = admin_client.get(url("position", stream, position)).context
    assert "entry" not in context
    assert {context["older_url"], context["newer_url"]} == {"", url("position", stream, 1)}


def test_a_stream_without_its_table_has_no_list(admin_client):
    stream = a_stream()
    on_log(stream, "DROP TABLE {log}")
    assert admin_client.get(url("entries", stream)).status_code == 302


@pytest.mark.parametrize(
    "held", [["view_streamlog"], ["view_stream_entries"], ["view_streamlog", "view_stream_entries"]]
)
def test_reading_needs_both_permissions(login, held):
    stream = ConsumerGroupFactory(stream=a_stream(entries=2), cursor__claimed=1).stream
    client, allowed = login(*held), len(held) == 2
    assert (b"/entries/" in client.get(url("change", stream)).content) == allowed
    for path in (url("entries", stream), url("position", stream, 1)):
        response = client.get(path)
        assert response.status_code == (200 if allowed else 403)
        assert b"/rewind/" not in response.content


def test_the_keys_of_all_groups_are_masked_before_the_payload_is_cut(admin_client, monkeypatch):
    monkeypatch.setitem(consumers, ("ledger", "totals"), replace(consumers["ledger", "totals"], sensitive=("iban",)))
    stream = ConsumerGroupFactory(stream=a_stream()).stream
    append(
        stream, {"token": SECRET * 3_000, "lines": [{"iban": SECRET, "sku": "LP-17"}], "note": "x" * 500 + "the-end"}
    )
    listing, page = both_pages(admin_client, stream)
    assert SECRET not in listing + page
    assert "LP-17" in listing
    assert "the-end" not in listing
    assert "the-end" in page


def test_the_keys_of_a_group_that_is_neither_stored_nor_imported_are_masked(admin_client, unimported_streams):
    stream = a_stream()
    append(stream, {"card": SECRET, "sku": "LP-17"})
    unimported_streams.write_text(
        "from django_pgbus import consume\n@consume('ledger', group='new', sensitive=['card'])\ndef new(entry): ..."
    )
    for page in both_pages(admin_client, stream):
        assert SECRET not in page
        assert "LP-17" in page


@pytest.mark.parametrize("most_groups", [1, stats.MAX_GROUPS])
@pytest.mark.parametrize("handler", [GONE_CONSUMER, "tests.admin.consumers.removed"])
def test_one_unknown_group_hides_the_payloads(admin_client, handler, most_groups, monkeypatch):
    monkeypatch.setattr(stats.stream_states, "MAX_GROUPS", most_groups)
    stream = ConsumerGroupFactory(stream=a_stream()).stream
    ConsumerGroupFactory(stream=stream, name="unknown", handler=handler)
    append(stream, {"card": SECRET})
    assert SECRET not in "".join(both_pages(admin_client, stream))


@pytest.mark.parametrize(("name", "shown"), [("pgbus.remote", False), ("pgbus.remote.eu", False), ("remote", True)])
def test_an_outbox_hides_its_payloads(admin_client, name, shown):
    stream = a_stream(name)
    append(stream, {"call": SECRET})
    assert [SECRET in page for page in both_pages(admin_client, stream)] == [shown, shown]


@pytest.mark.parametrize(
    ("value", "shown"),
    [
        pytest.param('"\\ud800\\u0000"', [True, True], id="unprintable"),
        pytest.param("9" * 5_000, [False, False], id="long number"),
        pytest.param("[" * 3_000 + "]" * 3_000, [False, False], id="deep"),
        pytest.param(f'"{"x" * 300_000}"', [False, True], id="large"),
        pytest.param(f'"{"x" * MAX_LOADED_BYTES}"', [False, False], id="huge"),
    ],
)
def test_any_payload_of_another_writer_is_masked_or_hidden(admin_client, value, shown):
    stream = a_stream()
    payload = f'{{"sku": "LP-17", "t\\u006fken": "{SECRET}", "value": {value}}}'
    on_log(stream, "INSERT INTO {log} (payload) VALUES (%s::json)", payload)
    pages = both_pages(admin_client, stream)
    assert ["LP-17" in page for page in pages] == shown
    assert all(SECRET not in page and len(page) < 100_000 for page in pages)


def test_a_payload_is_escaped(admin_client):
    stream = a_stream()
    append(stream, {EVIL: EVIL})
    harmless(admin_client, url("entries", stream))
    harmless(admin_client, url("position", stream, 1))


def test_the_number_of_queries_does_not_grow_with_the_entries(admin_client):
    counts = []
    for entries in (3, 3_000):
        stream = a_timed_stream(entries)
        with CaptureQueriesContext(connection) as queries:
            admin_client.get(url("entries", stream), {"from": "1h"})
        counts.append(sum(f"pgbus_stream_{stream.pk}" in query["sql"] for query in queries))
    assert counts[0] == counts[1] > 0


@pytest.mark.parametrize(
    ("retention", "drops", "offered"), [(None, False, False), (None, True, True), (timedelta(0), False, True)]
)
def test_dropping_on_expiry_is_offered_only_with_a_retention(admin_client, retention, drops, offered):
    stream = a_stream(retention=retention)
    StreamLog.objects.filter(pk=stream.pk).update(drops_unhandled=drops)
    assert (b"/override/" in admin_client.get(url("change", stream)).content) == offered


# --- rewinding to a time ------------------------------------------------------------------------------


@pytest.mark.parametrize("to", ["time", "position"])
@pytest.mark.parametrize(("time", "after"), [("2025-10-26 02:30", 29), ("2025-10-26 02:30 CET", 89)])
def test_a_rewind_to_a_local_time_counts_its_entries(admin_client, settings, to, time, after):
    settings.TIME_ZONE = "Europe/Berlin"
    group = ConsumerGroupFactory(stream=a_timed_stream(120), cursor__claimed=100)
    path = rewind_url(group, time, to=to)
    asked = open_confirmation(admin_client, path).context
    assert f" {100 - after} entries" in asked["title"]
    assert not asked["stands"]
    confirm(admin_client, path)
    assert (claimed(group), len(logged())) == (after, 1)


@pytest.mark.parametrize("use_tz", [True, False])
def test_an_entry_offers_a_rewind_to_its_own_time(admin_client, settings, use_tz):
    stream = a_stream(entries=2)
    append(stream, 3, 4)
    group = ConsumerGroupFactory(stream=stream, cursor__claimed=4)
    ConsumerGroupFactory(stream=stream, name="mail", cursor__claimed=2)
    settings.USE_TZ = use_tz
    (offer,) = admin_client.get(url("position", stream, 3)).context["rewinds"]
    confirm(admin_client, f"{offer['url']}&to=time")
    assert claimed(group) == 2


@pytest.mark.parametrize("aged", [6, 9])
def test_the_position_that_was_counted_is_applied(admin_client, aged):
    group = ConsumerGroupFactory(stream=a_stream(entries=9), cursor__claimed=9)
    age(group.stream, timedelta(hours=2), up_to=4)
    path = rewind_url(group, "1h")
    form = dict(open_confirmation(admin_client, path).context["hidden"], post="yes")
    age(group.stream, timedelta(hours=2), up_to=aged)
    admin_client.post(path, form)
    assert claimed(group) == 4


@pytest.mark.parametrize("time", ["", "2025-10-26 00:06Z", "2999-01-01"])
def test_a_time_that_repeats_nothing_is_refused(admin_client, time):
    group = ConsumerGroupFactory(stream=a_timed_stream(9), cursor__claimed=5)
    assert open_confirmation(admin_client, rewind_url(group, time)).context["error"]


def test_a_time_in_a_dropped_partition_shows_a_notice(admin_client):
    group = ConsumerGroupFactory(stream=a_timed_stream(30, partition_size=10), cursor__claimed=30)
    on_log(group.stream, "DROP TABLE {log}_p0")
    asked = open_confirmation(admin_client, rewind_url(group, "2025-10-26 00:05Z")).context
    assert "21 entries" in asked["title"]
    assert "position 10" in asked["stands"]


def test_an_old_time_rewinds_a_relay_only_by_force(admin_client):
    handler = f"shop.streams.{groups.RELAY_HANDLER}"
    group = ConsumerGroupFactory(stream=a_timed_stream(9), name="relay", cursor__claimed=9, handler=handler)
    path = rewind_url(group, "2025-10-26 00:05Z")
    assert open_confirmation(admin_client, path).context["needs_force"]
    admin_client.post(path, {"post": "yes", "after": "4"})
    assert (claimed(group), logged()) == (9, [])
    confirm(admin_client, f"{path}&force=yes")
    assert claimed(group) == 4
