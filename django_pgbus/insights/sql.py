"""
The SQL statements that write, merge and read run statistics.

A row of `pgbus_run_counts` sums the runs of one task in one queue, in the period that starts at `bucket`. Workers insert
rows with the `resolution` 'raw', which are later merged into 'minute', 'ten_minutes' and 'hour' rows. Each run is in
exactly one of these, however far the merges have got, and once merged also in an all-time 'total' row. `event` marks an
event handler. `run` and `wait` are histograms of the run time and the time in the queue. Their 16 counts are summed one by
one, because PostgreSQL cannot add arrays. `fine_run` and `fine_wait` have too many counts for that, so each is one long
number (see `recording.pack()`).

No statement waits for a row lock: workers only insert, and the periodic merges skip locked rows. A merge deletes rows in
the same statement that inserts their sum, so readers always see each run exactly once.
"""

from django_pgbus.storage.postgres import Statement

# Insert the run statistics that a worker has collected in memory. Each parameter is an array with one element per row. The
# exceptions are the histograms: they have 16 elements per row in one flat array, because unnest() cannot return the rows of
# a nested array.
COUNT = Statement(
    sql="""
    INSERT INTO pgbus_run_counts (resolution, bucket, queue, task, event, succeeded, failed, dead, snoozed, superseded,
                                  handed_back, run_seconds, wait_seconds, longest, run, wait, fine_run, fine_wait)
    SELECT 'raw', statement_timestamp(), counted.queue, counted.task, counted.event, counted.succeeded, counted.failed,
           counted.dead, counted.snoozed, counted.superseded, counted.handed_back, counted.run_seconds,
           counted.wait_seconds, counted.longest,
           (%(runs)s::bigint[])[(counted.nth - 1) * 16 + 1 : counted.nth * 16],
           (%(waits)s::bigint[])[(counted.nth - 1) * 16 + 1 : counted.nth * 16],
           counted.fine_run::numeric, counted.fine_wait::numeric
    FROM unnest(%(queues)s::text[], %(tasks)s::text[], %(events)s::boolean[], %(succeeded)s::bigint[],
                %(failed)s::bigint[], %(dead)s::bigint[], %(snoozed)s::bigint[], %(superseded)s::bigint[],
                %(handed_back)s::bigint[], %(run_seconds)s::float8[], %(wait_seconds)s::float8[], %(longest)s::float8[],
                %(fine_runs)s::text[], %(fine_waits)s::text[])
         WITH ORDINALITY AS counted (queue, task, event, succeeded, failed, dead, snoozed, superseded, handed_back,
                                     run_seconds, wait_seconds, longest, fine_run, fine_wait, nth)
    """
)

