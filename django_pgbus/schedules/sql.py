"""
The SQL statements that read and write schedules.

Workers skip locked rows when they fire, so a caller's open transaction delays only the schedules that it changed. Times are
returned as microseconds since 1970, which does not depend on USE_TZ or on the session's time zone.

Some columns need explaining:

    next_slot     the schedule's first slot that was neither enqueued nor skipped
    due_at        the same, or the time of the next try after an error
    declared_by   a JSON array of the code versions that declare the row, or NULL if it was created at run time
    fingerprint   a code version: the hash of the @recurring schedules in one worker's code

A slot is one of the times at which a schedule is meant to run.

The jobs of a schedule with overlap="skip" are tracked in `pgbus_schedule_jobs`, so that a slot is skipped while one of
them is unfinished.
"""

from django_pgbus.schedules.history import MAX_RUNS
from django_pgbus.storage.postgres import Statement

# The columns that store.read_row() expects.
_ROW = """
           schedule.id, schedule.name, schedule.task, schedule.payload, schedule.backend, schedule.queue, schedule.priority,
           schedule.cron, schedule.every, schedule.timezone, schedule.missed, schedule.max_missed, schedule.overlap,
           schedule.declared_by::text, schedule.paused_at IS NOT NULL AS paused,
           (extract(epoch FROM schedule.removed_at) * 1000000)::bigint AS removed_at,
           (extract(epoch FROM schedule.next_slot) * 1000000)::bigint AS next_slot,
           (extract(epoch FROM schedule.last_slot) * 1000000)::bigint AS last_slot,
           schedule.last_job_id, schedule.history::text, schedule.skips::text, schedule.error,
           schedule.tenant, schedule.tenant_id, schedule.runs_in_tenant AND schedule.declared_by IS NULL AS runs_in_tenant"""

NOW = Statement(sql="SELECT (extract(epoch FROM statement_timestamp()) * 1000000)::bigint AS now")

# --- firing ---------------------------------------------------------------------------------------------

# Find when the next schedule is due, with one index lookup. An idle scheduler polls with only this statement. A @recurring
# schedule counts only if this worker's code declares it. `after` passes over due rows that another transaction has locked.
# `excluded_tasks` are those that this worker has failed to import.
NEXT_DUE = Statement(
    sql="""
    SELECT (extract(epoch FROM statement_timestamp()) * 1000000)::bigint AS now,
           (SELECT (extract(epoch FROM schedule.due_at) * 1000000)::bigint
            FROM pgbus_schedules AS schedule
            WHERE schedule.paused_at IS NULL AND schedule.removed_at IS NULL
              AND schedule.due_at > coalesce(%(after)s::timestamptz, '-infinity')
              AND (schedule.declared_by IS NULL OR schedule.declared_by ? %(version)s::text)
              AND schedule.task <> ALL (%(excluded_tasks)s::text[])
            ORDER BY schedule.due_at
            LIMIT 1) AS due_at
    """
)

# Lock the due schedules that this worker can fire: its code (`version`) must declare a @recurring one, and it must not have
# failed to import the task (`excluded_tasks`). `now` overrides the database's clock, in test helpers and for `--burst`.
LOCK_DUE = Statement(
    sql=f"""
    SELECT {_ROW},
           (extract(epoch FROM coalesce(%(now)s::timestamptz, statement_timestamp())) * 1000000)::bigint AS now
    FROM pgbus_schedules AS schedule
    WHERE schedule.paused_at IS NULL AND schedule.removed_at IS NULL
      AND schedule.due_at <= coalesce(%(now)s::timestamptz, statement_timestamp())
      AND (schedule.declared_by IS NULL OR schedule.declared_by ? %(version)s::text)
      AND schedule.task <> ALL (%(excluded_tasks)s::text[])
    ORDER BY schedule.due_at
    LIMIT %(limit)s::int
    FOR UPDATE SKIP LOCKED
    """,
    locks=("schedules",),
)

