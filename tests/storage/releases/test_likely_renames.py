"""A handler, a consumer group or a schedule that seems to have been renamed repeats no work, and loses none."""

from __future__ import annotations

import re
import sys
from dataclasses import dataclass
from datetime import timedelta
from unittest import mock

import pytest
from django.core.management import CommandError, call_command
from django.db import transaction

from django_pgbus import Stream, apps, pause_schedule, publish, resume_schedule, run_schedule
from django_pgbus.events import declarations, subscriptions
from django_pgbus.events.reconciling import reconcile
from django_pgbus.models import ConsumerGroup, Message, ProcessedEvent, Release, Schedule, ScheduleVersion, Subscription
from django_pgbus.operations.reporting.health import health_report
from django_pgbus.operations.reporting.task_names import stored_names
from django_pgbus.storage.postgres.sql import MARK_TEST_DATABASE
from django_pgbus.storage.releases import known, lookalikes
from django_pgbus.storage.releases.needs import Need
from django_pgbus.streams import groups
from django_pgbus.tasks.lookup import find_task
from django_pgbus.testing import consume_stream, deliver_published
from tests.events.examples import a_handler, seen
from tests.support import stored
from tests.support.sessions import execute
from tests.support.texts import replaced

# `OPTION` marks the place for the option that keeps the old name.
HANDLER = "@subscribe('a', idempotent=True, OPTION)\ndef {}(event): seen.append(event.topic)\n"
GROUP = "@consume('ledger', **{{'group': '{}'}} | dict(OPTION))\ndef send(entry): seen.append(entry.payload)\n"
SCHEDULE = "@recurring(**{{'every': {every}, 'name': {name!r}}} | dict(OPTION))\n@task\ndef {function}(): ...\n"
BYSTANDERS = """
@subscribe("other")
def other_handler(event): ...

@consume("ledger", group="other", start="end")
def other_consumer(entry): ...

@recurring(every=7, name="other")
@task
def other_task(): ...
"""


def schedule(function="report", name=None, every=60):
    return SCHEDULE.format(function=function, name=name, every=every)


@dataclass
class Rename:
    old_name: str
    new_name: str
    before: str
    after: str
    module: str = "tasks"

    @property
    def old(self):
        return self.before.replace("OPTION", "")

    def new(self, option="", beside=""):
        code = self.after.replace("OPTION", option)
        return {"tasks": code + beside} if self.module == "tasks" else {"tasks": beside, self.module: code}


RENAMES = {
    "renamed handler": Rename("yard.tasks.audit", "yard.tasks.log", HANDLER.format("audit"), HANDLER.format("log")),
    "moved handler": Rename("yard.tasks.audit", "yard.handlers.audit", *[HANDLER.format("audit")] * 2, "handlers"),
    "group": Rename("ledger/mails", "ledger/mail", GROUP.format("mails"), GROUP.format("mail")),
    "schedule": Rename("one", "two", schedule(name="one"), schedule(name="two", every=30)),
    "renamed recurring task": Rename("yard.tasks.report", "yard.tasks.send", schedule(), schedule("send")),
    "moved recurring task": Rename("yard.tasks.report", "yard.schedules.report", schedule(), schedule(), "schedules"),
}
each_rename = pytest.mark.parametrize("rename", RENAMES.values(), ids=RENAMES)


@pytest.fixture
def app(deployed):
    seen.clear()
    return deployed


def stored_declarations():
    return {
        *Subscription.objects.values_list("handler", flat=True),
        *(f"ledger/{name}" for name in ConsumerGroup.objects.values_list("name", flat=True)),
        *Schedule.objects.values_list("name", flat=True),
    }


def reported():
    return [problem.text for problem in health_report().problems if problem.code == "likely_rename"]


def refusal(app, code):
    with pytest.raises(CommandError, match="No migration was applied") as raised:
        app.migrate(code)
    return str(raised.value)


def make_work():
    """Give whichever of the handler, the group and the schedule is deployed a waiting job or a handled entry."""
    publish("a")
    if ConsumerGroup.objects.exists():
        Stream("ledger").append(1)
        consume_stream("ledger")
    for row in Schedule.objects.all():
        run_schedule(row.name)


def stop_with_work(app, rename):
    worker = app.deploy(rename.old)
    make_work()
    stored.stop_workers(worker)


def option_in(text):
    return re.search(r'(name|group)="[^"]+"', text)[0]