# Merge run statistics of the `finer` resolution (such as 'minute') into rows of the `coarser` one, once their whole period
# is older than `age`. 'raw' rows, which workers insert, are also added to the all-time 'total' row of their task and queue.
# That row is deleted and replaced in the same statement, so readers never see a run twice or miss it. If a concurrent merge
# has locked or just inserted the 'total' row, a second one is inserted. The next merge combines the two.
ROLL_UP = Statement(
    sql="""
    WITH mine AS (
        SELECT counted.id
        FROM pgbus_run_counts AS counted
        WHERE counted.resolution = %(finer)s::text
          AND counted.bucket < date_bin(
              %(span)s::interval, statement_timestamp() - %(age)s::interval, 'epoch'::timestamptz)
        ORDER BY counted.bucket, counted.id
        LIMIT %(limit)s::int
        FOR UPDATE SKIP LOCKED
    ), gone AS (
        DELETE FROM pgbus_run_counts AS counted
        USING mine
        WHERE counted.id = mine.id
        RETURNING counted.bucket, counted.queue, counted.task, counted.event, counted.succeeded, counted.failed,
                  counted.dead, counted.snoozed, counted.superseded, counted.handed_back, counted.run_seconds,
                  counted.wait_seconds, counted.longest, counted.run, counted.wait, counted.fine_run, counted.fine_wait
    ), totals AS (
        SELECT total.id
        FROM pgbus_run_counts AS total
        WHERE %(finer)s::text = 'raw'
          AND total.resolution = 'total'
          AND EXISTS (
              SELECT 1
              FROM gone
              WHERE gone.queue = total.queue
                AND gone.task = total.task
                AND gone.event = total.event
          )
        ORDER BY total.id
        FOR UPDATE OF total SKIP LOCKED
    ), before AS (
        DELETE FROM pgbus_run_counts AS total
        USING totals
        WHERE total.id = totals.id
        RETURNING total.bucket, total.queue, total.task, total.event, total.succeeded, total.failed, total.dead,
                  total.snoozed, total.superseded, total.handed_back, total.run_seconds, total.wait_seconds,
                  total.longest, total.run, total.wait, total.fine_run, total.fine_wait
    ), summed AS (
        INSERT INTO pgbus_run_counts (resolution, bucket, queue, task, event, succeeded, failed, dead, snoozed,
                                      superseded, handed_back, run_seconds, wait_seconds, longest, run, wait, fine_run,
                                      fine_wait)
        SELECT counted.resolution,
               coalesce(counted.span, max(counted.bucket)) AS bucket,
               counted.queue,
               counted.task,
               counted.event,
               sum(counted.succeeded)::bigint AS succeeded,
               sum(counted.failed)::bigint AS failed,
               sum(counted.dead)::bigint AS dead,
               sum(counted.snoozed)::bigint AS snoozed,
               sum(counted.superseded)::bigint AS superseded,
               sum(counted.handed_back)::bigint AS handed_back,
               sum(counted.run_seconds) AS run_seconds,
               sum(counted.wait_seconds) AS wait_seconds,
               max(counted.longest) AS longest,
               ARRAY[
                   sum(counted.run[1]), sum(counted.run[2]), sum(counted.run[3]), sum(counted.run[4]),
                   sum(counted.run[5]), sum(counted.run[6]), sum(counted.run[7]), sum(counted.run[8]),
                   sum(counted.run[9]), sum(counted.run[10]), sum(counted.run[11]), sum(counted.run[12]),
                   sum(counted.run[13]), sum(counted.run[14]), sum(counted.run[15]), sum(counted.run[16])
               ]::bigint[] AS run,
               ARRAY[
                   sum(counted.wait[1]), sum(counted.wait[2]), sum(counted.wait[3]), sum(counted.wait[4]),
                   sum(counted.wait[5]), sum(counted.wait[6]), sum(counted.wait[7]), sum(counted.wait[8]),
                   sum(counted.wait[9]), sum(counted.wait[10]), sum(counted.wait[11]), sum(counted.wait[12]),
                   sum(counted.wait[13]), sum(counted.wait[14]), sum(counted.wait[15]), sum(counted.wait[16])
               ]::bigint[] AS wait,
               sum(counted.fine_run) AS fine_run,
               sum(counted.fine_wait) AS fine_wait
        FROM (
            -- The deleted rows count towards their coarser period,
            SELECT %(coarser)s::text AS resolution,
                   date_bin(%(span)s::interval, gone.bucket, 'epoch'::timestamptz) AS span,
                   gone.*
            FROM gone
            UNION ALL
            -- and raw ones also towards the new total, which has no period and takes the latest row's time.
            SELECT 'total', NULL, gone.*
            FROM gone
            WHERE %(finer)s::text = 'raw'
            UNION ALL
            -- The new total includes the one that it replaces.
            SELECT 'total', NULL, before.*
            FROM before
        ) AS counted
        GROUP BY counted.resolution, counted.span, counted.queue, counted.task, counted.event
    )
    SELECT count(*) AS rows
    FROM gone
    """,
    locks=("run_counts",),
)

