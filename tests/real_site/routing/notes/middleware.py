from django_pgbus.contrib.tenants import TenantMiddleware


class OwnTenantMiddleware(TenantMiddleware):
    pass
