"""
The read-only statements behind `stats/`. Each reads a bounded number of rows, except `RETRY_ENTRIES`.

Entries are always looked up by position, so the index on it serves every query on a stream's table. The number of
entries is estimated: from planner statistics for full partitions, and from the issued positions for the current one.

- In a `LogStatement`, `pgbus_stream_0` stands for a stream's table, its log. `of_each()` joins one copy for each stream
  with UNION ALL. All copies get the same lookups (`asked`), and each picks its own by `asked.log = 'pgbus_stream_0'`.
- A count reads up to `limit` + 1 rows. The extra row shows that there are more.
- `pgbus_stream_exceptions` holds retry entries, whose status is 'ready' or 'running', and dead letters ('dead').
- `OFFSET 0`, `= ANY (ARRAY[...])` and an ORDER BY inside a count only steer the planner to the right index.
"""

from django_pgbus.storage.postgres import Statement
from django_pgbus.streams.claiming_sql import WITH_APPENDERS
from django_pgbus.streams.logs_sql import LogStatement
from django_pgbus.streams.sql import RUNS_GROUP, holds_up_key, is_halting

# --- streams ----------------------------------------------------------------------------------------------

# A partition's bounds, parsed from `bounds.text`, such as "FOR VALUES FROM ('0') TO ('1000')". NULL if it has none.
_LOWER_BOUND = "substring(bounds.text FROM 'FROM \\(''?(\\d+)')::bigint"
_UPPER_BOUND = "substring(bounds.text FROM 'TO \\(''?(\\d+)')::bigint"

# Reads the statistics of the streams whose name contains `text`, which is in lower case. `id` and `names` narrow the
# choice, unless they are NULL.
#
#   log    the stream's table and sequence, each NULL if it was never created or was dropped manually
#   last   the last issued position, which is returned as `head`, or as 0 if there is none
#   kept   the totals of the stream's partitions (`part`), each of which has the positions from `lower` to below `upper`
#
# For a full partition, `entries` counts the rows that ANALYZE found (`reltuples`, -1 if it never ran). For any other, it
# counts every issued position. Positions start at 1. The caller lowers that estimate using the oldest stored entry.
STREAMS = Statement(
    sql=f"""
    SELECT stream.id, stream.name, stream.retention, stream.drops_unhandled, stream.created_at,
           log.parent IS NOT NULL AND log.sequence IS NOT NULL AS has_log,
           coalesce(last.position, 0) AS head,
           kept.partitions, kept.bytes, kept.entries,
           statement_timestamp() AS now
    FROM (
        SELECT known.id, known.name, known.retention, known.drops_unhandled, known.created_at
        FROM pgbus_streams AS known
        WHERE strpos(lower(known.name), %(text)s::text) > 0
          AND (%(id)s::bigint IS NULL OR known.id = %(id)s::bigint)
          AND (%(names)s::text[] IS NULL OR known.name = ANY(%(names)s::text[]))
        ORDER BY known.name
        LIMIT %(max_rows)s::int
    ) AS stream
    CROSS JOIN LATERAL (
        SELECT to_regclass('pgbus_stream_' || stream.id) AS parent,
               to_regclass('pgbus_stream_' || stream.id || '_position') AS sequence
    ) AS log
    CROSS JOIN LATERAL (
        SELECT pg_sequence_last_value(log.sequence) AS position
    ) AS last
    CROSS JOIN LATERAL (
        SELECT count(*) AS partitions,
               coalesce(sum(pg_total_relation_size(part.oid)), 0)::bigint AS bytes,
               coalesce(
                   sum(
                       CASE
                           WHEN part.reltuples >= 0 AND part.upper <= last.position THEN part.reltuples
                           ELSE greatest(0, least(part.upper, last.position + 1) - greatest(part.lower, 1))
                       END
                   ),
                   0
               )::bigint AS entries
        FROM (
            SELECT relation.oid, relation.reltuples,
                   {_LOWER_BOUND} AS lower,
                   {_UPPER_BOUND} AS upper
            FROM pg_inherits AS inherited
            JOIN pg_class AS relation ON relation.oid = inherited.inhrelid
            CROSS JOIN LATERAL (SELECT pg_get_expr(relation.relpartbound, relation.oid) AS text) AS bounds
            WHERE inherited.inhparent = log.parent
            ORDER BY inherited.inhrelid
            LIMIT %(max_partitions)s::int + 1
        ) AS part
    ) AS kept
    ORDER BY stream.name
    """
)