# Delete one batch of old rows.
# A batch starts at `after`, the highest `reached` that the previous batch returned. The subquery hides the limit from the
# planner, which without statistics would read and sort all old rows for each batch.
PURGE = Statement(
    sql="""
    DELETE FROM pgbus_run_counts
    WHERE id = ANY (ARRAY(
        SELECT counted.id
        FROM pgbus_run_counts AS counted
        WHERE counted.resolution = %(resolution)s::text
          AND counted.bucket < statement_timestamp() - %(age)s::interval
          AND counted.bucket >= to_timestamp(%(after)s::float8)
        ORDER BY counted.bucket, counted.id
        LIMIT (SELECT %(limit)s::int)
        FOR UPDATE SKIP LOCKED
    ))
    RETURNING extract(epoch FROM bucket)::float8 AS reached
    """,
    locks=("run_counts",),
)


# --- The read-only statements behind `stats.py` -------------------------------------------------------------

# Sum the runs in a time window, either overall, by task or by queue. A column that is not grouped by is returned as '', and
# '' for the parameter `task` or `queue` selects all. The window starts at a multiple of `step`, so that these sums cover
# the same runs as the chart that `SERIES` returns.
GROUPED = Statement(
    sql="""
    SELECT CASE WHEN %(by_task)s::boolean THEN counted.task ELSE '' END AS task,
           CASE WHEN %(by_queue)s::boolean THEN counted.queue ELSE '' END AS queue,
           %(by_task)s::boolean AND counted.event AS event,
           sum(counted.succeeded)::bigint AS succeeded,
           sum(counted.failed)::bigint AS failed,
           sum(counted.dead)::bigint AS dead,
           sum(counted.snoozed)::bigint AS snoozed,
           sum(counted.superseded)::bigint AS superseded,
           sum(counted.handed_back)::bigint AS handed_back,
           sum(counted.run_seconds) AS run_seconds,
           sum(counted.wait_seconds) AS wait_seconds,
           max(counted.longest) AS longest,
           ARRAY[
               sum(counted.run[1]), sum(counted.run[2]), sum(counted.run[3]), sum(counted.run[4]),
               sum(counted.run[5]), sum(counted.run[6]), sum(counted.run[7]), sum(counted.run[8]),
               sum(counted.run[9]), sum(counted.run[10]), sum(counted.run[11]), sum(counted.run[12]),
               sum(counted.run[13]), sum(counted.run[14]), sum(counted.run[15]), sum(counted.run[16])
           ]::bigint[] AS run,
           ARRAY[
               sum(counted.wait[1]), sum(counted.wait[2]), sum(counted.wait[3]), sum(counted.wait[4]),
               sum(counted.wait[5]), sum(counted.wait[6]), sum(counted.wait[7]), sum(counted.wait[8]),
               sum(counted.wait[9]), sum(counted.wait[10]), sum(counted.wait[11]), sum(counted.wait[12]),
               sum(counted.wait[13]), sum(counted.wait[14]), sum(counted.wait[15]), sum(counted.wait[16])
           ]::bigint[] AS wait,
           sum(counted.fine_run) AS fine_run,
           sum(counted.fine_wait) AS fine_wait
    FROM pgbus_run_counts AS counted
    WHERE counted.resolution IN ('raw', 'minute', 'ten_minutes', 'hour')
      AND counted.bucket >= date_bin(%(step)s::interval, statement_timestamp(), 'epoch'::timestamptz)
                            - %(window)s::interval + %(step)s::interval
      AND (%(task)s::text = '' OR counted.task = %(task)s::text)
      AND (%(queue)s::text = '' OR counted.queue = %(queue)s::text)
    GROUP BY 1, 2, 3
    ORDER BY CASE %(order)s::text
                 WHEN 'number' THEN sum(counted.succeeded + counted.failed + counted.dead + counted.snoozed)::float8
                 WHEN 'failures' THEN sum(counted.failed + counted.dead)::float8
                 WHEN 'average' THEN sum(counted.run_seconds)
                     / greatest(sum(counted.succeeded + counted.failed + counted.dead + counted.snoozed), 1)::float8
                 ELSE sum(counted.run_seconds)
             END DESC, 1, 2, 3
    LIMIT %(most)s::int
    """
)

