"""The Schedules page: what it shows, its actions and its form."""

from __future__ import annotations

import json
from datetime import timedelta

import pytest
from django.contrib.admin.models import ADDITION, CHANGE, DELETION, LogEntry
from django.contrib.messages import ERROR, SUCCESS, WARNING, get_messages
from django.db import connection
from django.test.utils import CaptureQueriesContext
from django.urls import reverse

from django_pgbus import ensures_uniqueness, run_schedule, schedule, task
from django_pgbus.admin.schedules import page
from django_pgbus.models import Message, Schedule
from django_pgbus.schedules import operations
from django_pgbus.schedules.missed import Skip, encode_skips
from django_pgbus.tasks.masking import MASK
from tests.admin.tasks import charge, import_order
from tests.support.markup import ESCAPED, EVIL, harmless
from tests.support.rows import now

pytestmark = [pytest.mark.django_db, pytest.mark.usefixtures("unlogged_refusals")]

SECRET = "tok_4242424242"
YES = {"post": "yes"}
FORM = {
    "name": "nightly",
    "task": import_order.module_path,
    "cron": "30 2 * * *",
    "timezone": "Europe/Berlin",
    "args": "[7]",
    "missed": "latest",
    "max_missed": 100,
    "overlap": "allow",
}
SAVE = {**FORM, "_save": "1"}


@ensures_uniqueness(key=lambda: "rebuild-index")
@task
def rebuild_index() -> None:
    pass


@pytest.fixture(autouse=True)
def schedulable(settings):
    paths = [import_order.module_path, charge.module_path, "shop.gone.task"]
    settings.PGBUS = {**getattr(settings, "PGBUS", {}), "SCHEDULABLE_TASKS": paths}


def url(view, *schedules):
    return reverse(f"admin:pgbus_schedule_{view}", args=[one.pk for one in schedules])


def a_schedule(name="nightly", target=import_order, args=(7,), kwargs=None, seconds=3600, **columns):
    schedule(name, target, every=seconds, args=args, kwargs=kwargs)
    if columns:
        Schedule.objects.filter(name=name).update(**columns)
    return Schedule.objects.get(name=name)


def listed(client, **query):
    return {row.name: row for row in client.get(url("changelist"), query).context["cl"].result_list}


def last_level(response):
    return list(get_messages(response.wsgi_request))[-1].level


# --- what is shown ------------------------------------------------------------------------------------


def test_states_filters_search_and_overview(admin_client):
    overdue = now() - timedelta(minutes=5)
    a_schedule("active", target=charge, args=[1, SECRET])
    a_schedule("paused", paused_at=now(), next_slot=overdue)
    a_schedule("failing", error="ValueError: no", next_slot=overdue)
    a_schedule("late", next_slot=overdue)
    a_schedule("removed", removed_at=now(), declared_by=["v1"], next_slot=overdue)
    assert [row.state for row in listed(admin_client).values()] == ["active", "failing", "late", "paused", "removed"]
    assert list(listed(admin_client, state="late")) == ["late"]
    assert list(listed(admin_client, source="code")) == ["removed"]
    assert list(listed(admin_client, q="PAUS")) == ["paused"]
    assert list(listed(admin_client, q="tasks.charge")) == ["active"]
    overview = admin_client.get(reverse("admin:app_list", args=["pgbus"])).text
    assert f"{url('changelist')}?state=failing" in overview
    assert f"{url('changelist')}?state=late" in overview


def test_last_outcome_is_the_job_a_later_skip_or_the_error(admin_client):
    a_schedule()
    job_id = int(run_schedule("nightly").id)
    link = reverse("admin:pgbus_message_change", args=[job_id])
    for after_job_id, is_linked in ((None, True), (job_id, False)):
        skip = Skip(first=now(), last=now(), count=1, reason="overlap", after_job_id=after_job_id)
        Schedule.objects.update(skips=json.loads(encode_skips([skip])))
        assert (link in listed(admin_client)["nightly"].last_outcome) is is_linked
    Schedule.objects.update(error="Traceback\nValueError: broken")
    assert "ValueError: broken" in listed(admin_client)["nightly"].last_outcome


def test_query_count_does_not_grow_with_the_rows(admin_client):
    def count_queries(name):
        a_schedule(name)
        run_schedule(name)
        with CaptureQueriesContext(connection) as queries:
            admin_client.get(url("changelist"))
            admin_client.get(url("upcoming"))
        return len(queries)

    assert count_queries("a") == count_queries("b")


