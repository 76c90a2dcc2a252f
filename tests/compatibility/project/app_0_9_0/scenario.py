"""The steps that `fill.py` and `drain.py` add for this app. `jobs` maps the name of each job to its id."""

import io
import json
import os
import time
from datetime import timedelta
from uuid import UUID

from django.conf import settings
from django.core.management import call_command

from django_pgbus import cancel, models, publish
from django_pgbus.streams.consumers import SHARED_KEY
from django_pgbus.streams.stats import alarms

from . import tasks
from .streams import refunds

EVENTS = {"notices.interrupted": UUID(int=901), "notices.ready": UUID(int=902)}


def pgbus(*arguments):
    output = io.StringIO()
    call_command("pgbus", *arguments, "--json", stdout=output)
    return json.loads(output.getvalue())


def publish_notices():
    for topic, event_id in EVENTS.items():
        publish(topic, event_id=event_id)


def mail_again(topic):
    pgbus("rerun", models.Archived.objects.get(topic=topic, task__contains="mail").id)


def key_failures():
    return [[failure.name, failure.position, failure.exception] for failure in alarms().key_failures]


def before_workers(enqueue, jobs):
    publish_notices()
    # The key function fails, so b2 and a3 both wait for the snoozed a1.
    refunds.append_many(["a1", "b2", "a3"])


def before_kill(enqueue):
    # A worker records a job's place after one lease. With the usual lease, the retries of other apps would become due.
    os.environ["UPGRADE_APP_LEASE"] = "6"
    enqueue(tasks.endless, "cancelled by force")
    mail_again("notices.interrupted")
    return {"cancelled by force", "rerun hangs"}


def is_ready_for_kill():
    """Cancel the endless job once every running job has a recorded place, and return whether it has ended."""
    endless = models.Message.objects.filter(task=tasks.endless.module_path).first()
    if endless and not models.Message.objects.filter(stack__isnull=True).exists():
        cancel(endless.id, force=True)
    return endless is None


def after_workers(enqueue, jobs):
    os.environ["UPGRADE_APP_LEASE"] = str(settings.PGBUS["VISIBILITY_TIMEOUT"])
    mail_again("notices.ready")
    enqueue(tasks.quote.using(expires=timedelta(seconds=1)), "quote 1")
    time.sleep(1.1)
    enqueue(tasks.quote, "quote 2")


def after_upgrade(jobs):
    """Act on the migrated data before the worker starts, and return what was seen."""
    publish_notices()  # Both handlers must skip these duplicates, although the reruns are unfinished.
    refunds.append("a4")
    jobs["quote 3"] = tasks.quote.enqueue("quote 3").id
    frames = pgbus("show", jobs["running"])["stack"]["frames"]
    [error] = tasks.endless.get_result(jobs["cancelled by force"]).errors
    return {
        "place": [[frame["file"], frame["function"]] for frame in frames if frame["in_project"]],
        "cancellation_keeps_the_place": "app_0_9_0/tasks.py" in error.traceback,
        "under_the_shared_key": sorted(
            entry.position for entry in models.EntryException.objects.filter(key=SHARED_KEY)
        ),
        "key_failures_before": key_failures(),
    }


def after_drain(jobs):
    return {"key_failures_after": key_failures(), "lag_of_refunds": refunds.lag("cashier").entries}
