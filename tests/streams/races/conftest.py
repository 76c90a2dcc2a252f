import pytest

from tests.streams.races.keyed import _only_these, impatient
from tests.support.races import reuse_session_connections

__all__ = ["_only_these", "impatient", "reuse_session_connections"]


@pytest.fixture(autouse=True)
def _long_server_uptime(long_server_uptime):
    """Apply the fixture to every test in this folder."""
