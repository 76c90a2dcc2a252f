import json
import os

import django

SECRET_KEY = "only for tests"
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
INSTALLED_APPS = [*(["django_tasks"] if django.VERSION < (6, 0) else []), "django_pgbus"]
TASKS = {"default": {"BACKEND": "django_pgbus.PgbusBackend", "QUEUES": []}}
globals().update(json.loads(os.environ["ROUTING_SETTINGS"]))
