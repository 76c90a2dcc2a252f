"""The quick start of django-tenants, and the setup in docs/guides/tenants.md."""

from tests.real_site.routing.settings import *  # noqa: F403
from tests.real_site.routing.settings import DATABASES, INSTALLED_APPS

DATABASES["default"]["ENGINE"] = "django_tenants.postgresql_backend"
DATABASE_ROUTERS = ["django_tenants.routers.TenantSyncRouter"]
ALLOWED_HOSTS = [".localhost"]
ROOT_URLCONF = "tests.real_site.routing.urls"
MIDDLEWARE = ["django_tenants.middleware.main.TenantMainMiddleware"]
OUR_APPS = ["django_pgbus.apps.PgbusConfig" if name == "django_pgbus" else name for name in INSTALLED_APPS]
SHARED_APPS = ["django_tenants", "tests.real_site.routing.customers", "django.contrib.contenttypes", *OUR_APPS]
TENANT_APPS = ["tests.real_site.routing.notes"]
INSTALLED_APPS = SHARED_APPS + TENANT_APPS
TENANT_MODEL = "customers.Client"
TENANT_DOMAIN_MODEL = "customers.Domain"
