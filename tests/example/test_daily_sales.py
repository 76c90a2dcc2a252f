"""The shop's schedule mails the previous day's sales."""

from __future__ import annotations

import importlib
from datetime import UTC, date, datetime

import pytest
from shop import schedules

from django_pgbus.testing import fire_schedules, run_enqueued
from tests.schedules.rows import no_schedules_in_code
from tests.support.factories import SalesDayFactory


@pytest.fixture(autouse=True)
def _daily_at_six(db, settings):
    settings.TIME_ZONE, settings.SHOP_DAILY_SALES_CRON = "UTC", "0 6 * * *"
    settings.MAILERS = {"default": {"BACKEND": "django.core.mail.backends.locmem.EmailBackend"}}  # Django 6.1
    with no_schedules_in_code():
        importlib.reload(schedules)
        yield


def test_a_late_job_reports_the_day_before_its_slot(mailoutbox):
    SalesDayFactory(day=date(2027, 3, 1), orders=2, quantity=3, amount="59.70")
    assert fire_schedules(at=datetime(2027, 3, 2, 5, tzinfo=UTC)) == []
    fire_schedules(at=datetime(2027, 3, 3, 1, tzinfo=UTC))
    run_enqueued()
    (letter,) = mailoutbox
    assert "2027-03-01" in letter.subject
    assert "59.70" in letter.body


def test_a_day_without_sales_sends_no_mail(mailoutbox):
    (result,) = fire_schedules(at=datetime(2027, 3, 2, 6, tzinfo=UTC))
    run_enqueued()
    result.refresh()
    assert result.return_value == {"day": "2027-03-01", "mailed": None}
    assert mailoutbox == []
