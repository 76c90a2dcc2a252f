import asyncio
from datetime import timedelta

from upgrade_app.calls import BEFORE_UPGRADE, fail_before_upgrade, one_minute, record
from upgrade_app.tasks import echo

from django_pgbus import TryLater, circuit_breaker, limits_concurrency, task, workflows


@task
def compensated(name):
    workflows.on_cancel("release", (echo, ["compensation"]))
    workflows.receive("paid", key=name)


@task
async def concurrent_waits(name):
    _, message = await asyncio.gather(workflows.asleep("nap", 60), workflows.areceive("paid", key=name))
    return message


@task(backoff=one_minute)
def retried_step(name):
    def call_carrier():
        record(name)
        fail_before_upgrade()
        return "booked"

    return workflows.step("book", call_carrier, max_attempts=2)


@task
def impatient(name):
    try:
        workflows.gather("children", [(waits_forever, [])], timeout=timedelta(minutes=1))
    except workflows.ChildFailed as error:
        return [failure.state for failure in error.failures]


@task
def waits_forever():
    workflows.receive("never", key="never")


@task
def series(name, month=1):
    if month == 1:
        workflows.restart(name, 2)
    workflows.sleep("next month", timedelta(days=30))


@limits_concurrency(to=1, key=lambda name: name)
@task
def overridden(name):
    record(name)


@limits_concurrency(to=1, key=lambda name: "account", ordered=True, on_dead_letter="halt")
@task(max_attempts=1)
def ordered(name):
    record(name)
    fail_before_upgrade()


@circuit_breaker(key=lambda name: "service", on=ConnectionError)
@task
def behind_breaker(name):
    record(name)
    if BEFORE_UPGRADE:
        raise TryLater(delay=60)