# Finds a stream's id by its name.
NAMED = Statement(
    sql="""
    SELECT stream.id
    FROM pgbus_streams AS stream
    WHERE stream.name = %(name)s::text
    """
)

# For each pair of a stream's table and a position, the first entry after that position, with its age in `seconds`.
NEXT_ENTRIES = LogStatement(
    sql="""
    SELECT asked.log, asked.after, entry.position, entry.appended_at,
           extract(epoch FROM statement_timestamp() - entry.appended_at)::float8 AS seconds
    FROM unnest(%(logs)s::text[], %(after)s::bigint[]) AS asked (log, after)
    CROSS JOIN LATERAL (
        SELECT log.position, log.appended_at
        FROM pgbus_stream_0 AS log
        WHERE log.position > asked.after
        ORDER BY log.position
        LIMIT 1
    ) AS entry
    WHERE asked.log = 'pgbus_stream_0'
    """
)

# Counts the entries at the positions (after, to].
COUNT_ENTRIES = LogStatement(
    sql="""
    SELECT count(*) AS number
    FROM (
        SELECT log.position
        FROM pgbus_stream_0 AS log
        WHERE log.position > %(after)s::bigint
          AND log.position <= %(to)s::bigint
        ORDER BY log.position
        LIMIT %(limit)s::int + 1
    ) AS counted
    """
)

# Lists a stream's partitions. `analyzed` is the number of rows that ANALYZE last found, or -1 if it never ran.
PARTITIONS = Statement(
    sql=f"""
    SELECT relation.relname AS name,
           {_LOWER_BOUND} AS lower,
           {_UPPER_BOUND} AS upper,
           pg_total_relation_size(relation.oid) AS bytes,
           relation.reltuples::bigint AS analyzed
    FROM pg_inherits AS inherited
    JOIN pg_class AS relation ON relation.oid = inherited.inhrelid
    CROSS JOIN LATERAL (SELECT pg_get_expr(relation.relpartbound, relation.oid) AS text) AS bounds
    WHERE inherited.inhparent = to_regclass('pgbus_stream_' || %(stream)s::bigint)
    ORDER BY lower, name
    LIMIT %(max_rows)s::int
    """
)

# The age of the newest entry in each partition, which has the positions from `lower` to below `upper`. An empty partition
# has no row.
NEWEST = LogStatement(
    sql="""
    SELECT asked.lower, extract(epoch FROM statement_timestamp() - entry.appended_at)::float8 AS seconds
    FROM unnest(%(lowers)s::bigint[], %(uppers)s::bigint[]) AS asked (lower, upper)
    CROSS JOIN LATERAL (
        SELECT log.appended_at
        FROM pgbus_stream_0 AS log
        WHERE log.position >= asked.lower
          AND log.position < asked.upper
        ORDER BY log.position DESC
        LIMIT 1
    ) AS entry
    """
)

# --- groups -----------------------------------------------------------------------------------------------

# True if the group's cursor (`cursors`) was written in this cluster and for the stream's present sequence
# (`log.sequence`). A restore or TRUNCATE ... RESTART IDENTITY gives the sequence a new file. NULL if either is missing.
_IS_SAME_EPOCH = """cursors.epoch = (SELECT system_identifier::text FROM pg_control_system())
                           || '/' || pg_relation_filenode(log.sequence)"""

# The position up to which a group has finished all entries, which may be ahead of the stored one. It is the cursor, but
# stays below the lowest leased range (`lease`) and the lowest unfinished retry entry (`failed`). That is the rule of
# `group_sql.COMPUTE_COMMITTED`. A group with `route_to` has finished an entry once it has created the entry's job.
_CURRENT_COMMITTED = """greatest(
               coalesce(cursors.committed, 0),
               CASE
                   WHEN groups.routes THEN cursors.claimed
                   ELSE least(cursors.claimed, lease.low, failed.position - 1)
               END
           )"""


def _count_with_status(status: str) -> str:
    """Return a subquery that counts the retry entries or dead letters of the row `groups` that have this status."""
    return f"""(
        SELECT count(*) AS number
        FROM (
            SELECT exception.id
            FROM pgbus_stream_exceptions AS exception
            WHERE exception.group_id = groups.id
              AND exception.status = '{status}'
            ORDER BY exception.due_at
            LIMIT %(limit)s::int + 1
        ) AS counted
    )"""


