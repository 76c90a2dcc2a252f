"""The steps that `fill.py` and `drain.py` add for this app. `jobs` maps the name of each job to its id."""

import os
import subprocess
import sys

from app_0_3_0.celery_app import app, note
from celery import group
from django.core.management import call_command
from django.db import connection
from layout import private_module

from django_pgbus import cancel, concurrency, models, publish
from django_pgbus.contrib.celery import canvases

from . import tasks

job_logs = private_module("runtime.joblogs.reading")

# A project's trigger keeps calling pgbus_append() after an upgrade.
TRIGGER = """
    CREATE TABLE app_changes (number int);
    CREATE FUNCTION app_append() RETURNS trigger LANGUAGE plpgsql
        AS $$ BEGIN PERFORM pgbus_append('changes', to_jsonb(NEW.number)); RETURN NULL; END $$;
    CREATE TRIGGER app_append AFTER INSERT ON app_changes FOR EACH ROW EXECUTE FUNCTION app_append()
"""
# The jobs of the earlier apps fill most of these columns.
NEW_COLUMNS = {
    "pgbus_blocked_executions": "released",
    "pgbus_breakers": "cause",
    "pgbus_delayed": "first_call_at",
    "pgbus_releases": "worked_at",
    "pgbus_steps": "code_hash",
    "pgbus_stream_cursors": "anchor",
    "pgbus_workers": "release",
}


def execute(statement):
    with connection.cursor() as cursor:
        return cursor.execute(statement).rowcount


def before_workers(enqueue, jobs):
    # Stop in the middle of a deploy: this process has migrated, and the workers still run the older code.
    os.environ[tasks.OLDER_CODE] = "1"
    subprocess.run([sys.executable, "-m", "django", "migrate", "--verbosity=0"], check=True)
    call_command("migrate", verbosity=0)
    enqueue(tasks.added, "awaiting its code")
    enqueue(tasks.logged, "logged", token="hunter2-hunter2")
    execute(TRIGGER)
    execute("INSERT INTO app_changes VALUES (1)")
    members = group(note.si("canvas member 1"), note.si("canvas member 2").set(task_id="last-id"))
    (note.si("canvas start") | note.si("canvas middle").set(countdown=300) | members).delay()


def before_kill(enqueue):
    """Enqueue the jobs that are running when the worker is killed, and return their names."""
    enqueue(tasks.in_child, "in a child")
    enqueue(tasks.replaced, "replaced")
    return {"in a child", "replaced"}


def after_workers(enqueue, jobs):
    cancel(jobs["replaced"])
    enqueue(tasks.replaced, "replacement")
    enqueue(tasks.released, "lost its slot")
    enqueue(tasks.released, "got the slot")
    concurrency.release("released")
    publish("invoices.before")
    call_command("pgbus_subscriptions", "--unbind", "invoicing", stdout=sys.stderr)
    execute("INSERT INTO app_changes VALUES (2)")
    app.control.revoke(note.delay("celery unreported").id)  # This leaves a `report_ends` job.


def after_upgrade(jobs):
    """Act on the migrated data before the worker starts, and return what was seen."""
    execute("INSERT INTO app_changes VALUES (3)")
    return {
        "awaited_code": list(
            models.BlockedExecution.objects.filter(waits_for="feature").values_list("task", flat=True)
        ),
        "copies_after_migrate": publish("invoices.after"),
        "empty_columns": [
            name for table, name in NEW_COLUMNS.items() if not execute(f"SELECT FROM {table} WHERE {name} IS NOT NULL")
        ],
    }


def after_drain(jobs):
    return {
        "logs": [[log.attempt, log.head.partition(": ")[2]] for log in job_logs.logs_of(int(jobs["logged"]))],
        "canvas_jobs": len(canvases.jobs_of(["last-id"], 10)),
    }
