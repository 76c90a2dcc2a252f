"""The work of every system's job: insert one row, or nothing."""

from __future__ import annotations

import threading
import time

from django.conf import settings

from tools.benchmarks import counters
from tools.benchmarks.everyday.project.models import Overrun, Row
from tools.benchmarks.everyday.queues import Rules

RULES = Rules(**settings.EVERYDAY["rules"])
EMPTY = settings.EVERYDAY["empty"]
_slots = threading.Semaphore(RULES.limit)


def note_start(number: float) -> None:
    """Do all that an empty job does."""
    counters.mark(int(number))
    counters.hit()


def insert_row(sent: float) -> None:
    """Insert the job's row, or an Overrun if the queue has started more jobs than their shared limit allows."""
    if not RULES.limit or RULES.key_per_job:
        _insert(sent)
    elif _slots.acquire(blocking=False):
        try:
            _insert(sent)
        finally:
            _slots.release()
    else:
        Overrun.objects.create()


def _insert(sent: float) -> None:
    now = time.time()
    Row.objects.create(waited=now - sent, at=now)
