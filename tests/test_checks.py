"""The system checks report a misconfigured project, with the remedy."""

from __future__ import annotations

import inspect
import os
import re
import subprocess
import sys
from datetime import timedelta
from importlib.util import find_spec as real_find_spec
from types import SimpleNamespace

import django
import pytest
from django.apps import AppConfig, apps
from django.conf import settings as django_settings
from django.core.checks import Tags, run_checks
from django.db import connection, connections
from psycopg import IsolationLevel

from django_pgbus import Limit, Rate, checks, features, limits_rate, task, workflows
from django_pgbus.compat import task_backends
from django_pgbus.conf import get_settings
from django_pgbus.limits import checks as limit_checks
from django_pgbus.tasks import checks as task_checks
from django_pgbus.tasks import unused_rules
from django_pgbus.tasks.registry import task_rules
from django_pgbus.workflows import checks as workflow_checks
from django_pgbus.workflows import step


@pytest.fixture(autouse=True)
def no_declared_tasks(monkeypatch):
    """What other tests have declared does not count here."""
    monkeypatch.setattr(task_checks, "transactional_paths", set())
    monkeypatch.setattr(workflow_checks, "transactional_paths", task_checks.transactional_paths)
    monkeypatch.setattr(limit_checks, "limits", {})
    monkeypatch.setattr(limit_checks, "rates", {})
    monkeypatch.setattr(unused_rules, "_unused", set())


def found(**kwargs) -> dict[str, str]:
    """Return what our checks say, by id."""
    return {one.id: f"{one.msg} {one.hint}" for one in run_checks(**kwargs) if one.id.startswith("pgbus.")}


@pytest.fixture
def alias(monkeypatch):
    """Change what DATABASES says of an alias, without another connection."""

    def change(name: str = "default", **values) -> None:
        monkeypatch.setitem(django_settings.DATABASES, name, {**django_settings.DATABASES[name], **values})

    return change


class Router:
    """Sends things where the test says."""

    def __init__(self, read="default", write="default", migrate=None, models=None):
        self.read, self.write, self.migrate, self.models = read, write, migrate, models or {}

    def db_for_read(self, model, **hints):
        return self.read if model._meta.app_label == "pgbus" else self.models.get(model._meta.label)

    def db_for_write(self, model, **hints):
        return self.write if model._meta.app_label == "pgbus" else self.models.get(model._meta.label)

    def allow_migrate(self, db, app_label, **hints):
        return self.migrate if app_label == "pgbus" else None


def test_the_test_project_passes_the_checks():
    assert found() == {}


# --- settings -----------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("declared", "message"),
    [
        ({"MAX_ATTEMPT": 3}, "Did you mean 'MAX_ATTEMPTS'?"),
        ({"POLL_INTERVAL": "soon"}, "PGBUS['POLL_INTERVAL'] must be a number of seconds or a duration"),
        ({"VISIBILITY_TIMEOUT": 30, "BEAT_INTERVAL": 15}, "one late heartbeat could make a job run twice"),
        (["nonsense"], "PGBUS must be a dict, got list."),
    ],
)
def test_unreadable_settings_are_reported(settings, declared, message):
    settings.PGBUS = declared
    assert list(said := found()) == ["pgbus.E001"]  # and nothing else, since the rest would build on them
    assert message in said["pgbus.E001"]


def start_project(folder, declared, *arguments):
    """Run Python in a project whose first app reads the settings while its models are imported."""
    (folder / "early").mkdir()
    (folder / "early/models.py").write_text("from django_pgbus.conf import get_settings\nget_settings()")
    (folder / "invalid.py").write_text(f"INSTALLED_APPS = ['early', 'django_pgbus']\nPGBUS = {declared!r}")
    environment = {**os.environ, "DJANGO_SETTINGS_MODULE": "invalid"}
    command = [sys.executable, *arguments]
    return subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True, check=False)


@pytest.mark.ci
@pytest.mark.parametrize(
    ("command", "declared"),
    [("check", {"IDEMPOTENCY_TTL": "1M"}), ("migrate", {"THREADS": 0}), ("pgbus_worker", ["nonsense"])],
)
def test_a_command_reports_settings_that_would_stop_django_from_starting(tmp_path, command, declared):
    ended = start_project(tmp_path, declared, "-m", "django", command)
    assert ended.returncode == 1
    assert "pgbus.E001" in ended.stderr
    assert "Traceback" not in ended.stderr


def test_an_app_can_still_change_the_settings_while_a_command_starts(settings, monkeypatch):
    monkeypatch.setattr(sys, "argv", ["manage.py", "runworker"])
    settings.PGBUS = {"THREADS": 2}
    AppConfig.create("django_pgbus")
    settings.PGBUS["THREADS"] = 3
    assert get_settings().THREADS == 3


