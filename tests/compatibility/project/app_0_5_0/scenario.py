"""The steps that `fill.py` and `drain.py` add for this app. `jobs` maps the name of each job to its id."""

from contextlib import suppress
from datetime import timedelta
from uuid import UUID

from app_0_2_0.middleware import use_tenant
from app_0_4_0.scenario import execute
from django.db import transaction
from layout import private_module
from upgrade_app.tasks import echo

from django_pgbus import cancel, models, pause_schedule, publish, schedule, workflows
from django_pgbus.exceptions import InvalidSchedule, JobNotUnique

from . import tasks
from .models import Row

call_shapes = private_module("storage.releases.call_shapes")
known = private_module("storage.releases.known")
task_modules = private_module("storage.releases.task_modules")

TENANTS = ("north", "south")


def publish_events():
    publish("members.joined", event_id=UUID(int=50))
    publish("members.left", event_id="member 50 left")


def tenants_that_may(action):
    """Try an action in each tenant, undo it, and return the tenants in which it was accepted."""
    accepted = []
    for name in TENANTS:
        with use_tenant(name), suppress(InvalidSchedule, JobNotUnique), transaction.atomic():
            action()
            accepted.append(name)
            transaction.set_rollback(True)
    return accepted


def before_workers(enqueue, jobs):
    execute("CREATE TABLE app_rows (id uuid PRIMARY KEY)")
    Row.objects.bulk_create(Row(id=UUID(int=number)) for number in range(1, 6))
    enqueue(tasks.backfill, "backfill")
    enqueue(tasks.followed, "followed before")
    with use_tenant("north"):
        publish_events()
    for name in TENANTS:
        with use_tenant(name):
            enqueue(tasks.receiving, f"waits in {name}", key="late")


def before_kill(enqueue):
    tasks.failing.apply_async(["backed up"], link_error=tasks.errback.s())
    return {"errback ValueError('backed up')"}


def after_workers(enqueue, jobs):
    with use_tenant("north"):
        enqueue(tasks.followed, "will fail")
        enqueue(tasks.followed.using(expires=timedelta(seconds=1)), "will expire")
        enqueue(tasks.followed, "was cancelled")
        enqueue(tasks.report, "report")
        workflows.send("early", "stored for north", id="first")
        schedule("yearly", echo, every=timedelta(days=365), args=["yearly"])
        pause_schedule("yearly")
    cancel(jobs["was cancelled"])


def after_upgrade(jobs):
    """Act on the migrated data before the worker starts, and return what was seen."""
    Row.objects.create(id=UUID(int=6))  # It lies beyond the stored end of the loop.
    was_new = {}
    for name in reversed(TENANTS):  # The stored message and the oldest wait belong to the tenant that comes last.
        with use_tenant(name):
            publish_events()
            workflows.send("late", f"for {name}")
            was_new[name] = workflows.send("early", f"new for {name}", id="first")
            jobs[f"reads in {name}"] = tasks.receiving.enqueue(name, key="early").id
    [of_old_workers] = [release.declarations for release in known.view().releases if release.worked_at]
    signature = of_old_workers[call_shapes.KIND][tasks.failing.name].terms
    return {
        "message_id_was_new": was_new,
        "may_take_the_key": tenants_that_may(lambda: tasks.report.enqueue("again")),
        "may_change_the_schedule": tenants_that_may(lambda: schedule("yearly", echo, cron="0 0 1 1 *", args=["new"])),
        "errback_backups": models.Delayed.objects.filter(task__endswith=".call_errback").count(),
        "stored_queues": of_old_workers[task_modules.KIND][tasks.__name__].terms["queues"],
        "stored_signature_accepts": [count for count in "012" if call_shapes.accepts(signature, count)],
    }


def after_drain(jobs):
    return {}
