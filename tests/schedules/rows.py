"""A schedule registry that holds only what a test declares."""

from contextlib import contextmanager
from unittest import mock

from django_pgbus.schedules import registry


@contextmanager
def no_schedules_in_code():
    registry.autodiscover()  # Import first, so that the example's schedules are restored afterwards.
    with mock.patch.object(registry.registry, "declarations", {}):
        yield
