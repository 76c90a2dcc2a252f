"""The system checks of a Celery project."""

from __future__ import annotations

import os
import subprocess
import sys
import uuid
from types import ModuleType

import pytest
from celery import Celery, Task, bootsteps, signals
from celery.app.defaults import DEFAULTS
from django.core.cache import cache
from django.core.checks import run_checks
from django.db import transaction
from kombu import Exchange, Queue
from kombu.common import Broadcast

from django_pgbus.contrib.celery import checks, discovery, findings
from django_pgbus.contrib.celery.sources import SettingsChoice, Sources
from django_pgbus.models import DeadLetter
from django_pgbus.tasks.lookup import as_worker
from django_pgbus.testing import run_enqueued
from tests.contrib.celery import control_tasks
from tests.processes.support.harness import ROOT


@pytest.fixture(autouse=True)
def module(monkeypatch):
    """Return a module for Celery apps. The checks see no app of another test module."""
    own = ModuleType(f"project_{uuid.uuid4().hex}")
    monkeypatch.setitem(sys.modules, own.__name__, own)
    monkeypatch.setattr(
        findings,
        "loaded_apps",
        lambda: {app: path for app, path in discovery.loaded_apps().items() if path.startswith(own.__name__)},
    )
    return own


@pytest.fixture
def project(module, settings):
    """Return a function that builds the project's Celery app from Django settings."""

    def build(namespace="CELERY", **values):
        for name, value in {"CELERY_BROKER_URL" if namespace else "BROKER_URL": "pgbus://", **values}.items():
            setattr(settings, name, value)
        app = Celery(set_as_current=False)
        app.config_from_object("django.conf:settings", namespace=namespace)
        setattr(module, name := f"app_{len(vars(module))}", app)
        settings.PGBUS = {"CELERY_APP": f"{module.__name__}:{name}"}
        return app

    return build


def ids():
    return [message.id.removeprefix("pgbus.") for message in checks.check_celery()]


def test_the_app_of_these_tests_passes():
    assert ids() == []


def test_the_app_must_load(settings):
    settings.PGBUS = {"CELERY_APP": "no_such_project"}
    assert [message.is_serious() for message in run_checks() if message.id == "pgbus.E020"] == [False]
    with as_worker():
        assert [message.is_serious() for message in checks.check_celery()] == [True]
    settings.PGBUS = {}
    assert ids() == []
    settings.CELERY_BROKER_URL = "pgbus://"
    assert ids() == ["E020"]


def test_another_broker_is_reported_without_its_password(project, monkeypatch):
    project(CELERY_WORKER_CONCURRENCY=3)
    monkeypatch.setenv("CELERY_BROKER_URL", "memory://user:secret@")
    [message] = checks.check_celery()
    assert (message.id, "secret" in str(message)) == ("pgbus.W021", False)
    project(CELERY_TASK_ALWAYS_EAGER=True)
    assert ids() == []


@pytest.mark.parametrize("backend", ["rpc://", "rpc", "celery.backends.rpc:RPCBackend"])
def test_the_rpc_backend_is_an_error(project, backend):
    project(CELERY_RESULT_BACKEND=backend)
    assert ids() == ["E021"]


@pytest.mark.parametrize("backend", ["pgbus://", "no.such:Backend", "cache+nothing://", "redis:secret@host"])
def test_a_result_backend_must_load(project, backend, monkeypatch):
    project(CELERY_RESULT_BACKEND=backend)
    [message] = checks.check_celery()
    assert (message.id, message.is_serious(), "secret" in str(message)) == ("pgbus.E023", True, False)
    monkeypatch.setattr(sys, "argv", ["manage.py", "migrate"])  # Its machine may lack the backend's library.
    assert [message.is_serious() for message in checks.check_celery()] == [backend == "pgbus://"]


