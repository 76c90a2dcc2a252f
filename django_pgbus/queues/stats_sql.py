"""
The read-only statements behind `stats.py`. Each reads a bounded number of rows.

Queues are found with loose index scans, which cost one probe per queue (or per queue and priority) however many jobs
there are. Three parameters bound the work:

- `most`: the most queues or levels to read.
- `budget`: the total of rows to read. The queues share it, so that a hundred long queues take no longer than one.
- `limit`: the most rows to count or return.
"""

from django_pgbus.postgres import Statement
from django_pgbus.queues.fragments import PARKED_BY_QUEUE, PAUSED

# The queue of each parked job. The condition excludes no row. It lets PostgreSQL use the partial index on `queue`.
_PARKED = f"parked AS NOT MATERIALIZED (SELECT queue FROM pgbus_blocked_executions WHERE {PARKED_BY_QUEUE})"


def distinct_queues(name: str, table: str) -> str:
    """Return a recursive CTE, called `name`, that lists the queues in a table with a loose index scan."""
    return f"""{name} AS (
        (SELECT queue FROM {table} ORDER BY queue LIMIT 1)
        UNION ALL
        SELECT next.queue
        FROM {name}, LATERAL (SELECT queue FROM {table} WHERE queue > {name}.queue ORDER BY queue LIMIT 1) AS next
    )"""


# The CTE `known` lists the queues that any table names. It needs the CTE `queued`, with the queues of `pgbus_messages`.
# `blocked` lists the queues that have parked jobs.
_KNOWN = f"""{_PARKED},
    {distinct_queues("delayed", "pgbus_delayed")},
    {distinct_queues("blocked", "parked")},
    {distinct_queues("dead", "pgbus_dead_letters")},
    known AS (
        (SELECT queue FROM queued LIMIT %(most)s::int)
        UNION (SELECT queue FROM pgbus_levels ORDER BY queue LIMIT %(most)s::int)
        UNION (SELECT queue FROM pgbus_queue_states ORDER BY queue LIMIT %(most)s::int)
        UNION (SELECT queue FROM delayed LIMIT %(most)s::int)
        UNION (SELECT queue FROM blocked LIMIT %(most)s::int)
        UNION (SELECT queue FROM dead LIMIT %(most)s::int)
        ORDER BY queue
        LIMIT %(most)s::int
    )"""

_LEAST_SHARE = 100
_IN_LEVEL = "queue = level.queue AND priority = level.priority AND suspect = level.suspect"


def _is_long(table: str, condition: str, order: str) -> str:
    """Return a condition that is true if the rows exceed the least share. `order` selects the index."""
    least = f"least(%(limit)s::bigint, {_LEAST_SHARE})"
    return f"EXISTS (SELECT FROM {table} WHERE {condition} ORDER BY {order} LIMIT 1 OFFSET {least})"


def _share(sharers: str) -> str:
    """Return an equal share of the budget for each row of `sharers`."""
    equal = f"%(budget)s::bigint / greatest(1, (SELECT count(*) FROM {sharers}))"
    return f"least(%(limit)s::bigint, greatest({_LEAST_SHARE}, {equal}))"