# Move schedules that the caller has locked and fired to their next slot, and clear their error. Slots are given in
# microseconds. NULL in `slot`, `job_id` or `skips` keeps the stored value, as when no job was enqueued.
ADVANCE = Statement(
    sql="""
    UPDATE pgbus_schedules AS schedule
    SET next_slot = to_timestamp(fired.next_slot / 1e6),
        due_at = to_timestamp(fired.next_slot / 1e6),
        last_slot = coalesce(to_timestamp(fired.slot / 1e6), schedule.last_slot),
        last_job_id = coalesce(fired.job_id, schedule.last_job_id),
        last_enqueued_at = CASE WHEN fired.job_id IS NULL THEN schedule.last_enqueued_at ELSE statement_timestamp() END,
        history = fired.history::jsonb,
        skips = coalesce(fired.skips::jsonb, schedule.skips),
        error = '',
        error_at = NULL
    FROM unnest(%(ids)s::bigint[], %(next_slots)s::float8[], %(slots)s::float8[], %(job_ids)s::bigint[], %(skips)s::text[],
                %(histories)s::text[])
         AS fired (id, next_slot, slot, job_id, skips, history)
    WHERE schedule.id = ANY (%(ids)s::bigint[])
      AND schedule.id = fired.id
    """,
    locks=("schedules",),
    again=("schedules",),
)

# Record an error and a retry time for schedules that the caller has locked. `next_slot` stays, so no run is lost.
# `error` is NULL if the enqueue only met a lock. `retry_at` is NULL if the schedules should stay due for another worker.
POSTPONE = Statement(
    sql="""
    UPDATE pgbus_schedules AS schedule
    SET due_at = coalesce(%(retry_at)s::timestamptz, schedule.due_at),
        error = coalesce(%(error)s::text, schedule.error),
        error_at = CASE WHEN %(error)s::text IS NULL THEN schedule.error_at ELSE statement_timestamp() END
    WHERE schedule.id = ANY (%(ids)s::bigint[])
    """,
    locks=("schedules",),
    again=("schedules",),
)

# --- overlap --------------------------------------------------------------------------------------------

_JOBS_BEFORE_LAST = """
            (SELECT id, task, payload FROM {} WHERE id < untracked.last_job_id ORDER BY id DESC LIMIT %(limit)s::int)"""
_EARLIER_JOBS = " UNION ALL".join(
    map(_JOBS_BEFORE_LAST.format, ("pgbus_messages", "pgbus_delayed", "pgbus_blocked_executions", "pgbus_dead_letters"))
)

# Start tracking the jobs of schedules whose last job is not tracked, for example because they allowed overlaps when it was
# enqueued. This tracks that job and the schedule's earlier ones. A job does not store its schedule, so the earlier ones are
# recognised by their task, and by a payload that has a slot and the schedule's arguments. A job that is already tracked is
# left out, because it may belong to another schedule with the same task and arguments.
ADOPT_JOBS = Statement(
    sql=f"""
    WITH untracked AS MATERIALIZED (
        -- `arguments` is the payload without its outer braces, because a job's payload has further keys.
        SELECT schedule.id, schedule.task, schedule.last_job_id, left(substr(ltrim(schedule.payload), 2), -1) AS arguments
        FROM pgbus_schedules AS schedule
        WHERE schedule.id = ANY (%(ids)s::bigint[])
          AND (SELECT true FROM pgbus_schedule_jobs
               WHERE job_id = schedule.last_job_id AND schedule_id = schedule.id) IS NULL
    )
    INSERT INTO pgbus_schedule_jobs (schedule_id, job_id)
    SELECT untracked.id, found.id
    FROM untracked
    CROSS JOIN LATERAL (
        SELECT untracked.last_job_id
        UNION ALL
        SELECT job.id
        FROM ({_EARLIER_JOBS}
        ) AS job
        WHERE job.task = untracked.task
          AND starts_with(job.payload::text, '{{"slot":"')
          AND strpos(job.payload::text, untracked.arguments) > 0
          AND (SELECT true FROM pgbus_schedule_jobs WHERE job_id = job.id ORDER BY schedule_id LIMIT 1) IS NULL
    ) AS found (id)
    ON CONFLICT DO NOTHING
    """
)