# The dead letters that halt keys of the row `groups`: their number, and the first one. There is no row if it has none.
#
# The key may contain sensitive values of the payload, so the caller needs the payload to mask them. A larger one is NULL.
_MAX_BYTES_FOR_MASKING = 65_536
_HALTING = f"""(
        SELECT first.position, first.key,
               CASE
                   WHEN pg_column_size(first.payload) > {_MAX_BYTES_FOR_MASKING} THEN NULL
                   WHEN octet_length(first.payload::text) <= {_MAX_BYTES_FOR_MASKING} THEN first.payload::text
               END AS payload,
               (
                   SELECT count(*)
                   FROM (
                       SELECT FROM pgbus_stream_exceptions AS exception
                       WHERE exception.group_id = groups.id AND {is_halting("exception")}
                       ORDER BY exception.position
                       LIMIT %(limit)s::int + 1
                   ) AS counted
               ) AS number
        FROM (
            SELECT exception.position, exception.key, exception.payload
            FROM pgbus_stream_exceptions AS exception
            WHERE exception.group_id = groups.id AND {is_halting("exception")}
            ORDER BY exception.position
            LIMIT 1
        ) AS first
    )"""
_HALTING_COLUMNS = """halting.number AS halted_keys, halting.position AS halting_position, halting.key AS halted_key,
           halting.payload AS halting_payload"""

# Reads the progress of the first `max_groups` groups of each stream, or of the group `name`, in one snapshot.
#
#   cursors   the group's cursor, if it has one. `fence` and `same_epoch` show whether workers may use it, and
#             `settled_head`, `pending_head` and `pending_xid` show which gaps can no longer be filled.
#   log       the stream's sequence, whose last value is `head`
#   lease     the lowest leased range, if any
#   failed    the lowest unfinished retry entry, if any, found by an index however many dead letters exist. One with its
#             own `payload` is a dead letter that an operator has retried, and does not hold back `committed`.
#   leases, ready, running, dead   the numbers of leased ranges, and of retry entries and dead letters by status
#
# `committed` is the position up to which the group has finished all entries now, which may be ahead of the stored one.
# The `backoff_` columns describe the wait after a TryLater, and the `key_` columns the last failure of the key function.
GROUPS = Statement(
    sql=f"""
    SELECT groups.id, groups.stream_id, groups.name, groups.handler, groups.keyed, groups.routes, groups.paused_at,
           (SELECT name FROM pgbus_streams WHERE id = groups.stream_id) AS stream,
           groups.declared_at, groups.backoff_since, groups.backoff_until, groups.backoff_tries, groups.backoff_reason,
           extract(epoch FROM statement_timestamp() - groups.backoff_since)::float8 AS backoff_seconds,
           statement_timestamp() - groups.created_at AS age, groups.dropped_entries, groups.dropped_at,
           cursors.key_failed_position, cursors.key_exception,
           extract(epoch FROM statement_timestamp() - cursors.key_failed_at)::float8 AS key_failed_seconds,
           cursors.group_id IS NOT NULL AS has_cursor,
           coalesce(cursors.claimed, 0) AS claimed,
           {_CURRENT_COMMITTED} AS committed,
           cursors.fence,
           {_IS_SAME_EPOCH} AS same_epoch,
           cursors.settled_head, cursors.pending_head, cursors.pending_xid::text::bigint AS pending_xid,
           coalesce(pg_sequence_last_value(log.sequence), 0) AS head,
           lease.low AS lease_low, lease.high AS lease_high, lease.worker AS lease_worker,
           lease.claimed_at AS lease_claimed_at, lease.until AS lease_until, lease.expired AS lease_expired,
           lease.reclaims AS lease_reclaims,
           failed.id AS failed_id, failed.position AS failed_position, failed.status AS failed_status,
           failed.attempts AS failed_attempts, failed.due_at AS failed_due_at, failed.is_due AS failed_is_due,
           extract(epoch FROM statement_timestamp() - failed.created_at)::float8 AS failed_seconds,
           {_HALTING_COLUMNS},
           leases.number AS leases, ready.number AS ready, running.number AS running, dead.number AS dead
    FROM unnest(%(streams)s::bigint[]) AS asked (stream_id)
    CROSS JOIN LATERAL (
        SELECT known.id, known.stream_id, known.name, known.handler, known.keyed, known.routes, known.paused_at,
               known.declared_at, known.backoff_since, known.backoff_until, known.backoff_tries, known.backoff_reason,
               known.created_at, known.dropped_entries, known.dropped_at
        FROM pgbus_stream_groups AS known
        WHERE known.stream_id = asked.stream_id
          AND (%(name)s::text IS NULL OR known.name = %(name)s::text)
        ORDER BY known.name
        LIMIT %(max_groups)s::int
    ) AS groups
    LEFT JOIN pgbus_stream_cursors AS cursors ON cursors.group_id = groups.id
    CROSS JOIN LATERAL (
        SELECT to_regclass('pgbus_stream_' || groups.stream_id || '_position') AS sequence
    ) AS log
    LEFT JOIN LATERAL (
        SELECT held.low, held.high, held.worker, held.claimed_at, held.until, held.reclaims,
               held.until < statement_timestamp() AS expired
        FROM pgbus_stream_leases AS held
        WHERE held.group_id = groups.id
        ORDER BY held.low
        LIMIT 1
    ) AS lease ON true
    LEFT JOIN LATERAL (
        SELECT exception.id, exception.position, exception.status, exception.attempts, exception.due_at,
               exception.created_at, exception.due_at <= statement_timestamp() AS is_due
        FROM pgbus_stream_exceptions AS exception
        WHERE exception.group_id = groups.id
          AND exception.status IN ('ready', 'running')
          AND exception.payload IS NULL
        ORDER BY exception.position
        LIMIT 1
    ) AS failed ON true
    CROSS JOIN LATERAL (
        SELECT count(*) AS number
        FROM (
            SELECT held.id
            FROM pgbus_stream_leases AS held
            WHERE held.group_id = groups.id
            LIMIT %(limit)s::int + 1
        ) AS counted
    ) AS leases
    CROSS JOIN LATERAL {_count_with_status("ready")} AS ready
    CROSS JOIN LATERAL {_count_with_status("running")} AS running
    CROSS JOIN LATERAL {_count_with_status("dead")} AS dead
    LEFT JOIN LATERAL {_HALTING} AS halting ON true
    ORDER BY groups.stream_id, groups.name
    """
)


