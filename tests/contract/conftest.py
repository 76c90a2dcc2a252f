import pytest

pytest.register_assert_rewrite("tests.contract.driving", "tests.contract.streams.driving")
