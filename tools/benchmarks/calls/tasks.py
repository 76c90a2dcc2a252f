"""A task for each rule, two workflows, a handler and a consumer. None does any work of its own."""

from __future__ import annotations

from typing import Any

from django_pgbus import (
    Stream,
    consume,
    debounce,
    ensures_uniqueness,
    limits_concurrency,
    limits_rate,
    report_progress,
    subscribe,
    task,
    workflows,
)

TOPIC = "order.placed"
ONE_KEY = "shared"

appended = Stream("appended")
consumed = Stream("consumed")


def own_key(number: int) -> str:
    return f"key-{number}"


@task
def plain(number: int) -> None: ...


@ensures_uniqueness(key=own_key)
@task
def unique(number: int) -> None: ...


@ensures_uniqueness(key=own_key, on_conflict="discard")
@task
def unique_or_dropped(number: int) -> None: ...


@limits_concurrency(to=1, key=ONE_KEY)
@task
def one_key(number: int) -> None: ...


@limits_concurrency(to=1, key=own_key)
@task
def many_keys(number: int) -> None: ...


@limits_concurrency(to=1, key=own_key, on_conflict="discard")
@task
def limited_or_dropped(number: int) -> None: ...


@limits_rate(to=1000, per=1, key=own_key)
@task
def rated(number: int) -> None: ...


@debounce(key=own_key, wait=3600)
@task
def debounced(number: int) -> None: ...


@task
def reporting(number: int) -> None:
    report_progress(number, number)


@task
def stepping(steps: int) -> int:
    return sum(workflows.step(f"step-{number}", lambda: 1) for number in range(steps))


@task
def gathering(children: int) -> int:
    return len(workflows.gather("children", [(plain, [number]) for number in range(children)]))


@subscribe(TOPIC)
def handle(event: Any) -> None: ...


@consume(consumed, group="readers")
def follow(entry: Any) -> None: ...
