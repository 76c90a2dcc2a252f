"""The statements that record the progress of consumer groups, and read the evidence that `stalls.py` judges."""

from django_pgbus.postgres import Statement
from django_pgbus.streams.logs_sql import LogStatement
from django_pgbus.streams.stats_sql import RUNS_GROUP

# A heartbeat sends this, so it skips locked rows. It changes no indexed column.
RECORD_PROGRESS = Statement(
    sql="""
    WITH of_groups AS (
        UPDATE pgbus_stream_cursors
        SET advanced_at = statement_timestamp()
        WHERE group_id = ANY (ARRAY(
            SELECT group_id FROM pgbus_stream_cursors
            WHERE group_id = ANY (%(groups)s::bigint[])
            ORDER BY group_id
            FOR NO KEY UPDATE SKIP LOCKED
        ))
    ), of_ranges AS (
        UPDATE pgbus_stream_leases
        SET advanced_at = statement_timestamp()
        WHERE id = ANY (ARRAY(
            SELECT id FROM pgbus_stream_leases
            WHERE token = ANY (%(tokens)s::uuid[])
            ORDER BY token
            FOR NO KEY UPDATE SKIP LOCKED
        ))
    )
    UPDATE pgbus_stream_exceptions
    SET advanced_at = statement_timestamp()
    WHERE id = ANY (ARRAY(
        SELECT id FROM pgbus_stream_exceptions
        WHERE id = ANY (%(ids)s::bigint[]) AND token = ANY (%(tokens)s::uuid[])
        ORDER BY id
        FOR NO KEY UPDATE SKIP LOCKED
    ))
    """,
    locks=("stream_cursors", "stream_leases", "stream_exceptions"),
)

# Workers before 0.7.0 record their claims of ranges, but not their calls.
_IS_OLD_WORKER = "worker.version ~ '^0[.][0-6][.]'"
# If one group has most of the rows, EXISTS would scan the whole table for each of the others.
_HAS_RETRIES = """(
    SELECT position FROM pgbus_stream_exceptions
    WHERE group_id = groups.id AND status IN ('ready', 'running')
    ORDER BY position
    LIMIT 1
) IS NOT NULL"""

# Reads when each unfinished group last advanced, and who works on it. `anchored_at` is the time of the last claim, unless
# the cursor is beyond its anchor: a sweep then keeps renewing it.
ACTIVITY = Statement(
    sql=f"""
    SELECT groups.id, groups.stream_id, stream.name AS stream, groups.name, groups.handler, cursors.claimed,
           least(cursors.claimed, ranges.low) AS handled,
           statement_timestamp() - greatest(groups.created_at, groups.resumed_at, cursors.advanced_at) AS since_progress,
           statement_timestamp() - greatest(
               groups.created_at, retries.claimed_at,
               CASE WHEN cursors.claimed <= cursors.anchor THEN cursors.anchored_at END
           ) AS since_claim,
           statement_timestamp() - least(
               ranges.advanced_at, CASE WHEN workers.has_old IS NOT TRUE THEN retries.advanced_at END
           ) AS longest_call,
           ranges.low IS NOT NULL AS has_range, ranges.has_crashed, {_HAS_RETRIES} AS has_retries,
           workers.has_worker, workers.has_old AS has_old_worker, workers.lease
    FROM pgbus_stream_groups AS groups
    JOIN pgbus_streams AS stream ON stream.id = groups.stream_id
    JOIN pgbus_stream_cursors AS cursors ON cursors.group_id = groups.id
    CROSS JOIN LATERAL (
        SELECT count(*) > 0 AS has_worker, bool_or({_IS_OLD_WORKER}) AS has_old, max(worker.lease) AS lease
        FROM pgbus_workers AS worker
        WHERE {RUNS_GROUP}
    ) AS workers
    CROSS JOIN LATERAL (
        SELECT min(lease.low) AS low,
               bool_or(lease.reclaims > 0) AS has_crashed,
               min(greatest(lease.claimed_at, lease.advanced_at)) FILTER (
                   WHERE lease.until >= statement_timestamp()
                     AND NOT EXISTS (SELECT FROM pgbus_workers AS worker WHERE worker.id = lease.worker AND {_IS_OLD_WORKER})
               ) AS advanced_at
        FROM pgbus_stream_leases AS lease
        WHERE lease.group_id = groups.id
    ) AS ranges
    CROSS JOIN LATERAL (
        SELECT min(running.advanced_at) AS advanced_at, max(running.advanced_at) AS claimed_at
        FROM (
            SELECT exception.advanced_at, exception.until
            FROM pgbus_stream_exceptions AS exception
            WHERE exception.group_id = groups.id AND exception.status = 'running'
            ORDER BY exception.due_at
            LIMIT %(limit)s::int
        ) AS running
        WHERE running.until >= statement_timestamp()
    ) AS retries
    WHERE groups.id = ANY (%(groups)s::bigint[])
      AND groups.paused_at IS NULL
      AND groups.backoff_since IS NULL
      AND (
          least(cursors.claimed, ranges.low)
              < pg_sequence_last_value(to_regclass('pgbus_stream_' || groups.stream_id || '_position'))
          OR {_HAS_RETRIES}
      )
      AND has_table_privilege(to_regclass('pgbus_stream_' || groups.stream_id), 'SELECT')
    ORDER BY stream.name, groups.name
    """
)

