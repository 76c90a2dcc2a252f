import pytest

from tests.queueing import long_server_uptime  # noqa: F401  (a fixture for all tests here)
from tests.sessions import Session, SpareConnections


@pytest.fixture(scope="module", autouse=True)
def _reuse_session_connections():
    Session.spares = SpareConnections()
    yield
    Session.spares.close()
    Session.spares = None
