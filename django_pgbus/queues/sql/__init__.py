"""
The SQL statements for the messages, delayed, archive and dead-letter tables. Use them as `sql.CLAIM`.

- `enqueueing`: insert jobs and move due ones.
- `claiming`: poll, claim, and renew leases.
- `settling`: store the outcomes of jobs.
- `requeueing`: requeue claimed jobs that have no outcome, for example after a crash.
- `operations`: discard, redrive, pause and resume.
- `maintenance`: record the queues and priorities in use, notify workers, and delete old rows.

Claims, polls, heartbeats and moves of due jobs never wait for a row lock. Storing a job's outcome may wait for a
heartbeat or a claim on the same row, and each of those is one short statement. These statements wait for an
application's transaction only when that transaction has locked the job, for example by discarding it.

A worker identifies its claim on a job (a "delivery") by job id, delivery number and `claimed_at` (see `Token` in
message.py). Timestamps that are sent or returned once per job are microseconds since 1970 (see postgres/timestamps.py),
which a float8 holds exactly.

A `server` column changes whenever commits may have been lost. It combines the postmaster's start time, which
changes on failover and restart, with the reset time of the statistics, which changes on crash recovery (the postmaster
survives that). Any role may read both.

`= ANY (ARRAY[one])` and `OFFSET 0` only steer the query planner. See `Statement` for the reason.
"""

from django_pgbus.queues.sql.claiming import CLAIM, LEASE_STATES, LEASES, LOCK_LEASED, LOCK_UNLESS_LOCKED, POLL, RENEW
from django_pgbus.queues.sql.enqueueing import MOVE_DUE, RUN_NOW, SEND, SEND_LATER, SEND_MANY
from django_pgbus.queues.sql.maintenance import (
    DELETE_UNUSED_LEVELS,
    FIND_DELAYED_QUEUES,
    FIND_LEVELS,
    NOTIFY,
    NOTIFY_ONE,
    PURGE_ARCHIVE,
    PURGE_DEAD_LETTERS,
    REGISTER_LEVELS,
)
from django_pgbus.queues.sql.operations import (
    DELETE_DEAD,
    DISCARD_DEAD,
    DISCARD_DELAYED,
    DISCARD_READY,
    DISCARD_REQUESTS,
    LOCK_DEAD,
    MARK_DISCARD,
    MARK_INTERRUPT,
    PAUSE,
    PAUSE_UNTIL,
    REDRIVE,
    RESUME,
    REWRITE_DEAD,
    RUNNING_AS_SEEN,
    WAITING_OR_RUNNING,
)
from django_pgbus.queues.sql.requeueing import DISCARD_MARKED, HELD_BY, REQUEUE, REQUEUE_EXPIRED
from django_pgbus.queues.sql.settling import DEAD_LETTER, RESCHEDULE, SETTLED, SKIP, SUCCEED

__all__ = [
    "CLAIM",
    "DEAD_LETTER",
    "DELETE_DEAD",
    "DELETE_UNUSED_LEVELS",
    "DISCARD_DEAD",
    "DISCARD_DELAYED",
    "DISCARD_MARKED",
    "DISCARD_READY",
    "DISCARD_REQUESTS",
    "FIND_DELAYED_QUEUES",
    "FIND_LEVELS",
    "HELD_BY",
    "LEASES",
    "LEASE_STATES",
    "LOCK_DEAD",
    "LOCK_LEASED",
    "LOCK_UNLESS_LOCKED",
    "MARK_DISCARD",
    "MARK_INTERRUPT",
    "MOVE_DUE",
    "NOTIFY",
    "NOTIFY_ONE",
    "PAUSE",
    "PAUSE_UNTIL",
    "POLL",
    "PURGE_ARCHIVE",
    "PURGE_DEAD_LETTERS",
    "REDRIVE",
    "REGISTER_LEVELS",
    "RENEW",
    "REQUEUE",
    "REQUEUE_EXPIRED",
    "RESCHEDULE",
    "RESUME",
    "REWRITE_DEAD",
    "RUNNING_AS_SEEN",
    "RUN_NOW",
    "SEND",
    "SEND_LATER",
    "SEND_MANY",
    "SETTLED",
    "SKIP",
    "SUCCEED",
    "WAITING_OR_RUNNING",
]
