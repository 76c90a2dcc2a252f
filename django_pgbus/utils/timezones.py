"""Give a time zone to a naive time, such as one that the database returns without USE_TZ."""

from __future__ import annotations

from datetime import datetime

from django.utils.timezone import get_default_timezone, is_aware, make_aware


def aware(at: datetime) -> datetime:
    """Return `at` with a time zone. A naive time is taken to be in the current zone."""
    return at if is_aware(at) else make_aware(at)


def aware_in_default_zone(at: datetime) -> datetime:
    """Return `at` with a time zone. A naive time is taken to be in `TIME_ZONE`, whichever zone is active."""
    return at if is_aware(at) else make_aware(at, get_default_timezone())
