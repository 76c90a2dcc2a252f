"""
Run no other test beside one that is marked `alone`. This is a pytest plugin.

Such a test judges leases or rates by the clock, so the processes of other tests could decide its result.
"""

from __future__ import annotations

import fcntl
from pathlib import Path

import pytest


@pytest.hookimpl(wrapper=True, tryfirst=True)  # The wait must not count towards the test's timeout.
def pytest_runtest_protocol(item: pytest.Item):
    if not hasattr(item.config, "workerinput"):
        return (yield)

    shared_folder = Path(item.config.option.basetemp).parent
    mode = fcntl.LOCK_EX if item.get_closest_marker("alone") else fcntl.LOCK_SH
    with (shared_folder / "running.lock").open("w") as running:
        # Without a line to wait in, other tests could keep taking the shared lock ahead of this one.
        with (shared_folder / "line.lock").open("w") as line:
            fcntl.flock(line, fcntl.LOCK_EX)
            fcntl.flock(running, mode)
        try:
            return (yield)
        finally:
            fcntl.flock(running, fcntl.LOCK_UN)  # Closing is not enough while a forked child has the file open.
