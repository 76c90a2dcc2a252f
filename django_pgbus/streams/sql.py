"""
The statements that check a consumer's session and server.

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

Claims and rewinds of one group wait for each other on the group's cursor row. A claim holds that lock for one statement,
or for two if the group has a key. Ending a range waits only for a rewind, or for a worker that is reclaiming the same
expired range. Appends never wait for the statements of consumer groups.

`= ANY (ARRAY[one])` and `OFFSET 0` only steer the planner. See `Statement` for the reason.
"""

from django_pgbus.postgres import Statement
from django_pgbus.releases.sql import IS_DEPLOYING

# Checks whether this connection may consume streams. It must be to the primary, because only the primary can tell
# whether a missing position may still be committed. Also returns the cluster's system identifier, which a cursor stores
# in `epoch` to detect that it was moved to another cluster.
SESSION = Statement(
    sql="""
    SELECT pg_is_in_recovery() AS standby,
           pg_current_xact_id_if_assigned() IS NOT NULL AS wrote,
           (SELECT system_identifier::text FROM pg_control_system()) AS system
    """
)
# Identifies one uninterrupted run of one server. After a failover or a crash, positions and transaction ids may be
# issued again, and a pooler hides the change by keeping its clients connected. Another server has another start time.
# Crash recovery keeps the start time but resets the statistics. Every role may call both functions. Statements that
# rely on a worker's cached state repeat this expression to check that the server is still the same.
SERVER = Statement(
    sql="""
    SELECT extract(epoch FROM pg_postmaster_start_time()) || '/'
               || coalesce(extract(epoch FROM pg_stat_get_bgwriter_stat_reset_time()), 0) AS server
    """
)
# True if `server` is NULL or identifies this server. Statements that mark entries as handled check it, because a new server
# may have a worker's lease but lack what its handler wrote.
IS_SAME_SERVER = """(
              %(server)s::text <> extract(epoch FROM pg_postmaster_start_time()) || '/'
                  || coalesce(extract(epoch FROM pg_stat_get_bgwriter_stat_reset_time()), 0)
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


# The conditions under which the sweeps have work. The worker checks those of all features in one statement.
_HAS_STREAMS = "EXISTS (SELECT FROM pgbus_streams)"
IN_USE = {"streams": _HAS_STREAMS, "streams_in_deploy": f"{_HAS_STREAMS} AND {IS_DEPLOYING}"}
