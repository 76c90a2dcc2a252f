"""
The read-only statements behind `stats.py`. Each reads a bounded number of rows.

Queues are found with loose index scans: a recursive CTE asks the index for the first queue, then for the first one
after that, and so on. This costs one lookup per queue (or per level) however many jobs there are.

Three parameters bound the work:

- `max_queues`: the most queues or levels to read.
- `limit`: the most rows to count or return.
- `budget`: the total of rows to read. The queues share it, so that a hundred long queues take no longer than one.

A statement that counts up to a cap reads one row more than the cap. That row shows whether there are more.
"""

from django_pgbus.storage.postgres import Statement
from django_pgbus.storage.queues.fragments import PARKED_BY_QUEUE, PAUSED

# The CTE `parked` has the queue of each parked job. Its condition excludes no row, but lets PostgreSQL use the partial
# index on `queue`. NOT MATERIALIZED lets each query on `parked` use that index, instead of reading all parked jobs first.
_PARKED = f"parked AS NOT MATERIALIZED (SELECT queue FROM pgbus_blocked_executions WHERE {PARKED_BY_QUEUE})"


def distinct_queues(name: str, table: str) -> str:
    """Return a recursive CTE, called `name`, that lists the queues in a table with a loose index scan."""
    return f"""{name} AS (
        (SELECT queue FROM {table} ORDER BY queue LIMIT 1)
        UNION ALL
        SELECT next.queue
        FROM {name}, LATERAL (SELECT queue FROM {table} WHERE queue > {name}.queue ORDER BY queue LIMIT 1) AS next
    )"""


# CTEs that find every queue that any table names. The statement must define `queued`, with the queues of `pgbus_messages`.
#
#   delayed, blocked, dead   the queues that have delayed jobs, parked jobs and dead letters
#   known                    all of these, and the queues that were used recently (`pgbus_levels`) or were ever paused
#                            (`pgbus_queue_states`)
#
# The LIMIT on each loose index scan stops its recursion early.
_KNOWN_QUEUES = f"""{_PARKED},
    {distinct_queues("delayed", "pgbus_delayed")},
    {distinct_queues("blocked", "parked")},
    {distinct_queues("dead", "pgbus_dead_letters")},
    known AS (
        (SELECT queue FROM queued LIMIT %(max_queues)s::int)
        UNION (SELECT queue FROM pgbus_levels ORDER BY queue LIMIT %(max_queues)s::int)
        UNION (SELECT queue FROM pgbus_queue_states ORDER BY queue LIMIT %(max_queues)s::int)
        UNION (SELECT queue FROM delayed LIMIT %(max_queues)s::int)
        UNION (SELECT queue FROM blocked LIMIT %(max_queues)s::int)
        UNION (SELECT queue FROM dead LIMIT %(max_queues)s::int)
        ORDER BY queue
        LIMIT %(max_queues)s::int
    )"""

# However many queues or levels share the budget, each may count this many rows. One that has more rows counts as long.
_MIN_SHARE = 100

# Whether a row of `pgbus_messages` belongs to the row `level` of the query around it.
_IN_LEVEL = "queue = level.queue AND priority = level.priority AND suspect = level.suspect"

# Whether a row of `parked` belongs to the queue `known.queue`. With `=` instead of BETWEEN, the planner would drop the
# query's `ORDER BY queue`, and could then scan the table instead of the index.
_PARKED_IN_QUEUE = "queue BETWEEN known.queue AND known.queue"


def _is_long(table: str, condition: str, order: str) -> str:
    """
    Return the SQL for whether more than `_MIN_SHARE` rows (or `limit`, if lower) of `table` meet `condition`.

    The OFFSET skips that many rows, so a row is found only if there are more.
    `order` does not change the result. It names a column of the index that the planner should use.
    """
    min_share = f"least(%(limit)s::bigint, {_MIN_SHARE})"
    return f"EXISTS (SELECT FROM {table} WHERE {condition} ORDER BY {order} LIMIT 1 OFFSET {min_share})"


