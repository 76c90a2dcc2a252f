"""A django-tenants project that serves the admin on every domain, with separate users for each tenant."""

from tests.real_site.routing.tenant_settings import *  # noqa: F403
from tests.real_site.routing.tenant_settings import MIDDLEWARE, SHARED_APPS, TENANT_APPS

ADMIN_APPS = [f"django.contrib.{name}" for name in ("admin", "auth", "sessions", "messages")]
SHARED_APPS = [*SHARED_APPS, *ADMIN_APPS]
INSTALLED_APPS = SHARED_APPS + TENANT_APPS
TENANT_APPS = [*TENANT_APPS, "django.contrib.contenttypes", *ADMIN_APPS]
MIDDLEWARE = [
    *MIDDLEWARE,
    "django.contrib.sessions.middleware.SessionMiddleware",
    "django.contrib.auth.middleware.AuthenticationMiddleware",
    "django.contrib.messages.middleware.MessageMiddleware",
]
ROOT_URLCONF = "tests.real_site.routing.admin_urls"
STATIC_URL = "/static/"
CONTEXT_PROCESSORS = [
    "django.template.context_processors.request",
    "django.contrib.auth.context_processors.auth",
    "django.contrib.messages.context_processors.messages",
]
TEMPLATES = [
    {
        "BACKEND": "django.template.backends.django.DjangoTemplates",
        "APP_DIRS": True,
        "OPTIONS": {"context_processors": CONTEXT_PROCESSORS},
    }
]
PGBUS = {"METRICS_TOKEN": "the-token-of-the-operator"}
