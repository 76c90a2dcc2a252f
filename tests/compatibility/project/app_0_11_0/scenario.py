"""The steps that `fill.py` and `drain.py` add for this app. `jobs` maps the name of each job to its id."""

from app_0_9_0.scenario import pgbus

from django_pgbus import models, publish
from django_pgbus.streams import exceptions

from . import tasks
from .streams import bookings


def publish_parcel(*topics):
    for topic in topics:
        publish(topic, event_id="parcel-11")


def before_workers(enqueue, jobs):
    enqueue(tasks.post, "posting 1")  # Its dead letter halts the key.
    enqueue(tasks.post, "posting 2")
    enqueue(tasks.save_draft, "draft 1")
    enqueue(tasks.save_draft, "draft 2")
    publish_parcel("parcels.packed", "parcels.sent")
    for number in (1, 2):  # The first event keeps the slot while it waits for its retry, so the second is parked.
        publish("stock.counted", {"shelf": "top", "number": number})
    bookings.append_many(["a1", "b2", "a3"])


def after_workers(enqueue, jobs):
    pass


def after_upgrade(jobs):
    """Return what the halted keys and the limit hold back, and repair the halted keys."""
    failed_bookings = models.EntryException.objects.filter(group__name="reception").order_by("position")
    seen = {
        "held_bookings": [[entry.position, entry.halts_key] for entry in failed_bookings],
        "parked_events": models.BlockedExecution.objects.filter(topic="stock.counted").count(),
        "posting_waits": models.BlockedExecution.objects.filter(id=jobs["posting 2"]).exists(),
        "merged_drafts": models.Archived.objects.filter(id=jobs["draft 1"]).count(),
    }
    publish_parcel("parcels.packed", "parcels.sent", "parcels.delivered")  # Only the last topic is new for this id.
    pgbus("retry", jobs["posting 1"])
    exceptions.redrive([failed_bookings[0].pk])
    return seen


def after_drain(jobs):
    return {"lag_of_bookings": bookings.lag("reception").entries}
