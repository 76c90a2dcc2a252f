"""The start of a program that sets Django up in a new process. Its arguments name further apps."""

SET_UP = """
import json, sys
import django
from django.conf import settings

contrib = ["admin", "auth", "contenttypes", "sessions", "messages", "staticfiles"]
settings.configure(
    INSTALLED_APPS=[f"django.contrib.{name}" for name in contrib] + sys.argv[1:],
    DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", "NAME": "unused"}},
    TASKS={"default": {"BACKEND": "django_pgbus.PgbusBackend"}},
)
django.setup()
"""