# For each group, the first entry after `handled` that was neither routed nor handled ahead of others.
FIRST_UNHANDLED = LogStatement(
    sql="""
    SELECT asked.group_id, entry.position, statement_timestamp() - entry.appended_at AS waited
    FROM unnest(%(logs)s::text[], %(groups)s::bigint[], %(handled)s::bigint[]) AS asked (log, group_id, handled)
    CROSS JOIN LATERAL (
        SELECT log.position, log.appended_at
        FROM pgbus_stream_0 AS log
        WHERE log.position > asked.handled
          AND NOT EXISTS (
              SELECT FROM pgbus_stream_routed AS routed
              WHERE routed.group_id = asked.group_id AND routed.position = log.position
              OFFSET 0
          )
        ORDER BY log.position
        LIMIT 1
    ) AS entry
    WHERE asked.log = 'pgbus_stream_0'
    """
)

# For each group that has one, the retry entry that has been due for longest and is the first of its key. It is sought
# in two samples, because snoozed entries can fill the first, and those that wait for a key the second. A running
# backlog is `suspect` without a crash.
FIRST_DUE = Statement(
    sql="""
    SELECT asked.group_id, due.waited, due.has_crashed, due.was_postponed
    FROM unnest(%(groups)s::bigint[]) AS asked (group_id)
    CROSS JOIN LATERAL (
        SELECT statement_timestamp() - sample.due_at AS waited,
               sample.until < statement_timestamp()
                   OR (sample.suspect AND (sample.until IS NULL OR sample.attempts > 0)) AS has_crashed,
               sample.key IS NOT NULL AND sample.attempts = 0 AND NOT sample.suspect AS was_postponed
        FROM (
            (
                SELECT position, key, due_at, until, attempts, suspect
                FROM pgbus_stream_exceptions
                WHERE group_id = asked.group_id AND status IN ('ready', 'running')
                ORDER BY position
                LIMIT %(limit)s::int
            ) UNION (
                SELECT position, key, due_at, until, attempts, suspect
                FROM pgbus_stream_exceptions
                WHERE group_id = asked.group_id AND status = 'ready'
                ORDER BY due_at
                LIMIT %(limit)s::int
            )
        ) AS sample
        WHERE sample.due_at <= statement_timestamp()
          AND (
              sample.key IS NULL
              OR sample.position = (
                  SELECT first.position
                  FROM pgbus_stream_exceptions AS first
                  WHERE first.group_id = asked.group_id
                    AND first.key BETWEEN sample.key AND sample.key
                    AND first.status <> 'dead'
                  ORDER BY first.key, first.position
                  LIMIT 1
              )
          )
        ORDER BY sample.due_at
        LIMIT 1
    ) AS due
    """
)

# For each group that has one, the first entry that has failed more than `failures` times over more than `period`.
# Entries that snooze or wait for a key can fill the first sample, so the others follow a retry until and while it runs.
# `attempts` includes a running call. A crash stores no `failed_at`, so the next claim stands in for it.
_FAILURE_COLUMNS = """position, exception, created_at, attempts - (status = 'running')::int AS failures,
    greatest(failed_at, CASE WHEN suspect OR failed_at IS NULL THEN advanced_at END) AS failed_at"""
FIRST_FAILING = Statement(
    sql=f"""
    SELECT asked.group_id, failing.position, failing.failures, failing.exception,
           statement_timestamp() - failing.created_at AS duration
    FROM unnest(%(groups)s::bigint[]) AS asked (group_id)
    CROSS JOIN LATERAL (
        SELECT sample.position, sample.failures, sample.exception, sample.created_at
        FROM (
            (
                SELECT {_FAILURE_COLUMNS}
                FROM pgbus_stream_exceptions
                WHERE group_id = asked.group_id AND status IN ('ready', 'running')
                ORDER BY position
                LIMIT (SELECT %(in_order)s::int) -- a known, large limit would make the planner sort
            ) UNION ALL (
                SELECT {_FAILURE_COLUMNS}
                FROM pgbus_stream_exceptions
                WHERE group_id = asked.group_id AND status = 'ready'
                  AND due_at > statement_timestamp() - interval '10 seconds' -- time for a worker to claim it
                ORDER BY due_at
                LIMIT %(limit)s::int
            ) UNION ALL (
                SELECT {_FAILURE_COLUMNS}
                FROM pgbus_stream_exceptions
                WHERE group_id = asked.group_id AND status = 'running'
                ORDER BY due_at
                LIMIT %(limit)s::int
            )
        ) AS sample
        WHERE sample.failures > %(failures)s::int
          AND sample.failed_at > sample.created_at + %(period)s::interval
        ORDER BY sample.position
        LIMIT 1
    ) AS failing
    """
)
