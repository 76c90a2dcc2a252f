"""
Tell whether a project can switch its Celery broker to pgbus. This is the work of `manage.py pgbus celery-check`.

The report has the steps, which are the changes of settings that the switch itself needs, and the findings, which are the
differences that the project would meet.
"""

from __future__ import annotations

import contextlib
import os
import sys
from collections.abc import Iterator
from dataclasses import replace
from typing import Any, Final

from celery import Celery
from django.apps import apps
from django.conf import settings
from django.core.checks import run_checks
from django.core.exceptions import ImproperlyConfigured
from django.db import connections
from django.test import override_settings
from django.urls import get_resolver

from django_pgbus.conf import database_alias, get_settings, has_postgres
from django_pgbus.contrib.celery import logs, lookup, planning, sources
from django_pgbus.contrib.celery.discovery import follows_setting, loaded_apps, transport_of
from django_pgbus.contrib.celery.findings import Finding, Project, findings, not_loaded
from django_pgbus.contrib.celery.schedules import check_beat
from django_pgbus.tasks.checks import check_rules
from django_pgbus.tasks.lookup import as_worker, autodiscover
from django_pgbus.worker.config import make_plan

APP: Final = "django_pgbus.contrib.celery"
APP_MODULES: Final = frozenset({"celery", "celery_app", "celeryapp"})  # where projects create their app
# Silencing these does not let a worker start.
FATAL: Final = frozenset({"pgbus.E002", "pgbus.E020", "pgbus.E025"})


def report(path: str | None) -> dict[str, Any]:
    """Return the JSON document of the command. `path` names the workers' app. Raise LookupError if there is none."""
    settings_module = settings.SETTINGS_MODULE or ""  # `override_settings()` hides it.
    path = path or get_settings().CELERY_APP or os.environ.get("CELERY_APP")
    path = path or _guess_path(sources.scan(settings_module))
    steps = [] if apps.is_installed(APP) else [f'Add "{APP}" to INSTALLED_APPS, and run `manage.py migrate`.']
    if path != get_settings().CELERY_APP:
        steps.append(f'Set PGBUS["CELERY_APP"] = "{path}".')
    # The workers' own code then loads the app, so this process meets what they would.
    with override_settings(PGBUS={**(getattr(settings, "PGBUS", None) or {}), "CELERY_APP": path}):
        app, other_apps, all_findings = _examine(path, settings_module)
    silenced_ids = set(settings.SILENCED_SYSTEM_CHECKS) - FATAL
    all_findings = [
        replace(finding, blocks=False) if finding.id in silenced_ids else finding for finding in all_findings
    ]
    blocking_first = sorted(all_findings, key=lambda finding: not finding.blocks)
    return {
        "ready": not any(finding.blocks for finding in all_findings),
        "apps": [_describe_app(celery_app, name) for celery_app, name in {app: path, **other_apps}.items()],
        "steps": [*steps, *_broker_steps(app, path)],
        "findings": [_describe_finding(finding) for finding in blocking_first],
    }


def _examine(path: str, settings_module: str) -> tuple[Any, dict[Any, str], list[Finding]]:
    """Return the workers' app, the project's other apps with their paths, and the findings."""
    app, import_findings = _load(path)
    app_paths = (path, loaded_apps().get(app, path))  # `path` may only import the app from another package.
    code = sources.scan(settings_module, [app_path.partition(":")[0] for app_path in app_paths])
    project = Project(
        app=app, tasks=app.tasks if app.finalized else {}, has_all_tasks=not import_findings, sources=code
    )

    other_apps = {other: name for other, name in loaded_apps().items() if other is not app}
    for other in other_apps:
        with contextlib.suppress(Exception):  # A worker does not finalize it, so would not meet the error.
            other.finalize()

    all_findings = [*import_findings, *findings(project)]
    with as_worker():
        all_findings += _system_checks(reported_ids={finding.id for finding in all_findings})
        if project.has_all_tasks and has_postgres():
            all_findings += _worker_plan(app)
    return app, other_apps, all_findings