@each_rename
def test_migrate_refuses_until_the_code_keeps_the_old_name(app, rename):
    app.deploy(rename.old)
    releases = Release.objects.count()
    said = refusal(app, rename.new())
    assert rename.new_name in said
    assert refusal(app, rename.new()) == said
    assert Release.objects.count() == releases

    app.deploy(rename.new(option_in(said)))
    assert stored_declarations() == {rename.old_name}
    assert not reported()


@each_rename
@pytest.mark.parametrize("by_prefix", [False, True])
def test_a_new_one_starts_once_the_setting_lists_the_old_name(app, rename, settings, by_prefix):
    app.deploy(rename.old)
    settings.PGBUS = {"NOT_RENAMED": [rename.old_name[:-1], "unrelated*"]}
    listed = re.search(r'add "([^"]+)" to .*NOT_RENAMED', refusal(app, rename.new()))[1]
    settings.PGBUS = {"NOT_RENAMED": [listed[:-1] + "*" if by_prefix else listed]}
    app.deploy(rename.new())
    assert stored_declarations() == {rename.old_name, rename.new_name}

    settings.PGBUS = {"NOT_RENAMED": []}  # One deploy is enough.
    assert "Warning" not in app.migrate(rename.new())


@each_rename
def test_a_worker_skips_only_the_rename_and_status_names_it(app, rename):
    stop_with_work(app, rename)
    for _restart in range(2):
        worker = app.start(rename.new(beside=BYSTANDERS))
        stored.let_pass(2 * known.GRACE)
        Schedule.objects.filter(name=rename.old_name).update(removed_at=known.view().now)
        reconcile()
        assert stored_declarations() == {rename.old_name, "yard.tasks.other_handler", "ledger/other", "other"}
        (text,) = reported()
        stored.stop_workers(worker)
    assert reported() == [text], "a burst has ended"
    assert rename.new_name in text
    with pytest.raises((CommandError, SystemExit)):
        call_command("pgbus", "status", "--check")
    refusal(app, rename.new())

    app.start(rename.new(option_in(text)))
    assert not reported()
    assert rename.new_name not in stored_declarations()


@each_rename
def test_a_rollback_ends_the_report(app, rename):
    stop_with_work(app, rename)
    stored.stop_workers(app.start(rename.new()))
    app.deploy(rename.old)
    assert not reported()


@each_rename
def test_a_rollback_or_an_old_container_is_not_refused(app, rename, settings):
    stored.stop_workers(app.deploy(rename.old))
    settings.PGBUS = {"NOT_RENAMED": [rename.old_name]}
    app.deploy(rename.new())
    stored.let_pass(2 * known.MAX_WAIT)
    reconcile()
    settings.PGBUS = {"NOT_RENAMED": []}
    assert "Warning" not in app.migrate(rename.old)
    app.start(rename.old)
    assert not reported()


@each_rename
def test_unapplying_migrations_is_not_refused_and_does_not_start_the_rename(app, rename):
    app.deploy(rename.old)
    assert f"Skipped {rename.new_name}" in app.migrate(rename.new(), plan=[(mock.Mock(app_label="yard"), True)])
    assert stored_declarations() == {rename.old_name}
    assert not reported()


@each_rename
@pytest.mark.parametrize("sign", ["test run", "mark"])
def test_a_test_database_is_not_refused(app, rename, sign):
    app.deploy(rename.old)
    if sign == "mark":
        MARK_TEST_DATABASE.execute()
    with mock.patch.object(lookalikes, "is_test_run", return_value=sign == "test run"):
        app.deploy(rename.new())
    assert rename.new_name in stored_declarations()


@each_rename
def test_a_name_that_may_be_another_services_gets_one_warning(app, rename):
    app.deploy(rename.old)
    Release.objects.update(apps=["yard", "billing"])
    assert re.search(f"Warning.*{rename.new_name}.*{rename.old_name}", app.migrate(rename.new()))
    assert "Warning" not in app.migrate(rename.new())
    app.start(rename.new())
    assert rename.new_name in stored_declarations()


@each_rename
def test_a_first_deploy_and_an_addition_are_not_refused(app, rename):
    assert "Warning" not in app.migrate(rename.old)
    app.start(rename.old)
    assert "Warning" not in app.migrate(rename.new(beside="\n" + rename.old))


