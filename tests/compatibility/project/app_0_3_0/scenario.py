"""The steps that `fill.py` and `drain.py` add for this app. `jobs` maps the name of each job to its id."""

from upgrade_app.tasks import echo

from django_pgbus import cancel, models, run_schedule, schedule, set_concurrency_limit, workflows
from django_pgbus.tasks.lifecycle import redrive

from . import celery_app, tasks


def before_workers(enqueue, jobs):
    enqueue(tasks.compensated, "compensated")
    enqueue(tasks.concurrent_waits, "concurrent waits")
    enqueue(tasks.retried_step, "retried step")
    enqueue(tasks.impatient, "impatient")
    enqueue(tasks.series, "series")
    for number in (1, 2, 3):
        enqueue(tasks.ordered, f"ordered {number}")
    enqueue(tasks.behind_breaker, "opened the breaker")
    celery_app.retried.delay("celery retry")


def after_workers(enqueue, jobs):
    workflows.send("unclaimed", 1, id="first")
    for name in ("resumed key", "paused key"):
        set_concurrency_limit(name, 0)
        enqueue(tasks.overridden, name)
    enqueue(tasks.behind_breaker, "behind the breaker")
    schedule("by hand", echo, cron="0 0 29 2 *", timezone="UTC", args=["manual run"])
    run_schedule("by hand")

    note = celery_app.note
    note.apply_async(["celery countdown"], countdown=300)
    note.apply_async(["celery compressed"], compression="gzip")
    note.apply_async(["celery revoked after the upgrade"], task_id="known-id")
    (note.s("celery link") | note.s("2")).delay()
    celery_app.app.control.revoke("revoked-id")


def after_upgrade(jobs):
    """Act on the migrated data before the worker starts, and return what was seen."""
    workflows.send("concurrent waits", "both ended")
    set_concurrency_limit("resumed key", None)
    redrive([int(jobs["ordered 1"])])
    celery_app.app.control.revoke("known-id")
    celery_app.note.apply_async(["celery revoked before the upgrade"], task_id="revoked-id")
    return {
        "cancelled": [cancel(jobs["compensated"]), cancel(jobs.pop("series"))],
        "message_was_new": workflows.send("unclaimed", 2, id="first"),
    }


def after_drain(jobs):
    return {"overrides": models.LimitOverride.objects.count()}
