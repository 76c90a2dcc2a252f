"""The settings of the compared project. The two sides differ only in what the guide tells a team to change."""

from __future__ import annotations

import json
import os

from tests.support.installed_apps import PGBUS_APPS

GIVEN = json.loads(os.environ["PGBUS_TEST_SIDE"])

SECRET_KEY = "only for tests"
USE_TZ = True
TIME_ZONE = "UTC"
DATABASES = {"default": GIVEN["database"]}
INSTALLED_APPS = []
LOGGING = {
    "version": 1,
    "disable_existing_loggers": False,
    "handlers": {
        "console": {"class": "logging.StreamHandler"},
        "project": {"class": "tests.contrib.celery.differential.journal.ProjectHandler"},
    },
    "root": {"handlers": ["console", "project"], "level": "INFO"},
}

CELERY_BROKER_URL = GIVEN["broker"]
CELERY_RESULT_BACKEND = GIVEN["backend"]
CELERY_IMPORTS = ["tests.contrib.celery.differential.tasks"]
CELERY_ACCEPT_CONTENT = ["json", "pickle"]
CELERY_TASK_TRACK_STARTED = True
CELERY_TASK_ROUTES = {"routed": {"queue": "build:default"}}
CELERY_WORKER_LOST_WAIT = 0.1
CELERY_BROKER_CONNECTION_RETRY_ON_STARTUP = True  # Celery 5.3 warns without it.

if GIVEN["side"] == "pgbus":
    INSTALLED_APPS += [*PGBUS_APPS, "django_pgbus.contrib.celery"]
    PGBUS = {"CELERY_APP": "tests.contrib.celery.differential.app"}
    if os.environ.get("PGBUS_TEST_ROLE") == "first":  # It will be killed.
        PGBUS["VISIBILITY_TIMEOUT"] = 3
