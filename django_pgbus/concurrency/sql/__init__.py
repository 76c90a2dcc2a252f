"""
The SQL statements of concurrency limits. Each statement declares the tables whose rows it locks.

- `semaphores`: create, lock and delete semaphore rows.
- `parking`: park jobs, and find, promote and discard parked jobs.
- `slots`: read, lease and free slots.

Lock waits:

- A promotion (moving waiting jobs to their queues) skips a locked semaphore. The transaction that holds the lock checks
  for free slots after its commit.
- An enqueue with `on_conflict` "discard" or "raise" needs an immediate answer. It waits for the semaphore and holds the
  lock until its transaction ends.
- Ending a job deletes the job's slot. That waits at most for a heartbeat, or for a worker that is starting the job.

A statement that revokes a slot checks in its WHERE clause that the slot's lease has not changed since it was read.
Starting the job changes the lease, so either the slot is kept or the worker notices that the slot is gone.

`= ANY (ARRAY[one])` and `OFFSET 0` only steer the planner. See `Statement` for the reason.
"""

from django_pgbus.concurrency.sql.parking import (
    AWAITED_KEYS,
    CANDIDATES,
    DISCARD,
    FIND_DUE_QUEUES,
    FIND_PROMOTABLE,
    HAS_WAITERS,
    MAKE_DUE,
    MAKE_DUE_NOW,
    NEXT_FOR_KEY,
    PARK,
    PARKED_BEFORE,
    PARKED_OF_KEY,
    POINT_TO_SEMAPHORE,
    PROMOTE,
)
from django_pgbus.concurrency.sql.semaphores import (
    CREATE,
    DELETE_UNUSED,
    LOCK,
    LOCK_FREE,
    MISSING,
    SET_CAPACITY,
    TRY_TO_CREATE,
    UNUSED,
    WAIT_TO_CREATE,
)
from django_pgbus.concurrency.sql.slots import (
    FIND_EXPIRED,
    FREE,
    FREE_IF_UNCHANGED,
    HELD,
    LOCK_UNOWNED,
    OF_KEY,
    REAP,
    RENEW,
    START_LEASES,
    STOP_LEASES,
    UNOWNED,
)

__all__ = [
    "AWAITED_KEYS",
    "CANDIDATES",
    "CREATE",
    "DELETE_UNUSED",
    "DISCARD",
    "FIND_DUE_QUEUES",
    "FIND_EXPIRED",
    "FIND_PROMOTABLE",
    "FREE",
    "FREE_IF_UNCHANGED",
    "HAS_WAITERS",
    "HELD",
    "LOCK",
    "LOCK_FREE",
    "LOCK_UNOWNED",
    "MAKE_DUE",
    "MAKE_DUE_NOW",
    "MISSING",
    "NEXT_FOR_KEY",
    "OF_KEY",
    "PARK",
    "PARKED_BEFORE",
    "PARKED_OF_KEY",
    "POINT_TO_SEMAPHORE",
    "PROMOTE",
    "REAP",
    "RENEW",
    "SET_CAPACITY",
    "START_LEASES",
    "STOP_LEASES",
    "TRY_TO_CREATE",
    "UNOWNED",
    "UNUSED",
    "WAIT_TO_CREATE",
]
