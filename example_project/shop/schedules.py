"""The shop's recurring task. Workers import `schedules.py` of each installed app when they start."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

from django.conf import settings
from django.core.mail import EmailMessage
from django.utils import timezone

from django_pgbus import current_slot, recurring, task
from shop import reports
from shop.models import SalesDay


@task(queue_name="mail")
def mail_daily_sales() -> dict[str, Any]:
    """Mail the sales of the day before the scheduled time, so that a late or retried job reports the right day."""
    day = (current_slot() or timezone.localtime()).date() - timedelta(days=1)
    sales = SalesDay.objects.filter(day=day).first()
    if sales is None:
        return {"day": day.isoformat(), "mailed": None}
    body = f"Orders: {sales.orders}\nRecords: {sales.quantity}\nAmount: {sales.amount}\n"
    letter = EmailMessage(f"Sales of {day}", body, to=[settings.DEFAULT_FROM_EMAIL])
    return {"day": day.isoformat(), "mailed": reports.send(letter)}


# @recurring is normally used as a decorator above @task. Calling it here lets a setting change or disable the schedule.
if cron := getattr(settings, "SHOP_DAILY_SALES_CRON", None):
    recurring(cron, name="daily-sales")(mail_daily_sales)
