import pytest

pytest.register_assert_rewrite("tests.guarantees.driving", "tests.guarantees.streams.driving")
