"""A real worker runs or reports a consumer group that the URLconf imports."""

import pytest

from django_pgbus.models import Cursor
from tests.settings import WORKER_APPS
from tests.streams.logs import made

pytestmark = [
    pytest.mark.processes,
    pytest.mark.full_start,
    pytest.mark.django_db(transaction=True, available_apps=["django_pgbus"]),
    pytest.mark.usefixtures("declared"),
]


@pytest.mark.parametrize(
    ("streams", "apps", "warnings", "runs"),
    [
        pytest.param(["--streams=viewed"], [], 1, False, id="not imported"),
        pytest.param(
            ["--streams=viewed"], ["tests.processes.support.imports_ledger"], 0, True, id="imported as advised"
        ),
        pytest.param([], [], 0, False, id="worker without streams"),
    ],
)
def test_a_group_in_the_urlconf_runs_or_is_reported(runworker, streams, apps, warnings, runs):
    made("viewed").append()
    settings = {"ROOT_URLCONF": "tests.processes.support.ledger_urls", "INSTALLED_APPS": [*WORKER_APPS, *apps]}
    worker = runworker("--burst", "--queues=default", *streams, settings=settings)
    assert worker.wait() == 0
    assert worker.log.count("`import tests.processes.support.ledger_urls`") == warnings
    assert Cursor.objects.filter(group__name="balances", claimed=1).exists() == runs
