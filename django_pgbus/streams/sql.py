"""
The statements that check a worker's session and server, and the conditions that other statements of streams share.

The other statements of streams are grouped by subject:

- `logs_sql`: create streams and their partitions, and append and read entries.
- `group_sql`: declare, pause and rewind groups, and restart halted ones.
- `claiming_sql`: probe for work, and claim a range.
- `range_sql`: read, renew, reclaim and end the leases of ranges.
- `size_sql`: limit the bytes of the entries that are loaded together.
- `key_sql`: keep entries with the same key in order.
- `retry_sql`: retry single entries, and manage dead letters.
- `backoff_sql`: make a group wait after TryLater.
- `routing_sql`: route entries into queues.
- `resuming_sql`: check whether a stream is intact after it has moved.
- `browsing_sql`: page through entries, and find them by time.
- `stats_sql`: read statistics.

A group's cursor is its position in the stream. A gap is a position without a visible entry. The cursor may pass a gap only
once the transaction that took that position has ended, and each worker remembers for which gaps that is so.

Claims and rewinds of one group wait for each other on the group's cursor row. A claim holds that lock for one statement,
or for two if the group has a key. Ending a range waits only for a rewind, or for a worker that is reclaiming the same
expired range. Appends never wait for the statements of consumer groups.

`id = ANY (ARRAY[other.id])` and `OFFSET 0` do not change a result. They keep the planner from scanning a whole table that
was empty at its last vacuum.
"""

from django_pgbus.storage.postgres import Statement
from django_pgbus.storage.releases.sql import IS_DEPLOYING

# Checks whether this connection may consume streams.
# - `standby` must be false, because only the primary can tell whether a missing position may still be committed.
# - `wrote` must be false, because a claim needs a new transaction id, and a transaction that has written has an older
#   one.
# - `system` is the cluster's system identifier. A cursor stores it in `epoch` to detect that it was moved to another
#   cluster.
SESSION = Statement(
    sql="""
    SELECT pg_is_in_recovery() AS standby,
           pg_current_xact_id_if_assigned() IS NOT NULL AS wrote,
           (SELECT system_identifier::text FROM pg_control_system()) AS system
    """
)

# A text that identifies one uninterrupted run of one server. After a failover or a crash, positions and transaction ids
# may be issued again, and a pooler hides the change by keeping its clients connected. Another server has another start
# time. Crash recovery keeps the start time but resets the statistics. Every role may call both functions.
SERVER_IDENTITY = """extract(epoch FROM pg_postmaster_start_time()) || '/'
               || coalesce(extract(epoch FROM pg_stat_get_bgwriter_stat_reset_time()), 0)"""

# True if the row `worker` has a recent heartbeat and runs the group in the rows `stream` and `groups`. `worker.streams` is
# a text such as "a/b, a/c". A name may contain a comma, so the text is searched instead of being split.
RUNS_GROUP = """worker.beat_at > statement_timestamp() - worker.lease
    AND strpos(', ' || worker.streams || ', ', ', ' || stream.name || '/' || groups.name || ', ') > 0"""

# Reads the server's identity. A worker passes it as `server` to the statements that rely on what it has cached.
SERVER = Statement(
    sql=f"""
    SELECT {SERVER_IDENTITY} AS server
    """
)

# True if the parameter `server` identifies this server, or is NULL, which turns the check off. Statements that mark
# entries as handled check it, because a new server may have a worker's lease but lack what its handler wrote.
IS_SAME_SERVER = f"""(
              %(server)s::text <> {SERVER_IDENTITY}
          ) IS NOT TRUE"""

# True if a worker's ids for a group and its stream still belong to their names. A database that is restored or created
# again may give them to others, so every statement that claims by `group` checks this. `GroupId.params` has the values.
IS_SAME_GROUP = """EXISTS (
              SELECT FROM pgbus_stream_groups AS own_group
              JOIN pgbus_streams AS own_stream ON own_stream.id = own_group.stream_id
              WHERE own_group.id = %(group)s::bigint
                AND own_group.name = %(group_name)s::text
                AND own_stream.id = %(stream)s::bigint
                AND own_stream.name = %(stream_name)s::text
          )"""

# True if a worker may move the cursor in the row `cursors`. A restore or a failover can issue positions again, so a gap that
# the worker remembers as rolled back could get an entry, which it would skip. The conditions are, in order:
# - The worker's ids still belong to its group and stream.
# - The cursor was written by code that passes gaps by the same rule as the worker. `fence` is that rule's version.
# - The cursor's `epoch` names this cluster and the current file of the stream's sequence, which a restore replaces.
#   `LogStatement` puts the name of the stream's table in place of `pgbus_stream_0`.
# - The server has not changed since the worker read the stream.
# - The cursor still has the epoch that the worker last read. Otherwise the stream was restored, and the cursor was given
#   the new epoch, without the worker noticing. The parameter is NULL if it has read none, which `IS NOT TRUE` lets pass.
IS_CURSOR_USABLE = f"""{IS_SAME_GROUP}
          AND cursors.fence = %(fence)s::smallint
          AND cursors.epoch = %(system)s::text || '/' || pg_relation_filenode('pgbus_stream_0_position')
          AND {IS_SAME_SERVER}
          AND (cursors.epoch <> %(epoch)s::text) IS NOT TRUE"""

# True unless the group's handler has raised TryLater and the wait has not passed. Claims check this themselves, because
# their worker may not have seen the backoff yet.
IS_NOT_BACKING_OFF = """NOT EXISTS (
              SELECT FROM pgbus_stream_groups WHERE id = %(group)s::bigint AND backoff_until > statement_timestamp()
          )"""


def holds_up_key(entry: str) -> str:
    """
    Return the condition that later entries with its key wait for the row `entry` of pgbus_stream_exceptions.

    They wait for a retry entry, and for a dead letter that halts its key. This is the condition of the index on the key.
    """
    return f"({entry}.status <> 'dead' OR {entry}.halts_key)"


def running_entries(group_id: str) -> str:
    """
    Return the query for the `position` and `until` of a group's running retry entries.

    Few entries run while many may wait, so the ORDER BY leaves the planner only the index on the status.
    """
    return f"""
                   SELECT running.position, running.until
                   FROM pgbus_stream_exceptions AS running
                   WHERE running.group_id = {group_id} AND running.status = 'running'
                   ORDER BY running.due_at
               """


def is_halting(entry: str) -> str:
    """Return the condition that the row `entry` of pgbus_stream_exceptions is a dead letter that halts its key."""
    return f"({entry}.status = 'dead' AND {entry}.halts_key AND {entry}.key IS NOT NULL)"


_HAS_STREAMS = "EXISTS (SELECT FROM pgbus_streams)"

# The conditions under which the sweeps of streams have work, by the name that a sweep refers to. The dispatcher checks
# those of all features in one statement, and skips a sweep while its condition is false.
IN_USE = {"streams": _HAS_STREAMS, "streams_in_deploy": f"{_HAS_STREAMS} AND {IS_DEPLOYING}"}
