"""
Settings for the record shop.

Without `DATABASE_URL`, an embedded PostgreSQL server starts in `.pgdata`. It stops when the last process that uses it
exits. The shop writes all its files under `SHOP_HOME`, which defaults to the project directory.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any

import django
import environ

BASE_DIR = Path(__file__).resolve().parent.parent
env = environ.Env()

SHOP_HOME = Path(env.str("SHOP_HOME", default=str(BASE_DIR))).resolve()
SHOP_GATEWAY_URL = env.str("SHOP_GATEWAY_URL", default="http://127.0.0.1:8765")

SECRET_KEY = env.str("SECRET_KEY", default="a-record-shop-has-no-secrets")
DEBUG = env.bool("DEBUG", default=True)
ALLOWED_HOSTS = ["localhost", "127.0.0.1", "[::1]"]

INSTALLED_APPS = [
    "django.contrib.admin",
    "django.contrib.auth",
    "django.contrib.contenttypes",
    "django.contrib.sessions",
    "django.contrib.messages",
    "django.contrib.staticfiles",
    "shop",
    "demo",  # Provides `manage.py demo`, and measures the limits for it.
    "django_pgbus",
]

MIDDLEWARE = [
    "django.middleware.security.SecurityMiddleware",
    "django.contrib.sessions.middleware.SessionMiddleware",
    "django.middleware.common.CommonMiddleware",
    "django.middleware.csrf.CsrfViewMiddleware",
    "django.contrib.auth.middleware.AuthenticationMiddleware",
    "django.contrib.messages.middleware.MessageMiddleware",
    "django.middleware.clickjacking.XFrameOptionsMiddleware",
]
ROOT_URLCONF = "config.urls"
WSGI_APPLICATION = "config.wsgi.application"
TEMPLATES = [
    {
        "BACKEND": "django.template.backends.django.DjangoTemplates",
        "APP_DIRS": True,
        "OPTIONS": {
            "context_processors": [
                "django.template.context_processors.request",
                "django.contrib.auth.context_processors.auth",
                "django.contrib.messages.context_processors.messages",
            ],
        },
    },
]

DATABASES: dict[str, dict[str, Any]]
if env.str("DATABASE_URL", default=""):
    DATABASES = {"default": env.db("DATABASE_URL")}
else:
    from django_pgbus.embedded import EmbeddedPostgres

    DATABASES = {"default": EmbeddedPostgres(SHOP_HOME / ".pgdata").start().database()}
DATABASES["default"].setdefault("CONN_MAX_AGE", env.int("CONN_MAX_AGE", default=60))
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"

TASKS = {"default": {"BACKEND": "django_pgbus.PgbusBackend", "QUEUES": []}}
PGBUS = {
    "VISIBILITY_TIMEOUT": 10,  # If a worker stops responding, its jobs are requeued after ten seconds.
    "SCHEDULABLE_TASKS": ["shop.schedules.mail_daily_sales"],
}
# A job's page shows what the job has logged, as far as these levels let it through.
LOGGING = {"version": 1, "disable_existing_loggers": False, "loggers": {"shop": {"level": "INFO"}}}

_MAIL_BACKEND = "django.core.mail.backends.filebased.EmailBackend"
_MAIL_FOLDER = str(SHOP_HOME / "var" / "mail")
DEFAULT_FROM_EMAIL = "Record shop <shop@example.com>"
if django.VERSION >= (6, 1):
    MAILERS = {"default": {"BACKEND": _MAIL_BACKEND, "OPTIONS": {"file_path": _MAIL_FOLDER}}}
else:
    EMAIL_BACKEND = _MAIL_BACKEND
    EMAIL_FILE_PATH = _MAIL_FOLDER
SHOP_MAIL_FOLDER = _MAIL_FOLDER
# The cron expression for mailing the previous day's sales figures (see shop/schedules.py).
SHOP_DAILY_SALES_CRON = "0 6 * * *"
# Seconds for which a new order can be cancelled before it is charged. A real shop would allow half an hour.
SHOP_GRACE_PERIOD = env.float("SHOP_GRACE_PERIOD", default=1.0)
# Seconds that an export sleeps after each order, so that you can watch its progress with a small file.
SHOP_EXPORT_PAUSE = 0.02

USE_TZ = True
TIME_ZONE = "UTC"
LANGUAGE_CODE = "en-us"
STATIC_URL = "static/"
