"""What the schedules feature does when a test database is reused."""

from __future__ import annotations

from django_pgbus.schedules.models import Schedule, ScheduleJob, ScheduleVersion


def delete_declarations(using: str) -> None:
    """Delete the @recurring schedules of a kept test database. Others stay, since a data migration may have created them."""
    schedules_in_code = Schedule.objects.using(using).filter(declared_by__isnull=False)
    ScheduleJob.objects.using(using).filter(schedule_id__in=schedules_in_code.values("id")).delete()
    schedules_in_code.delete()
    ScheduleVersion.objects.using(using).delete()
