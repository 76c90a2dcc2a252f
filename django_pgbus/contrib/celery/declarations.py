"""What a release declares about its Celery tasks. See `releases/`."""

from __future__ import annotations

from typing import Final

from django_pgbus.conf import get_settings
from django_pgbus.contrib.celery.lookup import celery_app
from django_pgbus.releases.kinds import Declaration, Kind
from django_pgbus.tasks.lookup import is_worker


def _declared() -> dict[str, Declaration]:
    """
    Return the registered tasks, if this is a worker. Other processes may be unable to import them.

    They have no module, so that the release of a worker keeps the same core as that of its `migrate`.
    """
    names = list(celery_app().tasks) if get_settings().CELERY_APP and is_worker() else []
    return {name: Declaration("", {}) for name in names}


CELERY_TASKS: Final = Kind(name="Celery task", declared=_declared)
KINDS: Final = (CELERY_TASKS,)
