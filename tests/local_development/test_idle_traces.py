"""An idle worker with a stream and a schedule makes no traces, but a job's query does."""

from __future__ import annotations

import contextlib
from importlib.util import find_spec

import pytest
from django.db import connection

from tests.real_site.collector import HOST, collecting
from tests.real_site.harness import DATADOG_OFF
from tests.support.bouncer import in_front_of, is_installed
from tests.support.pages import blocks_of
from tests.support.waiting import until

pytestmark = [pytest.mark.processes, pytest.mark.django_db(transaction=True)]

NOTES = """
import threading
from django.db.backends.signals import connection_created

def note(file, text):
    with open(file, "a") as notes:
        notes.write(f"{threading.current_thread().name} {text!r}\\n")

def note_statement(execute, *arguments):
    note("statements", "")
    return execute(*arguments)

def watch(connection, **kwargs):
    connection.execute_wrappers.insert(0, note_statement)

connection_created.connect(watch)
"""
# Both note a trace in the thread that makes it, so the test need not wait for an export.
SENTRY = """
import os, sentry_sdk
from sentry_sdk.integrations.django import DjangoIntegration
from notes import note

def sample(context):
    note("traces", context)
    return 1.0

only = {"integrations": [DjangoIntegration()], "auto_enabling_integrations": False}
sentry_sdk.init(os.environ["DSN"], traces_sampler=sample, **only)
"""
DATADOG = """
import ddtrace.auto
from documented import DropPolls
from notes import note

process = DropPolls.process_trace

def process_and_note(self, trace):
    if kept := process(self, trace):
        note("traces", [span.resource for span in kept])
    return kept

DropPolls.process_trace = process_and_note
"""
HANDLERS = """
from django.db import connection
from django_pgbus import consume, recurring, task

@recurring("0 0 29 2 *")
@task
def work():
    connection.cursor().execute("SELECT 1 AS of_the_job")

@consume("ledger", group="totals")
def total(entry): pass
"""
LOOPS = ("consumer", "heart", "dispatcher", "follower", "scheduler")
WITH_POOLER = pytest.mark.skipif(not is_installed(), reason="PgBouncer is not installed: apt-get install pgbouncer")
WITH_DATADOG = pytest.mark.skipif(not find_spec("ddtrace"), reason="ddtrace is not installed")


@pytest.mark.parametrize(
    "pooled", [pytest.param(False, id="direct"), pytest.param(True, id="pooler", marks=WITH_POOLER)]
)
@pytest.mark.parametrize(
    "tracer", [pytest.param(SENTRY, id="sentry"), pytest.param(DATADOG, id="datadog", marks=WITH_DATADOG)]
)
def test_an_idle_worker_makes_no_traces(project, tracer, pooled):
    def read(name):
        return (project.folder / name).read_text()

    [block] = (one for one in blocks_of("guides/tracing.md") if one.mark == "file: mysite/datadog.py")
    files = {
        "documented.py": block.text,
        "notes.py": NOTES,
        "app/handlers.py": HANDLERS,
        "traces": "",
        "statements": "",
    }
    for name, text in files.items():
        project.write(name, text)
    project.configure()
    # Creating the stream and its group would take the worker a savepoint, which Django sends and tracers see.
    project.manage("migrate")
    project.manage("shell", "-c", "from app.handlers import work; work.enqueue()")
    with contextlib.ExitStack() as stack:
        if pooled:
            connection.ensure_connection()
            info = connection.connection.info
            bouncer = stack.enter_context(in_front_of({"HOST": info.host, "PORT": str(info.port)}, pool=5))
            project.configure(f"DATABASES['default'].update({bouncer.database(info.dbname)!r})")
        collector = stack.enter_context(collecting(project.folder))
        project.environment |= {
            "DSN": f"http://key@{HOST}:{collector.http.server_port}/1",
            "DD_TRACE_AGENT_URL": f"http://{HOST}:{collector.http.server_port}",
            "DD_DOGSTATSD_URL": f"udp://{HOST}:{collector.statsd.getsockname()[1]}",
            **{f"DD_{name}_ENABLED": "false" for name in DATADOG_OFF},
        }
        project.write("manage.py", tracer + read("manage.py"))
        stack.enter_context(project.running("runworker", "--skip-checks"))
        until(lambda: "of_the_job" in read("traces"), seconds=90, pause=0.1)
        project.write("statements", "")
        until(lambda: all(f"pgbus-{loop} " in read("statements") for loop in LOOPS), seconds=90, pause=0.1)
    traces = read("traces").splitlines()
    [job_thread] = {line.split()[0] for line in traces if "of_the_job" in line}
    # The main thread makes a few queries while the worker starts.
    assert [line for line in traces if line.split()[0] not in {"MainThread", job_thread}] == []
