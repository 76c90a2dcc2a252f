"""How a worker loads a Celery project and sets up its logging, and what other processes are spared."""

from __future__ import annotations

import json
import re
import subprocess
import sys

import pytest
from celery import Celery
from celery import bootsteps as steps

from django_pgbus.contrib.celery import bootsteps
from tests.local_development.conftest import project  # noqa: F401
from tests.support.waiting import until

SETTINGS = """
INSTALLED_APPS += ["django_pgbus.contrib.celery"]
CELERY_BROKER_URL, CELERY_IMPORTS = "pgbus://", ["included"]
PGBUS = {"CELERY_APP": "proj", "MAX_ATTEMPTS": 1}
LOGGING_CONFIG, LOGGING = "notes.configure_logging", {"version": 1, "disable_existing_loggers": False}
"""
NOTES = """
import json, logging.config, os

def note(what):
    with open("notes", "a") as file:
        file.write(json.dumps([os.getpid(), what]) + "\\n")

def configure_logging(config):
    note("django.setup")
    logging.config.dictConfig(config)
"""
PROJ = """
from celery import Celery, bootsteps, signals
from notes import note

app = Celery("proj")
app.config_from_object("django.conf:settings", namespace="CELERY")
app.autodiscover_tasks()

class Step(bootsteps.Step):
    def __init__(self, parent, **options):
        note("bootstep")

app.steps["worker"].add(Step)
for name in ("import_modules", "celeryd_init", "worker_init", "after_setup_logger", "after_setup_task_logger",
             "celeryd_after_setup"):
    getattr(signals, name).connect(lambda name=name, **named: note(name), weak=False)
"""
TASKS = """
import logging
from celery import Celery, shared_task
from celery.utils.log import get_task_logger
from django_pgbus import task
from notes import note
from proj import app

note("tasks")
second = Celery("second", broker="pgbus://", set_as_current=False)
logger, task_logger = logging.getLogger(__name__), get_task_logger("jobs")
app.on_after_finalize.connect(lambda **named: note("finalized"), weak=False)

@shared_task
def speak():
    logger.info("<module line>")
    task_logger.info("<task line>")
    print("<printed>\\n", end="")  # One write, because the two tasks run at once.

@task
def native():
    logger.warning("<native line>")
    print("<native print>\\n", end="")
    raise LookupError
"""
VIEWS = """
from notes import note
note("views")
from app.tasks import second

@second.task
def refresh():
    note("refreshed")
"""
SEND = """
import proj, app.tasks
proj.app.send_task("app.tasks.speak"), proj.app.send_task("app.views.refresh", shadow="refresh" + chr(27))
app.tasks.native.enqueue()
"""
START = [
    *("django.setup", "views", "tasks", "import_modules", "included", "finalized", "celeryd_init", "worker_init"),
    *("after_setup_logger", "after_setup_task_logger", "bootstep", "celeryd_after_setup"),
]
CONSOLE = """{
    "version": 1, "disable_existing_loggers": True, "root": {"level": "INFO", "handlers": ["out"]},
    "handlers": {"out": {"class": "logging.StreamHandler", "formatter": "own"}},
    "formatters": {"own": {"format": "own %(message)s"}},
}"""
RECEIVER = f"""
import logging.config
signals.setup_logging.connect(lambda **named: logging.config.dictConfig({CONSOLE}), weak=False)
"""


@pytest.fixture
def site(project, transactional_db):  # noqa: F811
    project.configure(SETTINGS)
    files = {"notes": NOTES, "proj": PROJ, "app/tasks": TASKS, "app/views": VIEWS, "app/models": "import proj"}
    files |= {"urls": "import app.views\nurlpatterns = []", "included": "from notes import note\nnote('included')"}
    files["manage"] = "import django.core.management as m\nif __name__ == '__main__': m.execute_from_command_line()"
    for name, text in files.items():
        project.write(f"{name}.py", text)
    return project


def notes(site):
    """Return and forget the notes of each process."""
    found = {}
    for pid, what in map(json.loads, (site.folder / "notes").read_text().splitlines()):
        found.setdefault(pid, []).append(what)
    (site.folder / "notes").unlink()
    return list(found.values())