def test_a_second_app_must_use_pgbus_too(project, module):
    project()
    module.switched = Celery(broker="pgbus://", set_as_current=False)
    assert ids() == []
    module.sender = Celery(broker="memory://user:secret@", set_as_current=False)
    [message] = checks.check_celery()
    assert (message.id, ":sender" in message.msg, "secret" in str(message)) == ("pgbus.W027", True, False)


@pytest.mark.parametrize(
    ("values", "blocks"),
    [
        ({}, [True]),
        ({"CELERY_BROKER_URL": "memory://"}, [True]),
        ({"CELERY_SINGLETON_BACKEND_URL": "pgbus://"}, [True]),
        ({"CELERY_RESULT_BACKEND": "rediss://localhost"}, [True]),
        ({"CELERY_SINGLETON_BACKEND_CLASS": "shop.CacheLocks"}, [False]),
        ({"CELERY_SINGLETON_BACKEND_URL": "redis://localhost"}, []),
        ({"CELERY_RESULT_BACKEND": "redis://localhost"}, []),
    ],
)
def test_celery_singleton_needs_another_url_than_the_brokers(project, values, blocks):
    class Singleton(Task):
        __module__ = "celery_singleton.singleton"

    app = project(**values)
    app.task(name="reindex", base=Singleton, shared=False)(ids)
    found = [one for one in findings.findings(findings.Project(app=app, tasks=app.tasks)) if one.id == "pgbus.W041"]
    assert [(one.names, one.blocks) for one in found] == [(["reindex"], one) for one in blocks]


def test_tasks_that_take_a_lock_are_named_unless_they_are_sent_at_once(project, settings):
    class Locking(Task):
        def apply_async(self, *args, **kwargs):
            return self.is_first() and super().apply_async(*args, **kwargs)

        def is_first(self):
            return cache.add(self.name, 1)

    class AfterCommit(Locking):
        def apply_async(self, *args, **kwargs):
            transaction.on_commit(lambda: Locking.apply_async(self, *args, **kwargs))

    class Plain(Task):
        def apply_async(self, *args, **kwargs):
            return super().apply_async(*args, **kwargs, headers={"clock": self.app.clock.value})

    app = project()
    for base in (Locking, AfterCommit, Plain):
        app.task(name=f"uses-{base.__name__}", base=base, shared=False)(ids)
    app.task(name="uses-option", base=Locking, send_at_once=True, shared=False)(ids)
    [message] = checks.check_celery()
    assert (message.id, "uses-Locking" in message.msg, message.msg.count("uses-")) == ("pgbus.E028", True, 1)
    settings.PGBUS = settings.PGBUS | {"CELERY_SEND_AT_ONCE": True}
    assert ids() == []


@pytest.mark.parametrize(
    ("values", "expected"),
    [
        ({"CELERY_TASK_DEFAULT_PRIORITY": 5}, ["W029"]),
        ({"CELERY_TASK_ROUTES": {"a.*": {"priority": 1}}}, ["W029"]),
        ({"CELERY_TASK_DEFAULT_PRIORITY": 5, "CELERY_BROKER_TRANSPORT_OPTIONS": {"priority_steps": [0, 9]}}, []),
        ({"CELERY_TASK_DEFAULT_PRIORITY": 5, "CELERY_TASK_QUEUE_MAX_PRIORITY": 9}, []),
        ({"CELERY_BROKER_TRANSPORT_OPTIONS": {"global_keyprefix": "a", "queue_name_prefix": "b"}}, ["E032", "E032"]),
        ({"CELERY_TASK_ROUTES": {"billing.*": {"queue": "billing"}, "celery.*": "own", "gone": "own"}}, ["W031"]),
        ({"CELERY_BROKER_URL": "pgbus://localhost:1"}, ["E024"]),
    ],
)
def test_settings_that_would_misdirect_work_are_reported(project, values, expected):
    project(**values)
    assert ids() == expected


