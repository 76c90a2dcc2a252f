"""
The SQL statements of consumer groups. Each statement declares the tables whose rows it locks.

- `claiming`: check the session, probe for work, and claim a range.
- `ranges`: read, renew, reclaim and end the leases of ranges.
- `keys`: keep entries with the same key in order.
- `retry_entries`: retry single entries, and manage dead letters.
- `groups`: declare, pause and rewind groups, and restart halted ones.
- `backoff`: make a group wait after TryLater.
- `routing`: route entries into queues.

Claims and rewinds of one group wait for each other on the group's cursor row. A claim holds that lock for one statement,
or for two if the group has a key. Ending a range waits only for a rewind, or for a worker that is reclaiming the same
expired range. Appends never wait for any of these statements.

`= ANY (ARRAY[one])` and `OFFSET 0` only steer the planner. See `Statement` for the reason.
"""

from django_pgbus.streams.sql.backoff import BEGIN_BACKOFF, END_BACKOFF, UNDO_RETRY
from django_pgbus.streams.sql.claiming import CLAIM, IS_REPARTITIONED, NEXT_ENTRY_EXISTS, PROBE, SERVER, SESSION
from django_pgbus.streams.sql.groups import (
    ADD_CURSOR,
    COMPUTE_COMMITTED,
    DECLARE_GROUP,
    DROP_KEYS,
    DROP_LEASES,
    DROP_RETRY_ENTRIES,
    GROUPS,
    LAST_BEFORE,
    LOCK_CURSOR,
    RAISE_COMMITTED,
    REPAIR,
    RESENDS_OLD_ENTRY,
    REWIND,
    SET_PAUSED,
)
from django_pgbus.streams.sql.keys import (
    BLOCKED_KEYS,
    END_BACKLOG,
    GATHER_BACKLOG,
    HOLD_KEYS,
    MAY_RUN_NOW,
    READ_POSITIONS,
    RELEASE_BACKLOG,
)
from django_pgbus.streams.sql.ranges import (
    COMMIT,
    COUNT_DEAD,
    EXPIRE_LEASES,
    FIND_LEASE,
    READ_RANGE,
    RECLAIM,
    RENEW,
    RENEW_RETRY_ENTRIES,
    REQUEUE_RANGE,
    RESUME_RANGE,
    ROUTED_IN_RANGE,
    SPLIT_RANGE,
    STILL_HELD,
)
from django_pgbus.streams.sql.retry_entries import (
    BEGIN_RETRY,
    CLAIM_NEXT_OF_KEYS,
    CLAIM_RETRY_ENTRIES,
    COMPLETE_RETRY,
    DEAD_LETTER_RETRY,
    DISCARD,
    PURGE_DEAD,
    READ_RETRY_ENTRY,
    REDRIVE,
    RELEASE_RETRY_ENTRIES,
    RESCHEDULE_RETRY,
)
from django_pgbus.streams.sql.routing import (
    ADVANCE_CURSOR,
    DROP_ROUTED,
    LOCK_TO_ROUTE,
    PURGE_ROUTED,
    RECORD_ROUTED,
    ROUTE,
    UNROUTED,
)

__all__ = [
    "ADD_CURSOR",
    "ADVANCE_CURSOR",
    "BEGIN_BACKOFF",
    "BEGIN_RETRY",
    "BLOCKED_KEYS",
    "CLAIM",
    "CLAIM_NEXT_OF_KEYS",
    "CLAIM_RETRY_ENTRIES",
    "COMMIT",
    "COMPLETE_RETRY",
    "COMPUTE_COMMITTED",
    "COUNT_DEAD",
    "DEAD_LETTER_RETRY",
    "DECLARE_GROUP",
    "DISCARD",
    "DROP_KEYS",
    "DROP_LEASES",
    "DROP_RETRY_ENTRIES",
    "DROP_ROUTED",
    "END_BACKLOG",
    "END_BACKOFF",
    "EXPIRE_LEASES",
    "FIND_LEASE",
    "GATHER_BACKLOG",
    "GROUPS",
    "HOLD_KEYS",
    "IS_REPARTITIONED",
    "LAST_BEFORE",
    "LOCK_CURSOR",
    "LOCK_TO_ROUTE",
    "MAY_RUN_NOW",
    "NEXT_ENTRY_EXISTS",
    "PROBE",
    "PURGE_DEAD",
    "PURGE_ROUTED",
    "RAISE_COMMITTED",
    "READ_POSITIONS",
    "READ_RANGE",
    "READ_RETRY_ENTRY",
    "RECLAIM",
    "RECORD_ROUTED",
    "REDRIVE",
    "RELEASE_BACKLOG",
    "RELEASE_RETRY_ENTRIES",
    "RENEW",
    "RENEW_RETRY_ENTRIES",
    "REPAIR",
    "REQUEUE_RANGE",
    "RESCHEDULE_RETRY",
    "RESENDS_OLD_ENTRY",
    "RESUME_RANGE",
    "REWIND",
    "ROUTE",
    "ROUTED_IN_RANGE",
    "SERVER",
    "SESSION",
    "SET_PAUSED",
    "SPLIT_RANGE",
    "STILL_HELD",
    "UNDO_RETRY",
    "UNROUTED",
]
