"""The steps that `fill.py` and `drain.py` add for this app. `jobs` maps the name of each job to its id."""

from datetime import timedelta

from app_0_5_0.tasks import receiving
from django.conf import settings
from django.db.models import F
from django.test import override_settings
from layout import private_module
from upgrade_app.tasks import echo

from django_pgbus import Batch, cancel, models, uniqueness, workflows
from django_pgbus.limits.promoting import promote_parked
from django_pgbus.streams import groups

from . import tasks
from .streams import transfers

constraints = private_module("storage.jobs.constraints")
operations = private_module("storage.jobs.operations")
sweeps = private_module("storage.queues.sweeps")

GROUPS = ("atomic", "plain")


def rows_of_groups(model):
    return model.objects.filter(group__name__in=GROUPS)


def ended_polls():
    return models.Archived.objects.filter(task=tasks.poll.module_path)


def before_workers(enqueue, jobs):
    with Batch(key="printer"):
        enqueue(echo.using(run_after=timedelta(days=1)), "holds the printer")
    enqueue(tasks.print_label, "has the reservation")
    enqueue(tasks.print_label, "behind the reservation")
    enqueue(receiving, "woken long ago", key="overdue")
    enqueue(tasks.poll, "first of a series", restarts=3)
    transfers.append("a1")


def before_kill(enqueue):
    groups.pause(transfers, "plain")
    groups.resume(transfers, "plain")
    # One range: b2 finishes, a3 waits for the snoozed a1, c4 overtakes it, d5 hangs and e6 does not start.
    transfers.append_many(["b2", "a3", "c4", "d5", "e6"])
    return {f"{group} c4" for group in GROUPS}


def is_ready_for_kill():
    """Return whether a checkpoint and a heartbeat have stored the progress of each group."""
    return rows_of_groups(models.RangeLease).filter(low=4, advanced_at__isnull=False).count() == len(GROUPS)


def after_workers(enqueue, jobs):
    cancel(jobs["holds the printer"])
    for number in (1, 2, 3):
        enqueue(tasks.build_feed, f"feed {number}")
    with override_settings(PGBUS=settings.PGBUS | {"WORKFLOW_MESSAGE_RETENTION": 60}):
        workflows.send("overdue", "kept past its expiry")
    ended_polls().update(finished_at=F("finished_at") - timedelta(days=30))
    sweeps.purge_archive()


def after_upgrade(jobs):
    """Act on the migrated data before the worker starts, and return what was seen."""
    parked = operations.find(int(jobs["opened the breaker"]))
    # The dump is older than a reservation lasts, and without one the two jobs may start in either order.
    models.UniquenessKey.objects.filter(key="printer").update(created_at=F("created_at") + timedelta(hours=1))
    return {
        "reserved_for": uniqueness.holder("printer").args,
        "promoted_past_the_reservation": promote_parked([], ["printer"]),
        "parked_in_outage": constraints.read(parked.constraints).parked_in_outage,
        "restarts_kept": ended_polls().count(),
        "series_cancelled": cancel(jobs["first of a series"]),
        "open_ranges": list(rows_of_groups(models.RangeLease).values_list("low", "high")),
        "postponed_entries": sorted(rows_of_groups(models.EntryException).values_list("position", "attempts")),
        "resumed_groups": [group.name for group in models.ConsumerGroup.objects.exclude(resumed_at=None)],
    }


def after_drain(jobs):
    return {"lag_of_transfers": [transfers.lag(group).entries for group in GROUPS]}