# Divide a time window into steps of equal length, and return the run statistics of each, including steps without runs.
SERIES = Statement(
    sql="""
    SELECT point.at,
           coalesce(summed.succeeded, 0) AS succeeded,
           coalesce(summed.failed, 0) AS failed,
           coalesce(summed.dead, 0) AS dead,
           coalesce(summed.snoozed, 0) AS snoozed,
           summed.longest,
           summed.run,
           summed.wait,
           summed.fine_run,
           summed.fine_wait
    FROM generate_series(
        date_bin(%(step)s::interval, statement_timestamp(), 'epoch'::timestamptz)
            - %(window)s::interval + %(step)s::interval,
        statement_timestamp(),
        %(step)s::interval
    ) AS point (at)
    LEFT JOIN (
        SELECT date_bin(%(step)s::interval, counted.bucket, 'epoch'::timestamptz) AS at,
               sum(counted.succeeded)::bigint AS succeeded,
               sum(counted.failed)::bigint AS failed,
               sum(counted.dead)::bigint AS dead,
               sum(counted.snoozed)::bigint AS snoozed,
               max(counted.longest) AS longest,
               ARRAY[
                   sum(counted.run[1]), sum(counted.run[2]), sum(counted.run[3]), sum(counted.run[4]),
                   sum(counted.run[5]), sum(counted.run[6]), sum(counted.run[7]), sum(counted.run[8]),
                   sum(counted.run[9]), sum(counted.run[10]), sum(counted.run[11]), sum(counted.run[12]),
                   sum(counted.run[13]), sum(counted.run[14]), sum(counted.run[15]), sum(counted.run[16])
               ]::bigint[] AS run,
               ARRAY[
                   sum(counted.wait[1]), sum(counted.wait[2]), sum(counted.wait[3]), sum(counted.wait[4]),
                   sum(counted.wait[5]), sum(counted.wait[6]), sum(counted.wait[7]), sum(counted.wait[8]),
                   sum(counted.wait[9]), sum(counted.wait[10]), sum(counted.wait[11]), sum(counted.wait[12]),
                   sum(counted.wait[13]), sum(counted.wait[14]), sum(counted.wait[15]), sum(counted.wait[16])
               ]::bigint[] AS wait,
               sum(counted.fine_run) AS fine_run,
               sum(counted.fine_wait) AS fine_wait
        FROM pgbus_run_counts AS counted
        WHERE counted.resolution IN ('raw', 'minute', 'ten_minutes', 'hour')
          AND counted.bucket >= date_bin(%(step)s::interval, statement_timestamp(), 'epoch'::timestamptz)
                                - %(window)s::interval + %(step)s::interval
          AND (%(task)s::text IN ('', counted.task) OR counted.task = ANY (%(other_names)s::text[]))
          AND (%(queue)s::text = '' OR counted.queue = %(queue)s::text)
        GROUP BY 1
    ) AS summed ON summed.at = point.at
    ORDER BY point.at
    LIMIT 1000
    """
)

