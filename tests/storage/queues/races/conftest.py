import pytest

from tests.support.races import reuse_session_connections

__all__ = ["reuse_session_connections"]


@pytest.fixture(autouse=True)
def _long_server_uptime(long_server_uptime):
    """Apply the fixture to every test in this folder."""
