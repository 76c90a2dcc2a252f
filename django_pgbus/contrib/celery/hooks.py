"""What happens when Celery jobs or their runs end. See `jobs/hooks.py`."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Sequence
from typing import Final

from django_pgbus.contrib.celery import FEATURE, REPORT_ENDS, payloads, sending, sql
from django_pgbus.jobs import constraints, create
from django_pgbus.jobs.outcomes import EndedJob, NewJob
from django_pgbus.tasks.compat import TASK_MAX_PRIORITY

MAX_IDS_PER_REPORT: Final = 500


def on_end(jobs: Sequence[EndedJob]) -> None:
    """Let a retry or a redrive start the task again, and have a worker report the ends that the tracer has not seen."""
    unreported = []
    interrupted = [job.id for job in jobs if job.outcome and job.outcome.delivery.cancel_seen]
    for job in jobs:
        run = job.outcome and job.outcome.delivery
        if job.state == "succeeded" or not job.constrained or job.event is not None:
            continue
        if run and FEATURE not in constraints.readable(run.constraints).requires:
            continue
        if run and job.state != "discarded":
            with contextlib.suppress(ValueError, LookupError, TypeError):  # The payload has no Celery message.
                task_id = str(payloads.envelope(run.payload)["headers"]["id"])
                sql.FORGET_START.count(task_id=task_id, id=job.id, delivery=run.delivery, dead=job.state == "dead")
        if job.state in {"dead", "discarded"} and not (run and run.reported):
            unreported.append(job.id)
    for queue, ids in sql.ENDED.tuples(ids=unreported) if unreported else ():
        for start in range(0, len(ids), MAX_IDS_PER_REPORT):
            report_later(queue, ids[start : start + MAX_IDS_PER_REPORT], interrupted)


def report_later(queue: str, ids: list[int], interrupted: list[int]) -> None:
    """Enqueue `report_ends`. It runs errbacks and may have to unpickle messages, which only a worker of the queue may do."""
    payload = json.dumps({"args": [ids, interrupted], "kwargs": {}}, separators=(",", ":"))
    job = NewJob(
        task=REPORT_ENDS, payload=payload, queue=queue, priority=TASK_MAX_PRIORITY, constraints=sending.REQUIRED
    )
    create.create([job], create.PLACEHOLDER)
