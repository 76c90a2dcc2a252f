"""With django-tenants, work runs in the tenant that its caller has selected, and in no other."""

from __future__ import annotations

from tests.real_site import test_routing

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
