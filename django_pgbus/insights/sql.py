"""
The SQL statements that write and merge run statistics. Each statement declares the tables whose rows it locks.

No statement waits for a row lock: workers only insert, and the periodic merges skip locked rows. A merge deletes rows in
the same statement that inserts their sum, so readers always see each run exactly once.
"""

from django_pgbus.postgres import Statement

# Insert the run statistics that a worker has collected in memory. Each parameter is an array with one element per row. The
# exceptions are the histograms: they have 16 elements per row in one flat array, because unnest() cannot return the rows of
# a nested array.
COUNT = Statement(
    sql="""
    INSERT INTO pgbus_run_counts (resolution, bucket, queue, task, event, succeeded, failed, dead, snoozed, superseded,
                                  handed_back, run_seconds, wait_seconds, longest, run, wait)
    SELECT 'raw', statement_timestamp(), counted.queue, counted.task, counted.event, counted.succeeded, counted.failed,
           counted.dead, counted.snoozed, counted.superseded, counted.handed_back, counted.run_seconds,
           counted.wait_seconds, counted.longest,
           (%(runs)s::bigint[])[(counted.nth - 1) * 16 + 1 : counted.nth * 16],
           (%(waits)s::bigint[])[(counted.nth - 1) * 16 + 1 : counted.nth * 16]
    FROM unnest(%(queues)s::text[], %(tasks)s::text[], %(events)s::boolean[], %(succeeded)s::bigint[],
                %(failed)s::bigint[], %(dead)s::bigint[], %(snoozed)s::bigint[], %(superseded)s::bigint[],
                %(handed_back)s::bigint[], %(run_seconds)s::float8[], %(wait_seconds)s::float8[], %(longest)s::float8[])
         WITH ORDINALITY AS counted (queue, task, event, succeeded, failed, dead, snoozed, superseded, handed_back,
                                     run_seconds, wait_seconds, longest, nth)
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
                  counted.wait_seconds, counted.longest, counted.run, counted.wait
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
                  total.longest, total.run, total.wait
    ), summed AS (
        INSERT INTO pgbus_run_counts (resolution, bucket, queue, task, event, succeeded, failed, dead, snoozed,
                                      superseded, handed_back, run_seconds, wait_seconds, longest, run, wait)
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
               ]::bigint[] AS wait
        FROM (
            SELECT %(coarser)s::text AS resolution,
                   date_bin(%(span)s::interval, gone.bucket, 'epoch'::timestamptz) AS span,
                   gone.*
            FROM gone
            UNION ALL
            SELECT 'total', NULL, gone.*
            FROM gone
            WHERE %(finer)s::text = 'raw'
            UNION ALL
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

# --- retention ----------------------------------------------------------------------------------------

PURGE = Statement(
    sql="""
    DELETE FROM pgbus_run_counts
    WHERE id = ANY (ARRAY(
        SELECT counted.id
        FROM pgbus_run_counts AS counted
        WHERE counted.resolution = %(resolution)s::text
          AND counted.bucket < statement_timestamp() - %(age)s::interval
        ORDER BY counted.bucket, counted.id
        LIMIT %(limit)s::int
        FOR UPDATE SKIP LOCKED
    ))
    """,
    locks=("run_counts",),
)
