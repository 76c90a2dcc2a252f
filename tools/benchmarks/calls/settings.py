"""A site with the admin, metrics and MCP, on a persistent connection."""

from __future__ import annotations

from tools.benchmarks.project.settings import DATABASES, INSTALLED_APPS, SECRET_KEY, TASKS, USE_TZ  # noqa: F401

DATABASES["default"] |= {"CONN_MAX_AGE": None, "OPTIONS": {"options": "-c synchronous_commit=off"}}
INSTALLED_APPS += [
    "django.contrib.admin",
    "django.contrib.messages",
    "django.contrib.sessions",
    "tools.benchmarks.calls",
]
MIDDLEWARE = [
    "django.contrib.sessions.middleware.SessionMiddleware",
    "django.contrib.auth.middleware.AuthenticationMiddleware",
    "django.contrib.messages.middleware.MessageMiddleware",
]
TEMPLATES = [
    {
        "BACKEND": "django.template.backends.django.DjangoTemplates",
        "APP_DIRS": True,
        "OPTIONS": {
            "context_processors": [
                "django.template.context_processors.request",
                "django.contrib.auth.context_processors.auth",
                "django.contrib.messages.context_processors.messages",
            ]
        },
    }
]
ALLOWED_HOSTS = ["testserver"]
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
ROOT_URLCONF = "tools.benchmarks.calls.urls"
STATIC_URL = "/static/"
PGBUS = {"MCP_TOKEN": "only-for-benchmarks-and-never-on-a-socket"}