# Counts the jobs of each queue in each state. `queued` lists the levels that have jobs, and `counts` adds up their ready
# and running jobs by queue.
#
# The index does not show whether a job is running. But workers claim jobs in index order and a requeued job goes to the
# back, so running jobs are always at the front. The statement reads only the first rows from the table, and counts the
# others in the index.
QUEUES = Statement(
    sql=f"""
    WITH RECURSIVE queued AS (
        (SELECT queue, priority, suspect FROM pgbus_messages ORDER BY queue, priority, suspect LIMIT 1)
        UNION ALL
        SELECT next.*
        FROM queued, LATERAL (
            SELECT queue, priority, suspect
            FROM pgbus_messages
            WHERE (queue, priority, suspect) > (queued.queue, queued.priority, queued.suspect)
            ORDER BY queue, priority, suspect
            LIMIT 1
        ) AS next
    ), {_KNOWN}, levels AS (
        SELECT * FROM queued LIMIT %(most)s::int
    ), long_levels AS (
        SELECT FROM levels AS level
        WHERE {_is_long("pgbus_messages", _IN_LEVEL, "position")}
    ), long_queues AS (
        SELECT FROM known
        WHERE {_is_long("pgbus_delayed", "queue = known.queue", "due_at")}
           OR {_is_long("parked", "queue BETWEEN known.queue AND known.queue", "queue")}
           OR {_is_long("pgbus_dead_letters", "queue = known.queue", "died_at")}
    ), share AS (
        -- The most rows to count in one level and in one queue. Only the long ones share the budget.
        SELECT {_share("long_levels")} AS of_level, {_share("long_queues")} AS of_queue
    ), counts AS (
        -- For each level, `total` counts the ready and running jobs in the index, and `sample` reads the first ones
        -- from the table. `more` and `more_running` say that a count has stopped at its limit.
        SELECT level.queue,
               sum(total.number)::bigint AS total,
               bool_or(total.number - running > (SELECT of_level FROM share)) AS more,
               sum(sample.running)::bigint AS running,
               bool_or(sample.running = sample.number AND sample.number < total.number) AS more_running,
               min(sample.oldest) AS oldest
        FROM levels AS level
        CROSS JOIN LATERAL (
            SELECT count(*) AS number,
                   count(leased_until) AS running,
                   min(ready_at) FILTER (WHERE leased_until IS NULL) AS oldest
            FROM (
                SELECT leased_until, ready_at
                FROM pgbus_messages
                WHERE {_IN_LEVEL}
                ORDER BY position
                -- Table rows cost more to read than index entries, so the sample gets only a fifth of the share.
                LIMIT (SELECT greatest(100, of_level / 5) FROM share)
            ) AS job
        ) AS sample
        CROSS JOIN LATERAL (
            SELECT count(*) AS number
            FROM (
                SELECT position
                FROM pgbus_messages
                WHERE {_IN_LEVEL}
                ORDER BY position
                LIMIT (SELECT of_level FROM share) + running + 1
            ) AS job
        ) AS total
        GROUP BY level.queue
    )
    -- Each count reads one row more than the queue's share, which shows whether there are more.
    SELECT known.queue,
           (SELECT of_level FROM share),
           (SELECT of_queue FROM share),
           coalesce(total, 0) AS total,
           coalesce(more, false) AS more,
           coalesce(running, 0) AS running,
           coalesce(more_running, false) AS more_running,
           extract(epoch FROM statement_timestamp() - oldest)::float8 AS oldest_ready,
           (
               SELECT count(*)
               FROM (
                   SELECT FROM pgbus_delayed
                   WHERE queue = known.queue
                   ORDER BY due_at
                   LIMIT (SELECT of_queue FROM share) + 1
               ) AS job
           ) AS delayed,
           -- With `=` instead of BETWEEN, the planner would drop the ORDER BY and could scan the table.
           (
               SELECT count(*)
               FROM (
                   SELECT FROM parked
                   WHERE queue BETWEEN known.queue AND known.queue
                   ORDER BY queue
                   LIMIT (SELECT of_queue FROM share) + 1
               ) AS job
           ) AS parked,
           (
               SELECT extract(epoch FROM due_at - statement_timestamp())::float8
               FROM pgbus_delayed
               WHERE queue = known.queue
               ORDER BY due_at
               LIMIT 1
           ) AS next_due,
           (
               SELECT count(*)
               FROM (
                   SELECT FROM pgbus_dead_letters
                   WHERE queue = known.queue
                   ORDER BY died_at
                   LIMIT (SELECT of_queue FROM share) + 1
               ) AS job
           ) AS dead,
           coalesce(paused_at, timed_pause_at) AS paused_at,
           CASE WHEN paused_at IS NULL THEN paused_until END AS paused_until,
           coalesce(paused_by, '') AS paused_by
    FROM known
    LEFT JOIN counts USING (queue)
    LEFT JOIN pgbus_queue_states AS state ON state.queue = known.queue
        AND {PAUSED}
    ORDER BY known.queue
    """
)

