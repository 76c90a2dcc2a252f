import pytest


@pytest.fixture(autouse=True)
def _long_server_uptime(long_server_uptime):
    """Apply the fixture to every test in this folder."""
