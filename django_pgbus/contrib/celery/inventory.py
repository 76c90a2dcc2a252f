"""List the Celery app's tasks and queues for a starting worker. See `worker/inventory.py`."""

from __future__ import annotations

import contextlib

from django_pgbus.conf import get_settings
from django_pgbus.contrib.celery import sending
from django_pgbus.contrib.celery.findings import named_queues
from django_pgbus.contrib.celery.lookup import celery_app
from django_pgbus.exceptions import InvalidQueue


def tasks() -> dict[str, str]:
    """Return a description of each task by name, without Celery's built-in tasks."""
    names = list(celery_app().tasks) if get_settings().CELERY_APP else []
    return {name: "Celery" for name in names if not name.startswith("celery.")}


def queues() -> set[str]:
    """Return the pgbus names of the queues that the app's settings and tasks name."""
    if not get_settings().CELERY_APP:
        return set()
    app = celery_app()
    names = set()
    for name in named_queues(app, app.tasks):
        with contextlib.suppress(InvalidQueue):  # The system checks report it.
            names.add(sending.queue_name(name))
    return names