@pytest.mark.parametrize(
    ("before", "after"),
    [
        pytest.param(HANDLER.format("audit"), HANDLER.format("log") + "audit = log", id="handler with an alias"),
        pytest.param(HANDLER.format("audit"), replaced(HANDLER.format("audit"), "OPTION", "name='n'"), id="name added"),
        pytest.param(schedule(), schedule("send") + "report = send", id="task with an alias"),
        pytest.param(HANDLER.format("audit"), replaced(HANDLER.format("log"), "'a'", "'b'"), id="other topic"),
        pytest.param(GROUP.format("a"), replaced(GROUP.format("b"), "send", "index"), id="other handler"),
        pytest.param(GROUP.format("a"), replaced(GROUP.format("b"), "ledger", "sales"), id="other stream"),
        pytest.param(GROUP.format("a"), replaced(GROUP.format("a"), "send", "index"), id="same group"),
        pytest.param(schedule(), schedule("send", every=30), id="other task and timing"),
    ],
)
def test_other_changes_are_not_refused(app, before, after):
    app.deploy(before.replace("OPTION", ""))
    assert "Warning" not in app.migrate(after.replace("OPTION", ""))


def test_a_subscription_that_no_release_declares_gets_one_warning(app):
    subscriptions.declare([a_handler("billing.handlers.audit", "a")])
    code = RENAMES["moved handler"].old
    assert "billing.handlers.audit" in app.migrate(code)
    assert "Warning" not in app.migrate(code)


def test_a_module_that_fails_to_import_has_not_lost_its_handler(app):
    rename = RENAMES["moved handler"]
    app.deploy(rename.old)
    assert "Warning" in app.migrate(rename.new(beside="import a_missing_library\n" + rename.old))


def test_a_schedule_that_was_removed_earlier_resembles_nothing(app):
    rename = RENAMES["renamed recurring task"]
    stored.stop_workers(app.deploy(rename.old))
    app.deploy("")
    Schedule.objects.update(removed_at=known.view().now)
    assert "Warning" not in app.migrate(rename.new())


def test_nothing_is_imported_or_refused_before_the_first_tables_exist(app):
    app.deploy(RENAMES["group"].old)
    app.write(RENAMES["group"].new())
    apps._before_migrate(using="default", plan=[(mock.Mock(app_label="pgbus", initial=True), False)])
    assert "yard.tasks" not in sys.modules


def test_the_events_of_a_skipped_handler_wait_and_are_handled_once(app):
    rename = RENAMES["moved handler"]
    old = app.deploy(rename.old)
    publish("a", event_id="before")
    deliver_published()
    stored.stop_workers(old)
    app.start(rename.new())
    assert publish("a", event_id="before") == publish("a", event_id="between") == 1
    assert Need("handler", rename.old_name).is_awaited(known.view().now - known.GRACE)
    app.start(rename.new(f"name={rename.old_name!r}"))
    deliver_published()
    assert seen == ["a", "a"]


def test_a_group_that_keeps_its_name_goes_on_where_it_stopped(app):
    rename = RENAMES["group"]
    app.deploy(rename.old)
    Stream("ledger").append(1)
    consume_stream("ledger")
    Stream("ledger").append(2)
    app.deploy(rename.new(option_in(refusal(app, rename.new()))))
    consume_stream("ledger")
    assert seen == [1, 2]


def stop(worker):
    stored.stop_workers(worker)
    ScheduleVersion.objects.update(expires_at=known.view().now - timedelta(hours=1))


@each_rename
@pytest.mark.parametrize("migrates", [True, False], ids=["migrate", "only a worker"])
def test_a_rename_without_work_or_worker_runs_and_is_never_refused(app, rename, migrates):
    stop(app.deploy(rename.old))
    if migrates:
        assert re.search(f"Warning.*{rename.new_name}.*{rename.old_name}", app.migrate(rename.new()))
    for code, name in [(rename.new(), rename.new_name), (rename.old, rename.old_name)] * 2:
        if migrates:
            said = app.migrate(code)
            assert "Warning" not in said or rename is RENAMES["group"]  # Each switch replaces the group.
        worker = app.start(code)
        assert name in stored_declarations()
        assert not reported()
        publish("a")
        stop(worker)


