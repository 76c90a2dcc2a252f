"""`runserver` restarts when a module that pgbus could not import is corrected."""

from __future__ import annotations

import pytest

from tests.support.waiting import until

pytestmark = pytest.mark.processes

TYPO = "def unfinished(:\n"
BROKEN = {
    "app/handlers.py": "import app.between",
    "app/between.py": "import app.typo",
    "app/typo.py": TYPO,
    "app/streams.py": "import json; json.loads('')",
    "app/tasks.py": "try: import app.cause\nexcept NameError as error: raise LookupError from error",
    "app/cause.py": "unknown",
    "app/schedules.py": "raise SystemExit",
    "celery_app.py": TYPO,
}
WATCHED = """
from django.core.checks import run_checks
from django.utils.autoreload import StatReloader, autoreload_started

early, late = StatReloader(), StatReloader()
autoreload_started.send(sender=early)
run_checks()
watched = set(early.watched_files())
autoreload_started.send(sender=late)
print(*watched.intersection(late.watched_files()), sep="\\n")
"""


def test_every_file_of_a_failed_import_is_watched(project):
    project.configure("INSTALLED_APPS += ['django_pgbus.contrib.celery']\nPGBUS = {'CELERY_APP': 'celery_app'}")
    for name, text in BROKEN.items():
        project.write(name, text)
    watched = project.manage("shell", "-c", WATCHED).splitlines()
    assert [name for name in BROKEN if str(project.folder / name) not in watched] == []


@pytest.mark.django_db
def test_runserver_starts_once_a_typo_is_corrected(project):
    project.configure("DEBUG = True")
    project.write("app/handlers.py", TYPO)
    with project.running("runserver", "127.0.0.1:0") as log:

        def saving_reloads():
            project.write("app/handlers.py", "")  # The autoreloader misses a change before its first look.
            return "reloading" in log.read_text()

        until(lambda: "pgbus.E015" in log.read_text(), seconds=60, pause=0.1)
        until(saving_reloads, seconds=60, pause=0.1)
        until(lambda: "http://127.0.0.1:" in log.read_text(), seconds=60, pause=0.1)
