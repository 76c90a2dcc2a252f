import gc

import pytest

from tests.schedules.support import clock
from tests.workflows.families import script

__all__ = ["clock", "script"]


@pytest.fixture(scope="module", autouse=True)
def _collect_abandoned_tasks():
    """asyncio logs an abandoned task's error when it is collected, which would otherwise happen in some later test."""
    yield
    gc.collect()