@each_rename
def test_both_run_once_the_branches_are_merged(app, rename):
    stop(app.deploy(rename.old))
    app.deploy(rename.new())
    app.deploy(rename.new(beside="\n" + rename.old))
    assert stored_declarations() == {rename.old_name, rename.new_name}
    assert not reported()


def test_the_old_handler_misses_no_event_if_the_deploy_is_abandoned_after_migrate(app):
    rename = RENAMES["renamed handler"]
    stop(app.deploy(rename.old))
    app.migrate(rename.new())
    publish("a")
    assert Message.objects.filter(task=rename.old_name).count() == 1


def test_a_new_schedule_does_not_inherit_the_missed_slots_of_its_lookalike(app):
    rename = RENAMES["renamed recurring task"]
    stop(app.deploy(rename.old))
    yesterday = known.view().now - timedelta(days=1)
    Schedule.objects.update(next_slot=yesterday)
    app.deploy(rename.new())
    assert Schedule.objects.get(name=rename.new_name).next_slot > yesterday + timedelta(hours=23)


PAUSABLE = {name: rename for name, rename in RENAMES.items() if "handler" not in name}
each_pausable = pytest.mark.parametrize("rename", PAUSABLE.values(), ids=PAUSABLE)


def stop_paused(app, rename):
    worker = app.deploy(rename.old)
    if rename is RENAMES["group"]:
        groups.pause(*rename.old_name.split("/"))
    else:
        pause_schedule(rename.old_name)
    stop(worker)


def unpaused():
    return [*ConsumerGroup.objects.filter(paused_at=None), *Schedule.objects.filter(paused_at=None)]


@each_pausable
def test_a_rename_lifts_no_pause(app, rename):
    stop_paused(app, rename)
    said = refusal(app, rename.new())
    assert "is paused" in said

    stop(app.start(rename.new()))
    assert reported()
    assert stored_declarations() == {rename.old_name}

    app.deploy(rename.new(option_in(said)))
    assert stored_declarations() == {rename.old_name}
    assert not unpaused()


@each_pausable
@pytest.mark.parametrize("remedy", ["resume", "NOT_RENAMED"])
def test_a_new_one_starts_in_place_of_a_paused_one_on_request(app, rename, remedy, settings):
    stop_paused(app, rename)
    if remedy == "NOT_RENAMED":
        settings.PGBUS = {"NOT_RENAMED": [rename.old_name]}
    elif rename is RENAMES["group"]:
        groups.resume(*rename.old_name.split("/"))
    else:
        resume_schedule(rename.old_name)
    app.deploy(rename.new())
    assert rename.new_name.removeprefix("ledger/") in [row.name for row in unpaused()]


def group(name, start):
    return "from datetime import UTC, datetime\n" + GROUP.format(name).replace("OPTION", f"start={start}")


BEGINNING, END = "'beginning'", "'end'"


@pytest.mark.parametrize("start", [BEGINNING, END])
@pytest.mark.parametrize("migrates", [True, False], ids=["migrate", "only a worker"])
def test_the_rollback_of_a_group_that_replaced_an_idle_one_repeats_no_entry(app, migrates, start):
    stop(app.deploy(group("old", start)))
    worker = (app.deploy if migrates else app.start)(group("new", start))
    assert stored_declarations() == {"ledger/new"}
    Stream("ledger").append(1)
    consume_stream("ledger")
    stop(worker)
    Stream("ledger").append(2)

    assert option_in(refusal(app, group("old", start))) == 'group="new"'
    stop(app.start(group("old", start)))
    assert stored_declarations() == {"ledger/new"}
    assert reported()

    app.deploy(group("new", start))
    consume_stream("ledger")
    assert seen == [1, 2]


def test_the_old_group_misses_no_entry_if_the_deploy_is_abandoned_after_migrate(app):
    stop(app.deploy(group("old", BEGINNING)))
    Stream("ledger").append(1)
    app.migrate(group("new", BEGINNING))
    Stream("ledger").append(2)
    app.start(group("old", BEGINNING))
    assert stored_declarations() == {"ledger/old"}
    consume_stream("ledger")
    assert seen == [1, 2]


@pytest.mark.parametrize(
    ("start", "is_refused"),
    [
        ("1", False),
        ("2", True),
        ("datetime(2000, 1, 1, tzinfo=UTC)", False),
        ("datetime(2999, 1, 1, tzinfo=UTC)", True),
    ],
)
def test_a_group_is_not_replaced_by_one_that_starts_after_its_waiting_entries(app, start, is_refused):
    app.migrate(group("old", BEGINNING))
    Stream("ledger").append(1)
    (refusal if is_refused else type(app).migrate)(app, group("new", start))
    assert stored_declarations() == {"ledger/old" if is_refused else "ledger/new"}


