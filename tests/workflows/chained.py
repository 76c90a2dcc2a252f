"""Tasks for the tests of chains."""

import asyncio

from django_pgbus import Debounce, Limit, Rate, Unique, task, workflows
from django_pgbus.models import Message

calls = []
broken = set()


@task
def add(number, more=1):
    calls.append(("add", number))
    return number + more


@task
def echo(*args, **kwargs):
    return [list(args), kwargs]


@task
def same(value):
    return value


@task
def nothing():
    calls.append(("nothing",))


@task
def repeat(count):
    return "x" * count


@task(max_attempts=1)
def fragile(number):
    if "fragile" in broken:
        raise ValueError("broken")
    return number * 10


@task
async def async_add(number):
    await asyncio.sleep(0)
    return number + 1


@task(transactional=True)
def atomic_add(number):
    return number + 1


@task
def stepped_add(number):
    return workflows.step("add", lambda: number + 1)


def key_from_database(number):
    Message.objects.exists()
    return f"chain-{number + 0}"


@task(limit=Limit(to=1, key=key_from_database))
def limited_add(number):
    return number + 1


@task(rate=Rate(to=1000, per=1))
def paced_add(number):
    return number + 1


@task(limit=Limit(to=1, on_conflict="raise"))
def limited_or_error(number): ...


@task(unique=Unique(key=lambda number: f"chain-{number}", on_conflict="discard"))
def unique_add(number):
    return number + 1


@task(debounce=Debounce(key=str, wait=60))
def debounced(number): ...


@task(sensitive=("token",))
def call_api(token, path=""): ...


@task(sensitive=("password",))
def log_in(user, password): ...