# Return the all-time run statistics of each task and queue: its 'total' rows plus the 'raw' rows that workers have inserted
# since the last merge. Both are read from one snapshot, so a sum never decreases while rows are being merged. If there
# are more than `reach` raw rows, the oldest are read, because those are merged first.
TOTALS = Statement(
    sql="""
    SELECT counted.task,
           counted.queue,
           counted.event,
           sum(counted.succeeded)::bigint AS succeeded,
           sum(counted.failed)::bigint AS failed,
           sum(counted.dead)::bigint AS dead,
           sum(counted.snoozed)::bigint AS snoozed,
           sum(counted.superseded)::bigint AS superseded,
           sum(counted.handed_back)::bigint AS handed_back,
           sum(counted.run_seconds) AS run_seconds,
           sum(counted.wait_seconds) AS wait_seconds,
           max(counted.longest) AS longest,
           ARRAY[
               sum(counted.run[1]), sum(counted.run[2]), sum(counted.run[3]), sum(counted.run[4]),
               sum(counted.run[5]), sum(counted.run[6]), sum(counted.run[7]), sum(counted.run[8]),
               sum(counted.run[9]), sum(counted.run[10]), sum(counted.run[11]), sum(counted.run[12]),
               sum(counted.run[13]), sum(counted.run[14]), sum(counted.run[15]), sum(counted.run[16])
           ]::bigint[] AS run,
           ARRAY[
               sum(counted.wait[1]), sum(counted.wait[2]), sum(counted.wait[3]), sum(counted.wait[4]),
               sum(counted.wait[5]), sum(counted.wait[6]), sum(counted.wait[7]), sum(counted.wait[8]),
               sum(counted.wait[9]), sum(counted.wait[10]), sum(counted.wait[11]), sum(counted.wait[12]),
               sum(counted.wait[13]), sum(counted.wait[14]), sum(counted.wait[15]), sum(counted.wait[16])
           ]::bigint[] AS wait,
           sum(counted.fine_run) AS fine_run,
           sum(counted.fine_wait) AS fine_wait
    FROM (
        (
            SELECT total.task, total.queue, total.event, total.succeeded, total.failed, total.dead, total.snoozed,
                   total.superseded, total.handed_back, total.run_seconds, total.wait_seconds, total.longest, total.run,
                   total.wait, total.fine_run, total.fine_wait
            FROM pgbus_run_counts AS total
            WHERE total.resolution = 'total'
            ORDER BY total.bucket DESC
            LIMIT %(reach)s::int
        )
        UNION ALL
        (
            SELECT raw.task, raw.queue, raw.event, raw.succeeded, raw.failed, raw.dead, raw.snoozed, raw.superseded,
                   raw.handed_back, raw.run_seconds, raw.wait_seconds, raw.longest, raw.run, raw.wait, raw.fine_run,
                   raw.fine_wait
            FROM pgbus_run_counts AS raw
            WHERE raw.resolution = 'raw'
            ORDER BY raw.bucket, raw.id
            LIMIT %(reach)s::int
        )
    ) AS counted
    GROUP BY counted.task, counted.queue, counted.event
    ORDER BY sum(counted.succeeded + counted.failed + counted.dead + counted.snoozed) DESC, counted.task, counted.queue,
             counted.event
    LIMIT %(most)s::int
    """
)

# Compute the runs per second for each queue. The period starts on a whole minute, because merged rows have no finer
# resolution.
RATES = Statement(
    sql="""
    SELECT counted.queue,
           sum(counted.succeeded + counted.failed + counted.dead + counted.snoozed)::float8
               / extract(epoch FROM statement_timestamp() - date_bin(
                   '1 minute', statement_timestamp() - %(span)s::interval, 'epoch'::timestamptz))::float8 AS rate
    FROM pgbus_run_counts AS counted
    WHERE counted.resolution IN ('raw', 'minute', 'ten_minutes', 'hour')
      AND counted.bucket >= date_bin(
          '1 minute', statement_timestamp() - %(span)s::interval, 'epoch'::timestamptz)
    GROUP BY counted.queue
    ORDER BY counted.queue
    LIMIT %(most)s::int
    """
)


def _per_second(column: str) -> str:
    """
    Return the SQL for the rate of `column`, over rows that have an `age` and that are `is_current` for one minute.

    The last ten seconds show a change quickly. With a count below 30 in the last minute, they hold too few runs for a
    steady rate, so the whole minute is used.
    """
    return f"""coalesce(
               CASE WHEN sum({column}) FILTER (WHERE is_current) < 30 THEN sum({column}) FILTER (WHERE is_current) / 60
                    ELSE sum({column}) FILTER (WHERE is_current AND age < interval '10 seconds') / 10
               END, 0)::float8"""


