"""Declare the one job of this installation. `send(time.time())` enqueues it."""

from __future__ import annotations

import time
from typing import Any

import django
from django.conf import settings

from tools.benchmarks.everyday.project.models import Row

KIND = settings.EVERYDAY["kind"]


def insert_row(sent: float) -> None:
    now = time.time()
    Row.objects.create(waited=now - sent, at=now)


if KIND == "procrastinate":
    from procrastinate.contrib.django import app

    deferred = app.task(name="insert_row")(insert_row)

    def send(sent: float) -> Any:
        return deferred.defer(sent=sent)

elif KIND == "celery":
    from celery import Celery

    app = Celery("everyday", broker=settings.EVERYDAY["broker"])
    if settings.DATABASES["default"]["CONN_MAX_AGE"]:
        app.conf.CELERY_DB_REUSE_MAX = 1_000_000  # Celery otherwise closes the connection after every task.
    app.conf.worker_pool = settings.EVERYDAY["celery_pool"]
    app.conf.task_acks_late = settings.EVERYDAY["acks_late"]
    app.conf.imports = settings.EVERYDAY["celery_imports"]
    send = app.task(name="insert_row")(insert_row).delay

    @app.task(name="compute")
    def compute(sent: float) -> None:
        sum(number * number for number in range(4_000_000))
        insert_row(sent)

elif KIND == "event":
    from django_pgbus import publish, subscribe

    @subscribe("row.wanted")
    def on_event(event: Any) -> None:
        insert_row(event.payload["sent"])

    def send(sent: float) -> Any:
        return publish("row.wanted", {"sent": sent})

elif KIND == "stream":
    from django_pgbus import Stream, consume

    stream = Stream("rows")

    @consume("rows", group="insert")
    def on_entry(entry: Any) -> None:
        insert_row(entry.payload["sent"])

    def send(sent: float) -> Any:
        return stream.append({"sent": sent})

else:
    if django.VERSION >= (6,):
        from django.tasks import task
    else:
        from django_tasks import task

    if KIND == "async":

        @task
        async def job(sent: float) -> None:
            now = time.time()
            await Row.objects.acreate(waited=now - sent, at=now)

    else:

        @task
        def job(sent: float) -> None:
            insert_row(sent)

    if KIND == "limited":
        from django_pgbus import limits_concurrency

        job = limits_concurrency(to=10, key=lambda sent: "rows")(job)

    send = job.enqueue