def _count_routed_jobs(newest_rows: str) -> Statement:
    """
    Count the failed jobs of routed groups, whose `topics` are STREAM/GROUP.

    No index has the topic, so only the newest `scanned` rows are read. The row without a topic counts all other jobs.
    """
    return Statement(
        sql=f"""
        SELECT CASE WHEN newest.topic = ANY (%(topics)s::text[]) THEN newest.topic END AS topic, count(*) AS number
        FROM ({newest_rows} LIMIT %(scanned)s::int) AS newest
        GROUP BY 1
        """
    )


DEAD_JOBS = _count_routed_jobs("SELECT topic FROM pgbus_dead_letters ORDER BY died_at DESC")
RETRYING_JOBS = _count_routed_jobs(
    "SELECT CASE WHEN reason = 'retry' THEN topic END AS topic FROM pgbus_delayed ORDER BY id DESC"
)

# Counts the entries that each group has still to handle, in one snapshot. They are `in_log` plus `retry_entries`.
#
#   span            the group's leased ranges, and the positions after its cursor
#   candidate       the stored entries in those spans. `scanned` is their number: above `limit`, `in_log` is incomplete.
#   in_log          the candidates that pgbus_stream_routed does not list as routed or handled ahead of others
#   last_routed     the highest position in that table. Later candidates, which are most of them, need no lookup.
#   retry_entries   those that have left their range: they failed, wait for their key, are snoozed, or are dead letters
#                   that an operator has retried
#
# Each LIMIT is a subquery, because a known, large limit would make the planner sort.
COUNT_UNHANDLED = LogStatement(
    sql="""
    SELECT asked.group_id, unfinished.scanned, unfinished.in_log, retry_entries.number AS retry_entries
    FROM unnest(%(logs)s::text[], %(groups)s::bigint[]) AS asked (log, group_id)
    CROSS JOIN LATERAL (
        SELECT coalesce(max(position), 0) AS position FROM pgbus_stream_routed WHERE group_id = asked.group_id
    ) AS last_routed
    CROSS JOIN LATERAL (
        SELECT count(*) AS scanned,
               count(*) FILTER (
                   WHERE candidate.position > last_routed.position
                      OR NOT EXISTS (
                          SELECT FROM pgbus_stream_routed AS routed
                          WHERE routed.group_id = asked.group_id AND routed.position = candidate.position
                          OFFSET 0
                      )
               ) AS in_log
        FROM (
            SELECT entry.position
            FROM (
                SELECT lease.low, lease.high
                FROM pgbus_stream_leases AS lease
                WHERE lease.group_id = asked.group_id
                UNION ALL
                SELECT coalesce((SELECT claimed FROM pgbus_stream_cursors WHERE group_id = asked.group_id), 0),
                       pg_sequence_last_value(to_regclass('pgbus_stream_0_position'))
            ) AS span
            CROSS JOIN LATERAL (
                SELECT log.position
                FROM pgbus_stream_0 AS log
                WHERE log.position > span.low
                  AND log.position <= span.high
                ORDER BY log.position
                LIMIT (SELECT %(limit)s::int + 1)
            ) AS entry
            LIMIT (SELECT %(limit)s::int + 1)
        ) AS candidate
    ) AS unfinished
    CROSS JOIN LATERAL (
        SELECT count(*) AS number
        FROM (
            SELECT exception.position
            FROM pgbus_stream_exceptions AS exception
            WHERE exception.group_id = asked.group_id
              AND exception.status IN ('ready', 'running')
            ORDER BY exception.position
            LIMIT (SELECT %(limit)s::int + 1)
        ) AS counted
    ) AS retry_entries
    WHERE asked.log = 'pgbus_stream_0'
    """
)

