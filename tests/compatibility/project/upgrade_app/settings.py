import json
import os

import django

DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", **json.loads(os.environ["UPGRADE_APP_DATABASE"])}}
INSTALLED_APPS = [*(["django_tasks"] if django.VERSION < (6,) else []), "django_pgbus", "upgrade_app"]
SECRET_KEY = "only for tests"
USE_TZ = True
TASKS = {"default": {"BACKEND": "django_pgbus.PgbusBackend", "QUEUES": []}}
PGBUS = {"POLL_INTERVAL": 0.05, "VISIBILITY_TIMEOUT": float(os.environ["UPGRADE_APP_LEASE"])}

# The release that wrote the database. An older release cannot load the app and settings of a later one.
release = tuple(map(int, os.environ["UPGRADE_APP_RELEASE"].split(".")))
if release >= (0, 2):
    INSTALLED_APPS += ["app_0_2_0"]
    allowed = ["echo"] if "UPGRADE_APP_BEFORE" in os.environ else ["echo", "tried_once"]
    PGBUS |= {
        "MIDDLEWARE": [
            "django_pgbus.middleware.LanguageMiddleware",
            "django_pgbus.middleware.TimeZoneMiddleware",
            "app_0_2_0.middleware.TenantMiddleware",
        ],
        "ORIGIN": "shop",
        "BROKERS": {"default": {"TRANSPORT": "django_pgbus.brokers.transports.memory.MemoryTransport"}},
        "REMOTES": {"other": {"DATABASES": ["east"]}},
        "INBOXES": {"default": {"TASKS": [f"upgrade_app.tasks.{name}" for name in allowed]}},
    }
if release >= (0, 3):
    INSTALLED_APPS += ["django_pgbus.contrib.celery", "app_0_3_0"]
    PGBUS["CELERY_APP"] = "app_0_3_0.celery_app"
if release >= (0, 4):
    INSTALLED_APPS += ["app_0_4_0"]
if release >= (0, 5):
    INSTALLED_APPS += ["app_0_5_0"]
    PGBUS["MIDDLEWARE"] += ["app_0_5_0.middleware.SchemaMiddleware"]
if release >= (0, 6):
    INSTALLED_APPS += ["app_0_6_0"]
if release >= (0, 7):
    INSTALLED_APPS += ["app_0_7_0"]
if release >= (0, 8):
    INSTALLED_APPS += ["app_0_8_0"]
if release >= (0, 9):
    INSTALLED_APPS += ["app_0_9_0"]
if release >= (0, 10):
    INSTALLED_APPS += ["app_0_10_0"]
if release >= (0, 11):
    INSTALLED_APPS += ["app_0_11_0"]
if release >= (0, 12):
    INSTALLED_APPS += ["app_0_12_0"]