@pytest.mark.django_db
def test_a_batched_task_is_refused(monkeypatch):
    result = control_tasks.hold.delay("unused")
    calls = []
    for name, value in {"Strategy": ids, "flush_every": 10, "run": calls.append}.items():
        monkeypatch.setattr(control_tasks.hold, name, value, raising=False)
    assert ids() == ["W023"]
    run_enqueued(include_delayed=True, raise_failures=False)
    assert (calls, result.state, type(result.result).__name__) == ([], "FAILURE", "ImproperlyConfigured")
    assert DeadLetter.objects.count() == 1


def test_a_typical_project_gets_only_the_warnings_that_need_an_option(project):
    project(
        CELERY_RESULT_BACKEND="django-db",
        CELERY_ACCEPT_CONTENT=["json"],
        CELERY_BROKER_CONNECTION_RETRY_ON_STARTUP=True,
        CELERY_BROKER_TRANSPORT_OPTIONS={"visibility_timeout": 3600},
        CELERY_BROKER_POOL_LIMIT=None,
        CELERY_BROKER_HEARTBEAT=10,
        CELERY_TASK_ACKS_LATE=True,
        CELERY_TASK_TIME_LIMIT=300,
        CELERY_TASK_QUEUES=[Queue("celery", queue_arguments={"x-max-priority": 10})],
        CELERY_WORKER_PREFETCH_MULTIPLIER=1,
        CELERY_WORKER_HIJACK_ROOT_LOGGER=False,
        CELERY_WORKER_SEND_TASK_EVENTS=True,
        CELERY_TASK_SEND_SENT_EVENT=True,
        CELERY_WORKER_POOL="prefork",
        CELERY_WORKER_MAX_TASKS_PER_CHILD=1000,
        CELERY_WORKER_MAX_MEMORY_PER_CHILD=200_000,
        CELERY_WORKER_CONCURRENCY=4,
        CELERY_WORKER_SOFT_SHUTDOWN_TIMEOUT=30,
        WORKER_OF_ANOTHER_APP=1,
    )
    [message] = checks.check_celery()
    assert (message.id, "--grace" in message.hint) == ("pgbus.W022", True)


@pytest.mark.parametrize(
    "values",
    [
        {"CELERY_WORKER_FROM_A_LATER_RELEASE": 1},
        {"CELERY_BROKER_FROM_A_LATER_RELEASE": 1},
        {"CELERY_WORKER_CONSUMER": "shop.Consumer"},
        {"CELERY_WORKER_POOL": "shop.pools:Own"},
        {"CELERY_WORKER_POOL": "gevent", "CELERY_WORKER_CONCURRENCY": 500},
        {"CELERY_WORKER_POOL": "threads", "CELERY_WORKER_MAX_TASKS_PER_CHILD": 10},
        {"CELERY_TASK_PROTOCOL": 1},
        {"namespace": None, "CELERYD_AUTOSCALER": "shop.Autoscaler"},
    ],
)
def test_a_setting_without_effect_is_reported(project, values, monkeypatch):
    later = dict.fromkeys(["worker_from_a_later_release", "broker_from_a_later_release"])
    monkeypatch.setattr(findings, "DEFAULTS", DEFAULTS | later)
    project(**values)
    assert ids() == ["W022"]


@pytest.mark.parametrize(("multiplier", "is_reported"), [(1, False), ("1", False), (4, False), (2, True), (0, True)])
def test_only_a_prefetch_multiplier_of_one_has_an_effect(project, multiplier, is_reported):
    app = project(CELERY_WORKER_PREFETCH_MULTIPLIER=multiplier)
    found = [one for one in findings._settings(findings.Project(app=app)) if "prefetch" in one.message]
    assert [(one.blocks, "Only 1" in one.hint) for one in found] == [(False, True)] * is_reported
    assert ids() == []


def test_a_remapped_sigterm_is_reported(project, monkeypatch):
    project()
    monkeypatch.setenv("REMAP_SIGTERM", "SIGQUIT")
    [message] = checks.check_celery()
    assert (message.id, "REMAP_SIGTERM" in message.msg, "--grace" in message.hint) == ("pgbus.W022", True, True)


