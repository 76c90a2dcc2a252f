"""Find the project's Celery app, load its tasks, and find them by their Celery names."""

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
from django_pgbus.locking import InterruptSafeLock
from django_pgbus.tasks.lookup import autodiscover, checks_import_tasks, is_worker
from django_pgbus.tasks.task import PgbusTask

logger: Final = logging.getLogger("django_pgbus")

_lock: Final = InterruptSafeLock()
_find_app: Final = cache(find_app)
# By app. Each is entered before the imports, because a task module or a check may ask for the app.
_failures: Final[dict[Any, BaseException | None]] = {}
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
        if app not in _failures and (error := import_tasks()):
            logger.warning("Some Celery tasks are unknown in this process, because an import failed: %r", error)
    return app


def load_as_worker(app: Any = None) -> Any:
    """
    Load `app` once, in the order of `celery worker`, and return it. Raise the error of an import that fails.

    `app` is a Celery app, or what you pass to `celery -A`. It defaults to the configured one.
    """
    app = configured_app() if app is None else _find_app(app) if isinstance(app, str) else app
    with _lock:
        if app not in _loaded_as_worker:
            _loaded_as_worker.add(app)
            _failures[app] = None
            try:
                _run_foreign_checks()
                with _without_django_setup():
                    app.loader.init_worker()
                app.finalize()
            except BaseException:
                _loaded_as_worker.remove(app)
                del _failures[app]
                app.loader.worker_initialized = False
                raise
    return app


def import_tasks() -> BaseException | None:
    """Import, once, the task modules that this process can import. Return the error that would stop a worker here."""
    app = configured_app()
    with _lock:
        if app not in _failures:
            _failures[app] = None
            if apps.ready:  # Any earlier, the URLconf would miss the admin's models.
                with contextlib.suppress(Exception):  # Django reports a broken URLconf itself.
                    import_module(settings.ROOT_URLCONF)
            current = app_or_default()
            _failures[app] = _import_what_is_possible(app)
            current.set_current()  # A module may create another app, which would then send this thread's shared tasks.
        return _failures[app]


def _import_what_is_possible(app: Any) -> BaseException | None:
    failure = None
    try:
        with _without_django_setup():
            app.loader.import_default_modules()
    except (Exception, SystemExit) as error:  # Celery stops at the first module that fails.
        failure = error
        autodiscover(["tasks"], send_signal=False)
        for module in app.loader.default_modules:
            with contextlib.suppress(Exception, SystemExit):
                app.loader.import_task_module(module)
    try:
        app.finalize()
    except Exception as error:
        return failure or error
    return failure


def checks_load_tasks() -> bool:
    """Return whether a system check may load the tasks. Celery's own programs run the checks before they do so."""
    if is_worker():
        return True
    program = Path("".join(sys.argv[:1]))
    return checks_import_tasks() and (program.parent if program.stem == "__main__" else program).stem != "celery"


def _run_foreign_checks() -> None:
    """
    Run the system checks for what they import, as Celery does: views, admin classes and template tags may define tasks.

    Those of pgbus are left out. They read the tasks, which would finalize the app before the imports.
    """
    for check in () if os.environ.get("CELERY_SKIP_CHECKS") else registry.get_checks():
        if getattr(check, "__module__", "").partition(".")[0] != "django_pgbus":
            alone = CheckRegistry()
            alone.register(check, *check.tags)
            try:
                alone.run_checks()
            except Exception as error:  # The command stops for this error, unless it was told to skip the checks.
                logger.warning("A system check failed, so Celery tasks that it would import are unknown: %r", error)


@contextlib.contextmanager
def _without_django_setup() -> Iterator[None]:
    """Keep Celery's fixups from calling `django.setup()` again. That applies LOGGING again, which can disable loggers."""
    receivers = (
        reference() if isinstance(reference, weakref.ref) else reference
        for _, reference in list(signals.import_modules.receivers)
    )
    owners = (getattr(receiver, "__self__", None) for receiver in receivers)
    before = {owner: owner.worker_fixup for owner in owners if isinstance(owner, DjangoFixup)}
    for fixup in before:
        fixup.worker_fixup = SimpleNamespace(validate_models=lambda: None)
    try:
        yield
    finally:
        for fixup, original in before.items():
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
        """Return the Celery name."""
        return self.celery_name


def find_task(name: str) -> CeleryTask | None:
    """Return the Celery task with this name, or else at this dotted path, or None."""
    tasks = celery_app().tasks if get_settings().CELERY_APP else {}
    at_path = (task for task in list(tasks.values()) if f"{task.__module__}.{type(task).__name__}" == name)
    if (task := tasks.get(name) or next(at_path, None)) is None:
        return None
    return CeleryTask(
        celery_name=name,
        func=task.run,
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
        to = math.ceil(float(str(limit).partition("/")[0]))  # "0.5/s" becomes 1 in 2 seconds.
        if not (rule := Rate(to=to, per=round(to / per_second, 6))).problem():
            return rule
    except (ArithmeticError, KeyError, TypeError, ValueError):
        pass
    raise ValueError(f"rate_limit must be like '10/s', '100/m' or '5/h', with at most 1,000,000, got {limit!r}.")
