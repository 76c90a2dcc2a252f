import json
import os

import django

DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", **json.loads(os.environ["UPGRADE_APP_DATABASE"])}}
INSTALLED_APPS = [*(["django_tasks"] if django.VERSION < (6,) else []), "django_pgbus", "upgrade_app"]
SECRET_KEY = "only for tests"
USE_TZ = True
TASKS = {"default": {"BACKEND": "django_pgbus.PgbusBackend", "QUEUES": []}}
PGBUS = {"POLL_INTERVAL": 0.05, "VISIBILITY_TIMEOUT": float(os.environ["UPGRADE_APP_LEASE"])}