# Lists the names of all known queues, up to `most` of them.
NAMES = Statement(
    sql=f"""
    WITH RECURSIVE {distinct_queues("queued", "pgbus_messages")}, {_KNOWN}
    SELECT queue FROM known ORDER BY queue
    """
)

# Lists the paused queues. Returns at least one row, so that the caller gets the database's time even if no queue is
# paused.
PAUSES = Statement(
    sql="""
    SELECT clock.now, state.queue, state.paused_at, state.paused_until, state.paused_by
    FROM (SELECT statement_timestamp() AS now) AS clock
    LEFT JOIN (
        SELECT queue, coalesce(paused_at, timed_pause_at) AS paused_at, paused_by,
               CASE WHEN paused_at IS NULL THEN paused_until END AS paused_until
        FROM pgbus_queue_states
        WHERE paused_at IS NOT NULL OR paused_until > statement_timestamp()
        ORDER BY queue
        LIMIT %(most)s::int
    ) AS state ON true
    """
)

# Counts the ready jobs that a worker on this queue would claim before the given job: those with a higher priority
# (`above`), and those with a lower position in the job's own level (`earlier`).
AHEAD = Statement(
    sql="""
    SELECT count(*) AS number
    FROM (
        SELECT before.position
        FROM (
            SELECT above.position
            FROM pgbus_messages AS above
            WHERE above.queue = %(queue)s::text
              AND above.priority > %(priority)s::smallint
              AND above.leased_until IS NULL
            ORDER BY above.priority, above.suspect, above.position
            LIMIT %(limit)s::int + 1
        ) AS before
        UNION ALL
        SELECT before.position
        FROM (
            SELECT earlier.position
            FROM pgbus_messages AS earlier
            WHERE earlier.queue = %(queue)s::text
              AND earlier.priority = %(priority)s::smallint
              AND earlier.suspect = %(suspect)s::boolean
              AND earlier.position < %(position)s::bigint
              AND earlier.leased_until IS NULL
            ORDER BY earlier.position
            LIMIT %(limit)s::int + 1
        ) AS before
    ) AS counted
    """
)

# Finds the ids of leased jobs. The lease column is not indexed (see `Message.Meta`), so this searches only the first
# jobs of each queue and priority, which are the ones that workers claim.
# `queued` lists the levels that have jobs. Each level gets an equal part of `budget`, the total of rows to read.
RUNNING_IDS = """
    WITH RECURSIVE queued AS (
        (
            SELECT queue, priority, suspect
            FROM pgbus_messages
            ORDER BY queue, priority, suspect
            LIMIT 1
        )
        UNION ALL
        SELECT following.queue, following.priority, following.suspect
        FROM queued
        CROSS JOIN LATERAL (
            SELECT message.queue, message.priority, message.suspect
            FROM pgbus_messages AS message
            WHERE (message.queue, message.priority, message.suspect) > (queued.queue, queued.priority, queued.suspect)
            ORDER BY message.queue, message.priority, message.suspect
            LIMIT 1
        ) AS following
    ), levels AS (
        SELECT queue, priority, suspect
        FROM queued
        LIMIT %(most)s::int
    )
    SELECT first_jobs.id
    FROM levels AS level
    CROSS JOIN LATERAL (
        SELECT message.id, message.leased_until
        FROM pgbus_messages AS message
        WHERE message.queue = level.queue
          AND message.priority = level.priority
          AND message.suspect = level.suspect
        ORDER BY message.position
        LIMIT (
            SELECT least(%(limit)s::bigint, greatest(100, %(budget)s::bigint / greatest(1, count(*))))
            FROM levels
        )
    ) AS first_jobs
    WHERE first_jobs.leased_until IS NOT NULL
    ORDER BY first_jobs.id DESC
    LIMIT %(limit)s::int
    """
