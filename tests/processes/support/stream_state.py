"""Clear what the test's process has cached about streams."""

from __future__ import annotations

import pytest

from django_pgbus.streams import logs
from tests.support.ranges import empty_registries


@pytest.fixture
def _nothing_is_remembered():
    with empty_registries():
        logs.forget()
        yield
        logs.forget()
