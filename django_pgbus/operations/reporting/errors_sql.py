"""
The read-only statements that group failed jobs by their errors. Each one reads a bounded number of rows.

`OFFSET 0` keeps PostgreSQL from merging a subquery into the query around it, so that its columns are computed only once.
A job's `errors` is a JSON array of its failed attempts, so `errors -> -1` is its last error.
"""

from django_pgbus.operations.reporting.scan_sql import MATCHES_TASK
from django_pgbus.storage.postgres import Statement
from django_pgbus.storage.queues.fragments import first_failure

# Whether a frame's file is outside the project: in an installed package, the standard library or pgbus, or like "<string>".
_IS_IN_LIBRARY = r"path LIKE ANY ('{%%-packages/%%,%%/lib/python3%%,%%/django\\_pgbus/%%,<%%}')"

# Turns the frame `/srv/releases/41/shop/tasks.py", line 42, in send_invoice` into "shop/tasks.py:42 in send_invoice".
# Only the last directory is kept, so that a new release directory does not split a group.
_SHORT_LOCATION = r"""
    left(ltrim(split_part(path, '/', -2) || '/', '/') || split_part(path, '/', -1) || ':'
         || replace(split_part(split_part(part, E'\n', 1), '", line ', 2), ', in ', ' in '), 300)
"""


def failing_line(traceback: str, code_path: str) -> str:
    """
    Select the `location` of a traceback's innermost frame in the project, or else of its last frame.

    Splitting the traceback at `File "` gives its heading, and then one `part` for each frame. The installed package that
    contains the task or handler at `code_path` counts as part of the project. False sorts before true, so the order puts
    the project's frames first, and among them the innermost, which has the highest `n`.
    """
    is_outside_own_package = f"strpos(path, (SELECT '-packages/' || split_part({code_path}, '.', 1) || '/')) = 0"
    return f"""
    SELECT {_SHORT_LOCATION} AS location
    FROM (
        SELECT part, '/' || path AS path
        FROM (
            SELECT n, part, split_part(part, '"', 1) AS path
            FROM unnest(string_to_array({traceback}, '  File "')) WITH ORDINALITY AS parts (part, n)
            WHERE n > 1 AND part LIKE '%%", line %%'
            OFFSET 0
        ) AS frames
        ORDER BY {_IS_IN_LIBRARY} AND {is_outside_own_package}, n DESC
        LIMIT 1
    ) AS innermost
    """


def _as_timestamp(json_value: str) -> str:
    """
    Convert a JSON string to a timestamp, or to NULL if it is not a valid time with a zone.

    A plain cast would fail the whole statement. The JSON path ignores errors (`true`), and `#>>` returns its result as text.
    """
    return f"""(jsonb_path_query_first(
        {json_value}, '$.datetime() ? (@.type() == "timestamp with time zone")', '{{}}', true
    ) #>> '{{}}')::timestamptz"""


# --- The parts of `GROUPS`, in the order in which they run --------------------------------------------------
#
# `GROUPS` reads the next rows of one table: with `dead` the dead letters by (`died_at`, id), and otherwise the delayed jobs
# by id, both descending. It continues after the row that `at` and `below` name, or reads only the jobs in `ids`.
# It reads at most `reach` rows, and parses the tracebacks of at most `most` of them.
# A filter that is not set is passed as NULL, '' or an empty array.

# `letters`: the dead letters of the period. It is empty if `ids` are given, because `_GIVEN_LETTERS` then reads those.
# `candidate` says that a row is a failed job, which every dead letter is, but not every delayed job.
_LETTERS_OF_PERIOD = """
    SELECT id, task, topic, queue, died_at AS at, true AS candidate
    FROM pgbus_dead_letters
    WHERE %(dead)s::bool
      AND died_at >= coalesce(%(since)s::timestamptz, '-infinity')
      AND died_at < coalesce(%(until)s::timestamptz, 'infinity')
      AND %(ids)s::bigint[] IS NULL
"""

# `beyond`: the time of the first dead letter that is more than `reach` rows past the previous statement's end, if there is
# one. `_NEXT_LETTERS` sorts no row that is older than this.
_BEYOND = """
    SELECT at FROM letters WHERE at < coalesce(%(at)s::timestamptz, 'infinity')
    ORDER BY at DESC OFFSET %(reach)s::int LIMIT 1
"""

# The next dead letters by time and id. The index on `died_at` does not order rows with the same time, and a bulk insert can
# create any number of those. To keep the sorting small, three branches read:
#
#   1. the remaining rows with the time at which the previous statement stopped (`at`),
#   2. the rows between that time and `beyond`, the time that lies `reach` rows further on,
#   3. the rows with the time `beyond`.
#
# Reading one row more than `reach` shows whether the table goes on.
_NEXT_LETTERS = """
    (
        SELECT * FROM letters WHERE at = %(at)s::timestamptz AND id < %(below)s::bigint
        ORDER BY id DESC LIMIT %(reach)s::int + 1
    )
    UNION ALL
    (
        SELECT * FROM letters
        WHERE at < coalesce(%(at)s::timestamptz, 'infinity')
          AND at > coalesce((SELECT at FROM beyond), '-infinity')
        ORDER BY at DESC, id DESC LIMIT %(reach)s::int
    )
    UNION ALL
    (SELECT * FROM letters WHERE at = (SELECT at FROM beyond) ORDER BY id DESC LIMIT %(reach)s::int + 1)
"""
# The dead letters in `ids`. They have their own branch, because ordering them by time would make PostgreSQL search the
# whole index on `died_at` for them.
_GIVEN_LETTERS = """
    SELECT id, task, topic, queue, died_at, true
    FROM pgbus_dead_letters
    WHERE %(dead)s::bool AND id = ANY (%(ids)s::bigint[])
"""
# The next delayed jobs by id. Their time is NULL, because the table has no column for when a job failed. Only a job that
# waits for a retry is a `candidate`: one that is scheduled or snoozed belongs to no error group.
_NEXT_DELAYED_JOBS = """(
    SELECT id, task, topic, queue, NULL, reason = 'retry'
    FROM pgbus_delayed
    WHERE NOT %(dead)s::bool
      AND id < %(below)s::bigint
      AND (%(ids)s::bigint[] IS NULL OR id = ANY (%(ids)s::bigint[]))
    ORDER BY id DESC LIMIT %(reach)s::int + 1
)"""

