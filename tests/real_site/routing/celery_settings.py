"""django-tenants together with Celery."""

from tests.real_site.routing.tenant_settings import *  # noqa: F403
from tests.real_site.routing.tenant_settings import SHARED_APPS, TENANT_APPS

SHARED_APPS = [*SHARED_APPS, "django_pgbus.contrib.celery"]
INSTALLED_APPS = SHARED_APPS + TENANT_APPS
ROOT_URLCONF = "tests.real_site.routing.celery_app"
PGBUS = {"CELERY_APP": "tests.real_site.routing.celery_app"}
