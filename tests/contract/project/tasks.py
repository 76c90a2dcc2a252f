"""Tasks and workflows. Each holds a uniqueness key and a concurrency slot, and has an `on_failure` task."""

from __future__ import annotations

from django_pgbus import ensures_uniqueness, failed_job, limits_concurrency, task, workflows
from tests.contract.project import journal, work


def key(name):
    return name


@task
def note_failure(name):
    job = failed_job()
    journal.write("on_failure", name, f"{job.id} {job.reason} {job.error.exception_class.__name__}")


def constrained_task(function):
    return ensures_uniqueness(key=key)(limits_concurrency(to=1, key=key)(task(on_failure=note_failure)(function)))


@constrained_task
def sync_task(name):
    work.run(name)


@constrained_task
async def async_task(name):
    await work.arun(name)


@constrained_task
def sync_workflow(name):
    workflows.on_cancel("undo", (undo, [name]))
    workflows.step("first", lambda: journal.write("step", name, "first"))
    workflows.step("work", lambda: work.run(name))


@constrained_task
async def async_workflow(name):
    await workflows.aon_cancel("undo", (undo, [name]))
    await workflows.astep("first", lambda: journal.write("step", name, "first"))
    await workflows.astep("work", lambda: work.arun(name))


@task
def undo(name):
    journal.write("sequel", name, "undo")


@task
def batch_succeeded(batch):
    journal.write("sequel", batch["properties"]["name"], "batch_succeeded")


@task
def batch_failed(batch):
    journal.write("sequel", batch["properties"]["name"], "batch_failed")
