from django_pgbus import Limit, Snooze, Unique, task

from .calls import BEFORE_UPGRADE, fail_before_upgrade, hang_before_upgrade, one_minute, record


@task
def echo(name, value=None):
    record(name)
    return value


@task(backoff=one_minute)
def retried(name):
    record(name)
    fail_before_upgrade()


@task(max_attempts=1)
def tried_once(name):
    record(name)
    fail_before_upgrade()


@task
def snoozed(name):
    record(name)
    if BEFORE_UPGRADE:
        raise Snooze(60)


@task
def interrupted(name):
    record(name)
    hang_before_upgrade()


@task(unique=Unique(key=lambda name: name))
def unique(name):
    record(name)


@task(limit=Limit(to=1, key=lambda name: "printer"))
def limited(name):
    record(name)
    hang_before_upgrade()


@task
def batch_finished(batch):
    record("callback {description} {properties} total={total} succeeded={succeeded} failed={failed}".format(**batch))
