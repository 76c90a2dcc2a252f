"""The fixture that every `races` folder imports in its conftest.py."""

import pytest

from tests.support.sessions import Session, SpareConnections


@pytest.fixture(scope="module", autouse=True)
def reuse_session_connections():
    Session.spares = SpareConnections()
    yield
    Session.spares.close()
    Session.spares = None
