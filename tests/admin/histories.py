"""Workflows whose steps have known times, for the tests and the screenshot of the timeline."""

from __future__ import annotations

from datetime import timedelta

from django_pgbus.workflows.models import StoredStep
from tests.admin import rows


def a_clock():
    """Return a function that gives the time a number of seconds after a start, which was two hours ago."""
    start = rows.now() - timedelta(hours=2)
    return lambda seconds: start + timedelta(seconds=seconds)


def a_step(job, number, name, start, end, **fields):
    fields = {"kind": "step", "state": "done", "atomic": False, "delivery": 1, **fields}
    return StoredStep(job_id=job.pk, number=number, name=name, started_at=start, finished_at=end, **fields)


def a_long_workflow(total=1000, slow=412, **fields):
    """Return a finished workflow whose steps took a second each, except that step `slow` took as long as all others."""
    at = a_clock()
    ends = [at(number + (total - 2) * (number >= slow)) for number in range(total + 1)]
    job = rows.an_archived(enqueued_at=ends[0], started_at=ends[0], finished_at=ends[-1], **fields)
    StoredStep.objects.bulk_create(a_step(job, n, f"page-{n}", ends[n - 1], ends[n]) for n in range(1, total + 1))
    return job


def a_fulfilled_order():
    """Return a workflow that took 100 seconds, with a sleep, two children, a failed attempt and a message."""
    at, worker, batch = a_clock(), rows.a_worker().id, rows.a_finished_batch(2)
    failure = rows.error(
        exception="builtins.TimeoutError",
        traceback="TimeoutError: the carrier did not answer",
        worker=str(worker),
        started_at=at(35).isoformat(),
        failed_at=at(45).isoformat(),
    )
    job = rows.an_archived(
        task="shop.tasks.fulfil_order",
        payload=rows.payload(1043),
        result='{"order": 1043, "mailed": true}',
        attempts=2,
        errors=[failure],
        worker=worker,
        enqueued_at=at(0),
        started_at=at(94),
        finished_at=at(100),
    )
    for name, start, end in (("charge_customer", 21, 26), ("call_gateway", 25, 35)):
        times = {"enqueued_at": at(20), "started_at": at(start), "finished_at": at(end)}
        rows.an_archived(task=f"shop.tasks.{name}", batch_id=batch.pk, **times)
    steps = [
        a_step(job, 1, "grace-period", at(5), at(20), kind="sleep", due_at=at(20)),
        a_step(job, 2, "charge", at(20), at(35), kind="gather", batch_id=batch.pk),
        a_step(job, 3, "book-parcel", at(55), at(60)),
        a_step(job, 4, "collected", at(60), at(94), kind="receive", key="parcel-1043", value='"TR-88213"'),
        a_step(job, 5, "send-receipt", at(94), at(100)),
    ]
    StoredStep.objects.bulk_create(steps)
    return job
