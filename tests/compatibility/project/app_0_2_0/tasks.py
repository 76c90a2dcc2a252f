from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from uuid import UUID

from django.utils import timezone, translation
from upgrade_app.calls import fail_before_upgrade, one_minute, record
from upgrade_app.tasks import echo, snoozed

from django_pgbus import Debounce, GiveUp, Rate, Unique, recurring, report_progress, task, workflows

from .middleware import tenant

TYPED = {
    "id": UUID(int=7),
    "price": Decimal("1.10"),
    "day": date(2026, 2, 28),
    "at": datetime(2026, 2, 28, 12, 30, tzinfo=UTC),
    "wait": timedelta(seconds=90),
    "by_number": {404: "not found"},
}


def step(name):
    return workflows.step(name, lambda: record(name) or TYPED)


@task
def sleeping(name):
    stored = step("before sleep")
    try:
        workflows.step("declined", decline)
    except GiveUp as error:
        reason = str(error)
    workflows.sleep("nap", timedelta(minutes=1))
    step("after sleep")
    return [stored == TYPED, reason]


def decline():
    record("declined")
    raise GiveUp("no funds")


@task
def receiving(name):
    step(f"before {name}")
    return workflows.receive("paid", key=name)


@task
def gathering(name):
    return workflows.gather("children", [(echo, ["child finished", 1]), (snoozed, ["child snoozed"])])


@task
def first_link(number):
    record("first link")
    report_progress(1, 2, message="half")
    return number + 1


@task(backoff=one_minute)
def second_link(number):
    record("second link")
    fail_before_upgrade()
    return number * 10


@task
def last_link(number, unit):
    record("last link")
    return f"{number} {unit}"


@task(rate=Rate(to=1, per=timedelta(minutes=5), key=lambda name: "carrier"))
def rate_limited(name):
    record(name)


@task(debounce=Debounce(key=lambda name, revision: name, wait=60))
def debounced(name, revision):
    record(f"{name} {revision}")
    return revision


@task(sensitive=("token",), unique=Unique(key=lambda name, token: token))
def secret(name, token):
    record(name)


@task
def always_fails(name):
    record(name)
    raise ValueError(name)


@task
def typed(name, value):
    record(name)
    return repr(value) == repr(TYPED)


@task
def in_context(name):
    record(name)
    return [translation.get_language(), timezone.get_current_timezone_name(), tenant.get()]


@task
def on_success(batch):
    record(f"on_success {batch['description']} {batch['properties']}")


@task
def on_failure(batch):
    record(f"on_failure {batch['description']} {batch['properties']}")


@recurring("0 0 29 2 *", timezone="UTC")
@task
def leap_day():
    record("leap day")
