"""pgbus works under the database backends of other libraries, each set up as its quick start says."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from importlib.util import find_spec
from textwrap import dedent

import pytest
from django.db import connection

from tests.real_site.harness import INHERITED, JOBS, ROOT, connect, new_database

INSTALLED = all(map(find_spec, ["django_tenants", "django_zero_downtime_migrations", "dj_db_conn_pool"]))

pytestmark = [
    pytest.mark.release,
    pytest.mark.processes,
    pytest.mark.timeout(300),
    pytest.mark.needs_session("creates databases of its own"),
    pytest.mark.skipif(
        not INSTALLED and os.environ.get("PGBUS_SITE") != "1",
        reason="Set PGBUS_SITE=1 to install the site's libraries.",
    ),
]

SCHEMAS = "SELECT DISTINCT relnamespace::regnamespace::text FROM pg_class WHERE relname LIKE 'pgbus%' ORDER BY 1"
INDEXES = "SELECT indexdef FROM pg_indexes WHERE tablename LIKE 'pgbus%' AND tablename !~ 'stream_[0-9]' ORDER BY 1"


class Project:
    """The project in `routing/`, on one database."""

    def __init__(self, name, module="settings", engine="django.db.backends.postgresql", **environment):
        login = {key: connection.settings_dict[key] for key in ("HOST", "PORT", "USER", "PASSWORD")}
        self.name = name
        self.environment = {key: os.environ[key] for key in INHERITED if key in os.environ} | {
            "DJANGO_SETTINGS_MODULE": f"tests.real_site.routing.{module}",
            "ROUTING_SETTINGS": json.dumps({"DATABASES": {"default": {**login, "ENGINE": engine, "NAME": name}}}),
            **environment,
        }

    def manage(self, *arguments, code=0):
        command = [sys.executable, "-m", "django", *arguments]
        done = subprocess.run(command, cwd=ROOT, env=self.environment, capture_output=True, text=True, timeout=200)
        assert done.returncode == code, done.stdout + done.stderr
        return done

    def shell(self, code):
        return self.manage("shell", "-v0", "-c", dedent(code)).stdout

    def column(self, sql):
        with connect(self.name) as database:
            return [row[0] for row in database.execute(sql)]

    def results(self, task):
        return self.column(f"SELECT result FROM pgbus_archive WHERE task LIKE '%.{task}' ORDER BY id")


# --- django-tenants -----------------------------------------------------------------------------------


@pytest.fixture(scope="module")
def tenants_template():
    with new_database() as name:
        project = Project(name, "tenant_settings")
        assert "pgbus." not in project.manage("migrate_schemas", "--shared", "-v0").stderr
        project.shell("""
            from tests.real_site.routing.customers.models import Client, Domain

            for name in ("acme", "globex"):
                tenant = Client(schema_name=name, name=name.title())
                tenant.save(verbosity=0)
                Domain.objects.create(domain=f"{name}.localhost", tenant=tenant)
        """)
        yield name


@pytest.fixture
def tenants(tenants_template):
    with new_database(tenants_template) as name:
        yield Project(name, "tenant_settings")


def test_live_updates_are_rendered_in_the_tenant_of_the_view(tenants):
    shown = tenants.shell("""
        import asyncio, re
        from asgiref.testing import ApplicationCommunicator
        from django.core.handlers.asgi import ASGIHandler
        from django.test import Client, override_settings
        from django_tenants.utils import schema_context
        from django_pgbus import Stream
        from tests.real_site.routing.notes.models import Note

        async def through_asgi(path, host):
            scope = {"type": "http", "method": "GET", "path": path, "query_string": b"after=0"}
            server, body = ApplicationCommunicator(ASGIHandler(), scope | {"headers": [(b"host", host.encode())]}), b""
            await server.send_input({"type": "http.request"})
            while b"data:" not in body:
                body += (await server.receive_output(60)).get("body", b"")
            await server.send_input({"type": "http.disconnect"})
            await server.wait(60)
            return body

        options = {"loaders": [("django.template.loaders.locmem.Loader", {"note.html": "{{ notes.get.text }}"})]}
        engine = {"BACKEND": "django.template.backends.django.DjangoTemplates", "OPTIONS": options}
        override_settings(TEMPLATES=[engine]).enable()
        (stream := Stream("notes")).ensure()
        stream.append(1)
        for name in ("globex", "acme"):
            with schema_context(name):
                Note.objects.create(text=name)
            for path in ("/job/", "/async/", "/list/", "/other/"):
                wsgi = b"".join(Client().get(path + "?after=0", headers={"host": f"{name}.localhost"}))
                for body in wsgi, asyncio.run(through_asgi(path, f"{name}.localhost")):
                    print(re.search("data: (.*)", body.decode())[1])
    """)
    assert shown.split() == ["globex"] * 8 + ["acme"] * 6 + ["globex"] * 2


def test_each_job_runs_in_the_tenant_that_enqueued_it(tenants):
    tenants.shell("""
        from django.db import connection
        from django.test import Client
        from django_tenants.utils import schema_context
        from tests.real_site.routing.notes import tasks

        for name in ("acme", "globex"):
            assert Client().post("/start/", headers={"host": f"{name}.localhost"}).status_code == 200
            connection.set_schema_to_public()
            tasks.where.enqueue()
            tasks.async_where.enqueue()
        with schema_context("deleted"):
            tasks.where.enqueue()
            tasks.async_where.enqueue()
    """)
    tenants.manage("runworker", "--burst", "--threads", "1", code=1)  # The jobs of the deleted tenant fail.

    for name in ("acme", "globex"):
        kinds = ["async child", "callback", "child", "coroutine", "handler", "member", "parent", "retry", "thread"]
        assert sorted(tenants.column(f"SELECT text FROM {name}.notes_note")) == [
            f"{kind} of {name.title()}" for kind in kinds
        ]
    assert tenants.results("where") == ["public"] * 2
    assert tenants.results("async_where") == [["public", "public"]] * 2
    assert [state for state in tenants.column(JOBS) if state != "succeeded"] == ["dead"] * 2
    assert tenants.column("SELECT attempts FROM pgbus_dead_letters") == [1, 1]
    assert tenants.column(SCHEMAS) == ["public"]


def test_a_coroutine_sends_a_celery_task_in_its_tenant(tenants):
    project = Project(tenants.name, "celery_settings")
    project.manage("migrate_schemas", "--shared", "-v0")
    project.shell("""
        from django.test import Client
        from django_tenants.utils import schema_context
        from tests.real_site.routing import celery_app
        from tests.real_site.routing.customers import models

        public = models.Client.objects.create(schema_name="public", name="Public")
        models.Domain.objects.create(domain="public.localhost", tenant=public)
        for name in ("acme", "public"):
            for way in ("thread", "selected", "direct"):
                Client().get(f"/{way}/", headers={"host": f"{name}.localhost"})
            with schema_context(name):
                celery_app.async_job.enqueue()
        with schema_context("acme"):
            celery_app.job_with_own_loop.enqueue()
    """)
    project.manage("runworker", "--burst")

    senders = ("async job", "direct", "selected", "thread")
    expected = [f"{one} in {name}" for one in senders for name in ("acme", "public")]
    assert sorted(project.results("reported")) == sorted([*expected, "own loop in acme"])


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


def test_a_call_is_never_a_duplicate_of_another_tenants_call(tenants):
    tenants.shell("""
        from asgiref.sync import async_to_sync
        from django_tenants.utils import schema_context
        from tests.real_site.routing.notes import tasks

        for name in ("acme", "globex"):
            with schema_context(name):
                tasks.debounced.enqueue(1)
                async_to_sync(tasks.debounced.aenqueue)(1)
                assert tasks.unique.enqueue(1).id == async_to_sync(tasks.unique.aenqueue)(1).id
    """)
    assert tenants.column("SELECT key FROM pgbus_semaphores") == ["gateway"]
    tenants.manage("runworker", "--burst")

    for name in ("acme", "globex"):
        notes = tenants.column(f"SELECT text FROM {name}.notes_note ORDER BY text")
        assert notes == [f"debounced of {name.title()}", f"unique of {name.title()}"]


def test_the_middleware_for_tenants_is_installed_once(tenants):
    tenants.shell("""
        from django.test import override_settings
        from django_pgbus.tasks.middleware import has_tenants_by_default, installed

        language, ours = "django_pgbus.middleware.LanguageMiddleware", "django_pgbus.contrib.tenants.TenantMiddleware"
        subclass = "tests.real_site.routing.notes.middleware.OwnTenantMiddleware"
        for listed, expected in [
            ([language], [ours, language]),
            ([language, ours], [language, ours]),
            ([language, subclass], [language, subclass]),
        ]:
            with override_settings(PGBUS={"MIDDLEWARE": listed}):
                assert [f"{type(one).__module__}.{type(one).__name__}" for one in installed().values()] == expected
                assert has_tenants_by_default() == (listed != expected)
    """)


def test_keys_and_claims_without_a_tenant_refuse_their_duplicates_in_every_tenant(tenants):
    tenants.shell("import django_pgbus; django_pgbus.publish('order.paid', event_id='old')")
    tenants.manage("runworker", "--burst")
    assert tenants.column("UPDATE pgbus_processed_events SET handler = split_part(handler, '@', 1) RETURNING 1") == [1]
    tenants.shell("""
        from unittest import mock
        from django.test import override_settings
        from django_tenants.utils import schema_context
        from django_pgbus import Batch, enqueue_many, publish
        from django_pgbus.exceptions import JobNotUnique
        from tests.real_site.routing.notes.tasks import unique_where, where

        def opens_batch(key):
            try:
                with Batch(key=key):
                    where.enqueue()
            except JobNotUnique:
                return False
            return True

        long_key = "old" * 1000
        with mock.patch("django_pgbus.conf._has_django_tenants", bool), override_settings(PGBUS={}):
            with schema_context("acme"):
                old_ids = [unique_where.enqueue(key).id for key in ("old", long_key)]
                assert opens_batch("old batch")

        new_ids = set()
        for name in ("public", "acme", "globex"):
            with schema_context(name):
                assert [unique_where.enqueue(key).id for key in ("old", long_key)] == old_ids
                new, old = enqueue_many(unique_where, [(["new"], {}), (["old"], {})])
                assert old.id == old_ids[0]
                new_ids.add(new.id)
                assert [opens_batch(key) for key in ("old batch", "new batch", "new batch")] == [False, True, False]
                for id in ("old", "new", "new"):
                    publish("order.paid", event_id=id)
        assert len(new_ids) == 3
    """)
    tenants.manage("runworker", "--burst", "--threads", "1")

    assert tenants.results("unique_where") == ["public", "public", "public", "acme", "globex"]
    outcomes = tenants.column("SELECT outcome FROM pgbus_archive WHERE topic = 'order.paid' ORDER BY id")
    assert outcomes == ["succeeded", *["skipped", "succeeded", "skipped"] * 3]


def test_only_a_workflow_that_was_stored_without_a_tenant_receives_from_any(tenants):
    tenants.shell("""
        from unittest import mock
        from django.core.management import call_command
        from django.test import override_settings
        from django_tenants.utils import schema_context
        from django_pgbus import run_schedule, schedule, workflows
        from tests.real_site.routing.notes.tasks import receives

        with mock.patch("django_pgbus.conf._has_django_tenants", bool), override_settings(PGBUS={}):
            receives.enqueue("waiting")
            call_command("runworker", "--burst", "--threads", "1")
            receives.enqueue("later")
            with schema_context("acme"):
                workflows.send("stored", "stored")

        receives.enqueue("public")
        schedule("yearly", receives, "0 0 1 1 *", args=["scheduled"])
        run_schedule("yearly")
        with schema_context("globex"):
            receives.enqueue("globex")
        with schema_context("acme"):
            receives.enqueue("stored")
            for key in ("waiting", "later", "public", "scheduled", "globex"):
                workflows.send(key, key)
    """)
    tenants.manage("runworker", "--burst", "--threads", "1")

    assert tenants.results("receives") == ["waiting", "later", "stored"]
    assert tenants.column("SELECT key FROM pgbus_workflow_waits ORDER BY key") == ["globex", "public", "scheduled"]


def test_a_tenant_cannot_follow_the_job_of_another(tenants):
    shown = tenants.shell("""
        import re
        from django.test import Client
        from django_tenants.utils import schema_context
        from tests.real_site.routing.notes import tasks

        ids = []
        for name in ("acme", "globex", "public"):
            with schema_context(name):
                ids.append(tasks.where.enqueue().id)
        for view in ("progress", "async-progress"):
            for id in ids:
                body = b"".join(Client().get(f"/{view}/{id}/", headers={"host": "acme.localhost"}))
                print(re.search("READY|UNKNOWN", body.decode())[0])
    """)
    assert shown.split() == ["READY", "UNKNOWN", "READY"] * 2


def test_the_admin_and_the_metrics_refuse_the_superuser_of_a_tenant(tenants):
    project = Project(tenants.name, "admin_settings")
    project.manage("migrate_schemas", "--shared", "-v0")
    project.shell("""
        import re
        from django.contrib import admin
        from django.contrib.auth.models import User
        from django.test import Client
        from django_tenants.utils import schema_context
        from django_pgbus.admin import PAGES
        from tests.real_site.routing.customers import models
        from tests.real_site.routing.notes import tasks

        def signed_in(name):
            tenant = models.Client(schema_name=name)
            tenant.save(verbosity=0)
            models.Domain.objects.create(domain=f"{name}.localhost", tenant=tenant)
            client = Client(headers={"host": f"{name}.localhost"})
            with schema_context(name):
                client.force_login(User.objects.create_superuser(name))
            return client

        operator, customer = signed_in("public"), signed_in("initech")
        with schema_context("globex"):
            job = tasks.unique_where.enqueue("hank")

        paths = [
            f"/admin/pgbus/{model._meta.model_name}/{re.sub('<.*?>', job.id, str(route.pattern))}"
            for model in PAGES
            for route in admin.site.get_model_admin(model).urls
        ]
        assert len(paths) > 50
        for path in paths:
            assert (customer.get(path).status_code, customer.post(path).status_code) == (403, 403), path
        assert customer.get("/admin/auth/user/").status_code == 200
        assert b"/pgbus/" not in customer.get("/admin/").content
        assert customer.get("/admin/pgbus/").status_code == 404
        for path in ("/pgbus/api/metrics", "/pgbus/api/demand"):
            assert customer.get(path).status_code == 403
        assert list(customer.get("/pgbus/api/health").json()) == ["ok"]

        token = {"authorization": "Bearer the-token-of-the-operator"}
        assert customer.get("/pgbus/api/demand", headers=token).status_code == 200
        assert operator.get("/pgbus/api/demand").status_code == 200
        assert b"hank" in operator.get(f"/admin/pgbus/message/{job.id}/change/").content
    """)


def test_a_job_runs_again_in_its_own_tenant(tenants):
    tenants.shell("""
        from django.core.management import call_command
        from django_tenants.utils import schema_context
        from django_pgbus.testing import run_enqueued
        from tests.real_site.routing.notes import tasks

        with schema_context("acme"):
            jobs = [tasks.unique.enqueue(1), tasks.where.enqueue()]
        jobs.append(tasks.where.enqueue())
        run_enqueued()
        with schema_context("globex"):
            tasks.unique.enqueue(1)
            for job in jobs:
                call_command("pgbus", "rerun", job.id)
    """)
    tenants.manage("runworker", "--burst")

    assert tenants.results("where") == ["acme", "public"] * 2
    assert tenants.column("SELECT text FROM acme.notes_note") == ["unique of Acme"] * 2


def test_tenants_migrate_without_their_own_pgbus_tables(tenants):
    assert "pgbus." not in tenants.manage("migrate_schemas", "-v0").stderr
    tenants.shell("""
        from django.conf import settings
        from django.test import override_settings
        from django_pgbus.models import Subscription
        from tests.real_site.routing.customers.models import Client

        Subscription.objects.all().delete()
        routers = ["django_pgbus.routers.PgbusRouter", *settings.DATABASE_ROUTERS]
        with override_settings(DATABASE_ROUTERS=routers, PGBUS={"DATABASE": "default"}):
            Client(schema_name="initech").save(verbosity=0)
        assert not Subscription.objects.exists(), "A new tenant must not store the declarations of this process."
    """)
    assert tenants.column(SCHEMAS) == ["public"]


def test_tables_in_a_tenant_are_reported_and_test_helpers_restore_the_tenant(tenants):
    tenants.shell("""
        from django.core.checks import run_checks
        from django.db import connection
        from django.test import override_settings
        from django_tenants.utils import schema_context
        from django_pgbus.testing import run_enqueued
        from tests.real_site.routing.notes import tasks

        with schema_context("acme"):
            tasks.where.enqueue()
            tasks.async_where.enqueue()
        tasks.where.enqueue()
        with schema_context("globex"):
            assert [result.return_value for result in run_enqueued()] == ["acme", ["acme", "acme"], "public"]
            assert tasks.schema() == "globex"

        def ids():
            return [message.id for message in run_checks(databases=["default"])]

        assert ids() == []
        with override_settings(TENANT_APPS=["django_pgbus"]):
            assert ids() == ["pgbus.E022"]
        connection.cursor().execute("CREATE TABLE acme.pgbus_messages ()")
        assert ids() == ["pgbus.W025"]
    """)


# --- other backends -----------------------------------------------------------------------------------


@pytest.fixture(scope="module")
def template():
    with new_database() as name:
        Project(name, engine="django_zero_downtime_migrations.backends.postgres").manage("migrate", "-v0")
        yield name


def test_the_zero_downtime_backend_builds_the_same_indexes(template, tenants_template):
    indexes = Project(template).column(INDEXES)
    assert indexes
    assert indexes == Project(tenants_template).column(INDEXES)


def test_jobs_do_not_get_the_worker_sessions_from_a_pooling_backend(template):
    with new_database(template) as name:
        project = Project(name, engine="dj_db_conn_pool.backends.postgresql")
        project.shell("from tests.real_site.routing.jobs import session; [session.enqueue() for _ in range(10)]")
        project.manage("runworker", "--burst")
        assert project.results("session") == [["", "on"]] * 10


@pytest.mark.parametrize("option", ["connection_class", "conninfo"])
def test_the_worker_logs_in_as_the_pool_does(template, option):
    with new_database(template) as name:
        project = Project(name, "login", ROUTING_POOL_OPTION=option, PGUSER="replaced")
        project.shell("from tests.real_site.routing import jobs; jobs.after_a_changed_session.enqueue()")
        project.manage("runworker", "--burst")
        assert project.results("after_a_changed_session") == [[1]]
