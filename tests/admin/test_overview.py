"""The overview: its numbers, permissions and warnings. A failing section does not affect the others."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from datetime import timedelta
from html import unescape
from typing import Any

import pytest
from django.contrib.contenttypes.models import ContentType
from django.db import OperationalError, connection
from django.test import Client
from django.test.utils import CaptureQueriesContext
from django.urls import reverse
from django.utils.safestring import mark_safe

from django_pgbus.admin.common import formatting
from django_pgbus.admin.overview import reading
from django_pgbus.models import DeadLetter, EntryException, StreamLog
from django_pgbus.operations.reporting import health
from django_pgbus.operations.reporting.health import OpenTransaction
from django_pgbus.storage.postgres.stats import TableStats
from tests.admin.conftest import Login, Places
from tests.support import rows
from tests.support.factories import (
    BlockedExecutionFactory,
    ConsumerGroupFactory,
    DeadEntryFactory,
    DeadLetterFactory,
    DelayedFactory,
    ElectionFactory,
    MessageFactory,
    QueueStateFactory,
    RunCountFactory,
    RunningMessageFactory,
    SubscriptionFactory,
    WorkerFactory,
)
from tests.support.markup import EVIL, harmless
from tests.support.sessions import exceed_statement_timeout, sessions
from tests.support.stream_rows import a_stream
from tests.support.waiting import until

pytestmark = pytest.mark.django_db

TABLES = ("queues", "workers", "database", "streams")
SEEN: dict[str, tuple[set[str], set[str]]] = {
    "view_message": ({"ready", "oldest ready", "running"}, set()),
    "view_delayed": ({"delayed", "retrying"}, set()),
    "view_blockedexecution": ({"parked"}, set()),
    "view_deadletter": ({"dead letter"}, set()),
    "view_worker": ({"worker"}, {"workers", "database"}),
    "view_runcount": ({"finished per minute", "failures"}, set()),
    "view_queuestate": (set(), {"queues"}),
    "view_streamlog": (set(), {"streams"}),
    "view_archived": (set(), set()),
    "view_batch": (set(), set()),
    "view_semaphore": (set(), set()),
    "view_subscription": (set(), set()),
}


def address() -> str:
    return reverse("admin:app_list", args=["pgbus"])


def shown(client: Client) -> Any:
    response = client.get(address())
    assert response.status_code == 200
    return response


def cards(client: Client) -> dict[str, dict[str, Any]]:
    return {card["label"]: card for card in shown(client).context["cards"]}


def table(client: Client, name: str) -> dict[str, dict[str, Any]]:
    return {row["name"]: row for row in shown(client).context[name]["rows"]}


def warned(client: Client) -> dict[str, str]:
    """Return the warnings, and where each leads."""
    return {warning["text"]: warning["url"] for warning in shown(client).context["warnings"]}


def alerts(client: Client, code: str) -> list[dict[str, str]]:
    return [warning for warning in shown(client).context["warnings"] if warning["code"] == code]


def plain(text: Any) -> str:
    return str(text).replace("\u00a0", " ")


def listed(model: str, query: str = "") -> str:
    return reverse(f"admin:pgbus_{model}_changelist") + query


# --- numbers ------------------------------------------------------------------------------------------------


def test_the_cards_show_counts_and_link_to_the_lists(admin_client: Client) -> None:
    MessageFactory(ready_at=rows.now() - timedelta(minutes=7))
    MessageFactory(queue="paused", ready_at=rows.now() - timedelta(hours=7))
    QueueStateFactory(queue="paused", paused_at=rows.now())
    worker = WorkerFactory(capacity=10, running=3)
    RunningMessageFactory(worker=worker.id)
    DelayedFactory()
    DelayedFactory(reason="retry")
    BlockedExecutionFactory(parked_at=rows.now() - timedelta(hours=2))
    DeadLetterFactory()
    DeadLetterFactory(died_at=rows.now() - timedelta(hours=2))
    found = cards(admin_client)
    assert plain(found.pop("oldest ready")["number"]).startswith("7 min ")
    assert {label: card["number"] for label, card in found.items()} == {
        "ready": "2",
        "running": "1",
        "delayed": "2",
        "retrying": "1",
        "parked": "1",
        "dead letters": "2",
        "worker": "1",
        "finished per minute": "0",
        "failures": formatting.EMPTY_VALUE,
    }
    assert plain(found["parked"]["note"]) == "oldest: 2 h 0 min"
    assert found["dead letters"]["note"] == "1 in the last hour"
    assert found["worker"]["note"] == "3 of 10 threads busy"
    assert found["retrying"]["url"] == listed("delayed", "?reason=retry")
    assert found["parked"]["url"] == listed("semaphore")
    assert found["failures"]["url"] == listed("runcount")
    for card in found.values():
        assert admin_client.get(card["url"], follow=True).status_code == 200


def test_rates_cover_the_last_minutes_and_the_last_hour(admin_client: Client) -> None:
    until(lambda: rows.now().second < 54, seconds=30)  # The rows and the page must see the same minute.
    RunCountFactory(minutes_ago=1, succeeded=30, failed=10)
    RunCountFactory(minutes_ago=3, succeeded=8, dead=2)
    RunCountFactory(minutes_ago=40, succeeded=140, dead=10)
    RunCountFactory(minutes_ago=120, succeeded=9999, dead=9999)
    response = shown(admin_client)
    found = {card["label"]: card for card in response.context["cards"]}
    assert found["finished per minute"]["number"] == "0", "nothing ran in the last minute"
    assert plain(found["failures"]["number"]) == "11.0%"
    assert found["failures"]["note"].startswith("22 of 200")
    hour = response.context["hour"]
    assert len(hour) == 60
    assert [hour[nth] for nth in (1, 3)] == [
        {"at": hour[1]["at"], "finished": "30", "failed": "10", "dead": "0"},
        {"at": hour[3]["at"], "finished": "8", "failed": "0", "dead": "2"},
    ]
    text = response.content.decode()
    assert text.count('class="pgbus-sparkline') == 2
    assert "The last hour in numbers" in text


def test_the_failure_rate_is_that_of_insights_when_jobs_snooze(admin_client: Client) -> None:
    RunCountFactory(succeeded=10, failed=5, dead=5, snoozed=20)
    insights = admin_client.get(reverse("admin:pgbus_runcount_changelist")).context["cards"]
    (in_insights,) = [card["number"] for card in insights if card["label"] == "failed"]
    assert plain(cards(admin_client)["failures"]["number"]) == plain(in_insights) == "25.0%"


def test_queues_show_their_workers(admin_client: Client) -> None:
    WorkerFactory(queues="imports, reports: 5")
    MessageFactory(queue="imports", ready_at=rows.now() - timedelta(minutes=3))
    MessageFactory(queue="mail")
    MessageFactory(queue="reports")
    QueueStateFactory(queue="reports", paused_at=rows.now(), paused_by="anna")
    RunCountFactory(queue="imports", succeeded=60, resolution="raw", bucket=rows.now())
    found = table(admin_client, "queues")
    assert {name: (row["state"], row["ready"], row["workers"]) for name, row in found.items()} == {
        "imports": ("working", "1", "1"),
        "mail": ("no worker", "1", "0"),
        "reports": ("paused", "1", "1"),
    }
    assert plain(found["imports"]["oldest"]).startswith("3 min ")
    assert (found["imports"]["rate"], plain(found["imports"]["left"])) == ("360", "167 ms")
    assert cards(admin_client)["finished per minute"]["number"] == "360"
    assert [found[name]["switch_url"].split("/")[-2] for name in ("imports", "reports")] == ["pause", "resume"]
    assert admin_client.get(found["imports"]["switch_url"]).status_code == 200
    assert found["mail"]["rate"] == "0"


def test_among_many_queues_those_that_need_attention_are_shown(
    admin_client: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("django_pgbus.admin.overview.tables.MAX_ROWS", 3)
    WorkerFactory(queues="a*, b*: 5")
    MessageFactory(queue="a1")
    MessageFactory(queue="a2", ready_at=rows.now() - timedelta(minutes=3))
    MessageFactory(queue="z-nobody")
    MessageFactory(queue="b-paused")
    QueueStateFactory(queue="b-paused", paused_at=rows.now())
    response = shown(admin_client)
    assert [row["name"] for row in response.context["queues"]["rows"]] == ["a2", "b-paused", "z-nobody"]
    assert response.context["queues"]["most"] == "3"


def test_unhealthy_workers_are_listed_first(admin_client: Client) -> None:
    WorkerFactory(name="a")
    WorkerFactory(name="b", state="draining")
    WorkerFactory(name="c", listening=False)
    WorkerFactory(name="d", beat_at=rows.now() - timedelta(minutes=2))
    found = table(admin_client, "workers")
    assert [(name, str(row["state"])) for name, row in found.items()] == [
        ("d", "unresponsive"),
        ("c", "polling only"),
        ("b", "stopping"),
        ("a", "healthy"),
    ]


def test_streams_show_their_lag(admin_client: Client) -> None:
    StreamLog.objects.all().delete()
    stream = a_stream(entries=10)
    DeadEntryFactory(group=ConsumerGroupFactory(stream=stream, name="audit", cursor__claimed=10), position=3)
    ConsumerGroupFactory(stream=stream, name="mail", cursor__claimed=4)
    other = a_stream("orders", entries=2)
    ConsumerGroupFactory(stream=other, name="totals", cursor__claimed=2)
    found = table(admin_client, "streams")
    assert (found["ledger"]["behind"], found["ledger"]["groups"], found["ledger"]["unhandled"]) == ("1", "2", "6")
    assert (found["ledger"]["unhandled_by"], found["ledger"]["dead"]) == ("mail", "1")
    assert (found["orders"]["behind"], found["orders"]["unhandled"]) == ("0", "")
    assert admin_client.get(found["ledger"]["url"]).status_code == 200


# --- who sees what ------------------------------------------------------------------------------------------


@pytest.mark.parametrize("permission", SEEN)
def test_each_number_requires_the_view_permission_of_its_page(permission: str, places: Places, login: Login) -> None:
    labels, tables = SEEN[permission]
    context = shown(login(permission)).context
    assert {card["label"] for card in context.get("cards") or ()} == labels
    assert {name for name in TABLES if context.get(name)} == tables
    assert bool(context.get("hour")) is (permission == "view_runcount")


def test_queue_rates_require_the_insights_permission(places: Places, login: Login) -> None:
    assert not shown(login("view_queuestate", username="queues")).context["queues"]["has_rates"]
    assert shown(login("view_queuestate", "view_runcount", username="both")).context["queues"]["has_rates"]


def test_the_parked_card_links_to_the_parked_jobs_for_a_user_who_may_not_see_locks(login: Login) -> None:
    assert cards(login("view_blockedexecution"))["parked"]["url"] == listed("blockedexecution")


def test_sections_that_the_user_may_not_view_run_no_query(
    places: Places, login: Login, monkeypatch: pytest.MonkeyPatch
) -> None:
    asked: list[str] = []
    for name, part in reading.PARTS.items():
        monkeypatch.setitem(reading.PARTS, name, replace(part, read=lambda name=name: asked.append(name)))
    shown(login("view_blockedexecution"))
    assert asked == ["parked", "code"]


def test_warnings_omit_pages_that_the_user_may_not_view(login: Login) -> None:
    DeadLetterFactory()
    WorkerFactory(queues="imports: 5")
    WorkerFactory(name="gone", queues="mail: 1", beat_at=rows.now() - timedelta(minutes=2))
    MessageFactory(queue="mail")
    MessageFactory(queue="imports", task=rows.GONE)
    (text,) = warned(login("view_queuestate", username="queues"))
    assert "Queue mail" in text
    assert "gone" not in text
    assert [one["code"] for one in shown(login("view_deadletter", username="dead")).context["warnings"]] == [
        "recent_dead_letters"
    ]


def test_users_without_a_view_permission_are_refused(places: Places, login: Login) -> None:
    response = Client().get(address())
    assert response.status_code == 302
    assert "/login/" in response["Location"]
    assert login(username="without").get(address()).status_code == 404
    assert login(username="customer", is_staff=False).get(address()).status_code == 302


def test_the_list_of_pages_is_shown_below_the_overview(admin_client: Client) -> None:
    text = shown(admin_client).content.decode()
    assert "All pages" in text
    for model in ("message", "semaphore", "runcount"):
        assert f'href="{listed(model)}"' in text.split("All pages")[1]


# --- warnings -----------------------------------------------------------------------------------------------


def test_on_call_see_that_all_is_well(admin_client: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(health.database, "tables", list)  # other tests leave dead rows
    monkeypatch.setattr(
        health.database, "long_transactions", lambda seconds: []
    )  # and other processes have transactions
    StreamLog.objects.all().delete()
    worker = WorkerFactory(queues="*, @*: 5")
    ElectionFactory(worker=worker.id)
    assert warned(admin_client) == {}
    assert "Nothing needs attention." in shown(admin_client).content.decode()


@pytest.mark.parametrize("table", ["queues", "workers", "streams", "database"])
def test_without_an_alarm_the_headline_leads_to_marked_rows(
    admin_client: Client, monkeypatch: pytest.MonkeyPatch, table: str
) -> None:
    monkeypatch.setattr(health, "find_problems", lambda found, name_workers: [])
    monkeypatch.setattr(health, "has_many_dead_rows", lambda stats: table == "database")
    StreamLog.objects.all().delete()
    if table == "queues":
        DelayedFactory(queue="unserved")
    elif table == "workers":
        WorkerFactory(state="draining")
    elif table == "streams":
        ConsumerGroupFactory(stream=a_stream(entries=1))
    response = shown(admin_client)
    assert [link["url"] for link in response.context["marked"]] == [f"#pgbus-{table}-title"]
    assert f'id="pgbus-{table}-title"' in response.content.decode()
    assert "Nothing needs attention." not in response.content.decode()


def test_without_a_worker_the_page_shows_when_the_last_was_seen(admin_client: Client) -> None:
    assert alerts(admin_client, "no_workers")
    gone = WorkerFactory(beat_at=rows.now() - timedelta(minutes=4))
    (none,), (silent,) = alerts(admin_client, "no_workers"), alerts(admin_client, "unresponsive_workers")
    assert gone.name in silent["text"]
    assert "4 min" in silent["text"]
    assert none["url"] == silent["url"] == listed("worker")


def test_a_queue_without_a_worker_is_named_with_the_last_that_served_it(admin_client: Client) -> None:
    WorkerFactory(queues="imports: 5")
    WorkerFactory(name="mailer", queues="mail: 5", beat_at=rows.now() - timedelta(minutes=5))
    MessageFactory(queue="mail", ready_at=rows.now() - timedelta(minutes=4))
    MessageFactory(queue="imports")
    (alert,) = alerts(admin_client, "unserved_queue")
    for value in ("Queue mail", "1 ready job", "4 min", "by mailer"):
        assert value in alert["text"]


@pytest.mark.usefixtures("places")
def test_other_warnings_link_to_the_page_that_fixes_them(admin_client: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    WorkerFactory(queues="*, @*: 5", listening=False)
    QueueStateFactory(queue="reports", paused_at=rows.now())
    MessageFactory(queue="reports", task=rows.GONE)
    messages = TableStats(name="pgbus_messages", live=100, dead=120_000, size=1 << 20, vacuumed=900.0)
    levels = TableStats(name="pgbus_levels", live=1, dead=0, size=1 << 13, vacuumed=None)
    session = OpenTransaction(
        prepared=False, name="4711", about="shop-web, shop, idle", seconds=843.0, holds_snapshot=True
    )
    monkeypatch.setattr(health.database, "tables", lambda: [messages, levels])
    monkeypatch.setattr(health.database, "long_transactions", lambda seconds: [session])
    group = EntryException.objects.get(status="dead").group
    expected = {
        "polling_workers": (listed("worker"), ["1 worker"]),
        "paused_queue": (listed("queuestate"), ["reports", "1 ready job"]),
        "recent_dead_letters": (listed("error", f"?task={DeadLetter.objects.get().task}"), ["1 dead letter"]),
        "dead_entries": (
            listed("streamlog", f"{group.stream_id}/change/?group={group.name}#failed"),
            ["1 dead letter"],
        ),
        "unknown_task": (listed("message", f"?q={rows.GONE}"), [rows.GONE]),
        "long_transaction": ("#pgbus-database", ["14 min 3 s", "4711 (shop-web, shop, idle)"]),
        "dead_rows": ("#pgbus-database", ["pgbus_messages", "120,000 dead", "100 live"]),
    }
    warnings = shown(admin_client).context["warnings"]
    for code, (url, values) in expected.items():
        (alert,) = [one for one in warnings if one["code"] == code and values[0] in plain(one["text"])]
        assert alert["url"] == url
        assert all(value in plain(alert["text"]) for value in values)
    assert not [one for one in warnings if "pgbus_levels" in one["text"]]
    text = unescape(shown(admin_client).content.decode())
    assert 'id="pgbus-database"' in text
    assert "SELECT pg_terminate_backend(4711)" in text


@pytest.mark.django_db(transaction=True)
def test_code_that_exits_on_import_breaks_neither_page_nor_server(admin_client: Client) -> None:
    MessageFactory(task="tests.admin.exits.on_import")
    (alert,) = alerts(admin_client, "unknown_task")
    assert "tests.admin.exits.on_import" in alert["text"]


def test_an_open_transaction_is_reported_with_its_owner() -> None:
    with sessions() as other:
        other.sql("SET application_name = 'shop-web'")
        other.open()
        other.sql("SELECT 1")
        (found,) = [one for one in health.database.long_transactions(0.0) if "shop-web" in one.about]
        assert (found.prepared, found.name) == (False, str(other.pid))
        assert health.database.long_transactions() == []
        other.roll_back()


def test_the_advice_for_a_prepared_transaction_uses_its_name() -> None:
    from django_pgbus.admin.overview.tables import transaction_row

    held = OpenTransaction(prepared=True, name="it's", about="shop", seconds=700.0, holds_snapshot=True)
    assert transaction_row(held)["end"] == "ROLLBACK PREPARED 'it''s'"


def test_warnings_of_each_kind_are_limited(admin_client: Client) -> None:
    WorkerFactory(queues="imports: 5")
    for number in range(9):
        MessageFactory(queue=f"q{number}")
    *named, rest = [alarm for alarm in shown(admin_client).context["warnings"] if alarm["code"] == "unserved_queue"]
    assert (len(named), rest["subject"]) == (4, "And 5 more")
    assert "q4" in rest["cause"]


# --- a part that fails --------------------------------------------------------------------------------------


def away() -> Any:
    raise OperationalError("the database system is shutting down")


def wrong() -> Any:
    raise ValueError("a fault of ours")


def failing() -> Any:
    with connection.cursor() as cursor:
        cursor.execute("SELECT 1 / 0")


def slow() -> Any:
    exceed_statement_timeout(reading.STATEMENT_TIMEOUT_MS)


PARTS_WITHOUT_BROKERS = [name for name in reading.PARTS if name not in {"inboxes", "relays"}]


@pytest.mark.parametrize("part", PARTS_WITHOUT_BROKERS)
@pytest.mark.parametrize(
    "fault",
    [away, wrong, failing],
    ids=lambda fault: fault.__name__,
)
def test_a_failing_section_does_not_affect_the_others(
    part: str, fault: Callable[[], Any], places: Places, admin_client: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setitem(reading.PARTS, part, replace(reading.PARTS[part], read=fault))
    response = shown(admin_client)
    assert response.context["unread"] == [str(reading.PARTS[part].label)]
    text = response.content.decode()
    assert "Currently unavailable:" in text
    read = {card["label"] for card in response.context["cards"] if card["number"] != formatting.EMPTY_VALUE}
    missing = {
        "queues": {"ready", "oldest ready", "running", "delayed", "dead letters", "dead letter"},
        "workers": {"worker"},
        "parked": {"parked"},
        "delays": {"retrying"},
        "series": {"finished per minute"},
        "paces": {"finished per minute"},
    }
    everything = {"ready", "oldest ready", "running", "delayed", "retrying", "parked", "dead letter", "worker"}
    assert read == (everything | {"finished per minute"}) - missing.get(part, set())


def test_a_section_that_times_out_shows_a_notice(
    places: Places, admin_client: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setitem(reading.PARTS, "parked", replace(reading.PARTS["parked"], read=slow))
    response = shown(admin_client)
    assert response.context["unread"] == ["parked jobs (took too long)"]
    assert cards(admin_client)["ready"]["number"] == "1"


def test_the_list_of_pages_works_without_the_database(
    places: Places, admin_client: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(reading, "statement_timeout", lambda timeout_ms: away())
    response = shown(admin_client)
    assert len(response.context["unread"]) == len(reading.PARTS) - 1
    assert {card["number"] for card in response.context["cards"]} == {formatting.EMPTY_VALUE}
    text = response.content.decode()
    assert "Queue statistics are currently unavailable." in text
    assert f'href="{listed("semaphore")}"' in text


def test_an_internal_error_is_logged(
    places: Places, admin_client: Client, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setitem(reading.PARTS, "parked", replace(reading.PARTS["parked"], read=away))
    shown(admin_client)
    assert not caplog.records
    monkeypatch.setitem(reading.PARTS, "parked", replace(reading.PARTS["parked"], read=wrong))
    shown(admin_client)
    assert [record.exc_info[0] for record in caplog.records if record.name == "django_pgbus"] == [ValueError]


# --- bounds and markup --------------------------------------------------------------------------------------


def asked(client: Client) -> int:
    ContentType.objects.clear_cache()
    with CaptureQueriesContext(connection) as queries:
        shown(client)
    return len(queries)


def test_the_query_count_does_not_grow_with_the_rows(admin_client: Client, login: Login) -> None:
    StreamLog.objects.all().delete()
    ConsumerGroupFactory(stream=a_stream("first", entries=2), name="totals", cursor__claimed=1)
    ElectionFactory(worker=WorkerFactory().id)
    DeadLetterFactory()
    few = asked(admin_client)
    for number in range(30):
        WorkerFactory(name=f"w{number}")
        MessageFactory(queue=f"q{number}")
        DelayedFactory(queue=f"q{number}")
        DeadLetterFactory(queue=f"q{number}")
        RunCountFactory(minutes_ago=number, queue=f"q{number}", task=f"shop.tasks.t{number}")
        stream = a_stream(f"s{number}", entries=2)
        for name in ("one", "two"):
            ConsumerGroupFactory(stream=stream, name=name, cursor__claimed=1)
    assert asked(admin_client) == few <= 27
    assert asked(login(*SEEN)) <= 28


def test_untrusted_text_is_escaped(admin_client: Client) -> None:
    WorkerFactory(name=EVIL, host=EVIL, queues=EVIL, streams=EVIL)
    WorkerFactory(name=EVIL, queues="<i>: 5", beat_at=rows.now() - timedelta(minutes=2))
    QueueStateFactory(queue=EVIL, paused_at=rows.now(), paused_by=EVIL)
    MessageFactory(queue=EVIL, task=EVIL)
    MessageFactory(queue=mark_safe("<i>"), task=mark_safe(EVIL))
    SubscriptionFactory(pattern="orders.evil", queue=EVIL)
    RunCountFactory(queue=EVIL, task=EVIL)
    stream = a_stream("ledger", entries=3)
    StreamLog.objects.filter(pk=stream.pk).update(name=EVIL)
    ConsumerGroupFactory(stream=stream, name=EVIL, cursor__claimed=1, paused_at=rows.now())
    ConsumerGroupFactory(stream=stream, name=f"{EVIL}2", cursor__claimed=99)
    text = harmless(admin_client, address())
    assert text.count("&lt;script&gt;alert(1)&lt;/script&gt;") > 8
    assert "&lt;i&gt;" in text
    assert "<i>" not in text


def test_names_marked_as_safe_are_still_escaped(admin_client: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    held = OpenTransaction(
        prepared=True, name=mark_safe(EVIL), about=mark_safe(EVIL), seconds=700.0, holds_snapshot=True
    )
    bloated = TableStats(name=mark_safe(EVIL), live=0, dead=20_000, size=1 << 20, vacuumed=None)
    monkeypatch.setattr(health.database, "long_transactions", lambda seconds: [held])
    monkeypatch.setattr(health.database, "tables", lambda: [bloated])
    monkeypatch.setattr(health.missing_code, "unknown_tasks", lambda: {mark_safe(EVIL): ""})
    assert "&lt;script&gt;alert(1)&lt;/script&gt;" in harmless(admin_client, address())


def test_a_name_that_is_not_utf8_is_shown(admin_client: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(health.missing_code, "unknown_tasks", lambda: {"shop.\udcff": ""})
    assert "<strong>shop.\\udcff</strong>" in shown(admin_client).content.decode()


def test_idle_queues_fold_into_one_line(admin_client: Client) -> None:
    WorkerFactory()
    MessageFactory(queue="busy")
    DelayedFactory(queue="later")
    QueueStateFactory(queue="paused", paused_at=rows.now())
    for name in ("quiet", "calm"):
        QueueStateFactory(queue=name, paused_at=None)

    assert set(table(admin_client, "queues")) == {"busy", "later", "paused"}
    assert "calm, quiet" in shown(admin_client).text
