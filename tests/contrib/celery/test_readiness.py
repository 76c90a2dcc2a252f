"""`pgbus celery-check` in a project that has installed only `django_pgbus`, and has neither a broker nor a database."""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys

import pytest

from django_pgbus.management.cli import celery_check
from tests.processes.support.harness import ROOT
from tests.support.installed_apps import PGBUS_APPS
from tests.support.terminal import fields, pgbus

pytestmark = pytest.mark.processes

SETTINGS = f"""
import os
SECRET_KEY = "unused"
INSTALLED_APPS = [*{PGBUS_APPS}, "shop"]
DATABASES = {{"default": {{"ENGINE": "django.db.backends.postgresql", "NAME": "absent", "HOST": os.getcwd()}}}}
CELERY_BROKER_URL = f"redis+socket://{{os.getcwd()}}/absent"
CELERY_WORKER_SEND_TASK_EVENTS = True
"""
PLAIN = {
    "proj/__init__.py": "",
    "proj/settings.py": SETTINGS + "CELERY_WORKER_CONCURRENCY = 'auto'\nimport sys; sys.modules['psycopg2'] = None",
    "proj/celery.py": """
from celery import Celery
app = Celery("proj")
app.config_from_object("django.conf:settings", namespace="CELERY")
app.autodiscover_tasks()
""",
    "shop/__init__.py": "",
    "shop/tasks.py": """
from celery import Celery, shared_task
from django.conf import settings
print("imported")
copy = Celery(broker=settings.CELERY_BROKER_URL, set_as_current=False)
@shared_task
def mail(): pass
def stop(result): result.revoke(terminate=True, signal="SIGKILL")
""",
    "shop/tests.py": "app.control.shutdown()",
}
AWKWARD = {
    "proj/settings.py": SETTINGS
    + """
DATABASES["default"]["ATOMIC_REQUESTS"] = True
CELERY_RESULT_BACKEND = CELERY_BROKER_URL
CELERY_BROKER_TRANSPORT_OPTIONS = {"visibility_timeout": 3600}
CELERY_TASK_ROUTES = {"billing.*": {"queue": "billing"}, "shop.*": {"queue": "shop"}}
SILENCED_SYSTEM_CHECKS = ["pgbus.W031", "pgbus.E025"]
CELERY_WORKER_CONCURRENCY = "many"
""",
    "proj/celery.py": 'import os; os.environ.setdefault("DJANGO_SETTINGS_MODULE", "proj.worker")'
    + PLAIN["proj/celery.py"],
    "manage.py": "",
    "psycopg2.py": "",
    "shop/export.py": "from psycopg2.extras import execute_values",
    "shop/warehouse.py": "import psycopg2; psycopg2.connect(OTHER)",
    "shop/status.py": """
url = urlparse(settings.CELERY_BROKER_URL)
Redis(host=url.hostname)
connection.default_channel.client
cache.llen(queue)
cache.llen("shop")
redis.from_url(settings.MQTT_BROKER_URL).llen("visitors")
""",
    "shop/tasks.py": """
from celery import Celery, shared_task
old = Celery(broker="memory://", set_as_current=False)
@shared_task(rate_limit="1/s", serializer="pickle", queue="a:b")
def mail(): pass
""",
    "shop/views.py": """
with transaction.atomic():
    mail.apply_async(priority=3)
    transaction.on_commit(lambda: mail.delay())
app.control.revoke(id, terminate=True, signal=signal.SIGINT)
Celery(broker=OTHER).send_task("ship", queue="depot")
""",
}


def check(folder, files, *arguments):
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    variables = {name: text for name, text in os.environ.items() if not name.startswith("CELERY_")}
    variables |= {"DJANGO_SETTINGS_MODULE": "proj.settings"}
    variables["PYTHONPATH"] = os.pathsep.join(filter(None, [str(ROOT), os.environ.get("PYTHONPATH")]))
    command = [sys.executable, "-m", "django", "pgbus", "celery-check", *arguments]
    return subprocess.run(command, cwd=folder, env=variables, capture_output=True, text=True, timeout=60, check=False)


