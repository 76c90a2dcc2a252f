import gc

import pytest


@pytest.fixture(scope="module", autouse=True)
def _collect_abandoned_tasks():
    """asyncio logs an abandoned task's error when it is collected, which would otherwise happen in some later test."""
    yield
    gc.collect()
