"""The read-only statements that sum up the whole installation, for the admin's menu and overview and the health checks."""

from django_pgbus.limits.stats_sql import COUNT_STOPPED
from django_pgbus.storage.postgres import Statement

# Name the optional features that have no rows, each by the model of its admin page. The menu hides unused features.
EMPTY_FEATURES = Statement(
    sql="""
    SELECT feature.model
    FROM (
        VALUES ('Batch', EXISTS (SELECT FROM pgbus_batches)),
               ('Schedule', EXISTS (SELECT FROM pgbus_schedules)),
               ('StreamLog', EXISTS (SELECT FROM pgbus_streams)),
               ('Subscription', EXISTS (SELECT FROM pgbus_subscriptions) OR EXISTS (SELECT FROM pgbus_event_counts))
    ) AS feature (model, has_rows)
    WHERE NOT feature.has_rows
    """
)

# Groups the newest `reach` dead letters by task, leaving out those older than `within` unless that is NULL. Returns the
# `limit` tasks with the most in the last hour (`recent`), then in all (`number`). `all_recent` and `total` sum up all tasks.
#
# `exception` is the task's commonest last error, and `is_mixed` says whether it has others. An error history can be large,
# so only the newest `sample` dead letters of each returned task are read for these two. `OFFSET 0` makes PostgreSQL look
# each of them up by its id. `IS NOT TRUE` lets every row pass if `within` is NULL.
DEAD_TASKS = Statement(
    sql="""
    WITH newest AS MATERIALIZED (
        SELECT id, task, died_at, died_at > statement_timestamp() - interval '1 hour' AS is_recent
        FROM (SELECT id, task, died_at FROM pgbus_dead_letters ORDER BY died_at DESC LIMIT %(reach)s::int) AS letter
        WHERE (died_at <= statement_timestamp() - %(within)s::interval) IS NOT TRUE
    ), worst AS (
        SELECT task, count(*) AS number, count(*) FILTER (WHERE is_recent) AS recent,
               (sum(count(*)) OVER ())::bigint AS total,
               (sum(count(*) FILTER (WHERE is_recent)) OVER ())::bigint AS all_recent
        FROM newest
        GROUP BY task
        ORDER BY recent DESC, number DESC, task
        LIMIT %(limit)s::int
    )
    SELECT worst.*, commonest.*
    FROM worst
    CROSS JOIN LATERAL (
        SELECT mode() WITHIN GROUP (ORDER BY exception) AS exception, min(exception) <> max(exception) AS is_mixed
        FROM (SELECT id FROM newest WHERE task = worst.task ORDER BY died_at DESC LIMIT %(sample)s::int) AS sampled
        CROSS JOIN LATERAL (
            SELECT coalesce(errors -> -1 ->> 'exception', '') AS exception
            FROM pgbus_dead_letters
            WHERE id = sampled.id
            OFFSET 0
        ) AS letter
    ) AS commonest
    ORDER BY recent DESC, number DESC, task
    """
)

# Count the halted and the paused keys. Also check whether any circuit breaker is open, so that the overview can skip its
# query for breakers if none is.
STOPPED_AND_BREAKERS = Statement(
    sql=f"""
    SELECT stopped.*, EXISTS (SELECT FROM pgbus_breakers WHERE opened_at IS NOT NULL) AS has_open_breaker
    FROM ({COUNT_STOPPED.sql}) AS stopped
    """
)
