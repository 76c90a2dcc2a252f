"""Declare the test's consumer groups in a worker, and write each poll to the journal."""

from __future__ import annotations

import os

from django.apps import AppConfig
from django.conf import settings

from tests.guarantees.project import journal
from tests.guarantees.streams.table import Shape


class StreamContractConfig(AppConfig):
    name = "tests.guarantees.streams"

    def ready(self):
        from django_pgbus.streams import groups
        from tests.guarantees.streams.handling import declare

        for shape in settings.CONTRACT_SHAPES:
            declare(Shape(*shape))

        probe = groups.probe

        def recorded_probe(*arguments, **options):
            journal.write("poll", os.getpid(), "begun")
            return probe(*arguments, **options)

        groups.probe = recorded_probe
