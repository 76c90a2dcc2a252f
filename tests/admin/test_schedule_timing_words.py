"""Timings in words. Here the wording is the behaviour: a description must be true or absent."""

from __future__ import annotations

import pytest
from django.utils import translation

from django_pgbus.admin.schedules.timing import describe
from django_pgbus.schedules.timing import parse_timing


@pytest.mark.parametrize(
    ("cron", "description"),
    [
        ("* * * * *", "Every minute"),
        ("*/15 * * * *", "Every 15 minutes"),
        ("@hourly", "Every hour"),
        ("5 * * * *", "Every hour from 00:05 to 23:05, every day"),
        ("30 2 * * *", "At 02:30, every day"),
        ("0 */5 * * *", "At 00:00, 05:00, 10:00, 15:00 and 20:00, every day"),
        ("*/5 9-17 * * 1-5", "Every 5 minutes from 09:00 to 17:55, from Monday to Friday"),
        ("0 8 * * 0", "At 08:00, every Sunday"),
        ("0 8 * * 6,7", "At 08:00, every Saturday and Sunday"),
        ("@yearly", "At 00:00, on day 1 of the month, only in January"),
        ("0 0 1,15 * MON", "At 00:00, on days 1 and 15 of the month and also every Monday"),
        ("0 0 1-31 * MON", "At 00:00, every day"),
        ("0 0 1 * 0-6", "At 00:00, every day"),
        ("*/7 * * * *", ""),  # The last gap of each hour is 4 minutes.
        ("0 0 */2 * *", ""),  # The 31st and the 1st are consecutive.
        ("0 0 */10 * MON", ""),  # Both fields must match.
        ("0 0 13 * +5", ""),
        ("0 0 L * *", ""),
        ("0 0 * * 5L", ""),
        ("0 0 * * 1#2", ""),
    ],
)
def test_a_cron_expression_is_described_in_words(cron, description):
    assert describe(parse_timing(cron)) == description


@pytest.mark.parametrize(
    ("seconds", "description"),
    [(1, "Every second"), (1.5, "Every 1.5 seconds"), (90, "Every 90 seconds"), (172800, "Every 2 days")],
)
def test_an_interval_is_described_in_words(seconds, description):
    assert describe(parse_timing(every=seconds)) == description


@pytest.mark.parametrize(
    ("language", "description"), [("de", "Um 08:00, von Montag bis Freitag"), ("fr", "À 08:00, du lundi au vendredi")]
)
def test_descriptions_are_translated(language, description):
    with translation.override(language):
        assert describe(parse_timing("0 8 * * MON-FRI")) == description