@pytest.mark.ci
def test_a_web_process_gets_an_exception_for_unreadable_settings(tmp_path):
    ended = start_project(tmp_path, {"THREADS": 0}, "-c", "import django; django.setup()")
    assert "ValueError" in ended.stderr
    assert "pgbus.E001" in ended.stderr


@pytest.mark.parametrize("name", ["DATABASE", "LISTEN_DATABASE"])
def test_a_missing_alias_is_reported(settings, name):
    settings.PGBUS = {name: "jobs"}
    said = found()
    assert f"PGBUS['{name}'] names the alias 'jobs'" in said["pgbus.E004"]
    assert "'default', 'other'" in said["pgbus.E004"]


# --- the project --------------------------------------------------------------------------------------


def installed(monkeypatch, *names: str) -> None:
    configs = [type("Config", (), {"name": name})() for name in names]
    monkeypatch.setattr(checks.apps, "get_app_configs", lambda: configs)


def test_a_runworker_conflict_with_channels_is_reported(monkeypatch):
    installed(monkeypatch, "channels", "django_pgbus")
    assert [one.id for one in checks._channels()] == ["pgbus.W001"]
    installed(monkeypatch, "django_pgbus", "channels")
    assert [one.id for one in checks._channels()] == ["pgbus.I001"]
    installed(monkeypatch, "django_pgbus")
    assert list(checks._channels()) == []


def test_use_tz_off_is_reported(settings):
    settings.USE_TZ = False
    assert list(found()) == ["pgbus.W002"]


def test_a_missing_tasks_setting_is_reported(monkeypatch):
    monkeypatch.setattr(checks, "settings", SimpleNamespace(is_overridden=lambda name: name != "TASKS"))
    assert [one.id for one in checks._tasks_api()] == ["pgbus.W004"]


@pytest.mark.skipif(django.VERSION >= (6, 0), reason="Django has its own Task API")
def test_the_backport_and_its_checks_are_needed(monkeypatch):
    monkeypatch.setattr(checks, "find_spec", lambda name: None)
    assert "django-pgbus[tasks]" in found()["pgbus.E007"]
    monkeypatch.setattr(checks, "find_spec", real_find_spec)
    monkeypatch.setattr(checks.apps, "is_installed", lambda name: name != "django_tasks")
    assert list(checks._tasks_api()) == []
    monkeypatch.delitem(sys.modules, "django_tasks.checks")
    assert [one.id for one in checks._tasks_api()] == ["pgbus.W005"]


# --- TASKS --------------------------------------------------------------------------------------------


def test_the_backend_needs_its_app(monkeypatch):
    monkeypatch.setattr(apps, "is_installed", lambda name: False)
    assert 'Add "django_pgbus" to INSTALLED_APPS' in found()["pgbus.E006"]


def test_invalid_queue_names_of_the_backend_are_reported(settings):
    settings.TASKS = {"default": {"BACKEND": "django_pgbus.PgbusBackend", "QUEUES": ["mail", "mail_*"]}}
    assert "TASKS['default']['QUEUES']: The queue name 'mail_*'" in found()["pgbus.E011"]


def test_invalid_options_of_the_backend_are_reported(settings):
    settings.TASKS = {"default": {"BACKEND": "django_pgbus.PgbusBackend", "QUEUES": [], "OPTIONS": {"lease": 3}}}
    assert "TASKS['default']['OPTIONS'] has no effect: lease." in found()["pgbus.W006"]
    assert task_backends["default"].check()


# --- databases ----------------------------------------------------------------------------------------


def test_a_database_other_than_postgresql_is_reported(monkeypatch):
    monkeypatch.setattr(connections["default"], "vendor", "sqlite")
    assert "uses sqlite" in found()["pgbus.E002"]


def test_psycopg_2_is_reported(monkeypatch):
    monkeypatch.setattr(checks, "_is_psycopg3", lambda: False)
    assert 'pip install "psycopg[binary]"' in found()["pgbus.E003"]


@pytest.mark.parametrize(
    ("router", "database", "ids"),
    [
        (Router(), None, set()),
        (Router(read="other"), None, set()),
        (Router(read="unknown"), None, {"pgbus.E005"}),
        (Router(read="other", write="other"), None, {"pgbus.W011"}),
        (Router(), "other", {"pgbus.E008", "pgbus.W011"}),
        (Router(migrate=False), None, {"pgbus.E009"}),
    ],
)
def test_conflicting_routers_are_reported(settings, router, database, ids):
    settings.PGBUS = {"DATABASE": database}
    settings.DATABASE_ROUTERS = [router]
    assert set(found()) == ids


def test_the_pgbus_router_passes_with_and_without_the_setting(settings):
    settings.DATABASE_ROUTERS = ["django_pgbus.routers.PgbusRouter"]
    assert found() == {}
    settings.PGBUS = {"DATABASE": "other"}
    assert set(found()) == {"pgbus.W011"}


