"""Tasks that enqueue their own next run, which is dropped."""

from __future__ import annotations

import time
from datetime import timedelta

from django_pgbus import ensures_uniqueness, task


@ensures_uniqueness(on_conflict="discard")
@task
def dropped_at_enqueue() -> None:
    dropped_at_enqueue.using(run_after=timedelta(minutes=5)).enqueue()


@ensures_uniqueness(strategy="while_executing", on_conflict="discard")
@task
def dropped_at_claim() -> None:
    successor = dropped_at_claim.using(run_after=timedelta(milliseconds=10)).enqueue()
    while not successor.is_finished:
        time.sleep(0.02)
        successor.refresh()