# Finds the streams with a group that may have entries to handle, without reading the streams' tables. Such a group has a
# cursor before the last issued position, a leased range, or a retry entry.
STREAMS_WITH_WORK = Statement(
    sql="""
    SELECT DISTINCT stream.name
    FROM (SELECT id, stream_id FROM pgbus_stream_groups ORDER BY id LIMIT %(max_groups)s::int) AS groups
    JOIN pgbus_streams AS stream ON stream.id = groups.stream_id
    LEFT JOIN pgbus_stream_cursors AS cursors ON cursors.group_id = groups.id
    WHERE coalesce(cursors.claimed, 0) < pg_sequence_last_value(to_regclass('pgbus_stream_' || stream.id || '_position'))
       OR EXISTS (SELECT FROM pgbus_stream_leases AS lease WHERE lease.group_id = groups.id OFFSET 0)
       OR EXISTS (
           SELECT FROM pgbus_stream_exceptions AS exception
           WHERE exception.group_id = groups.id AND exception.status IN ('ready', 'running')
           OFFSET 0
       )
    ORDER BY stream.name
    LIMIT %(max_rows)s::int
    """
)

# Finds a worker that runs a group.
WORKER_OF_GROUP = Statement(
    sql=f"""
    SELECT stream.name || '/' || groups.name AS name, worker.host, worker.pid
    FROM pgbus_stream_groups AS groups
    JOIN pgbus_streams AS stream ON stream.id = groups.stream_id
    JOIN pgbus_workers AS worker ON {RUNS_GROUP}
    WHERE groups.id = %(group)s::bigint
    LIMIT 1
    """
)

# True if the retry entry `exception` has failed, and does not merely wait or snooze. An attempt is counted before its call,
# so one attempt without `failed_at` may be a first call that still runs. A second attempt shows a failure even without
# `failed_at`, which a crash does not store.
HAS_FAILED = "(exception.attempts > 1 OR (exception.attempts = 1 AND exception.failed_at IS NOT NULL))"

# Counts the entries of the row `groups` that have failed and will be retried, among at most `max_scanned` retry entries.
# Running entries and the latest due times are read first, because an entry that only waits for its key has been due since
# it was stored. `status > 'dead'` means 'ready' or 'running', but unlike IN keeps the order of the index. The inner LIMIT
# is a subquery, because a known, large limit would make the planner sort.
_COUNT_RETRYING = f"""
        SELECT count(*)
        FROM (
            SELECT
            FROM (
                SELECT attempts, failed_at
                FROM pgbus_stream_exceptions
                WHERE group_id = groups.id AND status > 'dead'
                ORDER BY status DESC, due_at DESC
                LIMIT (SELECT %(max_scanned)s::int)
            ) AS exception
            WHERE {HAS_FAILED}
            LIMIT %(limit)s::int + 1
        ) AS counted
"""
# Returns that count for each of `groups`.
COUNT_RETRYING = Statement(
    sql=f"SELECT groups.id, ({_COUNT_RETRYING}) AS number FROM unnest(%(groups)s::bigint[]) AS groups (id)"
)

