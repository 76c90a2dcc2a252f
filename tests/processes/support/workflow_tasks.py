"""Workflows for real workers."""

from __future__ import annotations

from functools import partial

from django_pgbus import task, workflows
from django_pgbus.models import QueueState
from tests.processes.support.tasks import record, sleep


def work(name: str, step: str) -> None:
    record(name, step)
    sleep(f"{name} in {step}", 0)


@task
def three_steps(name: str) -> None:
    for step in ("one", "two", "three"):
        workflows.step(step, partial(work, name, step), atomic=step == "three")
        sleep(f"{name} after {step}", 0)


@task
def backfill() -> int:
    def fill(rows: list[QueueState]) -> None:
        for row in rows:
            work("backfill", row.queue)

    return workflows.each("rows", QueueState.objects.filter(queue__startswith="row"), fill, size=2, atomic=True)
