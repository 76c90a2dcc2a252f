from app_0_2_0.middleware import TenantMiddleware

from django_pgbus.tasks.middleware import TenantAware


class SchemaMiddleware(TenantMiddleware, TenantAware):
    """Stores what `contrib.tenants.TenantMiddleware` stores, without needing django-tenants."""

    name = "django_tenants"