def work(site, *options):
    site.manage("shell", "-c", SEND)
    notes(site)
    return site.manage("runworker", "--burst", "-c2", *options, code=1)  # The native task fails.


def prefixes(log, text):
    """Return what precedes each occurrence of a text in its line, without times, ids and the name of the process."""
    starts = re.findall(rf"^(.*){re.escape(text)}", log, flags=re.MULTILINE)
    return [re.sub(r"\d{4}-[\d:, -]+|/[\w:-]+|[-\da-f]{36}", "", start) for start in starts]


@pytest.mark.processes
@pytest.mark.parametrize(
    "options",
    [
        [],
        *(pytest.param([one], marks=pytest.mark.release) for one in ("--pool=thread", "--processes=2", "--no-preload")),
    ],
)
def test_a_worker_starts_and_logs_as_celerys_does(site, options):
    log, seen = work(site, *options), notes(site)
    is_preloaded = not {"--pool=thread", "--no-preload"}.intersection(options)
    inherited = seen[0] if is_preloaded else []  # from the supervisor
    assert sum(own.count("tasks") for own in seen) == (1 if is_preloaded else 2)
    started = [(inherited + own)[: len(START)] for own in seen if "worker_init" in own]
    assert started == [START] * (2 if "--processes=2" in options else 1)
    assert sum(own.count("refreshed") for own in seen) == 1
    assert max(own.count(what) for own in seen for what in START) == 1
    assert prefixes(log, "<module line>") == []  # The root logger keeps the project's level.
    assert ("/ForkPoolWorker-" in log) == ("--pool=thread" not in options)
    assert prefixes(log, "<task line>") == ["[INFO] app.tasks.speak[]: "]
    assert prefixes(log, "<printed>") == prefixes(log, "<native print>") == [""]
    assert (log.count("<native line>"), log.count("succeeded in")) == (1, 0)


@pytest.mark.processes
def test_a_worker_runs_with_celerys_options(site):
    log = work(site, "-l", "info", "-n", "mail@box", "-P", "solo", "--without-gossip", "--max-tasks-per-child=1")
    assert [log.count(text) for text in ("<module line>", "<task line>", "--without-gossip")] == [1, 1, 1]
    assert "mail@box" in log
    assert re.search(r"refresh\\x1b\[.*] received", log)  # The sender chose this name.


@pytest.mark.release
@pytest.mark.processes
def test_the_reloader_starts_in_the_same_order(site):
    site.configure(f"{SETTINGS}\nLOGGING = {CONSOLE}")
    site.manage("shell", "-c", SEND)
    notes(site)
    with (log := site.folder / "log").open("w") as output:
        command = [sys.executable, "manage.py", "runworker", "--reload"]
        worker = subprocess.Popen(command, cwd=site.folder, env=site.environment, stdout=output, stderr=output)
    try:
        until(lambda: log.read_text().count("succeeded in") == 2, seconds=60, pause=0.05, progress=log.read_text)
    finally:
        worker.terminate()
        worker.wait()
    assert notes(site) == [["django.setup"], [*START, "refreshed"]]


@pytest.mark.processes
def test_a_receiver_that_disables_loggers_does_not_silence_the_worker_or_native_tasks(site):
    site.write("proj.py", PROJ + RECEIVER)
    log = work(site, "--pool=thread")
    assert (prefixes(log, "<native line>"), prefixes(log, "<printed>")) == (["own "], [""])
    assert re.search(r"app\.tasks\.native #\d+", log)
    assert (log.count("<module line>"), log.count("] received")) == (0, 2)  # as on Celery


@pytest.mark.release
@pytest.mark.processes
@pytest.mark.parametrize("to_file", [False, True])
def test_the_projects_root_handler_stays_and_the_console_shows_each_line_once(site, to_file):
    handler = 'LOGGING["handlers"]["out"] |= {"class": "logging.FileHandler", "filename": "log"}' if to_file else ""
    site.configure(f"{SETTINGS}\nLOGGING = {CONSOLE}\n{handler}")
    log = work(site)
    own = (site.folder / "log").read_text() if to_file else log
    assert [log.count(text) for text in ("<module line>", "<task line>", "<printed>", "<native line>")] == [1] * 4
    assert prefixes(own, "<native line>") == prefixes(own, "<module line>") == ["own "]
    assert re.search(r"^own .*app\.tasks\.native #\d+", own, flags=re.MULTILINE)