# Return one unfinished job of each schedule, and stop tracking the jobs that have ended. One statement reads all job
# tables, so a job that moves between them is seen in one of them. A schedule's last job stays tracked even if it has
# ended. Otherwise ADOPT_JOBS would take it for an untracked job, and search the job tables at every slot.
UNFINISHED_JOBS = Statement(
    sql="""
    WITH checked AS MATERIALIZED (
        SELECT schedule.id AS schedule_id, tracked.job_id, tracked.job_id = schedule.last_job_id AS is_last,
               job.id, job.is_dead,
               -- Number each schedule's dead letters, newest first.
               count(*) FILTER (WHERE job.is_dead) OVER (PARTITION BY schedule.id ORDER BY tracked.job_id DESC) AS failed
        FROM pgbus_schedules AS schedule
        CROSS JOIN LATERAL (
            -- The row of a chain or gather lists all its jobs.
            SELECT job_id, coalesce(started_ids::bigint[], ARRAY[job_id]) AS ids
            FROM pgbus_schedule_jobs
            WHERE schedule_id = schedule.id
            ORDER BY job_id DESC
            LIMIT %(limit)s::int
        ) AS tracked
        -- Find one of these jobs, preferring an unfinished one to a dead letter. Its id is NULL if all are archived.
        LEFT JOIN LATERAL (
            SELECT id, false FROM pgbus_messages WHERE id = ANY (tracked.ids)
            UNION ALL
            SELECT id, false FROM pgbus_delayed WHERE id = ANY (tracked.ids)
            UNION ALL
            SELECT id, false FROM pgbus_blocked_executions WHERE id = ANY (tracked.ids)
            UNION ALL
            SELECT id, true FROM pgbus_dead_letters WHERE id = ANY (tracked.ids)
            ORDER BY 2, 1
            LIMIT 1
        ) AS job (id, is_dead) ON true
        WHERE schedule.id = ANY (%(ids)s::bigint[])
    ), forgotten AS (
        -- The newest dead letters stay tracked, because a redrive makes them unfinished again.
        DELETE FROM pgbus_schedule_jobs
        WHERE ctid = ANY (ARRAY(
            SELECT (SELECT ctid FROM pgbus_schedule_jobs WHERE schedule_id = checked.schedule_id AND job_id = checked.job_id)
            FROM checked
            WHERE NOT is_last AND (id IS NULL OR (is_dead AND failed > %(max_failed)s::int))
        ))
    )
    SELECT schedule_id, min(id) FROM checked WHERE NOT is_dead GROUP BY schedule_id
    """,
    locks=("schedule_jobs",),
)

TRACK_JOBS = Statement(
    sql="""
    INSERT INTO pgbus_schedule_jobs (schedule_id, job_id)
    SELECT * FROM unnest(%(schedule_ids)s::bigint[], %(job_ids)s::bigint[])
    ON CONFLICT DO NOTHING
    """
)

# --- wrong clocks ---------------------------------------------------------------------------------------
# A database clock that was ahead leaves schedules due, and versions alive, far in the future. clock.py moves them back.

# List the schedules that are not due yet, so that the caller can find those that wait longer than their timing allows. It
# computes that once for all with the same timing and due time. `is_retry` means that `due_at` is a retry after an error.
WAITING = Statement(
    sql="""
    SELECT cron, every, timezone, due_at > next_slot AS is_retry, array_agg(id) AS ids, min(name) AS name,
           (extract(epoch FROM due_at) * 1000000)::bigint AS due_at,
           (extract(epoch FROM coalesce(%(now)s::timestamptz, statement_timestamp())) * 1000000)::bigint AS now
    FROM (
        SELECT id, name, cron, every, timezone, next_slot, due_at
        FROM pgbus_schedules
        WHERE paused_at IS NULL AND removed_at IS NULL
          AND due_at > coalesce(%(now)s::timestamptz, statement_timestamp())
        ORDER BY due_at DESC
        LIMIT %(limit)s::int
    ) AS waiting
    GROUP BY cron, every, timezone, is_retry, waiting.due_at
    ORDER BY waiting.due_at DESC
    """
)

# Lock the schedules from WAITING that are due too late, and read them again, because they may have changed since.
LOCK_WAITING = Statement(
    sql=f"""
    SELECT {_ROW},
           (extract(epoch FROM schedule.due_at) * 1000000)::bigint AS due_at,
           (extract(epoch FROM coalesce(%(now)s::timestamptz, statement_timestamp())) * 1000000)::bigint AS now
    FROM pgbus_schedules AS schedule
    WHERE schedule.id = ANY (%(ids)s::bigint[])
    ORDER BY schedule.id
    FOR UPDATE SKIP LOCKED
    """,
    locks=("schedules",),
)

