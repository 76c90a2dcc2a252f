"""The Django app configuration, which registers the `pgbus://` transport."""

from __future__ import annotations

from django.apps import AppConfig

from django_pgbus.contrib.celery import FEATURE
from django_pgbus.queues import requirements


class CeleryConfig(AppConfig):
    """The app that runs Celery tasks as pgbus jobs."""

    name = "django_pgbus.contrib.celery"
    label = "pgbus_celery"
    pgbus_feature = True

    def ready(self) -> None:
        """Register the transport, and let this process claim Celery jobs."""
        from celery.signals import beat_init
        from kombu.transport import TRANSPORT_ALIASES

        TRANSPORT_ALIASES["pgbus"] = f"{self.name}.transport:Transport"
        requirements.SUPPORTED |= {FEATURE}
        beat_init.connect(_start_beat)


def _start_beat(**kwargs: object) -> None:
    from django_pgbus.contrib.celery import schedules

    schedules.start_beat()
