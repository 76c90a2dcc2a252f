"""Every kind of work succeeds under django-pghistory, whose execute wrapper puts a command in front of statements."""

from __future__ import annotations

import pytest

from tests.local_development.conftest import Project
from tests.processes.support.harness import until
from tests.real_site.harness import connect, new_database

pytestmark = [pytest.mark.processes, pytest.mark.django_db, pytest.mark.needs_session("it creates a database")]

SETTINGS = """
INSTALLED_APPS += ["pghistory", "pgtrigger", "django_pgbus.contrib.celery"]
MIDDLEWARE += ["pghistory.middleware.HistoryMiddleware"]
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
PGBUS = {"MIDDLEWARE": ["app.audit.History"], "CELERY_APP": "app.celery"}
"""
MODELS = """
import pghistory
from django.db import models

@pghistory.track()
class Booking(models.Model):
    kind = models.TextField()
"""
AUDIT = """
import pghistory
from django_pgbus import Middleware

class History(Middleware):
    name = "history"

    def wrap(self, context, job):
        return pghistory.context(job=job.path)
"""
CELERY = """
from celery import Celery

app = Celery(broker="pgbus://", include=["app.tasks"])
"""
TASKS = """
from datetime import timedelta

import pghistory
from django.db import transaction
from django_pgbus import (
    Batch, Stream, cancel, consume, ensures_uniqueness, limits_concurrency, publish, subscribe, task, workflows
)

from app.celery import app
from app.models import Booking

ledger = Stream("ledger")
once = task(max_attempts=1)
transactional = task(max_attempts=1, transactional=True)

def book(kind):
    return Booking.objects.create(kind=kind).pk

@once
def plain(kind):
    book(kind)

@transactional
def committed(kind):
    book(kind)

@ensures_uniqueness(key=lambda kind: kind)
@transactional
def unique(kind):
    book(kind)

@limits_concurrency(to=1, key=lambda kind: "account")
@transactional
def limited(kind):
    book(kind)

@once
async def coroutine():
    async with pghistory.context():
        await Booking.objects.acreate(kind="coroutine")

@subscribe("paid", transactional=True, max_attempts=1)
def handler(event):
    book("handler")

@subscribe("paid", idempotent=True, transactional=True, max_attempts=1)
def idempotent_handler(event):
    book("idempotent handler")

@consume(ledger, group="bookings", transactional=True, max_attempts=1)
@pghistory.context()
def stream_handler(entry):
    book("stream handler")

@once
def workflow():
    workflows.step("atomic", lambda: book("atomic step"), atomic=True)
    workflows.step("plain", lambda: book("step"))

@app.task
def celery_task():
    with pghistory.context(), transaction.atomic():
        book("celery task")
        unique.enqueue("sent by a celery task")

@transactional
def finished(batch_id=None):
    book("batch callback")

@once
def cancelling():
    assert cancel(plain.using(run_after=timedelta(days=1)).enqueue("cancelled"))
    book("cancelling")

def send_jobs(sender):
    for function in (plain, committed, unique, limited):
        function.enqueue(f"{function.name} from {sender}")

@once
def sending():
    send_jobs("a job")
    with Batch("Bookings", on_finish=finished):
        committed.enqueue("batch member")

@transactional
def sending_in_a_transaction():
    send_jobs("a transactional job")

def send_everything():
    book("view")
    send_jobs("a view")
    with transaction.atomic():
        send_jobs("a transaction")
    for function in (coroutine, workflow, cancelling, sending, sending_in_a_transaction):
        function.enqueue()
    publish("paid", {})
    ledger.append({})
    celery_task.delay()
"""
URLS = """
from django.http import HttpResponse
from django.urls import path

from app.tasks import send_everything

def order(request):
    send_everything()
    return HttpResponse()

urlpatterns = [path("order/", order)]
"""
POST = "from django.test import Client; assert Client().post('/order/').status_code == 200"

KINDS = [
    "view",
    "coroutine",
    "handler",
    "idempotent handler",
    "stream handler",
    "atomic step",
    "step",
    "celery task",
    "sent by a celery task",
    "batch member",
    "batch callback",
    "cancelling",
    *(
        f"{task} from {sender}"
        for task in ("plain", "committed", "unique", "limited")
        for sender in ("a view", "a transaction", "a job", "a transactional job")
    ),
]
HISTORY = "SELECT kind, pgh_context_id IS NOT NULL FROM app_bookingevent"
ERRORS = "SELECT task, errors FROM pgbus_dead_letters"
UNFINISHED = "SELECT id FROM pgbus_messages"


@pytest.mark.release
def test_every_kind_of_work_is_done_and_has_its_history(tmp_path):
    project = Project(tmp_path)
    project.write("urls.py", URLS)
    project.write("app/models.py", MODELS)
    project.write("app/audit.py", AUDIT)
    project.write("app/celery.py", CELERY)
    project.write("app/tasks.py", TASKS)

    with new_database() as name, connect(name) as database:

        def rows(sql):
            return database.execute(sql).fetchall()

        def has_ended():
            assert rows(ERRORS) == []
            return len(rows(HISTORY)) >= len(KINDS) and not rows(UNFINISHED)

        project.configure(f"{SETTINGS}\nDATABASES['default']['NAME'] = {name!r}")
        project.manage("makemigrations", "app")
        project.manage("migrate")
        project.manage("shell", "-c", POST)
        with project.running("runworker") as log:
            until(has_ended)
            assert sorted(rows(HISTORY)) == sorted((kind, True) for kind in KINDS)
            assert "Traceback" not in log.read_text()
