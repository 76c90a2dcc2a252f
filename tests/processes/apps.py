"""An app config that lets a test shorten worker intervals for which there is no setting."""

from __future__ import annotations

from django.apps import AppConfig
from django.conf import settings


class ProcessesConfig(AppConfig):
    name = "tests.processes"
    label = "pgbus_test_processes"

    def ready(self) -> None:
        if getattr(settings, "HARD_MARGIN", None) is not None:
            from django_pgbus.tasks.execution import timeouts

            timeouts.HARD_MARGIN_SECONDS = settings.HARD_MARGIN
        if getattr(settings, "SWEEP_EVERY", None) is not None:
            from django_pgbus.worker.loops import sweeps  # Patch before the dispatcher reads the sweeps.

            sweeps.SWEEPS = tuple(sweep._replace(interval=settings.SWEEP_EVERY) for sweep in sweeps.SWEEPS)
