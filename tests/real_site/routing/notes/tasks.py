"""Each job writes a note into the schema that it runs in, with the name of the tenant that it sees."""

import asyncio

from asgiref.sync import sync_to_async
from django.db import connection

import django_pgbus as pgbus
from django_pgbus import task
from tests.real_site.routing.notes.models import Note

both_started = asyncio.Barrier(2)


def note(text):
    Note.objects.create(text=f"{text} of {connection.tenant.name}")


@task
def parent():
    note("parent")
    child.enqueue("child")


@task(transactional=True)
def child(text):
    note(text)


@task(max_attempts=2, backoff=lambda exception, task_result: 0)
def flaky():
    if pgbus.current_job().attempt == 1:
        raise ValueError("retried")
    note("retry")


@task(timeout=60)
async def coroutine():
    await both_started.wait()  # The jobs of two tenants now share the event loop and asgiref's thread.
    await Note.objects.acreate(text=f"coroutine of {connection.tenant.name}")
    await asyncio.to_thread(note, "thread")
    await child.aenqueue("async child")


@task
def callback(batch):
    note("callback")


@pgbus.debounce(key=lambda id: f"order-{id}", wait=0.001)
@task
def debounced(id):
    note("debounced")


@pgbus.ensures_uniqueness(key=lambda id: f"order-{id}", on_conflict="discard")
@pgbus.limits_concurrency(to=1, key=lambda id: "gateway")
@task
def unique(id):
    note("unique")


@pgbus.ensures_uniqueness(key=lambda key: key, on_conflict="discard")
@task
def unique_where(key):
    return schema()


@task
def receives(key):
    return pgbus.workflows.receive("it", key=key)


def schema():
    with connection.cursor() as cursor:
        cursor.execute("SELECT current_schema()")
        return cursor.fetchone()[0]


@task
def where():
    return schema()


@task
async def async_where():
    return [connection.schema_name, await sync_to_async(schema)()]
