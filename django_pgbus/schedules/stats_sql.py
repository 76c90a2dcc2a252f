"""The read-only statements behind stats.py. Times are returned as microseconds since 1970, as in sql.py."""

from django_pgbus.postgres import Statement

# The state of a row of pgbus_schedules. The columns are not qualified, because the admin also uses this in a queryset.
STATE = """
    CASE WHEN removed_at IS NOT NULL THEN 'removed'
         WHEN paused_at IS NOT NULL THEN 'paused'
         WHEN error <> '' THEN 'failing'
         ELSE 'active' END"""

# The enabled schedules that are due first. Lateness counts from next_slot, because due_at moves forward at every retry of a
# failing schedule. Only due_at is indexed.
_SOONEST = """
    SELECT schedule.name, schedule.next_slot, schedule.error <> '' AS failing
    FROM pgbus_schedules AS schedule
    WHERE schedule.paused_at IS NULL AND schedule.removed_at IS NULL
    ORDER BY schedule.due_at
    LIMIT %(limit)s::int"""

ANY_EXISTS = Statement(sql="SELECT EXISTS (SELECT FROM pgbus_schedules) AS found")

# `lateness` is the same in every row: how long the most overdue schedule has waited.
COUNTS = Statement(
    sql=f"""
    SELECT counted.state, count(*) AS number,
           (SELECT greatest(extract(epoch FROM statement_timestamp() - min(soonest.next_slot)), 0)::float8
            FROM ({_SOONEST}) AS soonest) AS lateness
    FROM (SELECT {STATE} AS state FROM pgbus_schedules LIMIT %(limit)s::int) AS counted
    GROUP BY counted.state
    """  # noqa: S608
)

# Find the most overdue schedule.
LATE = Statement(
    sql=f"""
    SELECT soonest.name,
           extract(epoch FROM statement_timestamp() - soonest.next_slot)::float8 AS seconds,
           count(*) OVER () AS number
    FROM ({_SOONEST}) AS soonest
    WHERE soonest.next_slot < statement_timestamp() - %(more_than)s::interval
      AND (%(include_failing)s::boolean OR NOT soonest.failing)
    ORDER BY soonest.next_slot
    LIMIT 1
    """  # noqa: S608
)

RUN_TIME_TASKS = Statement(
    sql="""
    SELECT seen.task, min(seen.name) AS name, count(*) AS number
    FROM (
        SELECT schedule.task, schedule.name
        FROM pgbus_schedules AS schedule
        WHERE schedule.declared_by IS NULL AND schedule.paused_at IS NULL
        LIMIT %(limit)s::int
    ) AS seen
    GROUP BY seen.task
    ORDER BY seen.task
    """
)

NEWEST = Statement(
    sql=f"""
    SELECT schedule.id, schedule.name, schedule.task, schedule.payload, schedule.backend, schedule.queue, schedule.priority,
           schedule.cron, schedule.every, schedule.timezone, schedule.missed, schedule.max_missed, schedule.overlap,
           {STATE} AS state,
           schedule.declared_by IS NOT NULL AS in_code,
           schedule.paused_by,
           (extract(epoch FROM schedule.next_slot) * 1000000)::bigint AS next_slot,
           greatest(extract(epoch FROM statement_timestamp() - schedule.next_slot), 0)::float8 AS late_seconds,
           (extract(epoch FROM schedule.last_slot) * 1000000)::bigint AS last_slot,
           schedule.last_job_id, schedule.skips::text, schedule.error,
           (extract(epoch FROM schedule.error_at) * 1000000)::bigint AS error_at
    FROM pgbus_schedules AS schedule
    WHERE schedule.id < %(before)s::bigint
      AND strpos(lower(schedule.name), lower(%(name)s::text)) > 0
      AND (%(state)s::text IS NULL OR {STATE} = %(state)s::text)
    ORDER BY schedule.id DESC
    LIMIT %(limit)s::int
    """  # noqa: S608
)
