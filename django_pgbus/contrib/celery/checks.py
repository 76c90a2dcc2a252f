"""System checks that report what the project configures for Celery and `runworker` cannot honour. See `findings.py`."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from django.conf import settings
from django.core.checks import ERROR, WARNING, CheckMessage, Warning

from django_pgbus.conf import get_settings
from django_pgbus.contrib.celery import lookup
from django_pgbus.contrib.celery.discovery import transport_of
from django_pgbus.contrib.celery.findings import Finding, Project, findings, not_loaded
from django_pgbus.contrib.celery.schedules import check_beat
from django_pgbus.tasks import failed_imports
from django_pgbus.tasks.lookup import is_worker
from django_pgbus.utils.reprs import first_few

MAX_NAMES: Final = 10  # in one message


def check_celery() -> Iterator[CheckMessage]:
    """Check that the Celery app loads and uses pgbus, and report the parts of its configuration that have no effect."""
    has_app_setting = bool(get_settings().CELERY_APP)
    if not has_app_setting and not str(getattr(settings, "CELERY_BROKER_URL", "")).startswith("pgbus:"):
        return
    try:
        app = lookup.load_as_worker() if is_worker() else lookup.configured_app()
        loads_tasks = lookup.checks_load_tasks()
        import_error = lookup.import_tasks() if loads_tasks else None
        transport = transport_of(app)
    except Exception as error:
        failed_imports.watch(error)  # `runserver` then restarts when the broken file is corrected.
        # Other processes may lack what only workers import, and must still be able to migrate, so they get a warning.
        # A missing CELERY_APP is an error in every process.
        yield _message(not_loaded(error), ERROR if is_worker() or not has_app_setting else WARNING)
        return
    if import_error:
        failed_imports.watch(import_error)
        yield _message(not_loaded(import_error), WARNING)

    if transport == "pgbus":
        tasks = app.tasks if loads_tasks and app.finalized else {}
        for finding in findings(Project(app=app, tasks=tasks, has_all_tasks=loads_tasks and not import_error)):
            if finding.is_check:
                # A library that only this machine lacks must not stop a command that loads no tasks, such as `migrate`.
                is_error = finding.id.startswith("pgbus.E") and (loads_tasks or not finding.is_local)
                yield _message(finding, ERROR if is_error else WARNING)
    elif not app.conf.task_always_eager:
        yield Warning(
            f"The Celery app sends its tasks to the transport {transport!r}, so `runworker` does not receive them.",
            hint="Set CELERY_BROKER_URL = 'pgbus://'. An environment variable of that name overrides the setting.",
            id="pgbus.W021",
        )


def _message(finding: Finding, level: int) -> CheckMessage:
    names = f" This concerns {first_few(finding.names, MAX_NAMES)}." if finding.names else ""
    return CheckMessage(level, finding.message + names, hint=finding.hint, id=finding.id)


CHECKS: Final = (check_celery, check_beat)
