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
if os.environ["UPGRADE_APP_RELEASE"] != "0.1.0":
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
if os.environ["UPGRADE_APP_RELEASE"] not in {"0.1.0", "0.2.0"}:
    INSTALLED_APPS += ["django_pgbus.contrib.celery", "app_0_3_0"]
    PGBUS["CELERY_APP"] = "app_0_3_0.celery_app"
if os.environ["UPGRADE_APP_RELEASE"] not in {"0.1.0", "0.2.0", "0.3.0"}:
    INSTALLED_APPS += ["app_0_4_0"]
if os.environ["UPGRADE_APP_RELEASE"] not in {"0.1.0", "0.2.0", "0.3.0", "0.4.0"}:
    INSTALLED_APPS += ["app_0_5_0"]
    PGBUS["MIDDLEWARE"] += ["app_0_5_0.middleware.SchemaMiddleware"]
if os.environ["UPGRADE_APP_RELEASE"] not in {"0.1.0", "0.2.0", "0.3.0", "0.4.0", "0.5.0"}:
    INSTALLED_APPS += ["app_0_6_0"]
if os.environ["UPGRADE_APP_RELEASE"] not in {"0.1.0", "0.2.0", "0.3.0", "0.4.0", "0.5.0", "0.6.0"}:
    INSTALLED_APPS += ["app_0_7_0"]
if os.environ["UPGRADE_APP_RELEASE"] not in {"0.1.0", "0.2.0", "0.3.0", "0.4.0", "0.5.0", "0.6.0", "0.7.0"}:
    INSTALLED_APPS += ["app_0_8_0"]
