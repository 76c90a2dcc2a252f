"""Tasks and workflows. Each holds a uniqueness key and a concurrency slot, and has an `on_failure` task."""

from __future__ import annotations

from django_pgbus import ensures_uniqueness, failed_job, limits_concurrency, task, workflows
from tests.guarantees.project import journal, work


def key(name):
    """Return the key, which the job "name" shares with its rivals "name+role"."""
    return name.partition("+")[0]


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


async def async_steps(name, pool):
    await workflows.aon_cancel("undo", (undo, [name]))
    await workflows.astep("first", lambda: journal.write("step", name, "first"))
    await workflows.astep("work", lambda: work.arun(name, pool))


@constrained_task
async def async_workflow(name):
    await async_steps(name, "coroutine")


@constrained_task
def decorated_task(name):
    """Return a coroutine, as a sync decorator on an async function does."""
    return work.arun(name, work.sync_pool())


@constrained_task
def decorated_workflow(name):
    return async_steps(name, work.sync_pool())


def much_later(exception, result):
    return 600


def yielding_task(function):
    """Declare a task whose jobs make way for others. The second slot lets a job get as far as its held key."""
    unique = ensures_uniqueness(key=key, strategy="while_executing", on_conflict="keep_last")
    limited = limits_concurrency(to=2, key=key, on_retry="release")
    return unique(limited(task(on_failure=note_failure, max_attempts=2, backoff=much_later)(function)))


@yielding_task
def yielding_sync_task(name):
    sync_task.func(name)


@yielding_task
async def yielding_async_task(name):
    await async_task.func(name)


@yielding_task
def yielding_sync_workflow(name):
    sync_workflow.func(name)


@yielding_task
async def yielding_async_workflow(name):
    await async_workflow.func(name)


@task
def undo(name):
    journal.write("sequel", name, "undo")


@task
def batch_succeeded(batch):
    journal.write("sequel", batch["properties"]["name"], "batch_succeeded")


@task
def batch_failed(batch):
    journal.write("sequel", batch["properties"]["name"], "batch_failed")