def _share_of_budget(sharers: str) -> str:
    """Return the SQL for `budget` divided among the rows of the CTE `sharers`: at least `_MIN_SHARE`, at most `limit`."""
    equal_share = f"%(budget)s::bigint / greatest(1, (SELECT count(*) FROM {sharers}))"
    return f"least(%(limit)s::bigint, greatest({_MIN_SHARE}, {equal_share}))"


# Counts the jobs of each queue in each state, up to a cap. Its CTEs:
#
#   queued, levels             the levels that have ready or running jobs, and the first `max_queues` of them
#   known                      the names of all queues
#   long_levels, long_queues   a row for each level or queue that is too long to count cheaply. Only these share the
#                              budget, so that many short queues do not lower the cap of a long one.
#   share                      the resulting caps: `cap_per_level` for ready jobs, and `cap_per_queue` for delayed jobs,
#                              parked jobs and dead letters
#   counts                     the ready and running jobs of each level, added up by queue
#
# The index does not show whether a job is running. But workers claim jobs in index order and a requeued job goes to the
# back, so running jobs are always at the front. `counts` therefore reads each level twice:
#
#   sample    reads the first jobs from the table, to count the running ones and find the oldest ready one. Table rows
#             cost more to read than index entries, so it gets only a fifth of the cap.
#   indexed   counts ready and running jobs in the index alone. The running ones do not count towards the cap.
#
# `more_ready` says that a level has more ready jobs than its cap. `more_running` says that a level's whole sample was
# running, so that the jobs behind it may be running too. `oldest_ready` is the seconds for which the oldest ready job has
# waited, and `next_due` the seconds until the first delayed job is due.
#
# `delayed`, `parked` and `dead` each count up to one row more than `cap_per_queue`. Their ORDER BY only makes the planner
# use an index.
#
# `state` is joined only while the queue is paused. `paused_at` is the start of that pause, timed or not, and `paused_until`
# is the end of a timed one. If the queue has both kinds, the pause without an end time wins.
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
    ), {_KNOWN_QUEUES}, levels AS (
        SELECT * FROM queued LIMIT %(max_queues)s::int
    ), long_levels AS (
        SELECT FROM levels AS level
        WHERE {_is_long("pgbus_messages", _IN_LEVEL, "position")}
    ), long_queues AS (
        SELECT FROM known
        WHERE {_is_long("pgbus_delayed", "queue = known.queue", "due_at")}
           OR {_is_long("parked", _PARKED_IN_QUEUE, "queue")}
           OR {_is_long("pgbus_dead_letters", "queue = known.queue", "died_at")}
    ), share AS (
        SELECT {_share_of_budget("long_levels")} AS cap_per_level,
               {_share_of_budget("long_queues")} AS cap_per_queue
    ), counts AS (
        SELECT level.queue,
               sum(indexed.number)::bigint AS ready_or_running,
               bool_or(indexed.number - sample.running > (SELECT cap_per_level FROM share)) AS more_ready,
               sum(sample.running)::bigint AS running,
               bool_or(sample.running = sample.number AND sample.number < indexed.number) AS more_running,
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
                LIMIT (SELECT greatest(100, cap_per_level / 5) FROM share)
            ) AS job
        ) AS sample
        CROSS JOIN LATERAL (
            SELECT count(*) AS number
            FROM (
                SELECT position
                FROM pgbus_messages
                WHERE {_IN_LEVEL}
                ORDER BY position
                LIMIT (SELECT cap_per_level FROM share) + sample.running + 1
            ) AS job
        ) AS indexed
        GROUP BY level.queue
    )
    SELECT known.queue,
           (SELECT cap_per_level FROM share),
           (SELECT cap_per_queue FROM share),
           coalesce(ready_or_running, 0) AS ready_or_running,
           coalesce(more_ready, false) AS more_ready,
           coalesce(running, 0) AS running,
           coalesce(more_running, false) AS more_running,
           extract(epoch FROM statement_timestamp() - oldest)::float8 AS oldest_ready,
           (
               SELECT count(*)
               FROM (
                   SELECT FROM pgbus_delayed
                   WHERE queue = known.queue
                   ORDER BY due_at
                   LIMIT (SELECT cap_per_queue FROM share) + 1
               ) AS job
           ) AS delayed,
           (
               SELECT count(*)
               FROM (
                   SELECT FROM parked
                   WHERE {_PARKED_IN_QUEUE}
                   ORDER BY queue
                   LIMIT (SELECT cap_per_queue FROM share) + 1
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
                   LIMIT (SELECT cap_per_queue FROM share) + 1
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

# Lists the names of up to `max_queues` queues.
NAMES = Statement(
    sql=f"""
    WITH RECURSIVE {distinct_queues("queued", "pgbus_messages")}, {_KNOWN_QUEUES}
    SELECT queue FROM known ORDER BY queue
    """
)

# Lists the paused queues, each with the database's time. If no queue is paused, the LEFT JOIN still returns one row with
# the time, whose `queue` is NULL.
#
# The table has the start of a pause without an end time in `paused_at`, and that of a timed pause in `timed_pause_at`.
# The result has either in `paused_at`. If a queue has both, the pause without an end time wins, so `paused_until` is NULL.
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
        LIMIT %(max_queues)s::int
    ) AS state ON true
    """
)

# Counts the ready jobs that a worker on this queue would claim before the given job: those with a higher priority
# (`above`), and those with a lower position in the job's own level (`earlier`). Each half reads up to `limit` + 1 ready
# jobs, and is sorted like the index `pgbus_messages_line` so that the planner uses it.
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
#
#   queued, levels   the levels that have jobs, and the first `max_queues` of them
#   first_jobs       the front of each level. Its length is an equal part of `budget`: at least 100, at most `limit`.
#
# It is also kept as text, because `operations/reporting/notes_sql.py` uses it as a subquery.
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
        LIMIT %(max_queues)s::int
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

# Finds the jobs that are delayed for a given reason, such as 'retry', in order of their due time. `reason` is not indexed,
# so this reads only each queue's earliest jobs. That normally includes the retries, which are due within minutes.
#
#   in_delayed, known   the queues that have delayed jobs, and the first `max_queues` of them
#   soonest             each queue's earliest jobs. Their number is an equal part of `budget`: at least 100, at most `limit`.
SOONEST = Statement(
    sql=f"""
    WITH RECURSIVE {distinct_queues("in_delayed", "pgbus_delayed")}, known AS (
        SELECT queue
        FROM in_delayed
        LIMIT %(max_queues)s::int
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

# For DUE_FIRST: whether the delayed job `waiting`, of the queue `in_delayed.queue`, sorts at or before the row `cutoff`.
# It means `(due_at, queue) <= (cutoff.due_at, cutoff.queue)`, but is written as a range of `due_at` for the index.
# Subtracting a microsecond turns `<=` into `<` for the queues that sort after the cutoff's queue.
_IS_WITHIN_CUTOFF = (
    "waiting.due_at <= cutoff.due_at - (in_delayed.queue > cutoff.queue)::int * interval '1 microsecond'"
)

_PAGE_END = "%(offset)s::int + %(limit)s::int"  # the number of jobs up to the end of the page

# One page of delayed jobs by due time, from one queue or from all. The index is on (queue, due_at), so this merges the
# first entries of each queue. Jobs that are due at the same time keep their index order, so that pages do not overlap.
#
# The page ends at the n-th earliest job, where n = offset + limit. One queue could hold all n jobs, but reading n from
# each queue could read the whole table. The statement therefore first finds a cutoff, a due time by which the page must
# end. The n-th earliest job of any sample is such a cutoff, since more jobs can only make the n-th one earlier.
#
# For example, for a page that ends at job n = 1,000, with 10 queues (`in_delayed`):
#
# 1. `cutoffs` samples the first n / 10 + 1 = 101 jobs of each queue. If it finds at least 1,000, the due time of
#    the 1,000th is the first cutoff: no job of the page is due later than that.
# 2. `cutoffs` repeats this with 8 times as many, 808, to find an earlier cutoff. It reads only jobs up to the current one.
# 3. The next sample would exceed n, so the recursion ends. The main query merges the jobs up to the last cutoff.
#
#   in_delayed     the given queue, or else every queue that has delayed jobs, followed by a NULL that ends the scan
#   cutoffs        a row for each sample: a (due_at, queue) pair that no job of the page sorts after, and the size of the
#                  next sample. The first row, (infinity, last queue), excludes no job. `nth` is the job that would end
#                  the page. A sample with fewer than n jobs has none, and keeps the previous cutoff.
#   final_cutoff   the last and earliest cutoff. The samples grow, so its row has the highest `rows_per_queue`.
#   candidate      each queue's jobs up to that cutoff. `index_order` sorts those that are due at the same time.
DUE_FIRST = Statement(
    sql=f"""
    WITH RECURSIVE in_delayed AS (
        SELECT coalesce(%(queue)s::text, (SELECT min(queue) FROM pgbus_delayed)) AS queue
        UNION ALL
        SELECT (SELECT min(delayed.queue) FROM pgbus_delayed AS delayed WHERE delayed.queue > in_delayed.queue)
        FROM in_delayed
        WHERE in_delayed.queue IS NOT NULL AND %(queue)s::text IS NULL
    ), cutoffs AS (
        SELECT ({_PAGE_END}) / greatest(count(queue), 1) + 1 AS rows_per_queue,
               'infinity'::timestamptz AS due_at, max(queue) AS queue
        FROM in_delayed
        UNION ALL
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
        SELECT due_at, queue FROM cutoffs ORDER BY rows_per_queue DESC LIMIT 1
    )
    SELECT candidate.id
    FROM final_cutoff AS cutoff
    CROSS JOIN in_delayed
    CROSS JOIN LATERAL (
        SELECT entry.id, entry.due_at, row_number() OVER () AS index_order
        FROM (
            SELECT waiting.id, waiting.due_at
            FROM pgbus_delayed AS waiting
            WHERE waiting.queue = in_delayed.queue
              AND {_IS_WITHIN_CUTOFF}
            ORDER BY waiting.due_at
            LIMIT {_PAGE_END}
        ) AS entry
    ) AS candidate
    ORDER BY candidate.due_at, in_delayed.queue, candidate.index_order
    OFFSET %(offset)s::int
    LIMIT %(limit)s::int
    """
)

# Counts the due and the retrying jobs of each queue. It reads only the queue's earliest delayed jobs, since due
# jobs sort first and retries are normally due within minutes.
#
#   in_delayed, known   the queues that have delayed jobs, and the first `max_queues` of them
#   share               `cap_per_queue`, the most jobs to count in one queue. It is an equal part of `budget`: at least 20,
#                       at most `limit`.
#   counts              the counts among one queue's earliest jobs. `jobs_read` exceeds the cap if the queue has more.
DELAYS = Statement(
    sql=f"""
    WITH RECURSIVE {distinct_queues("in_delayed", "pgbus_delayed")}, known AS (
        SELECT queue
        FROM in_delayed
        LIMIT %(max_queues)s::int
    ), share AS (
        SELECT least(%(limit)s::bigint, greatest(20, %(budget)s::bigint / greatest(1, (SELECT count(*) FROM known))))
                   AS cap_per_queue
    )
    SELECT known.queue, share.cap_per_queue, counts.jobs_read, counts.due, counts.retrying
    FROM known
    CROSS JOIN share
    CROSS JOIN LATERAL (
        SELECT count(*) AS jobs_read,
               count(*) FILTER (WHERE soonest.due_at <= statement_timestamp()) AS due,
               count(*) FILTER (WHERE soonest.reason = 'retry') AS retrying
        FROM (
            SELECT delayed.due_at, delayed.reason
            FROM pgbus_delayed AS delayed
            WHERE delayed.queue = known.queue
            ORDER BY delayed.due_at
            LIMIT (SELECT cap_per_queue FROM share) + 1
        ) AS soonest
    ) AS counts
    ORDER BY known.queue
    """
)

# Counts the parked jobs of each queue that are scheduled for later, reading at most `limit` rows for each. A queue
# without such jobs gets no row.
#
# A future `due_at` does not always mean that a job is scheduled for later. In two cases it is only the time of the next
# check, so the last condition leaves these jobs out:
#
# - The job waits for something other than a slot, a uniqueness key or a rate limit, such as new code.
# - An operator has released the job's slot (`released`), and the job waits behind the jobs that were parked before it.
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
