"""
The SQL statements of consumer groups. Each statement declares the tables whose rows it locks.

- `claiming`: check the session, probe for work, and claim a range.
- `ranges`: read, renew, reclaim and end the leases of ranges.
- `keys`: keep entries with the same key in order.
- `retry_entries`: retry single entries, and manage dead letters.
- `groups`: declare, pause and rewind groups, and restart halted ones.
- `routing`: route entries into queues.

Claims and rewinds of one group wait for each other on the group's cursor row. A claim holds that lock for one statement,
or for two if the group has a key. Ending a range waits only for a rewind, or for a worker that is reclaiming the same
expired range. Appends never wait for any of these statements.

`= ANY (ARRAY[one])` and `OFFSET 0` only steer the planner. See `Statement` for the reason.
"""

from django_pgbus.streams.sql.claiming import CLAIM, IS_REPARTITIONED, NEXT_IS_THERE, PROBE, SERVER, SESSION
from django_pgbus.streams.sql.groups import (
    ADD_CURSOR,
    COMPUTE_COMMITTED,
    DECLARE_GROUP,
    DROP_EXCEPTIONS,
    DROP_KEYS,
    DROP_LEASES,
    GROUPS,
    LAST_BEFORE,
    LOCK_CURSOR,
    RAISE_COMMITTED,
    REPAIR,
    REWIND,
    SET_PAUSED,
)
from django_pgbus.streams.sql.keys import (
    BLOCKED_KEYS,
    END_BACKLOG,
    GATHER_BACKLOG,
    HOLD_KEYS,
    IS_ITS_TURN,
    READ_POSITIONS,
    RELEASE_BACKLOG,
)
from django_pgbus.streams.sql.ranges import (
    BEGIN_AGAIN,
    COMMIT,
    COUNT_DEAD,
    FIND_LEASE,
    HAND_BACK,
    LAPSE,
    READ_RANGE,
    RECLAIM,
    RENEW,
    RENEW_EXCEPTIONS,
    ROUTED_IN_RANGE,
    STILL_HELD,
    TAKE_APART,
)
from django_pgbus.streams.sql.retry_entries import (
    CLAIM_EXCEPTIONS,
    CLAIM_NEXT_OF_KEYS,
    DISCARD,
    EXCEPTION_BEGINS,
    EXCEPTION_DIED,
    EXCEPTION_DONE,
    EXCEPTION_FAILED,
    PURGE_DEAD,
    READ_EXCEPTION,
    REDRIVE,
    RELEASE_EXCEPTIONS,
)
from django_pgbus.streams.sql.routing import (
    DROP_ROUTED,
    FORGET_ROUTED,
    LOCK_TO_ROUTE,
    MOVE_MARK,
    NOTE_ROUTED,
    ROUTE,
    UNROUTED,
)

__all__ = [
    "ADD_CURSOR",
    "BEGIN_AGAIN",
    "BLOCKED_KEYS",
    "CLAIM",
    "CLAIM_EXCEPTIONS",
    "CLAIM_NEXT_OF_KEYS",
    "COMMIT",
    "COMPUTE_COMMITTED",
    "COUNT_DEAD",
    "DECLARE_GROUP",
    "DISCARD",
    "DROP_EXCEPTIONS",
    "DROP_KEYS",
    "DROP_LEASES",
    "DROP_ROUTED",
    "END_BACKLOG",
    "EXCEPTION_BEGINS",
    "EXCEPTION_DIED",
    "EXCEPTION_DONE",
    "EXCEPTION_FAILED",
    "FIND_LEASE",
    "FORGET_ROUTED",
    "GATHER_BACKLOG",
    "GROUPS",
    "HAND_BACK",
    "HOLD_KEYS",
    "IS_ITS_TURN",
    "IS_REPARTITIONED",
    "LAPSE",
    "LAST_BEFORE",
    "LOCK_CURSOR",
    "LOCK_TO_ROUTE",
    "MOVE_MARK",
    "NEXT_IS_THERE",
    "NOTE_ROUTED",
    "PROBE",
    "PURGE_DEAD",
    "RAISE_COMMITTED",
    "READ_EXCEPTION",
    "READ_POSITIONS",
    "READ_RANGE",
    "RECLAIM",
    "REDRIVE",
    "RELEASE_BACKLOG",
    "RELEASE_EXCEPTIONS",
    "RENEW",
    "RENEW_EXCEPTIONS",
    "REPAIR",
    "REWIND",
    "ROUTE",
    "ROUTED_IN_RANGE",
    "SERVER",
    "SESSION",
    "SET_PAUSED",
    "STILL_HELD",
    "TAKE_APART",
    "UNROUTED",
]
