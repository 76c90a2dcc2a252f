"""On the real django-tenants, a call lands in its request's tenant, or else in the public schema with a warning."""

import asyncio
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext
from contextvars import Context

import pytest
from asgiref.sync import async_to_sync
from django.db import connection, connections
from django.http import HttpResponse
from django.test import Client
from django.urls import path

from django_pgbus import task
from django_pgbus.contrib import tenants
from django_pgbus.models import Message
from django_pgbus.tasks.tenant_keys import tenant_of
from tests.contrib.celery.app import app as celery_app
from tests.support.tenants import IS_REAL, clients, tenant

pytestmark = [
    pytest.mark.skipif(not IS_REAL, reason="real_site/test_tenants.py runs these."),
    pytest.mark.django_db(transaction=True),
    pytest.mark.urls(__name__),
]


@task
def first(): ...


@task
def second(): ...


async def activates(request):
    request.tenant.activate()
    return HttpResponse()


async def enqueues(request):
    await asyncio.to_thread(closing, first.enqueue)
    return HttpResponse()


async def sends(request):
    celery_app.send_task("any", headers={"_schema_name": connection.schema_name})  # as tenant-schemas-celery does
    return HttpResponse()


urlpatterns = [path(view.__name__, view) for view in (activates, enqueues, sends)]


def enqueuing_middleware(get_response):
    return lambda request: first.enqueue() and get_response(request)


def closing(function):
    try:
        function()
    finally:
        connections.close_all()


@pytest.fixture(autouse=True)
def domains(two_tenants, settings):
    settings.PGBUS = {"CELERY_APP": "tests.contrib.celery.app"}
    for client in clients().all():
        client.domains.create(domain=f"{client.schema_name}.test")
    tenants._warn_once.cache_clear()
    yield
    connection.set_schema_to_public()


def owners():
    return [tenant_of(job.payload) for job in Message.objects.order_by("id")]


def test_a_request_does_not_inherit_what_an_async_view_has_activated(client):
    for _ in range(3):
        client.get("/activates", HTTP_HOST="acme.test")
        client.get("/enqueues", HTTP_HOST="globex.test")
    assert owners() == ["globex"] * 3


def test_a_middleware_before_that_of_the_tenants_is_in_the_public_schema(client, settings):
    settings.MIDDLEWARE = [f"{__name__}.enqueuing_middleware", *settings.MIDDLEWARE]
    client.get("/activates", HTTP_HOST="acme.test")
    client.get("/activates", HTTP_HOST="globex.test")
    assert owners() == [None, None]


def test_a_tests_selection_holds_in_its_requests(client, settings):
    settings.MIDDLEWARE = []
    with tenant("acme"):
        client.get("/enqueues")
        client.get("/enqueues")
    assert owners() == ["acme", "acme"]


def test_a_test_case_stays_in_its_tenant_after_a_request_that_selects_nothing(client, settings):
    clients().get(schema_name="acme").activate()
    client.get("/activates", HTTP_HOST="acme.test")
    settings.MIDDLEWARE = []
    Client().get("/enqueues")
    assert (connection.schema_name, owners()) == ("acme", ["acme"])


def test_an_async_tests_block_outlasts_its_requests(async_client, settings):
    async def request_then_enqueue():
        with tenant("acme"):
            await async_client.get("/missing")
            await first.aenqueue()

    settings.MIDDLEWARE = []
    async_to_sync(request_then_enqueue)()
    assert owners() == ["acme"]


def test_a_schema_header_of_the_callers_own_is_kept():
    async def send_beside_acme():
        Context().run(acme.activate)  # Another request's task shares this connection.
        celery_app.send_task("any", headers={"_schema_name": "acme"})

    acme = clients().get(schema_name="acme")
    async_to_sync(send_beside_acme)()
    assert '"_schema_name":"acme"' in Message.objects.get().payload.replace(" ", "")


def test_the_schema_header_of_an_async_view_names_its_tenant(client):
    client.get("/sends", HTTP_HOST="acme.test")
    assert '"_schema_name":"acme"' in Message.objects.get().payload.replace(" ", "")


@pytest.mark.parametrize(("selects", "warned"), [(False, [first, second]), (True, [])])
def test_a_thread_that_has_selected_nothing_is_warned_once_for_each_task(client, caplog, selects, warned):
    def enqueue():
        with tenant(None) if selects else nullcontext():
            for one in (first, first, second):
                one.enqueue()

    client.get("/activates", HTTP_HOST="acme.test")
    with ThreadPoolExecutor() as threads:
        threads.submit(closing, enqueue).result()
    assert owners() == [None] * 3
    assert [record.args[0] for record in caplog.records if record.name == "django_pgbus"] == [
        one.module_path for one in warned
    ]
