"""What a release declares about its Celery tasks. See `storage/releases/`."""

from __future__ import annotations

from typing import Any, Final

from django_pgbus.conf import get_settings
from django_pgbus.contrib.celery.arguments import signature_of
from django_pgbus.contrib.celery.lookup import celery_app, rate_of
from django_pgbus.storage.releases import call_shapes
from django_pgbus.storage.releases.kinds import Declaration, Kind, Terms
from django_pgbus.tasks.lookup import is_worker


def _declared() -> dict[str, Declaration]:
    """
    Return the registered tasks, if this is a worker. Other processes may be unable to import them.

    Their module is "", which leaves them out of the hash `Release.core`. Otherwise a worker and `migrate`, which does not
    see them, would seem to run different code.
    """
    tasks = dict(celery_app().tasks) if get_settings().CELERY_APP and is_worker() else {}
    return {name: Declaration("", _terms(task)) for name, task in tasks.items()}


def signatures() -> dict[str, Declaration]:
    """Return the parameters of those tasks, which a release stores with those of the native tasks."""
    return {
        name: Declaration("", call_shapes.terms_of(signature, takes_context=False))
        for name in _declared()
        if (signature := signature_of(celery_app().tasks[name])) is not None
    }


def _terms(task: Any) -> Terms:
    """Return the task's `rate_limit`, as the terms of a native task would have it."""
    try:
        rate = rate_of(task)
    except ValueError:  # The system checks report it.
        return {}
    return {rate.option: rate.bind("", "").terms()} if rate else {}


CELERY_TASKS: Final = Kind(name="Celery task", declared=_declared)
KINDS: Final = (CELERY_TASKS,)  # `storage/releases/` stores the declarations of these kinds with each release.
TASK_KINDS: Final = (CELERY_TASKS.name,)  # `tasks/rules.py` also looks for a job's task under these kinds.