RUNNING = Statement(sql=RUNNING_IDS)


# --- The read-only statements behind `stats.py` for delayed jobs --------------------------------------------

# Finds the jobs that are delayed for a given reason, such as 'retry'. It reads only each queue's earliest jobs, dividing
# `budget` rows among at most `most` queues. That normally includes the retries, which are due within minutes.
SOONEST = Statement(
    sql=f"""
    WITH RECURSIVE {distinct_queues("in_delayed", "pgbus_delayed")}, known AS (
        SELECT queue
        FROM in_delayed
        LIMIT %(most)s::int
    )
    SELECT soonest.id
    FROM known
    CROSS JOIN LATERAL (
        SELECT waiting.id, waiting.due_at, waiting.reason
        FROM pgbus_delayed AS waiting
        WHERE waiting.queue = known.queue
        ORDER BY waiting.due_at
        LIMIT (
            SELECT least(%(limit)s::bigint, greatest(100, %(budget)s::bigint / greatest(1, count(*))))
            FROM known
        )
    ) AS soonest
    WHERE soonest.reason = %(reason)s::text
    ORDER BY soonest.due_at
    LIMIT %(limit)s::int
    """
)

# Means `(due_at, queue) <= (cutoff.due_at, cutoff.queue)`, written as a range of `due_at` for the index. Subtracting a
# microsecond turns `<=` into `<` for the queues that sort after the cutoff's queue.
_IS_WITHIN_CUTOFF = (
    "waiting.due_at <= cutoff.due_at - (in_delayed.queue > cutoff.queue)::int * interval '1 microsecond'"
)

_PAGE_END = "%(offset)s::int + %(limit)s::int"  # the number of jobs up to the end of the page

# One page of delayed jobs by due time, from one queue or from all. The index is on (queue, due_at), so this merges the
# first entries of each queue. Jobs that are due at the same time keep their index order, so that pages do not overlap.
#
# The page ends at the n-th earliest job, where n = offset + limit. One queue could hold all n jobs, but reading n from
# each queue could read the whole table. The statement therefore first finds a *cutoff*, a due time by which the page must
# end. The n-th earliest job of any sample is such a cutoff, since more jobs can only make the n-th one earlier.
#
# For example, for a page that ends at job n = 1,000, with 10 queues (`in_delayed`):
#
# 1. `cutoffs` samples the first n / 10 + 1 = 101 jobs of each queue. If it finds at least 1,000, the due time of
#    the 1,000th is the first cutoff: no job of the page is due later than that.
# 2. `cutoffs` repeats this with 8 times as many, 808, to find an earlier cutoff. It reads only jobs up to the current one.
# 3. The next sample would exceed n, so the recursion ends. The main query merges the jobs up to the last cutoff.
DUE_FIRST = Statement(
    sql=f"""
    WITH RECURSIVE in_delayed AS (
        SELECT coalesce(%(queue)s::text, (SELECT min(queue) FROM pgbus_delayed)) AS queue
        UNION ALL
        SELECT (SELECT min(delayed.queue) FROM pgbus_delayed AS delayed WHERE delayed.queue > in_delayed.queue)
        FROM in_delayed
        WHERE in_delayed.queue IS NOT NULL AND %(queue)s::text IS NULL
    ), cutoffs AS (
        -- To read few rows, find a *cutoff*: a (due_at, queue) pair that no job of the page sorts after. Each round adds
        -- a row, with a cutoff at least as early. The first row, (infinity, last queue), excludes no job.
        SELECT ({_PAGE_END}) / greatest(count(queue), 1) + 1 AS rows_per_queue,
               'infinity'::timestamptz AS due_at, max(queue) AS queue
        FROM in_delayed
        UNION ALL
        -- Sample each queue, and move the cutoff to the job that would end the page. The next sample is larger.
        SELECT cutoff.rows_per_queue * 8, coalesce(nth.due_at, cutoff.due_at), coalesce(nth.queue, cutoff.queue)
        FROM cutoffs AS cutoff
        LEFT JOIN LATERAL (
            SELECT entry.due_at, in_delayed.queue
            FROM in_delayed
            CROSS JOIN LATERAL (
                SELECT waiting.due_at
                FROM pgbus_delayed AS waiting
                WHERE waiting.queue = in_delayed.queue
                  AND {_IS_WITHIN_CUTOFF}
                ORDER BY waiting.due_at
                LIMIT cutoff.rows_per_queue
            ) AS entry
            ORDER BY entry.due_at, in_delayed.queue
            OFFSET {_PAGE_END} - 1
            LIMIT 1
        ) AS nth ON true
        WHERE cutoff.rows_per_queue < {_PAGE_END}
    ), final_cutoff AS (
        -- The sample grows in every round, so the last round has the largest.
        SELECT due_at, queue FROM cutoffs ORDER BY rows_per_queue DESC LIMIT 1
    )
    SELECT head.id
    FROM final_cutoff AS cutoff
    CROSS JOIN in_delayed
    CROSS JOIN LATERAL (
        SELECT entry.id, entry.due_at, row_number() OVER () AS place
        FROM (
            SELECT waiting.id, waiting.due_at
            FROM pgbus_delayed AS waiting
            WHERE waiting.queue = in_delayed.queue
              AND {_IS_WITHIN_CUTOFF}
            ORDER BY waiting.due_at
            LIMIT {_PAGE_END}
        ) AS entry
    ) AS head
    ORDER BY head.due_at, in_delayed.queue, head.place
    OFFSET %(offset)s::int
    LIMIT %(limit)s::int
    """
)