def test_listening_through_a_transaction_pooler_is_reported(settings, alias):
    alias(DISABLE_SERVER_SIDE_CURSORS=True)
    assert "PGBUS['LISTEN_DATABASE']" in found()["pgbus.W007"]
    settings.PGBUS = {"LISTEN_DATABASE": "default"}
    assert found() == {}


def test_listening_in_another_database_is_reported(settings, alias):
    settings.PGBUS = {"LISTEN_DATABASE": "other"}
    alias("other", NAME="elsewhere")
    assert "is the database 'elsewhere'" in found()["pgbus.E012"]
    alias("other", NAME=django_settings.DATABASES["default"]["NAME"])
    assert found() == {}


@pytest.mark.parametrize(
    ("pool", "complains"),
    [(None, False), (True, True), ({"max_size": 9}, True), ({"min_size": 20}, False), ({"max_size": 10}, False)],
)
def test_a_pool_smaller_than_the_thread_count_is_reported(alias, pool, complains, settings):
    settings.PGBUS = {"STREAMS": "none"}  # Other tests declare consumer groups.
    alias(OPTIONS={"pool": pool})
    assert ("pgbus.W008" in found()) is complains


def test_autocommit_off_is_reported(alias):
    alias(AUTOCOMMIT=False)
    assert "woken by polling only" in found()["pgbus.W009"]


@pytest.mark.parametrize("level", [None, *IsolationLevel])
def test_an_isolation_level_above_read_committed_is_reported(alias, level):
    alias(OPTIONS={"isolation_level": level})
    assert ("pgbus.W044" in found()) is (level in (IsolationLevel.REPEATABLE_READ, IsolationLevel.SERIALIZABLE))


@pytest.mark.django_db
def test_a_strict_default_of_the_server_is_reported():
    with connection.cursor() as cursor:
        cursor.execute("SET LOCAL default_transaction_isolation = 'serializable'")
    assert "default_transaction_isolation" in found(databases=["default"])["pgbus.W044"]


def test_transactional_tasks_with_models_in_another_database_are_reported(settings, monkeypatch):
    monkeypatch.setattr(task_checks, "transactional_paths", {"shop.tasks.pay"})
    assert found() == {}
    settings.DATABASE_ROUTERS = [Router(models={"auth.User": "other"})]
    assert re.search(r"shop\.tasks\.pay.*'default'.*auth\.User", found()["pgbus.W003"])
    settings.DATABASE_ROUTERS = [Router(models={model._meta.label: "other" for model in apps.get_models()})]
    assert "no models" in found()["pgbus.E010"]


def test_ordinary_tasks_with_models_in_another_database_get_a_warning(settings):
    settings.DATABASE_ROUTERS = [Router(models={"auth.User": "other"})]
    assert re.search(r"'default'.*auth\.User", found()["pgbus.W011"])


GATEWAY = "gateway"


def _pay(order_id): ...


def _refund(order_id): ...


def _gateway(order_id, *, region):
    """Say which; one line of text is no reason to think that it depends on anything."""
    return "gateway"


def _by_order(order_id):
    return f"order-{order_id}"


def _made(name):
    return lambda order_id: name


def _raises(order_id):
    return "gateway" + 1


async def _awaits(order_id):
    return "gateway"


@pytest.mark.parametrize("refused", ["discard", "raise"])
@pytest.mark.parametrize(
    ("waiting", "other", "shared"),
    [
        (lambda order_id: "gateway", lambda: "gateway", "gateway"),
        (_gateway, lambda *args, **kwargs: "gateway", "gateway"),
        (_gateway, lambda order_id, /, size=3: "gateway", "gateway"),
        (None, lambda order_id: "shop.tasks.parks", "shop.tasks.parks"),
        (lambda order_id: "gateway", lambda order_id: "other", None),
        (None, None, None),  # each has its own
        (_by_order, _by_order, None),
        (_made("gateway"), _made("gateway"), None),
        (lambda order_id: GATEWAY, lambda order_id: GATEWAY, None),  # may be another tomorrow
        (_raises, lambda order_id: "gateway", None),
        (_awaits, lambda order_id: "gateway", None),
        (str.lower, lambda order_id: "gateway", None),
    ],
)
def test_a_key_shared_by_parking_and_refusing_tasks_is_reported(monkeypatch, waiting, other, shared, refused):
    declared = {"shop.tasks.parks": Limit(to=4, key=waiting), "shop.tasks.asks": Limit(to=4, key=other)}
    monkeypatch.setattr(limit_checks, "limits", declared)
    assert found() == {}  # both park
    declared["shop.tasks.asks"] = Limit(to=4, key=other, on_conflict=refused)
    said = found()
    assert list(said) == (["pgbus.E014"] if shared else [])
    if shared:
        assert f"The concurrency key {shared!r} is shared" in said["pgbus.E014"]
        assert re.search(r"shop\.tasks\.parks.*rejected.*shop\.tasks\.asks", said["pgbus.E014"])
        assert "different keys" in said["pgbus.E014"]


