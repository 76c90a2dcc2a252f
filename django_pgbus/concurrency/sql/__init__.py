"""
The statements of the limits, with the rows each locks.

Who waits for whom: a promotion skips a semaphore that somebody has locked, and that one looks again after its commit. An
enqueue that must decide at once (`discard`, `raise`) waits for the semaphore, and holds it until its transaction ends.
Settling deletes its own slot and waits for a beat or a pick-up on that row at most. A statement that takes a slot away
repeats in its own WHERE what it saw on the slot's row; pick-up changes that row, so one of the two sees the other.

`= ANY (ARRAY[one])` and `OFFSET 0` are for the planner alone; `Statement` says why.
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
