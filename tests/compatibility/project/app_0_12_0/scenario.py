"""The steps that `fill.py` and `drain.py` add for this app. `jobs` maps the name of each job to its id."""

from datetime import timedelta
from functools import cache

from app_0_2_0.middleware import use_tenant
from app_0_5_0.scenario import TENANTS
from upgrade_app.tasks import echo

from django_pgbus import Batch, cancel, concurrency, models, publish
from django_pgbus.exceptions import BatchDoesNotExist
from django_pgbus.storage.formats import document
from django_pgbus.storage.releases.sql import BEGIN_REPLACEMENT

from . import tasks


def publish_prices(*prices):
    for cents in prices:
        publish("prices.changed", {"cents": cents}, event_id="product-12")


def parked(task):
    return models.BlockedExecution.objects.filter(task=task.module_path)


def names_of_parked(task, jobs):
    names = {int(job_id): name for name, job_id in jobs.items()}
    return [names[job.id] for job in parked(task).order_by("id")]


def sees_batch(tenant, batch_id):
    with use_tenant(tenant):
        try:
            Batch.get(batch_id)
        except BatchDoesNotExist:
            return False
    return True


def before_workers(enqueue, jobs):
    enqueue(tasks.scan, "released retry")  # It keeps the slot while it waits for its retry.
    enqueue(tasks.scan, "ahead of the retry")
    publish_prices(100)
    for shop in ("ann", "bob"):  # The first event fails and frees the slot, so the second is handled.
        publish("stock.ordered", {"shop": shop})


def before_kill(enqueue):
    enqueue(tasks.preview, "preview 1")
    return {"preview 1"}


@cache
def enqueue_second_preview():
    return tasks.preview.using(expires=timedelta(minutes=5)).enqueue("preview 2").id


def is_ready_for_kill():
    """Enqueue a job behind the running one, and return whether it is parked. The dump is older than its `expires`."""
    enqueue_second_preview()
    return parked(tasks.preview).exists()


def after_workers(enqueue, jobs):
    jobs["preview 2"] = enqueue_second_preview()
    concurrency.release("scanner")
    publish_prices(100, 200)  # The first is a repeat.

    # The cancellation gives ann a turn, so bob is next, although her share sorts first and her jobs are older.
    for name in ("ann 0", "ann 1", "ann 2", "ann 3"):
        enqueue(tasks.sync, f"sync {name}")
    cancel(jobs["sync ann 0"])
    enqueue(tasks.sync, "sync bob 1")
    enqueue(tasks.sync, "sync bob 2")
    enqueue(tasks.export, "export ann 1")

    with use_tenant("north"):
        enqueue(tasks.close_till, "north's first till")
        with Batch(description="stocktaking"):
            enqueue(echo, "member in north")

    # A supervisor does this when it replaces a process, but `fill.py` has stopped it before the kill.
    BEGIN_REPLACEMENT.execute(worker=models.Worker.objects.filter(state="running").exclude(supervisor=None).get().id)


def after_upgrade(jobs):
    """Enqueue jobs that must meet the stored shares, keys and claims, and return what waits."""
    for name in ("export ann 2", "export bob 1"):
        jobs[name] = tasks.export.enqueue(name).id
    for tenant in TENANTS:
        with use_tenant(tenant):
            jobs[f"till in {tenant}"] = tasks.close_till.enqueue(f"till in {tenant}").id
    publish_prices(100, 200, 300)  # Only the last payload is new for this id.
    batch = models.Batch.objects.get(description="stocktaking")
    preview = document.options_in(parked(tasks.preview).get().payload)
    return {
        "awaiting_a_turn": names_of_parked(tasks.sync, jobs),
        "over_its_share": names_of_parked(tasks.export, jobs),
        "behind_its_tenant": names_of_parked(tasks.close_till, jobs),
        "released_key": models.Delayed.objects.get(id=jobs["released retry"]).released_key,
        "preview_waits": preview.waits_behind == int(jobs["preview 1"]),
        "see_the_batch": [tenant for tenant in TENANTS if sees_batch(tenant, batch.id)],
        "releases_with_a_replacement": models.Release.objects.filter(replacements__isnull=False).count(),
    }


def after_drain(jobs):
    return {}