# Move the schedules from LOCK_WAITING back to their first slot that has not been fired. `history` records the fired slots,
# so that those which ran early under the wrong clock do not run again.
REWIND = Statement(
    sql="""
    UPDATE pgbus_schedules AS schedule
    SET next_slot = to_timestamp(moved.next_slot / 1e6),
        due_at = to_timestamp(moved.next_slot / 1e6),
        history = moved.history::jsonb
    FROM unnest(%(ids)s::bigint[], %(next_slots)s::float8[], %(histories)s::text[]) AS moved (id, next_slot, history)
    WHERE schedule.id = ANY (%(ids)s::bigint[])
      AND schedule.id = moved.id
    """,
    locks=("schedules",),
    again=("schedules",),
)

# A code version that was renewed while the clock was ahead expires far in the future. It would count as running long after
# its workers have stopped, so its schedules would not be marked as removed. Make it expire one lease from now. `margin`
# spares a version whose workers merely use a longer lease.
SHORTEN_VERSIONS = Statement(
    sql="""
    UPDATE pgbus_schedule_versions
    SET expires_at = statement_timestamp() + %(lease)s::interval
    WHERE fingerprint = ANY (ARRAY(
        SELECT fingerprint
        FROM pgbus_schedule_versions
        WHERE expires_at > statement_timestamp() + %(lease)s::interval + %(margin)s::interval
        ORDER BY fingerprint
        LIMIT %(limit)s::int
        FOR UPDATE SKIP LOCKED
    ))
    """,
    locks=("schedule_versions",),
)

# --- single schedules -----------------------------------------------------------------------------------

FIND = Statement(
    sql=f"""
    SELECT {_ROW}
    FROM pgbus_schedules AS schedule
    WHERE schedule.name = ANY (%(names)s::text[])
    """
)

# Lists those of the named schedules that @recurring has declared. `migrate` runs this before it applies migrations.
IN_CODE = Statement(
    sql="""
    SELECT name, payload, last_job_id, history::text AS history, removed_at IS NOT NULL AS is_removed,
           paused_at IS NOT NULL AS is_paused
    FROM pgbus_schedules
    WHERE name = ANY (%(names)s::text[]) AND declared_by IS NOT NULL
    """
)

# Whether one of these jobs is unfinished or a dead letter. `migrate` runs this before it applies migrations.
HAS_OPEN_JOB = Statement(
    sql="""
    SELECT EXISTS (SELECT FROM pgbus_messages WHERE id = ANY (%(ids)s::bigint[]))
        OR EXISTS (SELECT FROM pgbus_delayed WHERE id = ANY (%(ids)s::bigint[]))
        OR EXISTS (SELECT FROM pgbus_blocked_executions WHERE id = ANY (%(ids)s::bigint[]))
        OR EXISTS (SELECT FROM pgbus_dead_letters WHERE id = ANY (%(ids)s::bigint[])) AS has_open_job
    """
)

LOCK = Statement(
    sql=f"""
    SELECT {_ROW}
    FROM pgbus_schedules AS schedule
    WHERE schedule.name = %(name)s::text
    ORDER BY schedule.id
    FOR UPDATE
    """,
    locks=("schedules",),
)

# Insert a schedule. If another transaction is inserting the same name, wait for it, and insert nothing if it commits.
INSERT = Statement(
    sql="""
    INSERT INTO pgbus_schedules (name, task, payload, backend, queue, priority, cron, every, timezone, missed, max_missed,
                                 overlap, declared_by, next_slot, due_at)
    VALUES (%(name)s::text, %(task)s::text, %(payload)s::text, %(backend)s::text, %(queue)s::text, %(priority)s::smallint,
            %(cron)s::text, %(every)s::interval, %(timezone)s::text, %(missed)s::text, %(max_missed)s::int,
            %(overlap)s::text, %(declared_by)s::text::jsonb, %(next_slot)s::timestamptz, %(next_slot)s::timestamptz)
    ON CONFLICT (name) DO NOTHING
    """
)

# Record the tenant that has created a schedule at run time. The caller has inserted or locked the row.
SET_TENANT = Statement(
    sql="""
    UPDATE pgbus_schedules
    SET tenant = %(tenant)s::text, tenant_id = %(tenant_id)s::text, runs_in_tenant = %(tenant)s::text IS NOT NULL
    WHERE name = %(name)s::text
    """,
    locks=("schedules",),
    again=("schedules",),
)

