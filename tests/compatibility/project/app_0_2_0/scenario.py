"""The steps that `fill.py` and `drain.py` add for this app. `jobs` maps the name of each job to its id."""

from contextlib import suppress
from datetime import timedelta

from django.db import transaction
from django.utils import timezone, translation
from upgrade_app.tasks import echo, retried, tried_once

from django_pgbus import Batch, JobNotUnique, get_progress, models, pause_schedule, remote, schedule, workflows
from django_pgbus.tasks.lifecycle import redrive
from django_pgbus.testing import enqueued_remotely, receive_message

from . import tasks
from .middleware import use_tenant


def receive(name, task=echo):
    receive_message({"task": task.module_path, "args": [name]}, id=name.replace(" ", "-"), raise_failures=False)


def before_workers(enqueue, jobs):
    enqueue(tasks.sleeping, "sleeping")
    enqueue(tasks.receiving, "receiving")
    enqueue(tasks.gathering, "gathering")
    jobs["chain"] = workflows.chain(tasks.first_link, tasks.second_link, (tasks.last_link, ["kg"])).enqueue(1).id
    for number in (1, 2, 3):
        enqueue(tasks.rate_limited, f"rate {number}")
    enqueue(echo, "typed result", value=tasks.TYPED)
    with Batch("export", properties={"file": 8}, on_success=tasks.on_success, on_failure=tasks.on_failure):
        enqueue(retried, "member retrying")
    receive("message handled")


def after_workers(enqueue, jobs):
    workflows.send("sent early", "stored message")
    enqueue(tasks.receiving, "sent early")
    for revision in (1, 2):
        enqueue(tasks.debounced, "debounced", revision=revision)
    enqueue(tasks.debounced, "debounced again", revision=1)
    enqueue(tasks.secret, "secret", token="hunter2-hunter2")
    enqueue(tasks.always_fails.using(max_attempts=1, timeout=30), "one attempt")
    enqueue(echo.using(expires=timedelta(seconds=1)), "expired")
    enqueue(tasks.typed, "typed", value=tasks.TYPED)
    with translation.override("de"), timezone.override("Asia/Tokyo"), use_tenant("acme"):
        enqueue(tasks.in_context, "in context")

    # The failing hook leaves the batch's placeholder job, a task of the package itself.
    batch = Batch("hooks", properties={"file": 9}, on_success=tasks.on_success, on_failure=tasks.on_failure)
    with suppress(ZeroDivisionError), transaction.atomic(), batch:
        transaction.on_commit(lambda: 1 / 0)
    jobs["placeholder"] = str(models.Message.objects.get(batch_id=batch.id).id)

    schedule("due", echo, every=timedelta(minutes=5), args=["scheduled"])
    schedule("paused", echo, cron="* * * * *", timezone="Europe/Berlin", args=["scheduled while paused"])
    pause_schedule("paused")

    receive("message ready")
    receive("message refused", tried_once)  # The settings allow this task only after the upgrade.
    jobs["refused"] = str(models.DeadLetter.objects.get(task__endswith="receive_again").id)
    remote(echo, to="other").enqueue("remote")


def after_upgrade(jobs):
    """Act on the migrated data before the worker starts, and return what was seen."""
    workflows.send("receiving", {"cents": 1999})
    receive("message handled")  # Both are duplicates.
    receive("message ready")
    [refusal] = echo.get_backend().get_result(jobs["refused"]).errors
    redrive([int(jobs["refused"])])
    merged = tasks.debounced.enqueue("debounced again", revision=2)
    holder = None
    try:
        tasks.secret.enqueue("secret again", token="hunter2-hunter2")
    except JobNotUnique as error:
        holder = error.holder
    return {
        "refusal": refusal.exception_class.__name__,
        "debounce_merged": merged.id == jobs["debounced again"],
        "secret_key_held": holder == jobs["secret"],
        "unsent_before": [job.args for job in enqueued_remotely()],
    }


def after_drain(jobs):
    chain = workflows.get_chain(jobs["chain"])
    typed = echo.get_result(jobs.pop("typed result"))  # JSON cannot carry its value to the test.
    progress = get_progress(jobs["chain"])
    return {
        "progress": [progress.done, progress.total, progress.message],
        "chain": [chain.status, chain.return_value],
        "typed_result": typed.return_value == tasks.TYPED,
        "schedules": sorted(models.Schedule.objects.values_list("name", flat=True)),
        "relay_handler": models.ConsumerGroup.objects.get(name="relay").handler,
        "unsent_after": [job.args for job in enqueued_remotely()],
    }
