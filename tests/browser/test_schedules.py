"""Add a schedule with a preview, and pause it."""

from __future__ import annotations

import pytest
from django.urls import reverse

from django_pgbus.models import Schedule
from tests.admin.tasks import import_order
from tests.browser.checks import faults, keep

pytestmark = [pytest.mark.browser, pytest.mark.django_db(transaction=True, databases="__all__")]


def test_add_with_preview_and_pause(strict, opened, complaints, settings):
    settings.PGBUS = {**getattr(settings, "PGBUS", {}), "SCHEDULABLE_TASKS": [import_order.module_path]}
    page = opened(reverse("admin:pgbus_schedule_add"))
    page.fill("#id_name", "weekly import")
    page.fill("#id_cron", "0 8 * * MON")
    page.fill("#id_timezone", "Asia/Tokyo")
    page.fill("#id_args", "[7]")
    page.click("[name=_preview]")
    page.wait_for_selector(".pgbus-slots")
    page.wait_for_load_state()
    assert page.locator(".pgbus-slots li").count() == 5
    assert not Schedule.objects.exists()
    keep(page, "schedule-preview")
    assert faults(page, complaints) == []

    page.click("[name=_save]")
    page.click("a[href$='/pause/']")
    page.click(".pgbus-confirm [type=submit]")
    page.wait_for_selector("a[href$='/resume/']")
    assert Schedule.objects.get(name="weekly import").paused_at is not None
