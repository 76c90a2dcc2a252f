"""With django-tenants, work runs in the tenant that its caller has selected, and in no other."""

from __future__ import annotations

from tests.real_site import test_routing
from tests.real_site.harness import connect

pytestmark = test_routing.pytestmark
tenants_template = test_routing.tenants_template
tenants = test_routing.tenants


def test_a_job_runs_in_its_callers_tenant_from_any_coroutine_or_thread(tenants):
    calls_of_coroutine = tenants.shell("""
        import asyncio
        from asgiref.testing import ApplicationCommunicator
        from django.core.handlers.asgi import ASGIHandler
        from django.test import Client, override_settings
        from django_tenants.utils import schema_context
        from tests.real_site.routing.notes import selecting

        async def through_asgi(host):
            scope = {"type": "http", "method": "GET", "path": "/", "headers": [(b"host", host.encode())]}
            server = ApplicationCommunicator(ASGIHandler(), scope)
            await server.send_input({"type": "http.request"})
            assert (await server.receive_output(60))["status"] == 200
            await server.wait(60)

        asyncio.run(selecting.from_coroutine("public"))
        for name in ("acme", "public"):
            with schema_context(name):
                selecting.async_job.enqueue(name)
                selecting.sync_job.enqueue(name)
        with override_settings(ROOT_URLCONF=selecting.__name__):
            asyncio.run(through_asgi("acme.localhost"))
            Client().get("/", headers={"host": "acme.localhost"})
        print(selecting.CALLS_OF_COROUTINE)
    """)
    tenants.manage("runworker", "--burst", "--threads", "1")

    results = tenants.results("compare")
    assert [(way, meant_for, ran_in) for way, meant_for, ran_in in results if meant_for != ran_in] == []
    assert len(results) == 7 * int(calls_of_coroutine) + 2 * 3


def test_concurrent_jobs_get_the_content_types_of_their_own_tenants(tenants):
    with connect(tenants.name) as database:
        for name, id in (("acme", 1), ("globex", 2)):
            database.execute(f"CREATE TABLE {name}.django_content_type (LIKE public.django_content_type)")
            database.execute(f"INSERT INTO {name}.django_content_type VALUES ({id}, 'notes', 'note')")
    tenants.shell("""
        from django_tenants.utils import schema_context
        from tests.real_site.routing.notes import selecting

        for name in ("acme", "globex"):
            with schema_context(name):
                selecting.content_type.enqueue()
    """)
    tenants.manage("runworker", "--burst", "--threads", "2")
    assert sorted(tenants.results("content_type")) == [["acme", 1], ["globex", 2]]


def test_the_work_of_a_deleted_tenant_does_not_run_for_a_new_one_of_its_name(tenants):
    lookups = tenants.shell("""
        from unittest import mock
        from django.db import connection
        from django.test.utils import CaptureQueriesContext
        from django_tenants.utils import schema_context, tenant_context
        import django_pgbus as pgbus
        from django_pgbus.contrib.tenants import TenantMiddleware
        from tests.real_site.routing.customers.models import Client
        from tests.real_site.routing.notes import tasks

        old = Client.objects.get(schema_name="acme")
        for selected in (tenant_context(old), schema_context("acme")):
            with CaptureQueriesContext(connection) as queries, selected:
                tasks.child.enqueue("old")
                tasks.async_where.enqueue()
                pgbus.publish("note.requested", {})
                with pgbus.Batch(on_finish=tasks.callback):
                    tasks.child.enqueue("old member")
            print(sum("customers_client" in query["sql"] for query in queries))
        with tenant_context(old), mock.patch.object(TenantMiddleware, "id_of", return_value=None):
            tasks.child.enqueue("stored without an id")

        old.delete(force_drop=True)
        Client(schema_name="acme", name="New").save(verbosity=0)
        with schema_context("acme"):
            tasks.child.enqueue("new")
    """)
    tenants.manage("runworker", "--burst", code=1)

    assert lookups.split() == ["0", "1"]
    assert sorted(tenants.column("SELECT text FROM acme.notes_note")) == ["new of New", "stored without an id of New"]
    assert tenants.column("SELECT attempts FROM pgbus_dead_letters") == [1] * 10
