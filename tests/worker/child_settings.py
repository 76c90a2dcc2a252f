"""Minimal settings for child processes that do not use a database."""

SECRET_KEY = "only for tests"
USE_TZ = True
DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql"}}
PGBUS = {"DATABASE": "default"}
