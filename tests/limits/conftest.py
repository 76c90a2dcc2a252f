import pytest

from django_pgbus import signals


@pytest.fixture
def expiries():
    """Yield the ids for which `job_expired` is sent."""
    ids = []

    def receive(delivery, **kwargs):
        ids.append(delivery.id)

    signals.job_expired.connect(receive)
    yield ids
    signals.job_expired.disconnect(receive)


@pytest.fixture(autouse=True)
def _long_server_uptime(long_server_uptime):
    """Apply the fixture to every test in this folder."""