def test_upcoming_has_one_row_per_schedule(admin_client):
    a_schedule("each second", seconds=1, next_slot=now() + timedelta(hours=1))
    a_schedule("hourly", next_slot=now() + timedelta(hours=2))
    a_schedule("paused", paused_at=now())
    a_schedule("later", next_slot=now() + timedelta(hours=25))
    rows = admin_client.get(url("upcoming")).context["rows"]
    assert [(row["name"], row["runs"]) for row in rows] == [("each second", "86,400"), ("hourly", "24")]


def test_secrets_are_masked(admin_client):
    one = a_schedule(target=charge, args=[1, SECRET], error=f"ValueError: {SECRET}")
    for view in ("change", "edit"):
        assert SECRET not in admin_client.get(url(view, one)).text
    Schedule.objects.update(task="shop.gone.task", error="")
    for view in ("change", "edit"):
        assert SECRET not in admin_client.get(url(view, one)).text


def test_markup_stays_text_in_the_form(admin_client):
    one = a_schedule(EVIL, args=[EVIL])
    assert ESCAPED in harmless(admin_client, url("edit", one))
    assert ESCAPED in harmless(admin_client, url("add"), data=dict.fromkeys(FORM, EVIL))


# --- actions ------------------------------------------------------------------------------------------


def test_actions_change_the_schedule_and_are_logged(admin_client):
    one = a_schedule()
    admin_client.post(url("pause", one), YES)
    assert Schedule.objects.get().paused_by == "admin"
    assert last_level(admin_client.post(url("pause", one), YES)) == WARNING
    admin_client.post(url("resume", one), YES)
    assert Schedule.objects.get().paused_at is None
    admin_client.post(url("run", one), YES)
    assert Schedule.objects.get().last_job_id == Message.objects.get().pk
    assert last_level(admin_client.post(url("delete", one), YES)) == SUCCESS
    assert not Schedule.objects.exists()
    log = LogEntry.objects.order_by("pk").values_list("object_id", "action_flag")
    assert list(log) == [(str(one.pk), flag) for flag in (CHANGE, CHANGE, CHANGE, DELETION)]


def test_refusals_become_messages(admin_client):
    rebuild_index.enqueue()
    for action, one, level in (
        ("run", a_schedule("unique", rebuild_index, args=[]), WARNING),
        ("run", a_schedule("missing", task="shop.gone.task"), WARNING),
        ("run", a_schedule("damaged", payload="{"), ERROR),
        ("delete", a_schedule("in code", declared_by=["v1"]), WARNING),
    ):
        assert last_level(admin_client.post(url(action, one), YES)) == level
    assert (Schedule.objects.count(), Message.objects.count(), LogEntry.objects.count()) == (4, 1, 0)


# --- the form -----------------------------------------------------------------------------------------


def test_a_schedule_is_previewed_and_then_added(login):
    client = login("view_schedule", "add_schedule")
    assert len(client.post(url("add"), {**FORM, "_preview": "1"}).context["slots"]) == 5
    assert not Schedule.objects.exists()
    response = client.post(url("add"), SAVE)
    one = Schedule.objects.get()
    assert response["Location"] == url("change", one)
    assert (one.cron, one.timezone, json.loads(one.payload)["args"]) == ("30 2 * * *", "Europe/Berlin", [7])
    assert LogEntry.objects.get().action_flag == ADDITION
    assert client.post(url("edit", one), SAVE).status_code == 403


def test_ordinary_spellings_are_accepted(admin_client):
    for typed, field, stored in (
        ({"timezone": " america/new_york"}, "timezone", "America/New_York"),
        ({"cron": "0 8 * January - june MON, Wednesday"}, "cron", "0 8 * Jan-jun MON,Wed"),
        ({"cron": "@daily"}, "cron", "0 0 * * *"),
        ({"cron": "", "every": " 300 "}, "every", timedelta(minutes=5)),
        ({"cron": "", "every": "1 00:00:00", "timezone": ""}, "every", timedelta(days=1)),
        ({"cron": "", "every": "1h 30 Min", "timezone": "UTC"}, "every", timedelta(minutes=90)),
    ):
        assert admin_client.post(url("add"), {**SAVE, **typed}).status_code == 302, typed
        assert getattr(Schedule.objects.get(), field) == stored
        operations.unschedule(SAVE["name"])
    errors = admin_client.post(url("add"), {**SAVE, "timezone": "Berlin", "args": "[7 8]"}).context["form"].errors
    assert "Europe/Berlin" in errors["timezone"][0]
    assert "column 4" in errors["args"][0]


