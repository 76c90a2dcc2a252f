import pytest

from django_pgbus import signals
from tests.support.queueing import long_server_uptime  # noqa: F401  (a fixture for all tests here)


@pytest.fixture
def expiries():
    """Yield the ids for which `job_expired` is sent."""
    ids = []

    def receive(delivery, **kwargs):
        ids.append(delivery.id)

    signals.job_expired.connect(receive)
    yield ids
    signals.job_expired.disconnect(receive)
