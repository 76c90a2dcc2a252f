"""Declare that this release can run jobs that have a circuit breaker."""

from __future__ import annotations

from django_pgbus.queues import requirements


def ready() -> None:
    """Support the feature that such jobs require. An earlier release would run them while their breaker is open."""
    requirements.SUPPORTED |= {"breaker"}
