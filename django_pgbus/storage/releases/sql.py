"""
The SQL that stores and reads the project's releases. A release is one version of the project's code.

Its `fingerprint` is a hash of everything that a process has declared. Its `core` is a hash of only those modules that both
`migrate` and workers import, so releases with the same `core` are the same code.
A release is live while a worker process runs it, and for one lease after a supervisor has begun to replace such a process.
"""

from django_pgbus.storage.postgres import Statement

# No worker can send a heartbeat while PostgreSQL is down, so after a restart each has one lease period to return.
_HAS_PROCESS = """release.fingerprint IN (
    SELECT worker.release
    FROM pgbus_workers AS worker
    WHERE worker.release IS NOT NULL
      AND greatest(worker.beat_at, pg_postmaster_start_time()) + worker.lease > statement_timestamp()
)"""

# Yields `supervisor` and `until` for each replacement that still keeps `release` live. `migrate` reads the releases before
# it adds the column `replacements`. The unqualified name then means the NULL of `without_column`.
_REPLACEMENTS = """(
    SELECT replacement.supervisor, replacement.until::timestamptz
    FROM (SELECT NULL::jsonb AS replacements) AS without_column
    CROSS JOIN LATERAL jsonb_each_text((SELECT replacements FROM (SELECT release.*) AS own))
        AS replacement (supervisor, until)
    WHERE replacement.until::timestamptz > statement_timestamp()
)"""

_IS_LIVE = f"({_HAS_PROCESS} OR EXISTS {_REPLACEMENTS})"

# A time as microseconds since 1970, for comparing it with the times of jobs. Without USE_TZ, a plain timestamp would
# arrive in Python without its time zone.
_MICROSECONDS = "(extract(epoch FROM {}) * 1e6)::bigint"

# Whether a deploy may be under way: within ten minutes, a worker has started or the last one of a release has stopped.
# A worker that has not stored its release yet always counts.
IS_DEPLOYING = f"""(EXISTS (
    SELECT FROM pgbus_workers WHERE release IS NULL OR started_at > statement_timestamp() - interval '10 minutes'
) OR EXISTS (
    SELECT FROM pgbus_releases AS release
    WHERE release.worked_at > statement_timestamp() - interval '10 minutes' AND NOT {_HAS_PROCESS}
))"""

# Store a release for `migrate` (if `migrates` is true) or for a worker, and return when it was first seen.
#
# - `migrate` sets `migrated_at`, and makes the release the newest even if it is already stored.
# - A worker sets `worked_at`. If its row is new, it copies `first_seen_at` and `deployed_at` from the releases with the
#   `same` core, if there are any. Otherwise a worker of old code would look like a new deploy just because it has
#   imported other modules, and so has another fingerprint.
#
# `max()` makes the SELECT return exactly one row, even if no release has the same core.
STORE = Statement(
    sql=f"""
    INSERT INTO pgbus_releases AS release (fingerprint, core, apps, declarations, first_seen_at, deployed_at, migrated_at,
                                           worked_at)
    SELECT %(fingerprint)s::text, %(core)s::text, %(apps)s::jsonb, %(declarations)s::jsonb,
           coalesce(max(same.first_seen_at) FILTER (WHERE NOT %(migrates)s::boolean), statement_timestamp()),
           coalesce(max(same.deployed_at) FILTER (WHERE NOT %(migrates)s::boolean), statement_timestamp()),
           CASE WHEN %(migrates)s::boolean THEN statement_timestamp() END,
           CASE WHEN NOT %(migrates)s::boolean THEN statement_timestamp() END
    FROM pgbus_releases AS same
    WHERE same.core = %(core)s::text
    ON CONFLICT (fingerprint) DO UPDATE
    SET deployed_at = coalesce(excluded.migrated_at, release.deployed_at),
        migrated_at = coalesce(excluded.migrated_at, release.migrated_at),
        worked_at = coalesce(excluded.worked_at, release.worked_at)
    RETURNING {_MICROSECONDS.format("release.first_seen_at")} AS first_seen_at
    """,
    locks=("releases",),
)

# How the declarations of one kind (`kind.value`) differ from those of the previous release (`kind.previous`). This is a
# JSON object with each new or changed declaration, and with null for each removed name.
_CHANGES_OF_KIND = """(
    SELECT jsonb_object_agg(change.key, change.value)
    FROM (
        SELECT one.key, one.value
        FROM jsonb_each(kind.value) AS one
        WHERE one.value IS DISTINCT FROM kind.previous -> one.key
        UNION ALL
        SELECT name, NULL FROM jsonb_object_keys(kind.previous) AS name WHERE NOT kind.value ? name
    ) AS change
)"""

# How `release.declarations` differ from `release.previous`, by kind. An unchanged kind is null:
#
#     {"task": {"shop.tasks.added": [...], "shop.tasks.removed": null}, "handler": null}
#
# `OFFSET 0` keeps the planner from merging the subquery into the rest. PostgreSQL then decompresses the previous
# declarations once per kind, not once per name.
_CHANGES = f"""(
    SELECT coalesce(jsonb_object_agg(kind.key,
               CASE WHEN kind.value IS DISTINCT FROM kind.previous THEN {_CHANGES_OF_KIND} END), jsonb_build_object())
    FROM (SELECT key, value, release.previous -> key AS previous FROM jsonb_each(release.declarations) OFFSET 0) AS kind
)"""

