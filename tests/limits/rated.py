"""A rate-limited task, with helpers that let time pass and start its jobs."""

from __future__ import annotations

import uuid
from datetime import timedelta

from django_pgbus import limits_rate, task
from django_pgbus.limits.rate import pacing
from django_pgbus.limits.rate.backlog import Backlog
from django_pgbus.limits.rate.scanner import Scanner
from django_pgbus.models import BlockedExecution
from django_pgbus.storage.jobs.claim import pick_up
from django_pgbus.storage.queues.message import Level
from tests.support.constrained import claim_and_pick_up
from tests.support.queueing import complete
from tests.support.sessions import execute


@limits_rate(to=1, per=timedelta(hours=1), key=lambda key="k": key)
@task
def hourly(key="k"): ...
def let_pass(seconds):
    execute(
        "UPDATE pgbus_rate_limits SET next_at = next_at - %s::interval, wake_at = wake_at - %s::interval",
        [timedelta(seconds=seconds)] * 2,
    )


def claim_waiting(limit=100, queues=("default",), queued=None, ahead=0.0, worker=None):
    """Claim the jobs that wait for a rate limit, as a worker that has just started would."""
    backlog = Backlog(lambda queue: 0 if queue in queues else None)
    Scanner([backlog]).update(pacing.heads(list(BlockedExecution.objects.values_list("key", flat=True).distinct())))
    return pacing.claim_waiting(backlog.choose(limit, queued or {}, ()), limit, worker or uuid.uuid4(), 30, ahead)


def start_all(**more):
    taken = (
        pick_up(claim_waiting(**more)).taken
        + claim_and_pick_up(levels=[Level("default", 5), Level("default", 0)]).taken
    )
    if taken:
        complete(*taken)
    return [delivery.id for delivery in taken]
