"""
Store a job under its Celery id exactly once, even if the connection is lost on the way.

A row of `pgbus_celery_ids` ties the Celery id to the job, and one more ties each chain, group or chord that the job is part
of. After a lost reply, the sender must find out whether its job exists. For a plain job, which has neither a batch nor a
rule, one statement inserts both, and the row gets a random mark to look for. Any other job gets its id first, and is looked
up by that.

The mark is a `timedelta`, because it is stored as the fraction of a second in the row's `check_at`.
"""

from __future__ import annotations

import json
import secrets
import time
from collections.abc import Iterator
from datetime import timedelta
from itertools import chain
from typing import Any, Final

from django.db import Error, transaction

from django_pgbus.batches import finish
from django_pgbus.conf import database, get_settings
from django_pgbus.contrib.celery import canvases, connecting
from django_pgbus.contrib.celery import sending_sql as sql
from django_pgbus.storage.jobs import inserting
from django_pgbus.storage.jobs.outcomes import AdmissionResult, Enqueued, NewJob
from django_pgbus.storage.jobs.sql import FIND
from django_pgbus.storage.postgres.idle_transactions import idle_timeout
from django_pgbus.storage.postgres.retrying import is_connection_loss, is_login_failure
from django_pgbus.storage.postgres.timeouts import set_lock_timeout
from django_pgbus.tasks import create

SENT: Final = create.ENQUEUE._replace(signal="never")  # Celery sends its own signals.
NO_MARK: Final = timedelta()
CLOCK_MARGIN: Final = timedelta(seconds=10)  # After a failover, another server's clock tells the time.
KEY_TIMEOUT: Final = "5s"  # how long a send outside the caller's transaction waits for a locked key


def store(job: NewJob, task_id: str, source: create.Source = SENT, mark: timedelta = NO_MARK) -> AdmissionResult:
    """Create a job under its Celery id on this thread's connection, and set `job.id`."""
    params: dict[str, Any] = {"task_id": task_id, "keep": _row_lifetime()}
    if canvas_ids := canvases.ids_in(job.payload):
        register, send, send_later = sql.REGISTER_MEMBER, sql.SEND_MEMBER, sql.SEND_MEMBER_LATER
        params["canvas"] = json.dumps(canvas_ids, ensure_ascii=False)
    else:
        register, send, send_later = sql.REGISTER, sql.SEND, sql.SEND_LATER
    if create.is_plain(job, source):
        [outcome] = create.create([job], source, inserting.Allocation(send, send_later, params | {"mark": mark}))
        job.id = outcome.id if isinstance(outcome, Enqueued) else None
        return outcome

    # A mark would say that the job exists, which it does not yet.
    [(job.id,), *_] = register.tuples(**params, mark=NO_MARK)
    if not job.batch:
        return create.create([job], source)[0]
    with transaction.atomic(using=database()), idle_timeout():
        # If the member that sends this job has lost its lease, the batch may have finished. The job then runs without it.
        if not finish.reopen(job.batch):
            job.batch = None
        return create.create([job], source)[0]


def commit(job: NewJob, task_id: str, pauses: Iterator[float], *, leaves_transaction: bool) -> AdmissionResult | None:
    """
    Store a job in a transaction of its own. Return None if it turns out that a try whose reply was lost has stored it.

    A lost connection is replaced at once, because an idle one may have been closed long ago. `pauses` has the seconds to
    wait before each further try. `leaves_transaction` says that the caller has an open transaction, which the job must not
    join, so a spare connection is used.
    """
    mark = timedelta(microseconds=1 + secrets.randbelow(999_999))
    began = time.monotonic()

    def insert() -> AdmissionResult | None:
        # A job with rules needs their keys, which the caller's open transaction may have locked. That transaction cannot
        # end before this send returns, so without a timeout the spare connection would wait forever. Such a job is not
        # plain, so it needs no mark.
        if not (leaves_transaction and job.constraints.rules):
            return store(job, task_id, mark=mark)
        with transaction.atomic(using=database()), idle_timeout():
            set_lock_timeout(KEY_TIMEOUT)
            return store(job, task_id)

    def find_or_insert() -> AdmissionResult | None:
        if job.id is not None:
            return None if FIND.row(id=job.id) else insert()
        within = timedelta(seconds=time.monotonic() - began) + CLOCK_MARGIN
        if row := sql.FIND_SENT.row(task_id=task_id, mark=mark, keep=_row_lifetime(), within=within):
            job.id = row.job_id
            return None
        return insert()

    pauses = chain([0.0], pauses)
    attempt = insert
    while True:
        try:
            return connecting.call(attempt, outside_transaction=leaves_transaction or attempt is find_or_insert)
        except Error as error:
            if not is_connection_loss(error) or is_login_failure(error) or (pause := next(pauses, None)) is None:
                raise
        time.sleep(pause)
        attempt = find_or_insert


def _row_lifetime() -> timedelta:
    """Return the time until the sweep first checks a new row. It normally finds the job gone from the archive by then."""
    return timedelta(seconds=get_settings().ARCHIVE_RETENTION, hours=1)
