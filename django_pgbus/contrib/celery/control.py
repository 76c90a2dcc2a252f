"""Carry out Celery's remote control commands."""

from __future__ import annotations

from typing import Any

from kombu import serialization


def handle(channel: Any, message: dict[str, Any]) -> None:
    """Carry out a command that this process has just published."""
    command = serialization.loads(message["body"], message["content-type"], message["content-encoding"])
    raise NotImplementedError(f"The pgbus broker does not support the control command {command['method']!r}.")
