import json
import os

import django

DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", **json.loads(os.environ["BUSY_APP_DATABASE"])}}
INSTALLED_APPS = [*(["django_tasks"] if django.VERSION < (6,) else []), "django_pgbus", "busy_app"]
SECRET_KEY = "only for tests"
TASKS = {"default": {"BACKEND": "django_pgbus.PgbusBackend", "QUEUES": []}}
