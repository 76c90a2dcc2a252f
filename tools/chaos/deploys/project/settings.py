"""The settings of both releases of the generated project."""

import json
import os

SECRET_KEY = "deploys"
USE_TZ = True
TIME_ZONE = "UTC"
INSTALLED_APPS = ["django_pgbus", "shop"]
DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", **json.loads(os.environ["DEPLOY_DATABASE"])}}
TASKS = {"default": {"BACKEND": "django_pgbus.PgbusBackend", "QUEUES": []}}
PGBUS = {
    "VISIBILITY_TIMEOUT": float(os.environ["DEPLOY_LEASE"]),
    "BEAT_INTERVAL": 0.5,
    "POLL_INTERVAL": 0.25,
    "MAX_ATTEMPTS": 3,
    "BACKOFF_BASE": 0,
    "NOT_RENAMED": ["schedule_remove"],  # The schedule that the same deploy adds has its module and timing.
}
