"""Find the project's Celery app, and its tasks by their Celery names."""

from __future__ import annotations

import math
import os
import re
import threading
from dataclasses import dataclass
from typing import Any, Final

from celery.app.utils import find_app
from celery.utils.time import rate
from django.core.exceptions import ImproperlyConfigured

from django_pgbus.conf import get_settings
from django_pgbus.limits.rate.policy import Rate
from django_pgbus.tasks.compat import DEFAULT_TASK_BACKEND_ALIAS
from django_pgbus.tasks.task import PgbusTask

_lock: Final = threading.RLock()
_apps: Final[dict[str, Any]] = {}


def celery_app() -> Any:
    """Return the app that `PGBUS["CELERY_APP"]` names, with its task modules imported."""
    if not (path := get_settings().CELERY_APP):
        raise ImproperlyConfigured("PGBUS['CELERY_APP'] is not set. Set it to what you pass to `celery -A`.")
    with _lock:
        if path not in _apps:
            _apps[path] = find_app(path)  # Store it first, because a task module may call this function.
            # Celery would run Django's system checks before the imports. A check that reads the tasks would finalize
            # the app, and the task modules' receivers of `on_after_finalize` would never be called.
            skipped = os.environ.get("CELERY_SKIP_CHECKS", "")
            os.environ["CELERY_SKIP_CHECKS"] = "1"
            try:
                _apps[path].loader.import_default_modules()
                _apps[path].finalize()
            except BaseException:
                del _apps[path]
                raise
            finally:
                os.environ["CELERY_SKIP_CHECKS"] = skipped
        return _apps[path]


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