def test_tasks_that_are_all_refused_may_share_a_key(monkeypatch):
    both = [Limit(to=1, key=lambda order_id: "gateway", on_conflict=policy) for policy in ("discard", "raise")]
    monkeypatch.setattr(limit_checks, "limits", dict(zip(("shop.tasks.a", "shop.tasks.b"), both, strict=True)))
    assert found() == {}


@pytest.mark.parametrize(
    ("other", "warns"),
    [
        ({"to": 11}, True),
        ({"per": 61}, True),
        ({"burst": 2}, True),
        ({}, False),
        ({"per": timedelta(minutes=1)}, False),
        ({"to": 11, "key": lambda order_id: "other"}, False),
        ({"to": 11, "key": None}, False),
        ({"to": 11, "key": _by_order}, False),
    ],
)
def test_tasks_that_share_a_rate_key_need_the_same_limit(other, warns):
    options = {"to": 10, "per": 60, "key": _gateway}
    limit_checks.rates.update({"shop.tasks.pay": Rate(**options), "shop.tasks.refund": Rate(**options | other)})
    messages = found()
    assert list(messages) == (["pgbus.W015"] if warns else [])
    if warns:
        assert all(name in messages["pgbus.W015"] for name in ("'gateway'", "shop.tasks.pay", "shop.tasks.refund"))


def test_declared_rate_limits_are_checked(monkeypatch):
    monkeypatch.setitem(task_rules, "rate", limit_checks.rates)
    task(limits_rate(to=1, per=1, key=lambda order_id: "gateway")(_pay))
    assert found() == {}
    limits_rate(to=2, per=1, key=lambda order_id: "gateway")(task(_refund))
    assert list(found()) == ["pgbus.W015"]


# --- the server ---------------------------------------------------------------------------------------


@pytest.mark.django_db
def test_the_test_database_passes_the_checks():
    assert found(databases=["default"]) == {}
    assert found(databases=["other"]) == {}


@pytest.mark.django_db
def test_missing_migrations_are_reported():
    with connection.cursor() as cursor:
        cursor.execute("DELETE FROM django_migrations WHERE app = 'pgbus'")
    said = found(databases=["default"])
    assert "starting with 0001_initial" in said["pgbus.W010"]
    assert "manage.py migrate pgbus --database default" in said["pgbus.W010"]


@pytest.mark.django_db
def test_migrate_does_not_advise_running_migrate(monkeypatch):
    with connection.cursor() as cursor:
        cursor.execute("DELETE FROM django_migrations WHERE app = 'pgbus'")
    monkeypatch.setattr("sys.argv", ["manage.py", "migrate"])
    assert found(databases=["default"]) == {}


def test_nothing_connects_unless_asked_to():
    with connection.execute_wrapper(lambda *args: pytest.fail("a statement was run")):
        assert checks.check_database(databases=None) == []
        checks.check_project()
    assert Tags.database in checks.check_database.tags


@pytest.mark.django_db
def test_a_server_that_is_too_old_is_reported(monkeypatch):
    monkeypatch.setattr(connection, "pg_version", 140012)
    assert "is PostgreSQL 14; pgbus needs 15" in found(databases=["default"])["pgbus.E013"]


def test_the_table_of_checks_is_complete():
    from django_pgbus.contrib.celery import findings, readiness

    modules = (checks, task_checks, findings, readiness, *features.modules("checks"))
    used = re.findall(
        r'id="pgbus\.([EWI]\d{3})"',
        "".join(
            map(
                inspect.getsource,
                (*modules, *features.collect("checks", "CHECKS")),
            )
        ),
    )
    listed = re.findall(r"\b([EWI]\d{3})\b", checks.__doc__)
    assert sorted(set(used)) == sorted(listed)


def test_handlers_that_cannot_be_imported_are_named(settings):
    settings.INSTALLED_APPS = [*settings.INSTALLED_APPS, "tests.events.broken_app"]
    (said,) = found().values()
    assert "tests.events.broken_app.handlers cannot be imported: ImportError" in said
    assert "SystemExit('no handlers today')" in said


@task
def steps_through_the_module():
    workflows.step("a", list)


@task
def steps_through_a_name():
    step("a", list)


@task
def only_sends():
    workflows.send("a")


@pytest.mark.parametrize(
    ("declared", "warns"), [(steps_through_the_module, True), (steps_through_a_name, True), (only_sends, False)]
)
def test_a_transactional_task_with_workflow_steps(declared, warns):
    task_checks.transactional_paths.add(declared.module_path)
    assert list(found()) == (["pgbus.W016"] if warns else [])