# Replace the definition of a schedule that the caller has locked. A paused schedule stays paused.
UPDATE = Statement(
    sql="""
    UPDATE pgbus_schedules
    SET task = %(task)s::text,
        payload = %(payload)s::text,
        backend = %(backend)s::text,
        queue = %(queue)s::text,
        priority = %(priority)s::smallint,
        cron = %(cron)s::text,
        every = %(every)s::interval,
        timezone = %(timezone)s::text,
        missed = %(missed)s::text,
        max_missed = %(max_missed)s::int,
        overlap = %(overlap)s::text,
        declared_by = %(declared_by)s::text::jsonb,
        removed_at = NULL,
        next_slot = %(next_slot)s::timestamptz,
        due_at = %(next_slot)s::timestamptz,
        error = '',
        error_at = NULL
    WHERE name = %(name)s::text
    """,
    locks=("schedules",),
    again=("schedules",),
)

DELETE = Statement(
    sql="""
    DELETE FROM pgbus_schedules
    WHERE id = ANY (%(ids)s::bigint[])
    """,
    locks=("schedules",),
    again=("schedules",),
)

PAUSE = Statement(
    sql="""
    UPDATE pgbus_schedules
    SET paused_at = statement_timestamp(),
        paused_by = %(by)s::text
    WHERE id = %(id)s::bigint
    """,
    locks=("schedules",),
    again=("schedules",),
)

RESUME = Statement(
    sql="""
    UPDATE pgbus_schedules
    SET paused_at = NULL,
        paused_by = '',
        next_slot = %(next_slot)s::timestamptz,
        due_at = %(next_slot)s::timestamptz
    WHERE id = %(id)s::bigint
    """,
    locks=("schedules",),
    again=("schedules",),
)

RECORD_MANUAL_RUN = Statement(
    sql="""
    UPDATE pgbus_schedules
    SET last_slot = %(slot)s::timestamptz,
        last_job_id = %(job_id)s::bigint,
        history = %(history)s::text::jsonb,
        last_enqueued_at = statement_timestamp()
    WHERE id = %(id)s::bigint
    """,
    locks=("schedules",),
    again=("schedules",),
)

# --- schedules in code ----------------------------------------------------------------------------------

# Record that a worker still runs this version. `declared` is the number of rows that list the version and are not marked
# as removed. If that equals the number of schedules in the code, the table is up to date.
RENEW_VERSION = Statement(
    sql="""
    INSERT INTO pgbus_schedule_versions AS version (fingerprint, expires_at)
    VALUES (%(version)s::text, statement_timestamp() + %(lease)s::interval)
    ON CONFLICT (fingerprint) DO UPDATE
    SET expires_at = greatest(version.expires_at, excluded.expires_at)
    RETURNING (SELECT count(*)
               FROM pgbus_schedules AS schedule
               WHERE schedule.declared_by IS NOT NULL
                 AND schedule.declared_by ? %(version)s::text
                 AND schedule.removed_at IS NULL) AS declared
    """,
    locks=("schedule_versions",),
)

# Compare the code versions that declare a schedule with this worker's version. The worker must not overwrite the definition
# of a version that `is_newer` and `is_alive`. Workers cannot renew their version while PostgreSQL is down. So for one lease
# after PostgreSQL has started, a version from before the start counts as alive even if it has expired. `is_renewed` is
# false in that case, which tells the caller to check again later.
VERSIONS = Statement(
    sql="""
    SELECT version.fingerprint,
           version.first_seen_at > mine.first_seen_at AS is_newer,
           version.expires_at > statement_timestamp() AS is_renewed,
           version.expires_at > statement_timestamp()
               OR (version.first_seen_at < pg_postmaster_start_time()
                   AND statement_timestamp() < pg_postmaster_start_time() + %(lease)s::interval) AS is_alive
    FROM pgbus_schedule_versions AS version
    JOIN pgbus_schedule_versions AS mine ON mine.fingerprint = %(version)s::text
    WHERE version.fingerprint = ANY (%(fingerprints)s::text[])
    """
)