# `kept`: the rows whose tracebacks will be parsed. Of the next `reach` rows, these are the first `most` that are `wanted`,
# which means failed jobs of the filter's task and queue.
#
# The last row that was read is kept even if it is not wanted, because the next statement continues from it. `n` numbers
# the rows that were read, and `final` marks the last row of the table.
_KEPT = f"""
    SELECT id, at, n, final, wanted
    FROM (
        SELECT id, at, row_number() OVER w AS n, lead(id) OVER w IS NULL AS final,
               candidate AND {MATCHES_TASK} AND %(queue)s::text IN ('', queue) AS wanted
        FROM ({_NEXT_LETTERS} UNION ALL {_GIVEN_LETTERS} UNION ALL {_NEXT_DELAYED_JOBS}) AS ordered
        WINDOW w AS (ROWS UNBOUNDED PRECEDING)
        LIMIT %(reach)s::int
    ) AS scanned
    WHERE wanted OR final OR n = %(reach)s::int
    LIMIT %(most)s::int
"""

_LAST_FAILED_AT = _as_timestamp("errors -> -1 -> 'failed_at'")
_FIRST_FAILED_AT = _as_timestamp(
    first_failure("errors", "jsonb_build_object('exception', errors -> -1 -> 'exception')")
)

# `failures`: the last error of each wanted job, when it happened (`at`), and when the job first failed with the same
# exception class (`first`). A delayed job takes `at` from its last error or, if that has no valid time, from its enqueue.
#
# `errors #> '{}'` is a decompressed copy of `errors`. With `OFFSET 0`, PostgreSQL makes it once, and not once per use.
_FAILURES = f"""
    SELECT id, task, coalesce(errors -> -1 ->> 'exception', '') AS exception,
           worker, coalesce(location, '') AS location,
           coalesce(at, {_LAST_FAILED_AT}, enqueued_at) AS at,
           {_FIRST_FAILED_AT} AS first
    FROM kept
    CROSS JOIN LATERAL (
        SELECT task, worker::text, enqueued_at, errors #> '{{}}' AS errors
        FROM pgbus_dead_letters WHERE %(dead)s::bool AND id = kept.id
        UNION ALL
        SELECT task, NULL, enqueued_at, errors #> '{{}}'
        FROM pgbus_delayed WHERE NOT %(dead)s::bool AND id = kept.id
        OFFSET 0
    ) AS job
    LEFT JOIN LATERAL ({failing_line("errors -> -1 ->> 'traceback'", "job.task")}) AS frame ON true
    WHERE wanted
    OFFSET 0
"""

# Returns one row for each group, with its `ids`, the latest failure first. Every row also tells where the statement stopped:
# the id and the time of the last row read (`edge`, `edge_at`, `edge_micros`), whether that ends the table (`final`), and how
# many rows were `scanned` and `parsed`. If no job matched, one row has only these. If nothing was read, there is no row.
GROUPS = Statement(
    sql=f"""
    WITH letters AS NOT MATERIALIZED ({_LETTERS_OF_PERIOD}),
         beyond AS ({_BEYOND}),
         kept AS MATERIALIZED ({_KEPT}),
         failures AS ({_FAILURES})
    SELECT edge.*, (SELECT count(*) FILTER (WHERE wanted) FROM kept) AS parsed, groups.*
    FROM (
        SELECT id AS edge, at AS edge_at, (extract(epoch FROM at) * 1000000)::bigint AS edge_micros, n AS scanned, final
        FROM kept ORDER BY n DESC LIMIT 1
    ) AS edge
    LEFT JOIN (
        SELECT task, exception, location, min(least(first, at)) AS first, max(at) AS last,
               array_agg(id ORDER BY at DESC, id DESC) AS ids
        FROM failures
        WHERE at >= coalesce(%(since)s::timestamptz, '-infinity') AND at < coalesce(%(until)s::timestamptz, 'infinity')
          AND %(exception)s::text IN ('', exception, split_part(exception, '.', -1))
          AND (%(worker)s::text IS NULL OR worker = %(worker)s::text)
        GROUP BY task, exception, location
    ) AS groups ON true
    """
)

# Reads the last traceback of each sample job, with what is needed to mask it.
SAMPLES = Statement(
    sql="""
    SELECT id, task, topic, event_id, errors -> -1 ->> 'traceback' AS traceback
    FROM pgbus_dead_letters
    WHERE id = ANY (%(dead)s::bigint[])
    UNION ALL
    SELECT id, task, topic, event_id, errors -> -1 ->> 'traceback'
    FROM pgbus_delayed
    WHERE id = ANY (%(retrying)s::bigint[])
    """
)

# A sample job's payload tells which sensitive values must be removed from its traceback.
ERROR_PAYLOADS = Statement(
    sql="""
    SELECT id, payload::text
    FROM pgbus_dead_letters
    WHERE id = ANY (%(ids)s::bigint[])
    UNION ALL
    SELECT id, payload::text
    FROM pgbus_delayed
    WHERE id = ANY (%(ids)s::bigint[])
    """
)
