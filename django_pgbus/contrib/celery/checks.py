"""System checks of the Celery app."""

from __future__ import annotations

from typing import Final

from django_pgbus.contrib.celery.schedules import check_beat

CHECKS: Final = (check_beat,)
