"""
Find the project's Celery app, load its tasks, and find them by their Celery names.

A worker loads the app as `celery worker` does, and fails with it. Any other process imports what it can, because it may
lack libraries that only workers have. Celery's `finalize()` creates the tasks that the app's decorators have declared.
"""

from __future__ import annotations

import contextlib
import logging
import math
import os
import re
import sys
import weakref
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache
from importlib import import_module
from pathlib import Path
from types import SimpleNamespace
from typing import Any, Final

from celery import signals
from celery.app import app_or_default
from celery.app.utils import find_app
from celery.fixups.django import DjangoFixup
from celery.utils.time import rate
from django.apps import apps
from django.conf import settings
from django.core.checks.registry import CheckRegistry, registry
from django.core.exceptions import ImproperlyConfigured

from django_pgbus.compat import DEFAULT_TASK_BACKEND_ALIAS
from django_pgbus.conf import get_settings
from django_pgbus.limits.rate.policy import Rate
from django_pgbus.tasks.lookup import autodiscover, checks_import_tasks, is_worker
from django_pgbus.tasks.task import PgbusTask
from django_pgbus.utils.locking import InterruptSafeLock

logger: Final = logging.getLogger("django_pgbus")

_lock: Final = InterruptSafeLock()
_find_app: Final = cache(find_app)
# An app is entered in these before its imports, because a task module or a check may ask for the app.
_import_errors: Final[dict[Any, BaseException | None]] = {}
_loaded_as_worker: Final[set[Any]] = set()


def configured_app() -> Any:
    """Return the app that `PGBUS["CELERY_APP"]` names. Import no task module, and do not finalize the app."""
    if not (path := get_settings().CELERY_APP):
        raise ImproperlyConfigured("PGBUS['CELERY_APP'] is not set. Set it to what you pass to `celery -A`.")
    return _find_app(path)


def celery_app() -> Any:
    """Return the app with its tasks. Outside a worker, it lacks those of modules that cannot be imported."""
    app = configured_app()
    with _lock:
        if app in _loaded_as_worker:
            return app
        if is_worker():
            return load_as_worker()
        if app not in _import_errors and (error := import_tasks()):
            logger.warning("Some Celery tasks are unknown in this process, because an import failed: %r", error)
    return app


def load_as_worker(app: Any = None) -> Any:
    """
    Load `app` once, in the order of `celery worker`, and return it. Raise the error of an import that fails.

    `app` is a Celery app, or what you pass to `celery -A`. It defaults to the configured one.
    """
    if app is None:
        app = configured_app()
    elif isinstance(app, str):
        app = _find_app(app)
    with _lock:
        if app not in _loaded_as_worker:
            _loaded_as_worker.add(app)
            _import_errors[app] = None
            try:
                _run_foreign_checks()
                with _without_django_setup():
                    app.loader.init_worker()
                app.finalize()
            except BaseException:
                _loaded_as_worker.remove(app)
                del _import_errors[app]
                app.loader.worker_initialized = False  # Otherwise `init_worker()` would do nothing the next time.
                raise
    return app


def import_tasks() -> BaseException | None:
    """Import, once, the task modules that this process can import. Return the error that would stop a worker here."""
    app = configured_app()
    with _lock:
        if app not in _import_errors:
            _import_errors[app] = None
            if apps.ready:  # Any earlier, the URLconf would miss the admin's models.
                with contextlib.suppress(Exception):  # Django reports a broken URLconf itself.
                    import_module(settings.ROOT_URLCONF)
            previous_app = app_or_default()
            _import_errors[app] = _import_what_is_possible(app)
            previous_app.set_current()  # A module may create another app, which would then send this thread's shared tasks.
        return _import_errors[app]


def _import_what_is_possible(app: Any) -> BaseException | None:
    first_error = None
    try:
        with _without_django_setup():
            app.loader.import_default_modules()
    except (Exception, SystemExit) as error:  # Celery stops at the first module that fails.
        first_error = error
        autodiscover(["tasks"], send_signal=False)
        for module in app.loader.default_modules:
            with contextlib.suppress(Exception, SystemExit):
                app.loader.import_task_module(module)
    try:
        app.finalize()
    except Exception as error:
        return first_error or error
    return first_error


