from tests.admin.conftest import long_up, places

__all__ = ["long_up", "places"]
