"""The apps that every test project installs. Settings import this module, so it imports nothing of pgbus."""

import django

PGBUS_APPS = ("django_tasks", "django_pgbus") if django.VERSION < (6,) else ("django_pgbus",)