def checks_load_tasks() -> bool:
    """Return whether a system check may load the tasks. Celery's own programs run the checks before they do so."""
    if is_worker():
        return True
    program = Path("".join(sys.argv[:1]))
    if program.stem == "__main__":  # as with `python -m celery`
        program = program.parent
    return checks_import_tasks() and program.stem != "celery"


def _run_foreign_checks() -> None:
    """
    Run the system checks for what they import, as Celery does: views, admin classes and template tags may define tasks.

    Those of pgbus are left out. They read the tasks, which would finalize the app before the imports.
    """
    if os.environ.get("CELERY_SKIP_CHECKS"):
        return
    for check in registry.get_checks():
        if getattr(check, "__module__", "").partition(".")[0] != "django_pgbus":
            single_check_registry = CheckRegistry()
            single_check_registry.register(check, *check.tags)
            try:
                single_check_registry.run_checks()
            except Exception as error:  # The command stops for this error, unless it was told to skip the checks.
                logger.warning("A system check failed, so Celery tasks that it would import are unknown: %r", error)


@contextlib.contextmanager
def _without_django_setup() -> Iterator[None]:
    """
    Keep Celery's Django support from calling `django.setup()` again. That applies LOGGING again, which can disable loggers.

    A `DjangoFixup` receives the signal `import_modules`, and makes that call in `worker_fixup.validate_models()`.
    Test: test_startup.py::test_only_a_worker_needs_the_workers_imports
    """
    receivers = (
        reference() if isinstance(reference, weakref.ref) else reference
        for _, reference in list(signals.import_modules.receivers)
    )
    owners = (getattr(receiver, "__self__", None) for receiver in receivers)
    original_fixups = {owner: owner.worker_fixup for owner in owners if isinstance(owner, DjangoFixup)}
    for fixup in original_fixups:
        fixup.worker_fixup = SimpleNamespace(validate_models=lambda: None)
    try:
        yield
    finally:
        for fixup, original in original_fixups.items():
            fixup.worker_fixup = original


def node_name(process: str) -> str:
    """Return Celery's name for a worker process: "web:0" and "web:1" are both "celery@web"."""
    name = re.sub(r":\d+$", "", process)
    return name if "@" in name else f"celery@{name}"


@dataclass(frozen=True, slots=True, kw_only=True)
class CeleryTask(PgbusTask):
    """Describes a Celery task to the code that displays and counts jobs."""

    celery_name: str

    def __post_init__(self) -> None:
        """Skip the validation, because Celery has its own rules for a task's function."""

    @property
    def module_path(self) -> str:
        """The name under which jobs store this task, which in Celery need not be a path."""
        return self.celery_name


def find_task(name: str) -> CeleryTask | None:
    """Return the Celery task with this name, or else at this dotted path, or None."""
    tasks = celery_app().tasks if get_settings().CELERY_APP else {}
    tasks_at_path = (task for task in list(tasks.values()) if f"{task.__module__}.{type(task).__name__}" == name)
    if (task := tasks.get(name) or next(tasks_at_path, None)) is None:
        return None
    return CeleryTask(
        celery_name=name,
        func=task.run,
        # Celery routes each message on its own, so these four are placeholders that `PgbusTask` requires.
        priority=0,
        queue_name="celery",
        backend=DEFAULT_TASK_BACKEND_ALIAS,
        run_after=None,
        max_attempts=task.max_retries + 1 if isinstance(task.max_retries, int) else None,
        rate=rate_of(task),
    )


def rate_of(task: Any) -> Rate | None:
    """Return a Celery task's `rate_limit` as a rule. Raises ValueError if it is invalid."""
    limit = task.rate_limit
    try:
        if not limit or task.app.conf.worker_disable_rate_limits or not (per_second := rate(limit)):
            return None
        job_count = math.ceil(float(str(limit).partition("/")[0]))  # "0.5/s" becomes 1 in 2 seconds.
        if not (rule := Rate(to=job_count, per=round(job_count / per_second, 6))).problem():
            return rule
    except (ArithmeticError, KeyError, TypeError, ValueError):
        pass
    raise ValueError(f"rate_limit must be like '10/s', '100/m' or '5/h', with at most 1,000,000, got {limit!r}.")
