"""The subcommands that only read, and the rules for all output."""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
from datetime import timedelta
from pathlib import Path
from unittest import mock

import pytest
from django.db import OperationalError

import django_pgbus
from django_pgbus import ensures_uniqueness, limits_concurrency, limits_rate, task
from django_pgbus.conf import database, get_settings
from django_pgbus.management.cli import layout, status
from django_pgbus.management.commands.pgbus import SUBCOMMANDS
from django_pgbus.testing import consume_stream
from tests.events import sample_handlers
from tests.storage import jobs
from tests.support import constrained, queueing
from tests.support.factories import ArchivedFactory, IdleWorkerFactory
from tests.support.ranges import empty_registries
from tests.support.sessions import execute
from tests.support.terminal import dead, document, fields, listed, pgbus

pytestmark = pytest.mark.django_db

ROOT = Path(__file__).parents[2]
CONTROLS = "\x1b\x07\r\x7f\x9b\u202e\u2066\u2028"
SECRET = "s3cret-value-123"


@ensures_uniqueness(key=lambda user, token: f"login:{token}")
@limits_concurrency(to=1, key=lambda user, token: f"slot:{token}")
@task(sensitive=("token",))
def keyed_login(user, token): ...


@limits_rate(to=1, per=60)
@task
def paced(): ...


class ClaimingWorkerFactory(IdleWorkerFactory):
    name = "w1"
    queues = "*"
    capacity = 4
    lease = timedelta(hours=1)


def set_traceback(traceback):
    errors = [{"exception": "builtins.ValueError", "traceback": traceback, "attempt": 1}]
    execute("UPDATE pgbus_dead_letters SET errors = %s::jsonb", [json.dumps(errors)])


def everything(*ids):
    commands = [("status",), ("jobs",), ("errors",), ("locks",), ("workers",), *(("show", id) for id in ids)]
    ran = [pgbus(*command, *form) for command in commands for form in ((), ("--json",))]
    assert {one.code for one in ran} == {0}
    return "".join(one.out + one.err for one in ran)


def test_each_filter_selects_its_jobs():
    letter = dead(jobs.fails, "order-4711")
    (running,) = queueing.put()
    queueing.claim(worker=ClaimingWorkerFactory().id)
    (mail,) = queueing.put(queue="mail")
    assert listed() == listed("--since", "1h") == [mail, running, letter]
    assert listed("--until", "1h") == []
    assert listed("--state", "ready,dead") == listed("--state", "ready", "--state", "dead") == [mail, letter]
    assert listed("--queue", "mail") == [mail]
    assert listed("--worker", "w1") == [running]
    assert listed("--task", "tests.storage.jobs.fails") == listed("--error", "ValueError") == [letter]
    assert listed("--search", "order-4711") == [letter]
    assert [job["id"] for job in document("workers")["workers"][0]["jobs"]] == [running]


def test_the_cursor_continues_a_list():
    ids = queueing.put(70)[::-1]
    first = document("jobs", "--limit", "60")
    assert [job["id"] for job in first["jobs"]] + listed(f"--cursor={first['cursor']}") == ids


def test_soonest_sorts_delayed_jobs_by_due_time(monkeypatch):
    monkeypatch.setattr("django_pgbus.management.cli.jobs.PAGE_SIZE", 1)
    first, _, second = (int(jobs.noop.using(run_after=timedelta(hours=hours)).enqueue().id) for hours in (1, 3, 2))
    queueing.put()
    assert listed("--soonest", "--limit", "2") == [first, second]


def test_call_command_takes_keyword_options():
    ids = queueing.put(2)
    assert len(document("jobs", state="ready", limit=1)["jobs"]) == 1
    assert pgbus("cancel", queue="default", yes=True).code == 0
    assert queueing.state(ids[0]) == "discarded"


@pytest.mark.django_db(databases=["default", "other"])
def test_the_database_option_applies_to_one_call():
    queueing.put()
    assert listed("--database", "other") == []
    assert database() == "default"
    assert get_settings().DATABASE is None


def test_show_names_the_job_that_blocks_a_parked_job(django_capture_on_commit_callbacks):
    with django_capture_on_commit_callbacks(execute=True):
        holder, parked = (constrained.enqueue(constrained.one, "k") for _ in range(2))
    assert document("show", parked)["blocked_by"] == document("locks")["concurrency"][0]["jobs"] == [holder]
    assert pgbus("show", parked + 1000).code == 1


def test_show_decodes_an_event():
    event = sample_handlers.publish_once()
    job = document("show", *listed("--task", sample_handlers.ONCE))
    assert (job["event_id"], job["arguments"]["payload"]) == (str(event), {"number": 1})


def test_a_long_traceback_keeps_its_end():
    id = dead(jobs.fails)
    set_traceback("frame\n" * 2000 + "ValueError: the-end")
    assert "the-end" in pgbus("show", id).out


def test_control_characters_are_escaped():
    letter = dead(jobs.fails, f"a{CONTROLS}")
    set_traceback(f"ValueError: {CONTROLS}")
    keyed = constrained.enqueue(constrained.unique, f"k{CONTROLS}")
    queueing.claim(worker=ClaimingWorkerFactory(name=f"w{CONTROLS}").id)
    queueing.put(queue="q\u202e")
    assert not set(CONTROLS) & set(everything(letter, keyed) + pgbus("enqueue", f"a.{CONTROLS}").err)
    assert document("show", letter)["arguments"]["args"] == [f"a{CONTROLS}"]


