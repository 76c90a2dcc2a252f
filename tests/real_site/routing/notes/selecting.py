"""Views and jobs that enqueue from coroutines and threads. Each call names the schema that its job is meant for."""

import asyncio
import threading
from concurrent.futures import ThreadPoolExecutor

from asgiref.sync import async_to_sync, sync_to_async
from django.contrib.contenttypes.models import ContentType
from django.db import connection
from django.http import HttpResponse
from django.urls import path
from django_tenants.utils import schema_context, tenant_context

import django_pgbus as pgbus
from django_pgbus import task
from tests.real_site.routing.notes.models import Note
from tests.real_site.routing.notes.tasks import schema

pool = ThreadPoolExecutor(1)
both_jobs = threading.Barrier(2, timeout=60)


def key_in_schema(way, meant_for):
    assert schema() == meant_for, way
    return way


@pgbus.limits_concurrency(to=100, key=key_in_schema)
@task(max_attempts=1)
def compare(way, meant_for):
    return [way, meant_for, schema()]


def enqueue_in(name):
    with schema_context(name):
        compare.enqueue("selected in a thread", name)


async def select_and_enqueue(name):
    with schema_context(name):
        await asyncio.sleep(0)  # Another task selects its tenant on the same connection object.
        await compare.aenqueue("selected", name)
        await sync_to_async(enqueue_in)("globex")
        await asyncio.to_thread(compare.enqueue, "selected, to_thread", name)
        await sync_to_async(enqueue_in_own_tenant_again)()


def enqueue_in_own_tenant_again():
    own = connection.tenant
    with schema_context("public"), tenant_context(own):
        compare.enqueue("selected again", own.schema_name)


def select_without_block(name):
    connection.set_schema(name)
    compare.enqueue("selected without a block", name)
    connection.set_schema_to_public()
    connection.close()


async def overlap(name, entered, may_leave, own):
    with schema_context(name):
        entered.set()
        await may_leave.wait()
    await compare.aenqueue("after overlapping blocks", own)


async def overlap_two_blocks(own):
    """The block that began first also ends first."""
    second_entered, first_left = asyncio.Event(), asyncio.Event()
    first = asyncio.create_task(overlap("globex", asyncio.Event(), second_entered, own))
    second = asyncio.create_task(overlap("acme", second_entered, first_left, own))
    await first
    first_left.set()
    await second


async def from_coroutine(own):
    await compare.aenqueue("coroutine", own)
    await asyncio.to_thread(compare.enqueue, "to_thread", own)
    await asyncio.gather(*map(select_and_enqueue, ["acme", "globex", "public"]))
    await select_and_enqueue("globex")
    await compare.aenqueue("after a block", own)
    await overlap_two_blocks(own)
    await sync_to_async(select_without_block, thread_sensitive=False)("globex")
    await compare.aenqueue("after a helper thread", own)


CALLS_OF_COROUTINE = 23


@task(max_attempts=1)
async def async_job(own):
    await from_coroutine(own)


@task(max_attempts=1)
def sync_job(own):
    thread = threading.Thread(target=compare.enqueue, args=["thread", own])
    thread.start()
    thread.join()
    pool.submit(enqueue_in, "public").result()
    pool.submit(compare.enqueue, "pool", own).result()
    pool.submit(lambda: connection.set_schema("globex")).result()  # The next job must not inherit this.
    async_to_sync(from_coroutine)(own)


@task(max_attempts=1)
def content_type():
    both_jobs.wait()  # Both have selected their tenant, which empties the cache.
    ContentType.objects.get_for_model(Note)
    both_jobs.wait()
    return [schema(), ContentType.objects.get_for_model(Note).id]


async def view(request):
    await from_coroutine(request.tenant.schema_name)
    return HttpResponse()


urlpatterns = [path("", view)]