# True if workers refuse to use the group's cursor: it was written under another version of the rule for passing gaps
# (`fence`), or for another cluster or sequence, or it is past the end of the stream. These are the `stats.HaltReason`s.
_IS_HALTED = f"""cursors.group_id IS NOT NULL AND (
               cursors.fence <> %(fence)s::smallint
               OR NOT coalesce({_IS_SAME_EPOCH}, false)
               OR cursors.claimed > coalesce(pg_sequence_last_value(log.sequence), 0)
           )"""

# True if the stream's retention waits for this group, which is behind and which no responsive worker runs. The caller then
# looks up the age of the group's next entry, so the role must be allowed to read the stream's table.
_MAY_HOLD_ENTRIES = f"""stream.retention IS NOT NULL
               AND NOT stream.drops_unhandled
               AND coalesce(cursors.committed, 0) < pg_sequence_last_value(log.sequence)
               AND has_table_privilege(to_regclass('pgbus_stream_' || groups.stream_id), 'SELECT')
               AND NOT EXISTS (SELECT FROM pgbus_workers AS worker WHERE {RUNS_GROUP})"""

# Reads whether each of the `max_groups` oldest groups is halted, paused or backing off, and counts its failed entries. It
# reads no stream's table, so it is cheap enough for overview pages.
#
#   dead       the group's dead letters: their number, their commonest class of error, and whether there are other classes.
#              Those older than `dead_within` are left out. IS NOT TRUE keeps all of them if that parameter is NULL.
#   retrying   the entries that have failed and will be retried. A `max_scanned` of 0 skips this count.
#
# The `key_` columns describe the last failure of the group's key function. `log` is the stream's sequence.
ALARMS = Statement(
    sql=f"""
    SELECT stream.name AS stream, groups.name AS "group", groups.paused_at IS NOT NULL AS is_paused,
           groups.backoff_since IS NOT NULL AND groups.paused_at IS NULL AS backs_off,
           statement_timestamp() - groups.created_at AS age,
           groups.keyed, cursors.key_failed_position, cursors.key_exception,
           extract(epoch FROM statement_timestamp() - cursors.key_failed_at)::float8 AS key_failed_seconds,
           {_IS_HALTED} AS is_halted,
           groups.id, groups.stream_id, stream.retention, coalesce(cursors.committed, 0) AS committed,
           {_MAY_HOLD_ENTRIES} AS may_hold_entries,
           groups.handler, {_HALTING_COLUMNS},
           dead.exception AS dead_exception, dead.is_mixed,
           dead.number AS dead, CASE WHEN %(max_scanned)s::int > 0 THEN ({_COUNT_RETRYING}) ELSE 0 END AS retrying
    FROM (
        SELECT known.id, known.stream_id, known.name, known.handler, known.keyed, known.paused_at, known.backoff_since,
               known.created_at
        FROM pgbus_stream_groups AS known
        ORDER BY known.id
        LIMIT %(max_groups)s::int
    ) AS groups
    JOIN pgbus_streams AS stream ON stream.id = groups.stream_id
    LEFT JOIN pgbus_stream_cursors AS cursors ON cursors.group_id = groups.id
    CROSS JOIN LATERAL (
        SELECT to_regclass('pgbus_stream_' || groups.stream_id || '_position') AS sequence
    ) AS log
    CROSS JOIN LATERAL (
        SELECT count(*) AS number, mode() WITHIN GROUP (ORDER BY counted.exception) AS exception,
               min(counted.exception) <> max(counted.exception) AS is_mixed
        FROM (
            SELECT exception.exception
            FROM pgbus_stream_exceptions AS exception
            WHERE exception.group_id = groups.id
              AND exception.status = 'dead'
              AND (exception.failed_at < statement_timestamp() - %(dead_within)s::interval) IS NOT TRUE
            ORDER BY exception.due_at
            LIMIT %(limit)s::int + 1
        ) AS counted
    ) AS dead
    LEFT JOIN LATERAL {_HALTING} AS halting ON true
    ORDER BY stream.name, groups.name
    """
)

