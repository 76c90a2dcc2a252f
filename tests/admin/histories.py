"""Workflows whose steps have known times, for the tests and the screenshot of the timeline."""

from __future__ import annotations

from datetime import timedelta
from functools import partial

from django_pgbus.workflows.models import StoredStep
from tests.support import rows
from tests.support.factories import ArchivedFactory, FinishedBatchFactory, StoredStepFactory, WorkerFactory


def a_clock():
    """Return a function that gives the time a number of seconds after a start, which was two hours ago."""
    start = rows.now() - timedelta(hours=2)
    return lambda seconds: start + timedelta(seconds=seconds)


def a_long_workflow(total=1000, slow=412, **fields):
    """Return a finished workflow whose steps took a second each, except that step `slow` took as long as all others."""
    at = a_clock()
    ends = [at(number + (total - 2) * (number >= slow)) for number in range(total + 1)]
    job = ArchivedFactory(enqueued_at=ends[0], started_at=ends[0], finished_at=ends[-1], **fields)
    StoredStep.objects.bulk_create(
        StoredStepFactory.build(job_id=job.pk, number=n, name=f"page-{n}", started_at=ends[n - 1], finished_at=ends[n])
        for n in range(1, total + 1)
    )
    return job


def a_fulfilled_order():
    """Return a workflow that took 100 seconds, with a sleep, two children, a failed attempt and a message."""
    at, worker, batch = a_clock(), WorkerFactory().id, FinishedBatchFactory(total=2)
    failure = rows.error(
        exception="builtins.TimeoutError",
        traceback="TimeoutError: the carrier did not answer",
        worker=str(worker),
        started_at=at(35).isoformat(),
        failed_at=at(45).isoformat(),
    )
    job = ArchivedFactory(
        task="shop.fulfillment.fulfil_order",
        payload=rows.payload(1043),
        result='{"order": 1043, "mailed": true}',
        attempts=2,
        errors=[failure],
        worker=worker,
        enqueued_at=at(0),
        started_at=at(94),
        finished_at=at(100),
    )
    for name, start, end in (("tasks.charge_customer", 21, 26), ("fulfillment.call_gateway", 25, 35)):
        times = {"enqueued_at": at(20), "started_at": at(start), "finished_at": at(end)}
        ArchivedFactory(task=f"shop.{name}", batch_id=batch.pk, **times)
    step = partial(StoredStepFactory.build, job_id=job.pk)
    steps = [
        step(number=1, name="grace-period", started_at=at(5), finished_at=at(20), kind="sleep", due_at=at(20)),
        step(number=2, name="charge", started_at=at(20), finished_at=at(35), kind="gather", batch_id=batch.pk),
        step(number=3, name="book-parcel", started_at=at(55), finished_at=at(60)),
        step(
            number=4,
            name="collected",
            started_at=at(60),
            finished_at=at(94),
            kind="receive",
            key="parcel-1043",
            value='"TR-88213"',
        ),
        step(number=5, name="send-receipt", started_at=at(94), finished_at=at(100)),
    ]
    StoredStep.objects.bulk_create(steps)
    return job
