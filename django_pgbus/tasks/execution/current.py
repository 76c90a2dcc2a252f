"""The context variable that holds the job being run, or None outside a job."""

from __future__ import annotations

from contextvars import ContextVar
from typing import Final

from django_pgbus.queues.message import Delivery

current_job: Final[ContextVar[Delivery | None]] = ContextVar("pgbus_current_job", default=None)