# Counts the due and the retrying jobs of each queue. It reads only the queue's earliest delayed jobs, since due
# jobs sort first and retries are normally due within minutes.
# `of_queue` is the most jobs to count in one queue: an equal part of `budget`, the total of rows to read.
DELAYS = Statement(
    sql=f"""
    WITH RECURSIVE {distinct_queues("in_delayed", "pgbus_delayed")}, known AS (
        SELECT queue
        FROM in_delayed
        LIMIT %(most)s::int
    ), share AS (
        SELECT least(%(limit)s::bigint, greatest(20, %(budget)s::bigint / greatest(1, (SELECT count(*) FROM known))))
                   AS of_queue
    )
    SELECT known.queue, share.of_queue, counts.number, counts.due, counts.retrying
    FROM known
    CROSS JOIN share
    CROSS JOIN LATERAL (
        SELECT count(*) AS number,
               count(*) FILTER (WHERE soonest.due_at <= statement_timestamp()) AS due,
               count(*) FILTER (WHERE soonest.reason = 'retry') AS retrying
        FROM (
            SELECT delayed.due_at, delayed.reason
            FROM pgbus_delayed AS delayed
            WHERE delayed.queue = known.queue
            ORDER BY delayed.due_at
            LIMIT (SELECT of_queue FROM share) + 1
        ) AS soonest
    ) AS counts
    ORDER BY known.queue
    """
)

# Counts the parked jobs of each queue that are scheduled for later, reading at most `limit` rows for each. For a released
# job, and in other waits such as that for new code, `due_at` is only the time of the next check.
PARKED_FOR_LATER = Statement(
    sql="""
    SELECT wanted.queue, count(*) AS number
    FROM unnest(%(queues)s::text[]) AS wanted (queue)
    CROSS JOIN LATERAL (
        SELECT waits_for, released
        FROM pgbus_blocked_executions
        WHERE queue = wanted.queue AND due_at > statement_timestamp()
        ORDER BY due_at
        LIMIT %(limit)s::int
    ) AS job
    WHERE job.waits_for IN ('semaphore', 'key', 'rate') AND job.released IS NOT TRUE
    GROUP BY wanted.queue
    """
)
