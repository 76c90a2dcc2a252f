"""Pass a finished job's slot to the next parked job, without a worker."""

from __future__ import annotations

import time
import uuid

from django_pgbus.concurrency import handover
from django_pgbus.storage.jobs.outcomes import Success
from django_pgbus.storage.queues.message import Level
from tests.support.queueing import LEASE

WORKER = uuid.uuid4()
DEFAULT = Level("default", 0)


def hand_over(*runs, levels=(DEFAULT,)):
    """Store the successes of these runs, and return the jobs that were leased to the worker."""
    leased, now = [], time.monotonic()
    outcomes = [Success(delivery=run, result="null", ran_for=0.1, ended=now) for run in runs]
    offer = handover.Offer(WORKER, LEASE, dict.fromkeys(levels, 0), leased.extend)
    handover.complete(outcomes, now, offer, in_turn=bool(handover.limit_to_hand_over(runs[0]).share))
    return leased