# Compute each queue's runs and successes per second, from the raw rows of the last minute (`is_current`). A busy queue is
# measured over the last ten seconds, so `runs` drops to 0 ten seconds after its last run. `succeeded` is shown as "finished
# per minute" and must not drop that soon, so after ten idle seconds it is measured over the whole minute. `failing` is true
# if a run has failed in the last five minutes, and none has succeeded since then or in the last minute. It looks back that
# far because the pauses between retries grow.
PACES = Statement(
    sql=f"""
    SELECT queue,
           {_per_second("runs")} AS runs,
           CASE WHEN min(age) FILTER (WHERE is_current) >= interval '10 seconds'
                THEN sum(succeeded) FILTER (WHERE is_current)::float8 / 60
                ELSE {_per_second("succeeded")}
           END AS succeeded,
           sum(failures) > 0 AND coalesce(
               min(age) FILTER (WHERE succeeded > 0) > greatest(min(age) FILTER (WHERE failures > 0), interval '1 minute'),
               true) AS failing,
           bool_or(is_current) AS is_current
    FROM (
        SELECT queue, succeeded, failed + dead AS failures, succeeded + failed + dead + snoozed AS runs,
               statement_timestamp() - bucket AS age,
               resolution = 'raw' AND bucket > statement_timestamp() - interval '1 minute' AS is_current
        FROM pgbus_run_counts
        WHERE resolution IN ('raw', 'minute') AND bucket > statement_timestamp() - interval '5 minutes'
    ) AS recent
    GROUP BY queue
    ORDER BY queue
    LIMIT %(most)s::int
    """
)

# Compute the all-time average run time of some tasks. The 'raw' rows are read too, because they are not part of the totals
# yet. If there are more than `reach` rows, the order keeps the totals and then the newest raw rows.
USUAL_SECONDS = Statement(
    sql="""
    SELECT task, sum(run_seconds) / sum(runs)::float8 AS seconds
    FROM (
        SELECT task, run_seconds, succeeded + failed + dead + snoozed AS runs
        FROM pgbus_run_counts
        WHERE resolution IN ('total', 'raw') AND task = ANY (%(tasks)s::text[])
        ORDER BY resolution DESC, bucket DESC
        LIMIT %(reach)s::int
    ) AS counted
    GROUP BY task
    HAVING sum(runs) > 0
    """
)

# Each task's average run time in the period whose condition replaces the braces, if it had at least `runs` runs. The empty
# task is left out, because it mixes the runs of a worker that had too many tasks to count separately.
_AVERAGES = """
        SELECT task, sum(succeeded + failed + dead + snoozed)::bigint AS runs,
               sum(run_seconds) / sum(succeeded + failed + dead + snoozed)::float8 AS seconds
        FROM pgbus_run_counts
        WHERE resolution IN ('raw', 'minute', 'ten_minutes', 'hour')
          AND {}
          AND task <> '' AND %(task)s::text IN ('', task) AND %(queue)s::text IN ('', queue)
        GROUP BY task
        HAVING sum(succeeded + failed + dead + snoozed) >= %(runs)s::int"""
_RECENT = "bucket >= statement_timestamp() - %(recent)s::interval"
_DAY_BEFORE = """bucket >= statement_timestamp() - %(until)s::interval - interval '24 hours'
          AND bucket < statement_timestamp() - %(until)s::interval"""

# Compare each task's average run time in a recent period with that of the 24 hours that ended `until` ago. The average
# must have grown both by `factor` and by `seconds`, so that a few milliseconds more in a fast task do not count.
SLOWDOWNS = Statement(
    sql=f"""
    SELECT task, recent.seconds AS now, earlier.seconds AS before, recent.runs
    FROM ({_AVERAGES.format(_RECENT)}
    ) AS recent
    JOIN ({_AVERAGES.format(_DAY_BEFORE)}
    ) AS earlier USING (task)
    WHERE earlier.seconds > 0
      AND recent.seconds >= greatest(earlier.seconds * %(factor)s::float8, earlier.seconds + %(seconds)s::float8)
    ORDER BY recent.seconds / nullif(earlier.seconds, 0) DESC, task
    LIMIT %(most)s::int
    """
)