# List up to `limit` releases: the live ones first, then the newest. Besides the table's columns, a row has:
#
# - nth: its place in `history`. Each release is sent as its changes to the one before it, so that order keeps releases
#   with the same apps together: they differ little.
# - contents: the JSON `[apps, changes to the previous release in history]`. It is NULL if the caller has `cached` it.
# - now, clock: the database's time, as a timestamp and in microseconds.
RELEASES = Statement(
    sql=f"""
    SELECT release.fingerprint, release.core, release.deployed_at, release.migrated_at, release.worked_at,
           release.first_seen_at, release.is_live, release.nth,
           CASE
               WHEN release.fingerprint <> ALL (%(cached)s::text[])
               THEN jsonb_build_array(release.apps, {_CHANGES})::text
           END AS contents,
           statement_timestamp() AS now, {_MICROSECONDS.format("statement_timestamp()")} AS clock
    FROM (
        SELECT listed.*, row_number() OVER history AS nth, lag(listed.declarations) OVER history AS previous
        FROM (
            SELECT release.*, {_IS_LIVE} AS is_live
            FROM pgbus_releases AS release
            ORDER BY is_live DESC, release.deployed_at DESC, release.fingerprint
            LIMIT %(limit)s::int
        ) AS listed
        WINDOW history AS (ORDER BY listed.apps, listed.deployed_at, listed.fingerprint)
    ) AS release
    ORDER BY release.is_live DESC, release.deployed_at DESC, release.fingerprint
    """
)

# Keep the release of a process that is being replaced live for one lease. Run this before the process's row is deleted.
BEGIN_REPLACEMENT = Statement(
    sql=f"""
    UPDATE pgbus_releases AS release
    SET replacements = coalesce((SELECT jsonb_object_agg(supervisor, until) FROM {_REPLACEMENTS} AS earlier), '{{}}')
                       || jsonb_build_object(worker.supervisor, statement_timestamp() + worker.lease)
    FROM pgbus_workers AS worker
    WHERE worker.id = %(worker)s::uuid
      AND worker.supervisor IS NOT NULL
      AND release.fingerprint = worker.release
    """,
    locks=("releases",),
)

# A supervisor that stops replaces no process any more.
END_REPLACEMENTS = Statement(
    sql="""
    UPDATE pgbus_releases
    SET replacements = nullif(replacements - %(supervisor)s::text, '{}')
    WHERE fingerprint = ANY (ARRAY(
        SELECT fingerprint
        FROM pgbus_releases
        WHERE replacements ? %(supervisor)s::text
        ORDER BY fingerprint
        FOR UPDATE
    ))
    """,
    locks=("releases",),
)

# Set `worked_at` of the live releases to now. A worker's row is deleted when it stops, so afterwards only `worked_at` tells
# how long ago its release ran. A locked row is left to the next sweep.
MARK_WORKED = Statement(
    sql=f"""
    UPDATE pgbus_releases
    SET worked_at = statement_timestamp()
    WHERE fingerprint = ANY (ARRAY(
        SELECT release.fingerprint
        FROM pgbus_releases AS release
        WHERE {_IS_LIVE}
        ORDER BY release.fingerprint
        LIMIT %(limit)s::int
        FOR UPDATE OF release SKIP LOCKED
    ))
    """,
    locks=("releases",),
)

# Delete up to `limit` releases that are neither live nor among the `kept` most recently used ones.
PURGE = Statement(
    sql=f"""
    DELETE FROM pgbus_releases
    WHERE fingerprint = ANY (ARRAY(
        SELECT release.fingerprint
        FROM pgbus_releases AS release
        WHERE NOT {_IS_LIVE}
          AND release.fingerprint NOT IN (
              SELECT used.fingerprint
              FROM pgbus_releases AS used
              ORDER BY greatest(used.deployed_at, used.worked_at) DESC
              LIMIT %(kept)s::int
          )
        ORDER BY release.fingerprint
        LIMIT %(limit)s::int
        FOR UPDATE SKIP LOCKED
    ))
    """,
    locks=("releases",),
)

# Count the unfinished jobs of each task. At most `rows` rows of each table are read, so that a backlog cannot make this
# slow. A job with a topic runs an event handler and not a task, so it is left out.
WAITING_TASKS = Statement(
    sql="""
    SELECT job.task, count(*) AS jobs
    FROM (
        (SELECT task, topic FROM pgbus_messages LIMIT %(rows)s::int)
        UNION ALL
        (SELECT task, topic FROM pgbus_delayed LIMIT %(rows)s::int)
        UNION ALL
        (SELECT task, topic FROM pgbus_blocked_executions LIMIT %(rows)s::int)
    ) AS job
    WHERE job.topic IS NULL
    GROUP BY job.task
    ORDER BY job.task
    LIMIT %(limit)s::int
    """
)
