"""Schedule rows in a given state, and a registry that holds only what a test declares."""

from contextlib import contextmanager
from datetime import timedelta
from unittest import mock

from django.utils import timezone

from django_pgbus.schedules import registry
from django_pgbus.schedules.models import Schedule
from tests.jobs import noop


def schedule_row(name, *, late=-3600, **fields):
    """Create an hourly schedule whose next slot passed `late` seconds ago."""
    slot = timezone.now() - timedelta(seconds=late)
    row = {
        "task": noop.module_path,
        "payload": '{"args":[],"kwargs":{}}',
        "every": timedelta(hours=1),
        "timezone": "UTC",
        "next_slot": slot,
        "due_at": slot,
    }
    return Schedule.objects.create(name=name, **{**row, **fields})


@contextmanager
def no_schedules_in_code():
    registry.autodiscover()  # Import first, so that the example's schedules are restored afterwards.
    with mock.patch.object(registry.registry, "declarations", {}):
        yield