# The oldest appender of each stream that has one. An appender is an open transaction that has taken a position, and
# `WITH_APPENDERS` lists them from pg_locks. A prepared transaction has no session, so its details are in pg_prepared_xacts.
# A role that may not see other sessions' activity still finds the transaction, but gets NULL for its age.
# `gid` is the name of a prepared transaction, and '' for any other.
OLDEST_APPENDERS = Statement(
    sql=f"""{WITH_APPENDERS}
    SELECT asked.stream, appender.xid, appender.pid, coalesce(prepared.gid, '') AS gid,
           current_database()::text AS database, coalesce(prepared.owner, activity.usename)::text AS role,
           coalesce(activity.application_name, '') AS application,
           CASE WHEN prepared.gid IS NULL THEN activity.state ELSE 'prepared' END AS state,
           extract(epoch FROM statement_timestamp() - coalesce(prepared.prepared, activity.xact_start))::float8 AS seconds
    FROM unnest(%(streams)s::bigint[]) AS asked (stream)
    CROSS JOIN LATERAL (
        SELECT xid, pid, transactionid
        FROM appender
        WHERE sequence = to_regclass('pgbus_stream_' || asked.stream || '_position')
        ORDER BY xid
        LIMIT 1
    ) AS appender
    LEFT JOIN pg_stat_activity AS activity ON activity.pid = appender.pid
    LEFT JOIN pg_prepared_xacts AS prepared ON prepared.transaction = appender.transactionid
    ORDER BY asked.stream
    """
)

# Lists the leased ranges (low, high] of these groups.
LEASES = Statement(
    sql="""
    SELECT lease.id, lease.group_id, lease.low, lease.high, lease.worker, lease.claimed_at, lease.until, lease.reclaims,
           lease.until < statement_timestamp() AS expired
    FROM pgbus_stream_leases AS lease
    WHERE lease.group_id = ANY (%(groups)s::bigint[])
    ORDER BY lease.group_id, lease.low
    LIMIT %(max_rows)s::int
    """
)

# --- failed entries ---------------------------------------------------------------------------------------


def _section(number: int, condition: str) -> str:
    """
    Return the query for one group's first entries in the `stats.Section` with this number, which `condition` selects.

    The list is ordered by section, position and group, and the page starts at the three `start_` parameters. A section
    before that start is skipped, and a later one is read from position 0. In the start's own section, the entry at
    `start_position` was on the previous page if its group comes before `start_group`, so such a group starts 1 later.
    """
    return f"""(
            SELECT {number} AS section, exception.position, exception.id
            FROM pgbus_stream_exceptions AS exception
            WHERE exception.group_id = asked.group_id
              AND {condition}
              AND %(start_section)s::int <= {number}
              AND exception.position >= CASE
                      WHEN %(start_section)s::int < {number} THEN 0
                      ELSE %(start_position)s::bigint + (asked.group_id < %(start_group)s::bigint)::int
                  END
            ORDER BY exception.position
            LIMIT %(max_rows)s::int
        )"""


# The conditions of the three sections. CASE hides from the planner how rare either kind of retry entry is. It would
# otherwise scan the whole table for each group.
_IS_DEAD = "exception.status = 'dead'"
_IS_RETRYING = f"exception.status IN ('ready', 'running') AND CASE WHEN {HAS_FAILED} THEN true END"
_IS_WAITING = f"exception.status IN ('ready', 'running') AND CASE WHEN NOT {HAS_FAILED} THEN true END"

# Lists one page of dead letters, then retrying entries, then those that wait. `page` picks the ids, and only their rows are
# read in full. No index tells the last two sections apart, so this may read all retry entries of the groups.
#
# `section` is 0, 1 or 2 for these three kinds, and the `start_` parameters say where the page begins.
RETRY_ENTRIES = Statement(
    sql=f"""
    SELECT failed.id, failed.group_id, failed.position, failed.status, failed.attempts, failed.due_at, failed.until,
           failed.failed_at, failed.key, failed.exception, failed.traceback,
           failed.due_at <= statement_timestamp() AS due, {is_halting("failed")} AS halts_key, page.section
    FROM (
        SELECT found.section, found.id
        FROM unnest(%(groups)s::bigint[]) AS asked (group_id)
        CROSS JOIN LATERAL (
            {_section(0, _IS_DEAD)}
            UNION ALL {_section(1, _IS_RETRYING)}
            UNION ALL {_section(2, _IS_WAITING)}
        ) AS found
        ORDER BY found.section, found.position, asked.group_id
        LIMIT %(max_rows)s::int
    ) AS page
    JOIN pgbus_stream_exceptions AS failed ON failed.id = ANY (ARRAY[page.id])
    ORDER BY page.section, failed.position, failed.group_id
    """
)

