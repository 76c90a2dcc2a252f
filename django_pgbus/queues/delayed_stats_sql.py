"""The read-only statements behind `stats.py` for delayed jobs. They are bounded like those in `stats_sql.py`."""

from django_pgbus.postgres import Statement
from django_pgbus.queues.stats_sql import distinct_queues

# Finds the jobs that are delayed for a given reason. Searches only the jobs that are due first in each queue. Retries
# are normally due within minutes, so they are among those.
SOONEST = Statement(
    sql=f"""
    WITH RECURSIVE {distinct_queues("later", "pgbus_delayed")}, named AS (
        SELECT queue
        FROM later
        LIMIT %(most)s::int
    )
    SELECT soonest.id
    FROM named
    CROSS JOIN LATERAL (
        SELECT waiting.id, waiting.due_at, waiting.reason
        FROM pgbus_delayed AS waiting
        WHERE waiting.queue = named.queue
        ORDER BY waiting.due_at
        LIMIT (
            SELECT least(%(limit)s::bigint, greatest(100, %(budget)s::bigint / greatest(1, count(*))))
            FROM named
        )
    ) AS soonest
    WHERE soonest.reason = %(reason)s::text
    ORDER BY soonest.due_at
    LIMIT %(limit)s::int
    """  # noqa: S608
)

# One page of delayed jobs by due time, from one queue or from all. The index is on (queue, due_at), so this merges the
# first entries of each queue. Jobs that are due at the same time keep their index order, so that pages do not overlap.
#
# Any queue could hold all n = offset + limit first jobs, but reading n from each would read the whole table for a late
# page. `bound` therefore reads a `share` of each queue and takes the n-th of those jobs: the page cannot end after it.
# Each round reads a share eight times as large, but only up to the previous bound. At most n / share queues filled the
# previous share, so a round reads at most 9 * n rows. Queues that sort after the bound's queue lose a tie with it.
_BY_DUE_TIME = """
    WITH RECURSIVE later AS (
        SELECT coalesce(%(queue)s::text, (SELECT min(queue) FROM pgbus_delayed)) AS queue
        UNION ALL
        SELECT (SELECT min(delayed.queue) FROM pgbus_delayed AS delayed WHERE delayed.queue > later.queue)
        FROM later
        WHERE later.queue IS NOT NULL AND %(queue)s::text IS NULL
    ), bound AS (
        SELECT (%(offset)s::int + %(limit)s::int) / greatest(count(queue), 1) + 1 AS share,
               '{end}'::timestamptz AS due_at, max(queue) AS queue
        FROM later
        UNION ALL
        SELECT bound.share * 8, coalesce(nth.due_at, bound.due_at), coalesce(nth.queue, bound.queue)
        FROM bound
        LEFT JOIN LATERAL (
            SELECT entry.due_at, later.queue
            FROM later
            CROSS JOIN LATERAL (
                SELECT waiting.due_at
                FROM pgbus_delayed AS waiting
                WHERE waiting.queue = later.queue AND waiting.due_at {within}
                ORDER BY waiting.due_at {direction}
                LIMIT bound.share
            ) AS entry
            ORDER BY entry.due_at {direction}, later.queue
            OFFSET %(offset)s::int + %(limit)s::int - 1
            LIMIT 1
        ) AS nth ON true
        WHERE bound.share < %(offset)s::int + %(limit)s::int
    )
    SELECT head.id
    FROM (SELECT due_at, queue FROM bound ORDER BY share DESC LIMIT 1) AS bound
    CROSS JOIN later
    CROSS JOIN LATERAL (
        SELECT entry.id, entry.due_at, row_number() OVER () AS place
        FROM (
            SELECT waiting.id, waiting.due_at
            FROM pgbus_delayed AS waiting
            WHERE waiting.queue = later.queue AND waiting.due_at {within}
            ORDER BY waiting.due_at {direction}
            LIMIT %(offset)s::int + %(limit)s::int
        ) AS entry
    ) AS head
    ORDER BY head.due_at {direction}, later.queue, head.place
    OFFSET %(offset)s::int
    LIMIT %(limit)s::int
    """
_TIE = "(later.queue > bound.queue)::int * interval '1 microsecond'"
DUE_FIRST = Statement(sql=_BY_DUE_TIME.format(direction="ASC", end="infinity", within=f"<= bound.due_at - {_TIE}"))
DUE_LAST = Statement(sql=_BY_DUE_TIME.format(direction="DESC", end="-infinity", within=f">= bound.due_at + {_TIE}"))

# Counts the overdue and the retrying jobs of each queue. Reads only the delayed jobs that are due first. Overdue jobs,
# and retries due within minutes, are among those.
DELAYS = Statement(
    sql=f"""
    WITH RECURSIVE {distinct_queues("later", "pgbus_delayed")}, known AS (
        SELECT queue
        FROM later
        LIMIT %(most)s::int
    ), share AS (
        SELECT least(%(limit)s::bigint, greatest(20, %(budget)s::bigint / greatest(1, (SELECT count(*) FROM known))))
                   AS of_queue
    )
    SELECT known.queue, share.of_queue, front.number, front.due, front.retrying
    FROM known
    CROSS JOIN share
    CROSS JOIN LATERAL (
        SELECT count(*) AS number,
               count(*) FILTER (WHERE first.due_at <= statement_timestamp()) AS due,
               count(*) FILTER (WHERE first.reason = 'retry') AS retrying
        FROM (
            SELECT delayed.due_at, delayed.reason
            FROM pgbus_delayed AS delayed
            WHERE delayed.queue = known.queue
            ORDER BY delayed.due_at
            LIMIT (SELECT of_queue FROM share) + 1
        ) AS first
    ) AS front
    ORDER BY known.queue
    """  # noqa: S608
)
