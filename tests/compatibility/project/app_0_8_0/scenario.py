"""The steps that `fill.py` and `drain.py` add for this app. `jobs` maps the name of each job to its id."""

import os
from datetime import timedelta

from django.db.models import F
from django.db.models.functions import Now

from django_pgbus import models
from django_pgbus.streams.exceptions import redrive
from django_pgbus.streams.stalls import find_stalls

from .streams import SECOND_WORKER, payouts


def retries():
    return models.EntryException.objects.filter(group__name="bank").order_by("position")


def before_workers(enqueue, jobs):
    # a1 snoozes, b3 waits for b2, and the others fail once.
    payouts.append_many(["a1", "b2", "b3", "c4", "d5"])


def before_kill(enqueue):
    # An hour later, a1 and b2 keep failing, c4 snoozes and d5 becomes a dead letter.
    hour = timedelta(hours=1)
    retries().update(created_at=F("created_at") - hour, failed_at=F("failed_at") - hour, due_at=Now())
    os.environ[SECOND_WORKER] = "1"
    return set()


def is_ready_for_kill():
    postponed = retries().filter(due_at__gt=Now() + timedelta(minutes=30))
    return postponed.count() == 3 and retries().filter(status="dead").exists()


def after_workers(enqueue, jobs):
    del os.environ[SECOND_WORKER]


def after_upgrade(jobs):
    """Act on the migrated data before the worker starts, and return what was seen."""
    dead = retries().get(status="dead")
    [stall] = find_stalls([dead.group_id]).values()
    seen = {
        "payout_retries": list(retries().values_list("position", "status", "attempts", "exception")),
        "dead_payout": dead.payload,
        "failing_payout": {"position": stall.entry.position, "failures": stall.entry.failures},
    }
    redrive([dead.id])
    retries().update(due_at=Now())
    return seen


def after_drain(jobs):
    return {"lag_of_payouts": payouts.lag("bank").entries}