@pytest.mark.parametrize("work", ["failed entry", "routed job"])
def test_a_group_with_work_from_entries_that_are_older_than_itself_is_not_idle(app, work):
    app.migrate("ledger = Stream('ledger')")
    Stream("ledger").append(1)
    app.migrate(group("old", BEGINNING))
    consume_stream("ledger")
    if work == "failed entry":
        ConsumerGroup.objects.get().exceptions.create(position=1, status="dead")
    else:
        execute("UPDATE pgbus_stream_cursors SET advanced_at = now()")  # Routing leaves no other trace in the group.
    assert "has handled entries" in refusal(app, group("new", END))


def test_a_group_starts_no_later_than_the_one_that_it_replaces(app):
    app.migrate(group("old", END))
    with transaction.atomic():  # To `migrate`, this gap looks like an entry that is about to be committed.
        Stream("ledger").append(1)
        transaction.set_rollback(True)
    app.migrate(group("new", END))
    assert list(ConsumerGroup.objects.values_list("name", "cursor__claimed")) == [("new", 0)]


def test_a_group_that_may_be_another_services_is_not_forgotten(app):
    stop(app.deploy(group("old", BEGINNING)))
    Release.objects.update(apps=["yard", "billing"])
    app.deploy(group("new", BEGINNING))
    assert stored_declarations() == {"ledger/old", "ledger/new"}


def test_a_group_is_not_forgotten_while_another_lookalike_is_held_back_for_it(app):
    stop(app.deploy(group("old", BEGINNING)))
    Stream("ledger").append(1)
    app.start(group("new", BEGINNING) + group("late", END))
    assert stored_declarations() == {"ledger/old", "ledger/new"}


@pytest.mark.parametrize("change", ["entry", "pause", "worker"])
def test_a_group_that_is_no_longer_idle_when_its_lookalike_is_created_is_not_forgotten(app, change):
    stop(app.deploy(group("old", END)))
    declare = groups.declare_for_migrate

    def change_and_declare(using):
        if change == "entry":
            Stream("ledger").append(1)
        elif change == "pause":
            groups.pause("ledger", "old")
        else:
            stored.add_worker_row(None)
            execute("UPDATE pgbus_workers SET streams = 'ledger/old'")
        return declare(using)

    with mock.patch.object(groups, "declare_for_migrate", change_and_declare):
        app.migrate(group("new", END))
    assert stored_declarations() == {"ledger/old", "ledger/new"}


@pytest.mark.parametrize(
    ("start", "has_later_entry", "is_refused"),
    [("beginning", False, False), ("beginning", True, False), ("end", False, False), ("end", True, True)],
)
def test_a_group_that_has_handled_nothing_is_refused_only_if_entries_would_be_skipped(
    app, start, has_later_entry, is_refused
):
    app.migrate("ledger = Stream('ledger')")
    Stream("ledger").append(0)
    old, new = (GROUP.format(name).replace("OPTION", f"start={start!r}") for name in ("old", "new"))
    app.migrate(old)
    if has_later_entry:
        Stream("ledger").append(1)
    assert "ledger/old" in (refusal(app, new) if is_refused else app.migrate(new))


WAITING = {
    "pgbus_delayed": {"due_at": "now()"},
    "pgbus_blocked_executions": {"waits_for": "'semaphore'", "key": "'k'"},
    "pgbus_dead_letters": {"reason": "'exhausted'", "died_at": "now()"},
}


@pytest.mark.parametrize("rename", [RENAMES["renamed handler"], RENAMES["renamed recurring task"]])
@pytest.mark.parametrize("place", ["ready", "running", *WAITING])
def test_a_job_in_any_table_refuses_the_rename_until_it_is_gone(app, rename, place):
    stop_with_work(app, rename)
    if place == "running":
        Message.objects.update(leased_until=known.view().now)
    elif more := WAITING.get(place):
        columns = "id, queue, task, payload, event_id, topic"
        execute(
            f"WITH job AS (DELETE FROM pgbus_messages RETURNING *) INSERT INTO {place} ({columns}, {', '.join(more)}) "
            f"SELECT {columns}, {', '.join(more.values())} FROM job"
        )
    refusal(app, rename.new())
    execute(f"DELETE FROM {place if place in WAITING else 'pgbus_messages'}")
    assert "Warning" in app.migrate(rename.new())