def test_an_interval_is_saved_with_the_prefilled_zone_and_shown_for_an_edit(admin_client, settings):
    settings.TIME_ZONE = SAVE["timezone"]
    admin_client.post(url("add"), {**SAVE, "cron": "", "every": "1d"})
    form = admin_client.get(url("edit", Schedule.objects.get())).context["form"]
    assert form["every"].value() == "1 00:00:00"
    assert not form.fields["every"].has_changed(form.initial["every"], "24h")


def test_errors_are_shown_at_their_field(admin_client):
    for field, changes in (
        ("name", {"name": "a\tb"}),
        ("task", {"task": rebuild_index.module_path}),
        ("task", {"task": "shop.gone.task"}),
        ("cron", {"cron": "0 0 30 2 *"}),
        ("cron", {"every": "60"}),
        ("every", {"cron": "", "every": "0"}),
        ("every", {"cron": "", "every": "24:00"}),
        ("every", {"cron": "", "every": "nan"}),
        ("every", {"cron": "", "every": "1e99"}),
        ("timezone", {"cron": "", "every": "1d", "timezone": "Asia/Tokyo"}),
        ("timezone", {"timezone": "Mars/Olympus"}),
        ("args", {"args": "[" * 100_000}),
        ("args", {"args": "[NaN]"}),
        ("args", {"args": ""}),
        ("kwargs", {"kwargs": "[]"}),
        ("kwargs", {"kwargs": '{"colour": 1}'}),
    ):
        assert list(admin_client.post(url("add"), SAVE | changes).context["form"].errors) == [field]
    assert not Schedule.objects.exists()


@pytest.mark.parametrize("is_added_meanwhile", [False, True])
def test_add_does_not_overwrite(admin_client, monkeypatch, is_added_meanwhile):
    a_schedule()
    if is_added_meanwhile:  # The view's own lookup misses the row.
        monkeypatch.setattr(page, "store", type("Store", (), {"lock": lambda name: None}))
    assert list(admin_client.post(url("add"), SAVE).context["form"].errors) == ["name"]
    assert Schedule.objects.get().cron is None


def test_nothing_can_be_added_without_the_setting(admin_client, settings):
    settings.PGBUS = {**settings.PGBUS, "SCHEDULABLE_TASKS": []}
    assert "SCHEDULABLE_TASKS" in admin_client.post(url("add"), SAVE).text
    assert not Schedule.objects.exists()


@pytest.mark.parametrize(
    ("args", "kwargs"), [([1, SECRET], {}), ([1], {"token": SECRET})], ids=["positional", "keyword"]
)
def test_edit_keeps_secret_name_task_options_and_pause(login, args, kwargs):
    client = login("view_schedule", "change_schedule")
    one = a_schedule(target=charge.using(priority=5), args=args, kwargs=kwargs, paused_at=now())
    shown = client.get(url("edit", one)).context["form"].initial
    client.post(url("edit", one), {**SAVE, "name": "other", "args": shown["args"], "kwargs": shown["kwargs"]})
    saved = Schedule.objects.get()
    assert saved.cron == FORM["cron"]
    for column in ("name", "task", "payload", "priority", "paused_at"):
        assert getattr(saved, column) == getattr(one, column)
    assert SECRET not in LogEntry.objects.get().change_message


def test_edit_keeps_an_expression_that_requires_a_day_and_a_weekday(admin_client):
    one = a_schedule(cron="0 0 13 * +5", every=None)
    shown = admin_client.get(url("edit", one)).context["form"].initial
    admin_client.post(url("edit", one), {**SAVE, "cron": shown["cron"], "overlap": "skip"})
    assert Schedule.objects.values_list("cron", "overlap").get() == ("0 0 13 * +5", "skip")


def test_a_secret_can_be_replaced_but_not_moved(admin_client):
    one = a_schedule(target=charge, args=[1, SECRET])
    moved = admin_client.post(url("edit", one), {**SAVE, "args": json.dumps([MASK, "x"])})
    assert list(moved.context["form"].errors) == ["args"]
    admin_client.post(url("edit", one), {**SAVE, "args": '[1, "tok_new"]'})
    assert json.loads(Schedule.objects.get().payload)["args"] == [1, "tok_new"]
    assert "tok_new" not in LogEntry.objects.get().change_message