def test_sensitive_values_are_masked():
    letter = dead(jobs.login, "ada", SECRET)
    set_traceback(f"ValueError: bad token {SECRET}")
    keyed = constrained.enqueue(keyed_login, "ada", SECRET)
    (missing,) = queueing.put()
    payload = json.dumps({"args": [SECRET], "kwargs": {}})
    execute("UPDATE pgbus_messages SET task = 'gone.task', payload = %s WHERE id = %s", [payload, missing])
    refusal = pgbus("enqueue", keyed_login.module_path, "--args", json.dumps(["ada", SECRET]))
    output = everything(letter, keyed, missing) + refusal.err
    assert "ada" in output
    assert SECRET not in output
    assert listed("--search", SECRET) == document("locks", "--key", f"login:{SECRET}")["unique"] == []


def test_a_table_fits_the_terminal_and_aligns_wide_characters():
    lines = layout.table(("~name", ">n", "unused"), [("日本語" * 20, 1, ""), ("e\u0301", 20, None)], screen_width=40)
    assert {layout.width(one) for one in lines} == {40}


def test_watch_outlasts_an_outage_and_ends_with_ctrl_c():
    report = status._read_status(None)
    with (
        mock.patch.object(
            status, "_read_status", side_effect=[report, OperationalError("down"), report, KeyboardInterrupt]
        ),
        mock.patch.object(status, "time"),
        mock.patch.object(status, "connections"),
    ):
        ran = pgbus("status", "--watch", "--json")
    assert (ran.code, len(ran.out.splitlines())) == (0, 2)


def test_missing_tables_are_a_database_error():
    execute("ALTER TABLE pgbus_queue_states RENAME TO gone")
    assert pgbus("status").code == 3


@pytest.mark.ci
@pytest.mark.processes
@pytest.mark.parametrize(("fault", "code"), [("pipe", 141), ("signal", 130), ("database", 3)])
def test_a_process_exits_without_a_traceback(fault, code, tmp_path):
    script = f"""
import signal, sys, django
from django.conf import settings
settings.configure(
    INSTALLED_APPS=["django_pgbus"],
    DATABASES={{"default": {{"ENGINE": "django.db.backends.postgresql", "NAME": "none", "HOST": {str(tmp_path)!r}}}}},
)
django.setup()
from django_pgbus.management.cli import schedules
signal.signal(signal.SIGINT, signal.default_int_handler)
if {fault!r} == "pipe":
    schedules.stats.newest = lambda **options: []
if {fault!r} == "signal":
    schedules.stats.newest = lambda **options: signal.raise_signal(signal.SIGINT)
from django.core.management import execute_from_command_line
execute_from_command_line(["manage.py", "pgbus", "schedules", "--json", "--no-color"])
"""
    read, write = os.pipe()
    os.close(read)
    with os.fdopen(write) as closed:
        done = subprocess.run(
            [sys.executable, "-c", script], stdout=closed, stderr=subprocess.PIPE, text=True, cwd=ROOT, check=False
        )
    assert (done.returncode, "Traceback" in done.stderr, "Exception" in done.stderr) == (code, False, False)


def book(entry): ...


def test_the_guide_lists_every_json_field(django_capture_on_commit_callbacks):
    letter = dead(jobs.fails)
    with django_capture_on_commit_callbacks(execute=True):
        keyed_login.enqueue("ada", SECRET)
        paced.enqueue()
    queueing.claim(worker=ClaimingWorkerFactory().id)
    django_pgbus.schedule("nightly", jobs.noop, cron="0 2 * * *")
    arguments = {"show": [letter], "enqueue": ["tests.storage.jobs.noop"], "pause": ["default"], "resume": ["default"]}
    arguments |= {"retry": [letter], "cancel": ["--all", "--dry-run"], "purge": ["default", "--dry-run"]}
    arguments["release"] = [document("locks")["concurrency"][0]["reference"], "--kind", "concurrency", "--dry-run"]
    arguments |= {"send": ["approval", "true"], "run": ["--all", "--dry-run"], "requeue": ["--all", "--dry-run"]}
    arguments["limit"] = ["rate", "paused", "pause", "--force"]
    arguments["rerun"] = [ArchivedFactory().id]
    django_pgbus.set_concurrency_limit("paused", 0)
    with empty_registries():
        stream = django_pgbus.Stream("payments")
        stream.ensure()
        django_pgbus.consume(stream, group="books")(book)
        stream.append({})
        consume_stream(stream)
    arguments["rewind"] = ["--stream=payments/books", "--position=0", "--dry-run"]
    guide = (ROOT / "docs/reference/json-output.md").read_text(encoding="utf-8")
    for name in [name for name in SUBCOMMANDS if name != "celery-check"]:  # See tests/contrib/celery/test_readiness.py.
        rows = [row for row in guide.splitlines() if row.startswith("|") and f"`{name}`" in row.split("|")[1]]
        assert fields(document(name, *arguments.get(name, []))) <= set(re.findall(r"`(\w+)", "".join(rows))), name