def test_a_plain_project_is_ready(tmp_path):
    done = check(tmp_path, PLAIN)
    assert (done.returncode, done.stdout.splitlines()[-1:]) == (0, ["ready"]), done
    assert re.findall(r"pgbus\.[EWI]\d+", done.stdout) == ["pgbus.W022"]
    assert ("proj.celery:app" in done.stdout, "imported" in done.stdout) == (True, False)


def test_each_difference_is_reported_with_its_place(tmp_path):
    done = check(tmp_path, PLAIN | AWKWARD, "--json")
    assert (done.returncode, "Traceback" in done.stderr) == (1, False), done
    document = json.loads(done.stdout)
    assert (document["ready"], len(document["steps"])) == (False, 3)
    assert document["apps"] == [
        {"path": "proj.celery:app", "transport": "redis+socket", "tasks": ["shop.tasks.mail"]},
        {"path": "shop.tasks:old", "transport": "memory", "tasks": ["shop.tasks.mail"]},
    ]
    found = {one["id"].removeprefix("pgbus."): (one["blocks"], one["names"]) for one in document["findings"]}
    assert found == {
        "E023": (True, ["proj/settings.py:10"]),
        "E025": (True, []),
        "W035": (True, ["proj/celery.py:1"]),
        "W036": (True, [f"shop/status.py:{line}" for line in (3, 4, 5, 6)]),
        "W037": (True, ["shop/export.py:1"]),
        "W027": (True, ["shop.tasks:old on memory", "shop/views.py:6"]),
        "W029": (True, ["shop/views.py:3"]),
        "W030": (True, ["shop/views.py:5"]),
        "W031": (False, ["billing", "depot"]),
        "W022": (False, []),
        "I022": (False, []),
        "I023": (False, ["shop.tasks.mail (1/s)"]),
        "I024": (False, ["a:b as a%3Ab"]),
        "I025": (False, ["every view, because of ATOMIC_REQUESTS", "shop/views.py:3"]),
        "I026": (False, ["shop.tasks.mail (pickle)"]),
    }
    rows = (ROOT / "docs/reference/json-output.md").read_text(encoding="utf-8").splitlines()
    [row] = (row for row in rows if row.startswith("| `celery-check`"))
    assert fields(document) <= set(re.findall(r"`(\w+)", row))


def blocking_places(done):
    assert done.stdout, done
    return {one["id"]: one["names"] for one in json.loads(done.stdout)["findings"] if one["blocks"]}


@pytest.mark.parametrize(
    ("lines", "expected"),
    [
        ("CELERY_RESULT_BACKEND: str = CELERY_BROKER_URL", {"pgbus.E023": ["proj/settings.py:8"]}),
        ("from proj.docker import *; CELERY_RESULT_BACKEND = 'cache+memory://'", {}),
    ],
    ids=["annotated", "overridden"],
)
def test_only_the_settings_in_use_are_judged(tmp_path, lines, expected):
    files = {
        "proj/settings.py": SETTINGS + lines,
        "proj/docker.py": SETTINGS + "CELERY_RESULT_BACKEND = CELERY_BROKER_URL",
    }
    assert blocking_places(check(tmp_path, PLAIN | files, "--json")) == expected


def test_the_package_of_the_app_is_read_in_site_packages(tmp_path):
    files = {
        "proj/settings.py": SETTINGS
        + "import sys; sys.path.append(os.path.abspath('site-packages')); INSTALLED_APPS += ['library']",
        "site-packages/entry.py": "from product.celery import app\ndef stop(): app.control.shutdown()",
        "site-packages/product/__init__.py": "",
        "site-packages/product/celery.py": PLAIN["proj/celery.py"],
        "site-packages/product/status.py": "connection.default_channel.client",
        "site-packages/library/__init__.py": "",
        "site-packages/library/status.py": "connection.default_channel.client",
    }
    assert blocking_places(check(tmp_path, PLAIN | files, "--json", "--app=entry")) == {
        "pgbus.W030": ["shutdown() in entry.py:2"],
        "pgbus.W036": ["product/status.py:1"],
    }


