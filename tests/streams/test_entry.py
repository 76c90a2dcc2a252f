"""Entries that a test creates itself."""

from datetime import datetime

import pytest

from django_pgbus import Entry


def test_an_entry_takes_its_time():
    moment = datetime.fromisoformat("2026-03-01T12:00:00.123456+02:00")
    assert Entry(appended_at=moment).appended_at == moment


@pytest.mark.parametrize("value", [datetime.fromisoformat("2026-03-01"), "2026-03-01", 0])
def test_the_time_must_be_an_aware_datetime(value):
    with pytest.raises(ValueError, match="appended_at"):
        Entry(appended_at=value)
