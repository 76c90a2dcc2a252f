"""Fixtures that point pgbus at the Celery app in `app.py`."""

from __future__ import annotations

import pytest

from tests.contrib.celery.app import app
from tests.processes.conftest import holding, runworker, runworker_there, server
from tests.settings import CELERY_APPS, WORKER_APPS
from tests.support.consumer import clock, pools
from tests.support.runworker import planned
from tests.support.shortages import _short_waits, role

__all__ = ["_short_waits", "clock", "holding", "planned", "pools", "role", "runworker", "runworker_there", "server"]

PGBUS = {"CELERY_APP": "tests.contrib.celery.app"}


@pytest.fixture(autouse=True)
def celery_app(settings):
    settings.PGBUS = PGBUS
    app.set_current()
    app.finalize()  # Otherwise a test's jobs would depend on whether an earlier test has run a task.
    return app


@pytest.fixture
def celery_conf():
    """Return a function that changes settings of the Celery app in this process until the test ends."""
    before = {}

    def change(**values):
        for name, value in values.items():
            before.setdefault(name, app.conf.get(name))
            app.conf[name] = value
        vars(app).pop("amqp", None)  # It caches the routes, queues and serializer.

    yield change
    change(**before)


@pytest.fixture
def celery_worker(runworker):
    """Return a function like `runworker` for workers with the Celery app. Pass Celery's settings as `CELERY_*`."""

    def start(*arguments, pgbus=None, settings=None, **more):
        settings = {"INSTALLED_APPS": [*WORKER_APPS, *CELERY_APPS], **(settings or {})}
        return runworker(*arguments, pgbus=PGBUS | (pgbus or {}), settings=settings, **more)

    return start
