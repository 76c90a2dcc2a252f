import pytest

from tests.support.consumer import worker
from tests.support.races import reuse_session_connections
from tests.support.settlements import completer, superseded

__all__ = ["completer", "reuse_session_connections", "superseded", "worker"]


@pytest.fixture(autouse=True)
def _long_server_uptime(long_server_uptime):
    """Apply the fixture to every test in this folder."""
