import pytest

from tests.support.tenants import two_tenants

__all__ = ["two_tenants"]


@pytest.fixture(autouse=True)
def _with_tenants(two_tenants): ...
