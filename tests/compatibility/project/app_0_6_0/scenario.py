"""The steps that `fill.py` and `drain.py` add for this app. `jobs` maps the name of each job to its id."""

import json
from datetime import timedelta
from io import StringIO

from app_0_2_0.middleware import use_tenant
from django.core.management import call_command
from django.utils import timezone

from django_pgbus import Batch, concurrency, publish, uniqueness

from . import tasks

EVENT_ID = "billing:Zoë-60"
DUPLICATES = ("dropped", "save 1", "save 2")


def pgbus(*arguments):
    output = StringIO()
    call_command("pgbus", *arguments, "--json", stdout=output)
    return json.loads(output.getvalue())


def before_workers(enqueue, jobs):
    # Unlike a running job, a batch still holds its key when the leases have expired.
    with Batch(key="index-7"):
        enqueue(tasks.await_replacement.using(run_after=timezone.now() + timedelta(minutes=5)), "holds the index")
    enqueue(tasks.reindex, "save 1", product=7)
    enqueue(tasks.reindex, "save 2", product=7)
    enqueue(tasks.charge, "retries without a slot", fails="before")
    enqueue(tasks.charge, "overtook the retry")
    enqueue(tasks.logs_privately, "logged privately")


def before_kill(enqueue):
    enqueue(tasks.refresh, "refreshing")
    enqueue(tasks.refresh, "dropped")
    return {"refreshing"}


def after_workers(enqueue, jobs):
    enqueue(tasks.charge, "will release its slot", fails="always")
    enqueue(tasks.charge, "will overtake")
    with use_tenant("north"):
        publish("members.paid", event_id=EVENT_ID)


def after_upgrade(jobs):
    """Act on the migrated data before the worker starts, and return what was seen."""
    tasks.reindex.enqueue("replaced while the key is held", 7)
    jobs["save 3"] = tasks.reindex.enqueue("save 3", 7).id
    [log] = pgbus("show", jobs["logged privately"])["logs"]
    return {
        "key_holder": uniqueness.holder("unique").args,
        "jobs_of_the_limit": [job.args[0] for job in concurrency.jobs("payments")],
        "log_names_the_handler": "PrivateHandler" in log["text"],
    }


def after_drain(jobs):
    names = {int(id): name for name, id in jobs.items()}
    duplicates = {name: pgbus("show", jobs[name]) for name in DUPLICATES}
    copies = pgbus("jobs", "--search", f"north:{EVENT_ID}")["jobs"]
    return {
        "ran_instead": {name: names.get(job["replaced_by"]) for name, job in duplicates.items()},
        "duplicates_with_a_start": [name for name, job in duplicates.items() if job["started_at"]],
        "external_ids": [pgbus("show", str(job["id"]))["external_id"] for job in copies],
    }
