"""The test project with django-tenants, as its quick start and docs/guides/tenants.md set it up."""

from tests.settings import *  # noqa: F403
from tests.settings import DATABASES, INSTALLED_APPS

DATABASES["default"]["ENGINE"] = "django_tenants.postgresql_backend"
DATABASE_ROUTERS = ["django_tenants.routers.TenantSyncRouter"]
MIDDLEWARE = ["django_tenants.middleware.main.TenantMainMiddleware"]
INSTALLED_APPS = SHARED_APPS = ["django_tenants", "tests.real_site.routing.customers", *INSTALLED_APPS]
TENANT_APPS = ["django.contrib.contenttypes"]
TENANT_MODEL = "customers.Client"
TENANT_DOMAIN_MODEL = "customers.Domain"
