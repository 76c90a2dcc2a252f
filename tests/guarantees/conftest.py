import pytest

from tests.processes.conftest import runworker

__all__ = ["runworker"]

pytest.register_assert_rewrite("tests.guarantees.driving", "tests.guarantees.streams.driving")
