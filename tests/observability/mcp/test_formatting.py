"""The formatting of times, counts and strings in MCP answers."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta, timezone
from typing import Any

import pytest

from django_pgbus.observability.mcp import output
from django_pgbus.storage.queues.stats import Count


def test_times_are_utc_whatever_they_were(settings: Any) -> None:
    there = datetime(2026, 7, 1, 14, 30, tzinfo=timezone(timedelta(hours=2)))
    assert output.utc(there) == datetime(2026, 7, 1, 12, 30, tzinfo=UTC)
    assert output.format_timestamp(there) == "2026-07-01 12:30:00 UTC"
    settings.TIME_ZONE = "Europe/Madrid"
    settings.USE_TZ = False  # what the database gives has no time zone then
    assert output.format_timestamp(datetime(2026, 7, 1, 14, 30)) == "2026-07-01 12:30:00 UTC"
    assert output.utc_or_none(None) is None


@pytest.mark.parametrize(
    ("seconds", "text"),
    [(-3, "0 s"), (0.4, "0 s"), (59, "59 s"), (61, "1 min 1 s"), (3600, "1 h 0 min"), (90_000, "1 d 1 h")],
)
def test_ages_are_formatted(seconds: float, text: str) -> None:
    assert output.age(seconds) == text


def test_counts_are_formatted_with_their_noun() -> None:
    assert output.count_with_noun(1, "job") == "1 job"
    assert output.count_with_noun(0, "job") == "0 jobs"
    assert output.count_with_noun(Count(10_000, more=True), "job") == "10,000+ jobs"
    assert output.count_with_noun(Count(1, more=True), "job") == "1+ jobs"


def test_text_is_made_encodable_and_truncated() -> None:
    assert output.safe_text("a\ud800b").encode() == b"a\\ud800b"
    assert output.safe_text("x" * 5_000, 10) == f"{'x' * 10}… (truncated; 5,000 characters in total)"
