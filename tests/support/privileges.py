"""Skip a test that the role in DATABASE_URL may not run. The embedded server's role, which CI uses, may run them all."""

from __future__ import annotations

import pytest

from tests.support.sessions import execute


def skip_unless_superuser(to: str) -> None:
    __tracebackhide__ = True  # pytest then reports the line of the test.
    if execute("SHOW is_superuser") == [("off",)]:
        pytest.skip(f"Needs a superuser to {to}.")
