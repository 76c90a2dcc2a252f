"""The settings of the project into which `test_recipes_under_a_crash.py` pastes the manual's examples."""

import json
import os

import django

SECRET_KEY = WEBHOOK_SECRET = "test"
INSTALLED_APPS = [f"django.contrib.{app}" for app in ("auth", "contenttypes", "sessions")]
INSTALLED_APPS += ["shop", "blog", "guides", "django_pgbus"]
DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", **json.loads(os.environ["RECIPES_DATABASE"])}}
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
TASKS = {"default": {"BACKEND": "django_pgbus.PgbusBackend", "QUEUES": []}}
PGBUS = {"MIDDLEWARE": ["guides.probes.Recorder"]}

if django.VERSION >= (6, 1):
    MAILERS = {"default": {"BACKEND": "django.core.mail.backends.dummy.EmailBackend"}}
else:
    EMAIL_BACKEND = "django.core.mail.backends.dummy.EmailBackend"