def test_edit_keeps_a_nested_credential_with_its_own_item(admin_client):
    accounts = [{"host": "a", "password": SECRET}, {"host": "b", "password": "another"}]
    one = a_schedule(target=charge, args=[{"accounts": accounts, "size": 1}, "tok"])
    (shown, _) = json.loads(admin_client.get(url("edit", one)).context["form"].initial["args"])
    assert SECRET not in str(shown)
    moved = admin_client.post(
        url("edit", one), {**SAVE, "args": json.dumps([{"accounts": shown["accounts"][1:]}, MASK])}
    )
    assert list(moved.context["form"].errors) == ["args"]
    admin_client.post(url("edit", one), {**SAVE, "args": json.dumps([{**shown, "size": 2}, MASK])})
    assert json.loads(Schedule.objects.get().payload)["args"] == [{"accounts": accounts, "size": 2}, "tok"]


def test_edit_masks_a_value_that_quotes_a_credential_also_beside_an_error(admin_client):
    account = {"url": f"https://example.com/?p={SECRET}", "password": SECRET, "size": 1}
    one = a_schedule(target=charge, args=[account, "tok"])
    page = admin_client.get(url("edit", one))
    (shown, _) = json.loads(page.context["form"].initial["args"])
    refused = admin_client.post(url("edit", one), {**SAVE, "args": json.dumps([{**shown, "size": "\x00"}, MASK])})
    assert list(refused.context["form"].errors) == ["args"]
    assert SECRET.encode() not in page.content + refused.content
    admin_client.post(url("edit", one), {**SAVE, "args": json.dumps([{**shown, "size": 2}, MASK])})
    assert json.loads(Schedule.objects.get().payload)["args"] == [{**account, "size": 2}, "tok"]


A, B = {"host": "a", "password": "first"}, {"host": "b", "password": "second"}
TWIN = {**A, "password": "second"}


@pytest.mark.parametrize(
    ("stored", "hosts", "saved"),
    [
        ([A, TWIN], "a", None),
        ([A, TWIN], "aa", [A, TWIN]),
        ([A], "c", [{**A, "host": "c"}]),
        ([A, B], "cb", [{**A, "host": "c"}, B]),
        ([A, B], "a", [A]),
        ([A, B], "c", None),
        ([A, B], "ba", None),
        ([A, B], "cd", None),
    ],
)
def test_a_masked_item_gets_only_its_own_secret_back(admin_client, stored, hosts, saved):
    one = a_schedule(target=charge, args=[stored, "tok"])
    edited = [{"host": host, "password": MASK} for host in hosts]
    response = admin_client.post(url("edit", one), {**SAVE, "args": json.dumps([edited, MASK])})
    assert response.status_code == (302 if saved else 200)
    assert json.loads(Schedule.objects.get().payload)["args"] == [saved or stored, "tok"]


def test_edit_is_refused_for_code_and_for_unlisted_tasks(admin_client):
    for one in (a_schedule(declared_by=["v1"]), a_schedule("unlisted", rebuild_index, args=[])):
        assert admin_client.post(url("edit", one), SAVE).context["refusal"]
    assert not Schedule.objects.filter(cron__isnull=False).exists()


def test_edit_does_not_recreate_a_deleted_schedule(admin_client, monkeypatch):
    one = a_schedule()
    monkeypatch.setattr(page, "why_not_editable", lambda found: operations.unschedule(found.name) and "")
    assert admin_client.post(url("edit", one), SAVE).context["form"].non_field_errors()
    assert not Schedule.objects.exists()


def test_a_form_that_was_opened_before_another_edit_is_refused(admin_client):
    one = a_schedule()
    opened = {**SAVE, "version": admin_client.get(url("edit", one)).context.get("version", "")}
    assert admin_client.post(url("edit", one), {**opened, "args": "[8]"}).status_code == 302
    refused = admin_client.post(url("edit", one), {**opened, "overlap": "skip"})
    assert Schedule.objects.get().overlap == "allow"
    assert refused.context["form"]["args"].value() == "[8]"
    assert f'value="{refused.context["version"]}"' in refused.text
    assert LogEntry.objects.count() == 1

    Schedule.objects.update(paused_at=now(), last_slot=now())  # Neither is part of the form.
    admin_client.post(url("edit", one), {**SAVE, "version": refused.context["version"], "overlap": "skip"})
    assert Schedule.objects.get().overlap == "skip"