@pytest.mark.parametrize(("suffix", "is_refused"), [("", True), ("@acme", True), ("@#a", True), ("_log", False)])
def test_a_claim_of_any_tenant_refuses_the_rename(app, suffix, is_refused):
    rename = RENAMES["renamed handler"]
    worker = app.deploy(rename.old)
    publish("a")
    deliver_published()
    assert ProcessedEvent.objects.update(handler=rename.old_name + suffix) == 1
    stop(worker)
    assert (refusal if is_refused else type(app).migrate)(app, rename.new())


def test_a_claim_of_a_handler_that_is_not_idempotent_refuses_the_rename(app):
    old, new = (HANDLER.format(name).replace("idempotent=True", "idempotent=False") for name in ("audit", "log"))
    rename = Rename("yard.tasks.audit", "yard.tasks.log", old, new)
    worker = app.deploy(rename.old)
    publish("a", event_id="webhook-1")
    deliver_published()
    stop(worker)
    assert refusal(app, rename.new())


def test_only_a_backlog_of_events_that_is_too_long_to_search_refuses_the_rename(app, monkeypatch):
    rename = RENAMES["renamed handler"]
    stop(app.deploy(rename.old))
    monkeypatch.setattr(declarations, "MAX_SEARCHED", 5)
    execute(
        "INSERT INTO pgbus_messages (queue, task, payload, event_id) "
        "SELECT 'q', 'other', '{}', gen_random_uuid() FROM generate_series(1, 10)"
    )
    assert "too many" in refusal(app, rename.new())
    Message.objects.update(event_id=None)
    assert "Warning" in app.migrate(rename.new())


SYNC = "@recurring(every=60, name='sync-{0}', args=['{0}'])\n@task\ndef sync(country): ...\n"
TWICE = "@recurring('0 {} * * *')\n@recurring('0 8 * * *')\n@task\ndef report(): ...\n"


@pytest.mark.filterwarnings("ignore:.*several schedules without a name")
@pytest.mark.parametrize(
    ("before", "after"),
    [
        pytest.param(SYNC.format("fr"), SYNC.format("es"), id="other arguments"),
        pytest.param(TWICE.format(17), TWICE.format(18), id="new time of the second"),
    ],
)
def test_another_schedule_of_the_same_task_starts_beside_the_old_workers(app, before, after):
    app.deploy(before)
    rows = Schedule.objects.count()
    assert "Warning" not in app.migrate(after)
    app.start(after)
    assert Schedule.objects.count() == rows + 1


TASK = "@task\ndef {}(): ...\n"


@pytest.mark.parametrize(
    ("code", "warns"),
    [
        pytest.param(TASK.format("new"), True, id="renamed"),
        pytest.param({}, True, id="module deleted"),
        pytest.param(TASK.format("new") + "old = new", False, id="alias"),
        pytest.param("import a_missing_library", False, id="broken module"),
    ],
)
def test_migrate_warns_of_a_task_that_is_gone_while_its_jobs_wait(app, code, warns):
    app.deploy(TASK.format("old") + TASK.format("idle"))
    find_task("yard.tasks.old").enqueue()
    said = app.migrate(code)
    assert ("yard.tasks.old" in said) is warns
    assert "idle" not in said


def test_migrate_is_quiet_about_the_tasks_of_other_services_and_newer_code(app):
    app.deploy("")
    app.deploy(TASK.format("added"))
    for _ in range(2):
        result = find_task("yard.tasks.added").enqueue()
    Message.objects.filter(pk=result.id).update(task="billing.tasks.charge")
    assert "Warning" not in app.migrate("")


def test_a_task_is_selected_under_all_its_paths_unless_another_has_taken_one(app):
    paths = ["yard.tasks.new", "yard.tasks.old"]
    app.migrate(TASK.format("old"))
    for code in (TASK.format("new") + "old = new", TASK.format("new")):
        app.migrate(code)
        assert [stored_names(path) for path in paths] == [paths, paths]
    app.migrate(TASK.format("new") + TASK.format("old"))
    assert [stored_names(path) for path in paths] == [[path] for path in paths]