# Add this worker's version to `declared_by` of the schedules that its code defines exactly as they are stored, and drop
# deleted versions from that list. A running worker now declares these schedules, so their mark as removed is cleared. So is
# any error, which makes the slot that failed due again.
#
# The caller has compared the definitions without a lock, and `seen` is the `declared_by` that it read. Whoever changes a
# definition also replaces `declared_by`, so a row in which that column differs is left alone.
ADD_VERSION = Statement(
    sql="""
    UPDATE pgbus_schedules AS schedule
    SET declared_by = (
            SELECT jsonb_agg(listed.fingerprint ORDER BY listed.fingerprint COLLATE "C")
            FROM (
                SELECT fingerprint::text FROM pgbus_schedule_versions WHERE schedule.declared_by ? fingerprint
                UNION
                SELECT %(version)s::text
            ) AS listed
        ),
        removed_at = NULL,
        due_at = schedule.next_slot,
        error = '',
        error_at = NULL
    WHERE schedule.id = ANY (ARRAY(
        SELECT stored.id
        FROM pgbus_schedules AS stored
        JOIN unnest(%(ids)s::bigint[], %(seen)s::text[]) AS seen (id, declared_by) ON seen.id = stored.id
        WHERE stored.id = ANY (%(ids)s::bigint[])
          AND stored.declared_by = seen.declared_by::jsonb
        FOR UPDATE OF stored SKIP LOCKED
    ))
    """,
    locks=("schedules",),
)

# --- sweeps ---------------------------------------------------------------------------------------------

# Mark as removed the @recurring schedules that no running worker's code declares. If a worker that declares one starts
# while this runs, it notices the mark at its next RENEW_VERSION and clears it. `broken_prefixes` are the apps with a module
# that failed to import and may still declare schedules. Their schedules are spared until they are `max_wait` overdue.
MARK_REMOVED = Statement(
    sql="""
    WITH live AS (
        SELECT fingerprint::text FROM pgbus_schedule_versions WHERE expires_at > statement_timestamp()
    )
    UPDATE pgbus_schedules
    SET removed_at = statement_timestamp()
    WHERE id = ANY (ARRAY(
        SELECT schedule.id
        FROM pgbus_schedules AS schedule
        WHERE schedule.declared_by IS NOT NULL
          AND schedule.removed_at IS NULL
          AND NOT schedule.declared_by ?| ARRAY(SELECT fingerprint FROM live)
          AND NOT (schedule.task ^@ ANY (%(broken_prefixes)s::text[])
                   AND schedule.next_slot > statement_timestamp() - %(max_wait)s::interval)
        ORDER BY schedule.id
        LIMIT %(limit)s::int
        FOR UPDATE SKIP LOCKED
    ))
    """,
    locks=("schedules",),
)

# Delete schedules that were removed from the code long ago. A paused one is kept, so that it is still paused if its code
# comes back.
PURGE_REMOVED = Statement(
    sql="""
    DELETE FROM pgbus_schedules
    WHERE id = ANY (ARRAY(
        SELECT id
        FROM pgbus_schedules
        WHERE declared_by IS NOT NULL
          AND removed_at < statement_timestamp() - %(retention)s::interval
          AND paused_at IS NULL
        ORDER BY id
        LIMIT %(limit)s::int
        FOR UPDATE SKIP LOCKED
    ))
    """,
    locks=("schedules",),
)

# Delete the tracked jobs of schedules that were deleted or now allow overlaps.
PURGE_JOBS = Statement(
    sql="""
    DELETE FROM pgbus_schedule_jobs
    WHERE ctid = ANY (ARRAY(
        SELECT tracked.ctid
        FROM pgbus_schedule_jobs AS tracked
        WHERE NOT EXISTS (SELECT FROM pgbus_schedules WHERE id = tracked.schedule_id AND overlap = 'skip')
        ORDER BY tracked.schedule_id, tracked.job_id
        LIMIT %(limit)s::int
        FOR UPDATE OF tracked SKIP LOCKED
    ))
    """,
    locks=("schedule_jobs",),
)

PURGE_VERSIONS = Statement(
    sql="""
    DELETE FROM pgbus_schedule_versions
    WHERE fingerprint = ANY (ARRAY(
        SELECT fingerprint
        FROM pgbus_schedule_versions
        WHERE expires_at < statement_timestamp() - %(retention)s::interval
        ORDER BY fingerprint
        LIMIT %(limit)s::int
        FOR UPDATE SKIP LOCKED
    ))
    """,
    locks=("schedule_versions",),
)


