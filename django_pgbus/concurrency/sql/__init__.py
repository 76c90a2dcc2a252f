"""
The SQL statements of concurrency limits. Each statement declares the tables whose rows it locks.

- `semaphores`: create, lock and delete semaphore rows.
- `parking`: park jobs, and find, promote and discard parked jobs.
- `slots`: read, lease and free slots.

Lock waits:

- A promotion skips a locked semaphore. The transaction that holds the lock checks for free slots after its commit.
- An enqueue with `on_conflict` "discard" or "raise" needs an immediate answer. It waits for the semaphore and holds the
  lock until its transaction ends.
- Ending a job deletes the job's slot. That waits at most for a heartbeat, or for a worker that is starting the job.

A statement that revokes a slot repeats in its WHERE clause the lease that was read earlier. Starting the job changes that
lease, so either the slot is kept or the worker notices that the slot is gone.

`= ANY (ARRAY[one])` and `OFFSET 0` only steer the planner. See `Statement` for the reason.
"""

from django_pgbus.concurrency.sql.parking import (
    CANDIDATES,
    DISCARD,
    FIND_DUE_QUEUES,
    HAS_WAITERS,
    LOOK,
    MAKE_DUE,
    MAKE_DUE_NOW,
    NEXT_FOR_KEY,
    PARK,
    PARKED_BEFORE,
    PARKED_OF_KEY,
    POINT_TO_SEMAPHORE,
    PROMOTE,
    WAITED_FOR,
)
from django_pgbus.concurrency.sql.semaphores import (
    CREATE,
    FORGET,
    LOCK,
    LOCK_FREE,
    MISSING,
    SET_CAPACITY,
    TRY_TO_CREATE,
    UNUSED,
    WAIT_TO_CREATE,
)
from django_pgbus.concurrency.sql.slots import (
    FREE,
    FREE_SEEN,
    HELD,
    LOCK_UNOWNED,
    OF_KEY,
    REAP,
    RENEW,
    SILENT,
    START_LEASES,
    STOP_LEASES,
    UNOWNED,
)

__all__ = [
    "CANDIDATES",
    "CREATE",
    "DISCARD",
    "FIND_DUE_QUEUES",
    "FORGET",
    "FREE",
    "FREE_SEEN",
    "HAS_WAITERS",
    "HELD",
    "LOCK",
    "LOCK_FREE",
    "LOCK_UNOWNED",
    "LOOK",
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
    "SILENT",
    "START_LEASES",
    "STOP_LEASES",
    "TRY_TO_CREATE",
    "UNOWNED",
    "UNUSED",
    "WAITED_FOR",
    "WAIT_TO_CREATE",
]
