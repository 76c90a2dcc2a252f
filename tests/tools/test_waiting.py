"""The helper with which tests wait for progress."""

from __future__ import annotations

import pytest

from tests.support import waiting


class Clock:
    now = 0

    def monotonic(self):
        return self.now

    def sleep(self, seconds):
        self.now += seconds


def test_a_wait_lasts_while_there_is_progress_and_fails_after_it_stops(monkeypatch):
    clock = Clock()
    monkeypatch.setattr(waiting, "time", clock)
    with pytest.raises(AssertionError):
        waiting.until(lambda: False, seconds=5, pause=1, progress=lambda: min(clock.now, 100))
    assert clock.now == 105
