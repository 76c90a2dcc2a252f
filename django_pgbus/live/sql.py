"""
The SQL that reads jobs and streams for browsers. None of it locks a row or takes a transaction id.

In a `LogStatement`, `pgbus_stream_0` stands for the table of one stream, and `pgbus_stream_0_position` for its sequence.
"""

from django_pgbus.runtime.progress.sql import READ as READ_PROGRESS
from django_pgbus.storage.postgres import Statement
from django_pgbus.storage.queues.fragments import SERVER_IDENTITY
from django_pgbus.streams.logs_sql import LogStatement
from django_pgbus.streams.size_sql import last_to_load
from django_pgbus.streams.sql import SERVER
from django_pgbus.workflows.children_sql import STORED_LINKS

# Reads the state and progress of jobs from one snapshot, so a job that moves between tables is found exactly once.
JOB_STATES = Statement(
    sql=f"""
    SELECT job.id, job.state, progress.done, progress.total, progress.message
    FROM ({STORED_LINKS.sql}) AS job
    LEFT JOIN ({READ_PROGRESS.sql}) AS progress ON progress.job_id = job.id
    """
)

# A hash that changes whenever a stream's positions may be issued again: after a restart or failover, or with a new
# sequence. A browser sends it back with its position, which shows whether that position still means the same entry.
_IDENTITY = f"""left(encode(sha256(convert_to(
               {SERVER_IDENTITY} || '/' || pg_relation_filenode('pgbus_stream_0_position'), 'UTF8'
           )), 'hex'), 12)"""

# Reads the entries after the position `after`. A missing position up to `final` is known to stay empty, and is passed. One
# above `final` may still get an entry from an open transaction, so the result ends before it.
#
# The entry that reaches the limit `bytes` is the last one returned. If none does, `last_to_load()` is NULL, and
# `IS NOT TRUE` keeps every row. Every row also has the columns of `stream`. Without entries, there is one row for those.
READ_ENTRIES = LogStatement(
    sql=f"""
    WITH visible AS (
        SELECT entry.*, count(*) FILTER (WHERE entry.position > %(final)s::bigint) OVER so_far AS above_final
        FROM (
            SELECT position, payload, appended_at
            FROM pgbus_stream_0
            WHERE position > %(after)s::bigint
            ORDER BY position
            LIMIT %(limit)s::int
        ) AS entry
        WINDOW so_far AS (ORDER BY entry.position ROWS UNBOUNDED PRECEDING)
    ), unbroken AS MATERIALIZED (
        -- Above `final`, no position is missing as long as the n-th entry has the position `final` + n.
        SELECT position, appended_at, payload FROM visible WHERE position <= %(final)s::bigint + above_final
    ), ready AS (
        SELECT position, appended_at, payload::text AS payload
        FROM unbroken
        WHERE (position > {last_to_load("unbroken", max_bytes="%(bytes)s::bigint")}) IS NOT TRUE
    ), stream AS MATERIALIZED (
        SELECT {_IDENTITY} AS identity, ({SERVER.sql}) AS server,
               coalesce(pg_sequence_last_value('pgbus_stream_0_position'), 0) AS head,
               -- The position and time of the newest entry up to `after`, which another server must have too.
               (
                   SELECT ARRAY[position, (extract(epoch FROM appended_at) * 1000000)::bigint]
                   FROM pgbus_stream_0
                   WHERE position <= %(after)s::bigint
                   ORDER BY position DESC
                   LIMIT 1
               ) AS earlier,
               -- A younger stream cannot have lost an entry to its retention.
               (
                   SELECT created_at + retention < statement_timestamp() FROM pgbus_streams WHERE id = %(stream)s::bigint
               ) IS TRUE AS outlived_retention,
               -- The caller checks these to decide whether this connection can prove a position final.
               pg_is_in_recovery() AS is_standby,
               pg_current_xact_id_if_assigned() IS NOT NULL AS has_written,
               has_sequence_privilege('pgbus_stream_0_position', 'USAGE, SELECT') AS may_read_sequence,
               current_setting('transaction_isolation') <> 'read committed' AS keeps_snapshot
    )
    SELECT stream.*, ready.position, ready.payload,
           (extract(epoch FROM ready.appended_at) * 1000000)::bigint AS appended_at
    FROM stream
    LEFT JOIN ready ON true
    ORDER BY ready.position
    """
)
