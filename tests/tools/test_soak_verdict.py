"""Which trends fail a soak run."""

from __future__ import annotations

import pytest

from tools.soak import report
from tools.soak.series import Series


@pytest.mark.parametrize(
    ("group", "rise", "fails"),
    [("memory", 0.2, True), ("connections", 0.2, True), ("memory", 0.02, False), ("waits", 2.0, False)],
)
def test_only_growing_memory_and_connections_fail_a_15_minute_run(monkeypatch, group, rise, fails):
    points = [(at, 50 * (1 + rise * at / 900)) for at in range(10, 901, 10)]
    monkeypatch.setattr(report, "all_of", lambda found: [Series(group, "all", "", points)])
    monkeypatch.setattr(report.Report, "faults", [])
    assert report.Report({"plan": {"hours": 0.25}}).is_good is not fails