# --- The read-only statements behind stats.py ---------------------------------------------------------------

# Whether the newest of a schedule's jobs that has ended is a dead letter. `history -> 'runs'` lists the last MAX_RUNS jobs
# as [id, slot, is manual], newest first. The subquery `run` yields `last_job_id` and then their ids, and the WHERE clause
# passes over those that are still queued, delayed or parked.
#
# A frequent schedule can push each failing job off that list before the job runs out of attempts, so no dead letter would
# ever be seen. If the oldest job of a full list waits for a retry, it is therefore not passed over, and counts as dead.
#
# `(SELECT true ...) IS NULL` means NOT EXISTS. It is one lookup by primary key, where EXISTS could hash a whole table.
_LAST_JOB_DIED = f"""
    (SELECT true FROM pgbus_archive WHERE id = last_job_id) IS NULL AND (
        SELECT (SELECT true FROM pgbus_dead_letters WHERE id = run.job)
               OR (SELECT true FROM pgbus_delayed WHERE id = run.job)
        FROM (
            SELECT job::bigint
            FROM jsonb_path_query(jsonb_build_array(jsonb_build_array(last_job_id)) || coalesce(history -> 'runs', '[]'),
                                  '$[*][0] ? (@.type() == "number")') AS job
        ) AS run
        WHERE (SELECT true FROM pgbus_messages WHERE id = run.job) IS NULL
          AND (SELECT true FROM pgbus_delayed WHERE id = run.job
               AND (reason = 'retry' AND id::text = history -> 'runs' -> {MAX_RUNS - 1} ->> 0) IS NOT TRUE) IS NULL
          AND (SELECT true FROM pgbus_blocked_executions WHERE id = run.job) IS NULL
        LIMIT 1
    )"""

# The state of a row of pgbus_schedules. The columns are not qualified, because the admin also uses this in a queryset.
# _LAST_JOB_DIED costs several lookups for each schedule, so it is evaluated only if pgbus_dead_letters is not empty.
STATE = f"""
    CASE WHEN removed_at IS NOT NULL THEN 'removed'
         WHEN paused_at IS NOT NULL THEN 'paused'
         WHEN error <> '' THEN 'failing'
         WHEN last_job_id IS NOT NULL AND (SELECT true FROM pgbus_dead_letters ORDER BY id LIMIT 1) AND {_LAST_JOB_DIED}
             THEN 'failing'
         ELSE 'active' END"""

# The failing and the late schedules: how many there are of each, and the first names.
TROUBLED = Statement(
    sql=f"""
    SELECT state, count(*) AS number, (array_agg(name::text ORDER BY name))[:%(names)s::int] AS names
    FROM (
        SELECT name, next_slot, {STATE} AS state
        FROM pgbus_schedules
        WHERE paused_at IS NULL AND removed_at IS NULL
        ORDER BY due_at
        LIMIT %(limit)s::int
    ) AS enabled
    WHERE state = 'failing' OR next_slot < statement_timestamp() - %(late)s::interval
    GROUP BY state
    """
)

# The enabled schedules that are due first. Lateness counts from next_slot, because due_at moves forward at every retry of a
# failing schedule. The rows are still chosen by due_at, because next_slot has no index.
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
    """
)

# Return the most overdue schedule. `number` counts those that are overdue by `more_than`. A schedule with an error counts
# only with `include_failing`.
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
    """
)

# The tasks of the unpaused schedules that were created at run time, each with its number of schedules and one's name.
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
           schedule.last_job_id, schedule.history::text, schedule.skips::text, schedule.error,
           (extract(epoch FROM schedule.error_at) * 1000000)::bigint AS error_at
    FROM pgbus_schedules AS schedule
    WHERE schedule.id < %(before)s::bigint
      AND strpos(lower(schedule.name), lower(%(name)s::text)) > 0
      AND (%(state)s::text IS NULL OR {STATE} = %(state)s::text)
    ORDER BY schedule.id DESC
    LIMIT %(limit)s::int
    """
)


# The conditions under which the sweeps have work. The worker checks those of all features in one statement.
IN_USE = {"schedules_in_code": "EXISTS (SELECT FROM pgbus_schedule_versions)"}
