import json
import os

from tests.support.installed_apps import PGBUS_APPS

SECRET_KEY = "only for tests"
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
INSTALLED_APPS = [*PGBUS_APPS]
TASKS = {"default": {"BACKEND": "django_pgbus.PgbusBackend", "QUEUES": []}}
globals().update(json.loads(os.environ["ROUTING_SETTINGS"]))