def test_what_would_stop_the_worker_after_the_switch_is_found_before_it(tmp_path):
    settings = """
INSTALLED_APPS.insert(0, "channels")
PGBUS = {"CELERY_BEAT": True}
CELERY_BEAT_SCHEDULER = "redbeat.RedBeatScheduler"
CELERY_BEAT_SCHEDULE = {"good": {"task": "shop.tasks.mail", "schedule": 60}, "bad": {"task": "shop.tasks.mail"}}
CELERY_WORKER_CONCURRENCY = 2000
"""
    files = {"proj/settings.py": SETTINGS + settings, "channels/__init__.py": "", "shop/handlers.py": "import absent"}
    done = check(tmp_path, PLAIN | files, "--json")
    assert (done.returncode, "Traceback" in done.stderr) == (1, False), done
    blocking = sorted(one["id"] for one in json.loads(done.stdout)["findings"] if one["blocks"])
    assert blocking == ["pgbus.E015", "pgbus.E025", "pgbus.E040", "pgbus.E041", "pgbus.W001"]


@pytest.mark.parametrize(
    "setting", ["worker_log_format", pytest.param("worker_task_log_format", marks=pytest.mark.release)]
)
def test_an_invalid_log_format_blocks(tmp_path, setting):
    done = check(tmp_path, PLAIN | {"proj/settings.py": SETTINGS + f"CELERY_{setting.upper()} = '{{message}}'"})
    assert (done.returncode, "pgbus.E025" in done.stdout, setting in done.stdout) == (1, True, True), done


@pytest.mark.release
def test_a_task_module_that_fails_is_a_finding(tmp_path):
    done = check(tmp_path, PLAIN | {"shop/tasks.py": "import only_on_workers"})
    assert (done.returncode, done.stdout.splitlines()[-1:], "pgbus.E020" in done.stdout) == (1, ["not ready"], True)


def test_a_missing_app_or_celery_is_a_usage_error(monkeypatch):
    assert pgbus("celery-check", "--app", "no_such_project").code == 2
    monkeypatch.setattr(celery_check, "find_spec", lambda name: None)
    assert pgbus("celery-check").code == 2


def test_a_rule_on_a_celery_task_is_reported_in_either_order(tmp_path):
    tasks = """
from celery import shared_task
from django_pgbus import limits_concurrency
@limits_concurrency(to=1)
@shared_task
def above(): pass
@shared_task
@limits_concurrency(to=1)
def below(): pass
"""
    done = check(tmp_path, PLAIN | {"shop/tasks.py": tasks})
    assert done.returncode == 1
    assert re.findall(r"pgbus\.E038.*shop\.tasks\.(\w+)", done.stdout) == ["above", "below"]


OWN_COMMANDS = """
@control_command()
def forget(state): pass
@inspect_command(alias="size")
def count(state): pass
app.control.broadcast("forget")
app.control.broadcast(command="shutdown")
app.control.broadcast("ping")
chat.broadcast("welcome")
"""


def test_the_projects_own_control_commands_are_named(tmp_path):
    found = blocking_places(check(tmp_path, PLAIN | {"shop/cache.py": OWN_COMMANDS}, "--json"))
    assert sorted(name.split()[-1] for name in found["pgbus.W030"]) == [f"shop/cache.py:{n}" for n in (3, 5, 6, 7)]


@pytest.mark.parametrize(("default", "blocking"), [("proj.worker", []), ("proj.settings", ["pgbus.W035"])])
def test_without_manage_py_the_environment_overrides_the_apps_settings(tmp_path, default, blocking):
    files = {
        "proj/celery.py": AWKWARD["proj/celery.py"],
        "proj/__main__.py": f"os.environ.setdefault('DJANGO_SETTINGS_MODULE', {default!r})",
    }
    assert list(blocking_places(check(tmp_path, PLAIN | files, "--json"))) == blocking