@pytest.mark.processes
def test_only_a_worker_needs_the_workers_imports(site):
    site.write("urls.py", "urlpatterns = []")
    site.configure(f"{SETTINGS}\ndel TASKS")
    site.write("app/tasks.py", "from notes import note\nnote('tasks')\nimport only_for_workers")
    site.write("app/handlers.py", "import only_for_workers")
    site.write(
        "included.py", "import celery\ncelery.Celery('other')\n@celery.shared_task(name='known')\ndef one(): ..."
    )
    site.manage("migrate", "--plan")
    assert notes(site) == [["django.setup"]]
    look_up = """if True:
        from celery import current_app
        from django_pgbus.tasks.lookup import find_task
        print("found", find_task("known").module_path, "in", current_app.main)
    """
    assert "found known in proj" in site.manage("shell", "-c", look_up)
    assert [own.count("django.setup") for own in notes(site)] == [1]
    refusal = site.manage("runworker", "--burst", code=1).partition("WARNINGS")[0]
    assert set(re.findall(r"pgbus\.E\d+", refusal)) == {"pgbus.E015", "pgbus.E020"}


def test_bootsteps_with_only_an_init_are_built_after_those_that_they_require(caplog):
    built = []

    class Required(steps.Step):
        def __init__(self, parent, **options):
            built.append(type(self))

    class Dependent(Required, steps.StartStopStep):
        requires = (Required, "celery.worker.components:Timer")

    class Starts(Required, steps.StartStopStep):
        def start(self, parent): ...

    class NeedsStart(Required):
        requires = (Starts,)

    class Fails(steps.Step):
        def __init__(self, parent, **options):
            parent.hub  # noqa: B018

    app = Celery(set_as_current=False, fixups=[])
    app.steps["worker"] |= {Dependent, Starts, NeedsStart, Fails, "no.such:Step"}
    app.steps["consumer"].add(steps.ConsumerStep)
    bootsteps.build(app, object())
    assert built == [Required, Dependent]
    assert [record.exc_info[0] for record in caplog.records] == [AttributeError]
    assert not bootsteps.is_built(steps.ConsumerStep)


LEAKY_TASKS = """
@shared_task(bind=True, max_retries=1)
def log_in(self, password):
    error = ValueError(f"<refused> {password} at https://shop.test/?api_key={'plum'.upper()}-orchard-71")
    raise self.retry(exc=error, countdown=0)
"""


@pytest.mark.processes
def test_celerys_lines_show_no_credential(site):
    site.write("app/tasks.py", TASKS + LEAKY_TASKS)
    site.manage("shell", "-c", "from app.tasks import log_in; log_in.delay('swordfish')")
    log = site.manage("runworker", "--burst", "-v2", code=1)
    assert re.search(r"retry: .*<refused>", log)
    assert re.search(r"raised unexpected: .*<refused>", log)
    assert "swordfish" not in log
    assert "PLUM-orchard-71" not in log


CHORD_TASKS = """
from celery import chord

@shared_task
def log_in(password):
    raise ValueError(f"<refused> {password}")

@shared_task
def rest(*results): ...

def send():
    chord([log_in.s("sword" + "fish"), rest.s()])(rest.s(), countdown=0)
"""
RESULT_BACKENDS = {
    "counter": 'INSTALLED_APPS += ["django_celery_results"]; CELERY_RESULT_BACKEND = "django-db"',
    "polling": 'import os; os.makedirs("results", exist_ok=True); CELERY_RESULT_BACKEND = "file://results"',
}


@pytest.mark.processes
@pytest.mark.parametrize("backend", RESULT_BACKENDS)
def test_a_failed_chord_shows_no_password_of_a_member_that_ended_earlier(site, backend):
    site.configure(SETTINGS + RESULT_BACKENDS[backend])
    site.write("app/tasks.py", TASKS + CHORD_TASKS)
    site.manage("shell", "-c", "from app.tasks import send; send()")
    log = site.manage("runworker", "--burst", "-c1", code=1)
    assert re.search(r"Chord '[-\w]+' raised: .*ValueError", log), log
    assert re.search(r"raised unexpected: .*<refused>", log)
    assert "swordfish" not in log