# For each of these failed entries, counts the later ones with the same key, which wait for it. The conditions mean "the same
# key" and "a higher position". They and the order are written so that the planner can use only the index on the key.
COUNT_BEHIND = Statement(
    sql=f"""
    SELECT exception.id, behind.number
    FROM pgbus_stream_exceptions AS exception
    CROSS JOIN LATERAL (
        SELECT count(*) AS number
        FROM (
            SELECT later.position
            FROM pgbus_stream_exceptions AS later
            WHERE later.group_id = exception.group_id
              AND later.key BETWEEN exception.key AND exception.key
              AND (later.position > exception.position) IS TRUE
              AND {holds_up_key("later")}
            ORDER BY later.key, later.position
            LIMIT %(limit)s::int + 1
        ) AS counted
    ) AS behind
    WHERE exception.id = ANY (%(ids)s::bigint[])
    """
)

# Reads retry entries and dead letters by id, without their payloads. The ids of other streams are ignored.
SELECTED_ENTRIES = Statement(
    sql=f"""
    SELECT exception.id, exception.group_id, groups.name AS "group", groups.handler, exception.position,
           exception.status, exception.attempts, exception.due_at, exception.until, exception.failed_at,
           exception.created_at, exception.key, exception.exception, exception.traceback,
           exception.due_at <= statement_timestamp() AS due, {is_halting("exception")} AS halts_key,
           {HAS_FAILED} AS has_failed
    FROM pgbus_stream_exceptions AS exception
    JOIN pgbus_stream_groups AS groups ON groups.id = exception.group_id
    WHERE exception.id = ANY (%(ids)s::bigint[])
      AND groups.stream_id = %(stream)s::bigint
    ORDER BY exception.id
    LIMIT %(max_rows)s::int
    """
)

# Reads the payload of the retry entry or dead letter `id`, which is at `position`. A dead letter has its own copy, also
# once it is retried. Otherwise the payload is read from the stream, and is NULL if the entry is no longer stored.
CONTENT = LogStatement(
    sql="""
    SELECT coalesce(exception.payload, entry.payload)::text AS payload,
           coalesce(exception.appended_at, entry.appended_at) AS appended_at
    FROM pgbus_stream_exceptions AS exception
    LEFT JOIN pgbus_stream_0 AS entry ON entry.position = %(position)s::bigint
    WHERE exception.id = %(id)s::bigint
    """
)

# Reads the payloads of the retry entries and dead letters `ids`, for a list. `found` is the row's own copy if it has one,
# and otherwise the stream's.
#
# A payload whose text exceeds `max_bytes` is NULL. pg_column_size() does not fetch the value, so one that is too large
# even when compressed is never read.
PAYLOADS = LogStatement(
    sql="""
    SELECT exception.id,
           CASE
               WHEN pg_column_size(found.payload) > %(max_bytes)s::int THEN NULL
               WHEN octet_length(found.payload::text) <= %(max_bytes)s::int THEN found.payload::text
           END AS payload
    FROM pgbus_stream_exceptions AS exception
    CROSS JOIN LATERAL (
        SELECT coalesce(
            exception.payload, (SELECT payload FROM pgbus_stream_0 WHERE position = exception.position)
        ) AS payload
        OFFSET 0
    ) AS found
    WHERE exception.id = ANY (%(ids)s::bigint[])
    """
)

# The entries that were already dead letters at `seen`, the time at which the operator loaded the page. An action on all
# dead letters thus leaves out those that the operator has not seen. A row without `failed_at` counts from its creation.
DEAD = Statement(
    sql="""
    SELECT exception.id
    FROM pgbus_stream_exceptions AS exception
    WHERE exception.group_id = %(group)s::bigint
      AND exception.status = 'dead'
      AND coalesce(exception.failed_at, exception.created_at) <= %(seen)s::timestamptz
    ORDER BY exception.due_at
    LIMIT %(max_rows)s::int
    """
)