def _guess_path(code: sources.Sources) -> str:
    """Return the path of the app that the workers most likely run."""
    named_creations = [creation for creation in code.app_creations if creation.variable]
    likely_creations = [creation for creation in named_creations if creation.module.rpartition(".")[2] in APP_MODULES]
    if not likely_creations and not loaded_apps():  # The views or the task modules may import an app.
        with contextlib.suppress(Exception):  # The system checks report it.
            get_resolver().url_patterns  # noqa: B018
        autodiscover(["tasks"], send_signal=False)
    apps_by_path = {path: app for app, path in loaded_apps().items() if ":" in path}

    # Prefer a module that is imported already, and then the one that is nested least.
    likely_creations.sort(key=lambda creation: (creation.module not in sys.modules, creation.module.count(".")))
    paths = [f"{creation.module}:{creation.variable}" for creation in likely_creations]
    # A module with another name is not imported on a guess, because it might be a script.
    paths += sorted(apps_by_path, key=lambda path: not follows_setting(apps_by_path[path]))
    if not paths:
        places = ", ".join(creation.place for creation in code.app_creations)
        hint = f" Apps are created in {places}." if places else ""
        raise LookupError(f"Found no Celery app. Pass what you pass to `celery -A` as --app.{hint}")
    return paths[0]


def _load(path: str) -> tuple[Any, list[Finding]]:
    """Return the app with the tasks that can be imported, and the finding for those that cannot."""
    try:
        app = lookup.configured_app()
        if not isinstance(app, Celery):
            raise TypeError(f"Expected a Celery app, got {type(app).__name__}.")
        transport_of(app)  # This reads the configuration.
    except Exception as error:
        raise LookupError(f"Cannot load the Celery app {path!r}: {type(error).__name__}: {error}") from error
    try:
        with as_worker():
            return lookup.load_as_worker(), []
    except Exception as error:
        lookup.import_tasks()
        return app, [not_loaded(error)]


def _worker_plan(app: Any) -> Iterator[Finding]:
    """Build the configuration of a `runworker` without options, and yield the error that would stop it."""
    try:
        make_plan(pool_defaults=planning.pool_defaults(None))
        logs.check_formats(app)
    except (ValueError, TypeError, ImproperlyConfigured) as error:
        yield Finding(
            id="pgbus.E025",
            message=f"`runworker` would not start: {error}",
            hint="Correct the setting.",
            is_check=False,
        )


def _system_checks(reported_ids: set[str]) -> Iterator[Finding]:
    """Yield the errors of Django's checks, which stop `runworker` but not `celery worker`, and the warnings of pgbus."""
    if not has_postgres():
        yield Finding(
            id="pgbus.E002",
            message=f"pgbus needs PostgreSQL, but its database alias {database_alias()!r} uses "
            f"{connections[database_alias()].vendor}.",
            hint="Set PGBUS['DATABASE'] to a PostgreSQL alias, and list PgbusRouter in DATABASE_ROUTERS.",
        )
    skipped_ids = {*reported_ids, "pgbus.E002", "pgbus.W021"}  # W021 is about the broker, which the steps cover.
    # The system checks of a worker leave out the warnings about rules.
    messages = [*run_checks(), *(message for message in check_rules() if not message.is_serious())]
    if not apps.is_installed(APP):
        # These two ask for a task backend. A project that has only Celery's tasks needs none once APP is installed.
        skipped_ids |= {"pgbus.W004", "pgbus.W005"}
        messages += check_beat()  # Only the installed app adds this to the system checks.
    for message in messages:
        id = message.id or ""
        is_error = message.is_serious() or id == "pgbus.W001"  # With W001, `runworker` is the command of Channels.
        if id not in skipped_ids and not message.is_silenced() and (is_error or id.startswith("pgbus.")):
            prefix = "" if id.startswith("pgbus.") else "`runworker` stops for a failed system check: "
            names = [] if message.obj is None else [str(message.obj)]
            hint = message.hint or "Correct it, or add its id to SILENCED_SYSTEM_CHECKS."
            if id == "pgbus.W001":
                hint += " If you use `pgbus_worker`, silence this check."
            yield Finding(id=id, message=f"{prefix}{message.msg}", hint=hint, names=names, blocks=is_error)


def _broker_steps(app: Any, path: str) -> Iterator[str]:
    if transport_of(app) == "pgbus":
        return
    if not follows_setting(app):
        yield f'Set the broker of {path} to "pgbus://". It does not come from the setting CELERY_BROKER_URL.'
    elif os.environ.get("CELERY_BROKER_URL"):
        yield 'Set the environment variable CELERY_BROKER_URL to "pgbus://". It overrides the setting.'
    else:
        yield 'Set CELERY_BROKER_URL = "pgbus://".'


def _describe_finding(finding: Finding) -> dict[str, Any]:
    return {
        "id": finding.id,
        "blocks": finding.blocks,
        "message": finding.message,
        "names": list(finding.names),
        "hint": finding.hint,
    }


def _describe_app(app: Any, path: str) -> dict[str, Any]:
    tasks = sorted(name for name in (app.tasks if app.finalized else ()) if not name.startswith("celery."))
    return {"path": path, "transport": transport_of(app), "tasks": tasks}
