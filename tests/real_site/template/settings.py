"""The template's production settings. SITE_STAGE is "before", "switched" or "back"."""

import json
import os
from importlib.util import find_spec

import sentry_sdk
from sentry_sdk.integrations.celery import CeleryIntegration
from sentry_sdk.integrations.django import DjangoIntegration
from sentry_sdk.integrations.redis import RedisIntegration

import tests.real_site.project.manage  # noqa: F401  (keeps the `celery` program on loopback too)
from tests.support.installed_apps import PGBUS_APPS

STAGE = os.environ["SITE_STAGE"]

SECRET_KEY = "only for tests"
ALLOWED_HOSTS = ["127.0.0.1"]
ROOT_URLCONF = "tests.real_site.template.urls"
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
TIME_ZONE = "Europe/Berlin"
DATABASES = {"default": json.loads(os.environ["SITE_DATABASE"]) | {"ATOMIC_REQUESTS": True, "CONN_MAX_AGE": 60}}
INSTALLED_APPS = ["tests.real_site.template"]
LOGGING = {
    "version": 1,
    "disable_existing_loggers": True,
    "formatters": {"verbose": {"format": "template %(levelname)s %(message)s"}},
    "handlers": {"console": {"class": "logging.StreamHandler", "formatter": "verbose"}},
    "root": {"level": "INFO", "handlers": ["console"]},
    "loggers": {"tests.real_site": {"level": "INFO"}},
}

CELERY_BROKER_URL = CELERY_RESULT_BACKEND = os.environ["SITE_REDIS"]
CELERY_TIMEZONE = TIME_ZONE
CELERY_RESULT_EXTENDED = CELERY_RESULT_BACKEND_ALWAYS_RETRY = True
CELERY_TASK_TIME_LIMIT, CELERY_TASK_SOFT_TIME_LIMIT = 300, 60
CELERY_WORKER_SEND_TASK_EVENTS = CELERY_TASK_SEND_SENT_EVENT = True
CELERY_WORKER_HIJACK_ROOT_LOGGER = False
CELERY_TASK_ROUTES = {"tests.real_site.template.tasks.remind": {"queue": "mail"}}
CELERY_BEAT_SCHEDULE = {"pulse": {"task": "tests.real_site.template.tasks.pulse", "schedule": 1}}

if find_spec("django_celery_beat"):  # It does not support the newest Django.
    INSTALLED_APPS += ["django_celery_beat"]
    CELERY_BEAT_SCHEDULER = "django_celery_beat.schedulers:DatabaseScheduler"

sentry_sdk.init(
    dsn=f"http://key@{os.environ['SITE_COLLECTOR']}/1",
    integrations=[DjangoIntegration(), CeleryIntegration(), RedisIntegration()],
)

if STAGE != "before":
    INSTALLED_APPS += [*PGBUS_APPS, "django_pgbus.contrib.celery"]
    PGBUS = {"CELERY_APP": "tests.real_site.template.celery_app"}
if STAGE == "switched":
    CELERY_BROKER_URL = "pgbus://"
