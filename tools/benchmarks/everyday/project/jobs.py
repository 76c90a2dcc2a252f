"""Declare the one job of this installation. `send(time.time())` enqueues it."""

from __future__ import annotations

import time
from typing import Any

import django
from django.conf import settings

from tools.benchmarks.everyday.project.models import Row
from tools.benchmarks.everyday.project.rows import EMPTY, RULES, insert_row, note_start

KIND = settings.EVERYDAY["kind"]
DUPLICATE_ERRORS: list[type[Exception]] = []  # what `send` raises when it refuses a duplicate

if KIND == "procrastinate":
    from procrastinate.contrib.django import app
    from procrastinate.exceptions import AlreadyEnqueued

    DUPLICATE_ERRORS.append(AlreadyEnqueued)
    deferred = app.task(name="insert_row")(insert_row)

    def send(sent: float) -> Any:
        return deferred.configure(
            queueing_lock=str(sent) if RULES.unique else None,
            lock=RULES.limit_key.format(sent=sent) if RULES.limit else None,
        ).defer(sent=sent)

elif KIND == "pgqueuer":
    from tools.benchmarks.everyday.project import pgqueuer_jobs

    send = pgqueuer_jobs.send

elif "dj_queue" in settings.INSTALLED_APPS and (RULES.unique or RULES.limit):
    from dj_queue.api import concurrency
    from django.tasks import task

    if RULES.unique:
        options = {"key": "row-{sent}", "limit": 1, "on_conflict": "discard"}
    else:
        options = {"key": RULES.limit_key, "limit": RULES.limit}

    @task
    @concurrency(duration=86_400, **options)  # The keys must not expire while the backlog waits for its turn.
    def job(sent: float) -> None:
        insert_row(sent)

    send = job.enqueue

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
    from django_pgbus import limits_concurrency, publish, subscribe

    @subscribe("row.wanted", idempotent=RULES.unique)
    def on_event(event: Any) -> None:
        insert_row(event.payload["sent"])

    if RULES.limit:
        limits_concurrency(to=RULES.limit, key=RULES.limit_key)(on_event)

    def send(sent: float) -> Any:
        return publish("row.wanted", {"sent": sent}, event_id=str(sent) if RULES.unique else None)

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

    elif EMPTY:

        @task
        def job(sent: float) -> None:
            note_start(sent)

    else:

        @task
        def job(sent: float) -> None:
            insert_row(sent)

    if limit := 10 if KIND == "limited" else RULES.limit:
        from django_pgbus import limits_concurrency

        job = limits_concurrency(to=limit, key=lambda sent: RULES.limit_key.format(sent=sent))(job)

    if RULES.unique:
        from django_pgbus import ensures_uniqueness
        from django_pgbus.exceptions import JobNotUnique

        DUPLICATE_ERRORS.append(JobNotUnique)
        job = ensures_uniqueness(key=lambda sent: f"row-{sent}")(job)

    send = job.enqueue
