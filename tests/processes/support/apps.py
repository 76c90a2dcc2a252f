"""An app config that lets a test change worker internals for which there is no setting."""

from __future__ import annotations

from django.apps import AppConfig
from django.conf import settings

DRAINING = "This process drains."


class ProcessesConfig(AppConfig):
    name = "tests.processes.support"
    label = "pgbus_test_processes"

    def ready(self) -> None:
        if getattr(settings, "HARD_MARGIN", None) is not None:
            from django_pgbus.runtime.execution import timeouts

            timeouts.HARD_MARGIN_SECONDS = settings.HARD_MARGIN
        if getattr(settings, "SWEEP_EVERY", None) is not None:
            from django_pgbus.worker.loops import sweeps  # Patch before the dispatcher reads the sweeps.

            sweeps.SWEEPS = tuple(sweep._replace(interval=settings.SWEEP_EVERY) for sweep in sweeps.SWEEPS)
        if getattr(settings, "KEEPS_BUFFER", None):
            from django_pgbus.worker.pools import prefetch

            prefetch.BUFFER_SECONDS = prefetch.BUFFER_STALE_SECONDS = 600.0
        if getattr(settings, "LOGS_DRAIN", None):
            from django_pgbus.streams.consuming.loop import StreamLoop  # It is the last loop that a process drains.

            drain = StreamLoop.drain
            StreamLoop.drain = lambda loop: (drain(loop), print(DRAINING, flush=True))
