"""Tasks that workers of two releases run side by side. Each run records its start, its end and the code that ran it."""

import time
from pathlib import Path

from django.db import connection

import django_pgbus
from django_pgbus import Limit, Rate, Unique, task


def run(kind, context):
    began = time.time()
    time.sleep(0.1)
    source = str(Path(django_pgbus.__file__).parents[1])
    with connection.cursor() as cursor:
        values = [context.task_result.id, kind, source, began, time.time()]
        cursor.execute("INSERT INTO app_runs VALUES (%s, %s, %s, %s, %s)", values)


@task(takes_context=True, limit=Limit(to=2, key=lambda: "printer"))
def slot(context):
    run("slot", context)


@task(takes_context=True, unique=Unique(key=lambda: "report", strategy="while_executing"))
def key(context):
    run("key", context)


@task(takes_context=True, rate=Rate(to=10, per=1, key=lambda: "carrier"))
def rate(context):
    run("rate", context)