def test_a_setting_of_the_project_is_not_reported(project):
    project(CELERY_WORKER_PROMETHEUS_PORTS=[8080], CELERY_BROKER_DASHBOARD="shop")
    assert ids() == []


def test_the_table_has_decided_on_every_setting_of_this_celery(project):
    app = project()
    app.conf.update({name: "changed" for name in DEFAULTS if name.startswith(("worker_", "broker_"))})
    found = findings._settings(findings.Project(app=app))
    unknown = [finding.message for finding in found if finding.hint == [*findings.SETTINGS.values()][-1]]
    assert len(unknown) == 2, "only worker_agent and worker_consumer have no better hint"


@pytest.mark.parametrize("options", [{"Strategy": "shop.strategy"}, {"rate_limit": "10/day"}])
def test_a_task_option_is_reported_once_for_all_tasks(project, options):
    app = project()
    for name in "abcde":
        app.task(name=name, shared=False, **options)(ids)
    assert ids() == ["W023"]


@pytest.mark.parametrize(
    "queue",
    [Broadcast("all"), Queue("a", Exchange("a", "headers")), Queue("short", queue_arguments={"x-message-ttl": 1})],
)
def test_a_queue_option_is_reported(project, queue):
    project(CELERY_TASK_QUEUES=[queue])
    assert ids() == ["W023"]


def test_bootsteps_and_unsent_signals_are_reported(project):
    class Probe(bootsteps.StartStopStep):
        def start(self, parent):
            pass

    class Built(bootsteps.Step):
        pass

    def receiver(**kwargs):
        pass

    project().steps["worker"].update([Probe, Built])
    for signal in (signals.heartbeat_sent, signals.worker_ready):
        signal.connect(receiver)
    try:
        assert ids() == ["W024", "W024"]
    finally:
        for signal in (signals.heartbeat_sent, signals.worker_ready):
            signal.disconnect(receiver)


def test_a_router_must_allow_the_table_of_ids(settings):
    class OnlyTheCore:
        def allow_migrate(self, db, app_label, **hints):
            return app_label == "pgbus"

    settings.DATABASE_ROUTERS = [OnlyTheCore()]
    assert ids() == ["E009"]


THREE_SETTINGS = """
import django
from celery import Celery
from django.conf import settings
from django.core.checks import run_checks

settings.configure(
    DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", "NAME": "unused"}},
    INSTALLED_APPS=["django_pgbus", "django_pgbus.contrib.celery"],
    CELERY_BROKER_URL="pgbus://",
    PGBUS={"CELERY_APP": "__main__"},
)
app = Celery()
app.config_from_object("django.conf:settings", namespace="CELERY")
django.setup()
assert run_checks() == [], run_checks()

@__import__("django_pgbus").task
def converted():
    pass

assert {message.id for message in run_checks()} - {"pgbus.W005"} == {"pgbus.W004"}
"""


@pytest.mark.processes
def test_the_tasks_setting_is_needed_only_with_a_native_task():
    variables = {name: text for name, text in os.environ.items() if name != "DJANGO_SETTINGS_MODULE"}
    subprocess.run([sys.executable, "-c", THREE_SETTINGS], cwd=ROOT, env=variables, check=True)


@pytest.mark.parametrize(
    ("chosen", "is_default", "current", "blocks"),
    [
        ("web", True, "web", []),
        ("web", True, "production", []),
        ("web", False, "production", [True]),
        ("worker", True, "web", [True]),
        ("worker", True, "worker", [False]),
        ("worker", True, "production", [False]),
    ],
)
def test_the_workers_own_settings_block_until_the_check_uses_them(project, module, chosen, is_default, current, blocks):
    choices = [("manage", "web", True), ("wsgi", "other", True), (module.__name__, chosen, is_default)]
    sources = Sources(settings_module=current, settings_choices=[SettingsChoice("", *one) for one in choices])
    found = findings.findings(findings.Project(app=project(), sources=sources))
    assert [one.blocks for one in found if one.id == "pgbus.W035"] == blocks
