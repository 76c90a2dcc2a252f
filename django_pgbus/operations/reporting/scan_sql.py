"""
The read-only statements of the job search in `scan.py`. Each one reads a bounded number of rows.

A job's place is the one of five tables that holds it. All job ids come from one sequence, so the primary keys order the jobs
across the tables. In each step of a search, `WINDOW` chooses a range of ids, and `CANDIDATES` reads that range from all
tables in one snapshot, so a job that moves between tables is found once.

The parameter `places` names the tables to read. `line_ids`, `delayed_ids` and so on restrict a table to the ids that
`IN_PERIOD` or an `OF_*` statement has found in another index; NULL means no restriction. A filter that is not set is passed
as NULL, '' or an empty array.
"""

from django_pgbus.storage.postgres import Statement
from django_pgbus.storage.queues.fragments import PARKED_BY_QUEUE, SHARE
from django_pgbus.tasks.credentials import QUOTED_NAME_PATTERN

_TABLES = {
    "line": "pgbus_messages",
    "delayed": "pgbus_delayed",
    "parked": "pgbus_blocked_executions",
    "done": "pgbus_archive",
    "dead": "pgbus_dead_letters",
}


def _ids_in_period(place: str, time_column: str) -> str:
    """Select an array with the ids of the last `limit` jobs that entered this table between `since` and `until`."""
    return f"""ARRAY(
        SELECT id
        FROM {_TABLES[place]}
        WHERE '{place}' = ANY (%(places)s::text[])
          AND {time_column} >= coalesce(%(since)s::timestamptz, '-infinity')
          AND {time_column} < coalesce(%(until)s::timestamptz, 'infinity')
        ORDER BY {time_column} DESC
        LIMIT %(limit)s::int
    )"""


# Returns one row, with the ids from each of the three tables that have an index on the time at which a job entered them.
IN_PERIOD = Statement(
    sql=f"""
    SELECT statement_timestamp() AS now,
           {_ids_in_period("parked", "parked_at")} AS parked,
           {_ids_in_period("done", "finished_at")} AS done,
           {_ids_in_period("dead", "died_at")} AS dead
    """
)


def _ids_from_index(condition: str, *, index_order: str, parked_condition: str = "true") -> Statement:
    """Return a statement for one array, `ids`, with up to `limit` jobs per table that meet the condition."""
    arrays = []
    for place, table in _TABLES.items():
        own_condition = parked_condition if place == "parked" else "true"
        arrays.append(
            f"""ARRAY(SELECT id FROM {table} WHERE '{place}' = ANY (%(places)s::text[]) AND {condition}
                  AND {own_condition} ORDER BY {index_order} LIMIT %(limit)s::int)"""
        )
    return Statement(sql=f"SELECT {' || '.join(arrays)} AS ids")


# Each `OF_*` statement returns all jobs that can match one filter, unless there are `limit` or more.
#
# `BETWEEN value AND value` means equality. With `=`, PostgreSQL would drop that column from the sort order, and might then
# walk the whole primary key instead of the column's own index.
OF_BATCH = _ids_from_index("batch_id BETWEEN %(value)s::bigint AND %(value)s::bigint", index_order="batch_id, id")
OF_EVENT = _ids_from_index("event_id BETWEEN %(value)s::uuid AND %(value)s::uuid", index_order="event_id, id")
OF_EVENTS = _ids_from_index("event_id IS NOT NULL", index_order="event_id")
# Do not use `OF_QUEUE` for the archive, which has no index on the queue. The parked jobs have a partial index on it, which
# PostgreSQL uses only if the statement repeats that index's condition (`PARKED_BY_QUEUE`).
OF_QUEUE = _ids_from_index(
    "queue BETWEEN %(value)s::text AND %(value)s::text", index_order="queue", parked_condition=PARKED_BY_QUEUE
)
OF_WORKFLOWS = Statement(
    sql="SELECT ARRAY(SELECT DISTINCT job_id FROM pgbus_steps ORDER BY job_id LIMIT %(limit)s::int) AS ids"
)
# The jobs that are parked for one of these `kinds` of key, such as 'semaphore' or 'rate', and for `key` if that is given.
OF_WAIT = Statement(
    sql="""
    SELECT ARRAY(
        SELECT id
        FROM pgbus_blocked_executions
        WHERE waits_for = ANY (%(kinds)s::text[]) AND (%(key)s::text = '' OR key = %(key)s::text)
        ORDER BY waits_for, key
        LIMIT %(limit)s::int
    ) AS ids
    """
)


def _newest_ids(place: str) -> str:
    """Select the highest `reach` ids of one table, with `low` <= id < `before`."""
    return f"""(
        SELECT id
        FROM {_TABLES[place]}
        WHERE '{place}' = ANY (%(places)s::text[])
          AND id >= %(low)s::bigint AND id < %(before)s::bigint
          AND (%({place}_ids)s::bigint[] IS NULL OR id = ANY (%({place}_ids)s::bigint[]))
        ORDER BY id DESC
        LIMIT %(reach)s::int
    )"""


# Counts the newest `reach` jobs of all tables with `low` <= id < `before`. Returns one row: their `number`, and the id
# (`low`) and the enqueue time of the oldest, which may be in any of the tables.
WINDOW = Statement(
    sql=f"""
    SELECT covered.number, covered.low,
           coalesce(
               (SELECT enqueued_at FROM pgbus_messages WHERE id = covered.low),
               (SELECT enqueued_at FROM pgbus_delayed WHERE id = covered.low),
               (SELECT enqueued_at FROM pgbus_blocked_executions WHERE id = covered.low),
               (SELECT enqueued_at FROM pgbus_archive WHERE id = covered.low),
               (SELECT enqueued_at FROM pgbus_dead_letters WHERE id = covered.low)
           ) AS enqueued_at
    FROM (
        SELECT count(*) AS number, min(newest.id) AS low
        FROM (
            {" UNION ALL ".join(_newest_ids(place) for place in _TABLES)}
            ORDER BY id DESC
            LIMIT %(reach)s::int
        ) AS newest
    ) AS covered
    """
)

# --- The jobs of all five tables, with the same columns. `CANDIDATES` calls each row `job` ------------------
# After the job's own columns, every branch selects these, and a blank value where one does not apply:
#
#   place, key, state, worker,
#   since          when the job entered its state
#   among          the only ids to read from this table, or NULL
#   batch_id, reason, waits_for, enqueued_at,
#   failures       the attempts that an unfinished job has used up

# A job with a lease is running. Its current attempt is already counted in `attempts`, but has not failed.
_READY_AND_RUNNING_JOBS = """
    SELECT id, queue, task, topic, event_id, payload, constraints, errors, 'line' AS place, '' AS key,
           CASE WHEN leased_until IS NULL THEN 'ready' ELSE 'running' END AS state,
           CASE WHEN leased_until IS NOT NULL THEN worker END AS worker,
           CASE WHEN leased_until IS NULL THEN ready_at ELSE claimed_at END AS since,
           %(line_ids)s::bigint[] AS among, batch_id, '' AS reason, '' AS waits_for, enqueued_at,
           greatest(attempts - (leased_until IS NOT NULL)::int, 0) AS failures
    FROM pgbus_messages
"""
# A delayed job has been in its state since its last failure, or else since it was enqueued. The final `true` makes the JSON
# path ignore a `failed_at` that is not a valid time, and `#>> '{}'` turns its result into text.
_DELAYED_JOBS = """
    SELECT id, queue, task, topic, event_id, payload, constraints, errors, 'delayed', '', 'delayed', NULL::uuid,
           coalesce((jsonb_path_query_first(errors, '$[last].failed_at.datetime()', '{}', true)
                     #>> '{}')::timestamptz, enqueued_at),
           %(delayed_ids)s::bigint[], batch_id, reason::text, '', enqueued_at, attempts
    FROM pgbus_delayed
"""
_PARKED_JOBS = """
    SELECT id, queue, task, topic, event_id, payload, constraints, errors, 'parked', key, 'parked', NULL::uuid,
           parked_at, %(parked_ids)s::bigint[], batch_id, '', waits_for::text, enqueued_at, attempts
    FROM pgbus_blocked_executions
"""
# The archive has no column for the reason. The note of a discarded job tells whether it was cancelled or has expired.
_ARCHIVED_JOBS = """
    SELECT id, queue, task, topic, event_id, payload, constraints, errors, 'done', '', outcome::text, worker,
           finished_at, %(done_ids)s::bigint[], batch_id,
           CASE WHEN outcome <> 'discarded' THEN '' WHEN note = '' THEN 'cancelled'
                WHEN note = %(expired)s::text THEN 'expired' ELSE '' END, '', NULL::timestamptz, 0
    FROM pgbus_archive
"""
_DEAD_JOBS = """
    SELECT id, queue, task, topic, event_id, payload, constraints, errors, 'dead', '', 'dead', worker,
           died_at, %(dead_ids)s::bigint[], batch_id, reason::text, '', NULL::timestamptz, 0
    FROM pgbus_dead_letters
"""
_ALL_JOBS = " UNION ALL ".join([_READY_AND_RUNNING_JOBS, _DELAYED_JOBS, _PARKED_JOBS, _ARCHIVED_JOBS, _DEAD_JOBS])

# --- The conditions on a `job`. Their parameters are the fields of `JobFilter` ------------------------------

# The job has one of the names in `tasks`. A routed job also has its group's name, STREAM/GROUP, which is its topic.
MATCHES_TASK = """(
    %(tasks)s::text[] = '{}' OR task = ANY (%(tasks)s::text[]) OR (topic LIKE '%%/%%' AND topic = ANY (%(tasks)s::text[]))
)"""
# Each line passes every job if its filter is not set. `reason` may list several reasons, separated by commas. A job counts
# as a workflow once it has stored a step.
_MATCHES_COLUMNS = f"""
    job.state = ANY (%(states)s::text[])
    AND {MATCHES_TASK}
    AND (%(queue)s::text = '' OR job.queue = %(queue)s::text)
    AND (%(worker)s::uuid IS NULL OR job.worker = %(worker)s::uuid)
    AND (%(reason)s::text = '' OR job.reason = ANY (array_remove(string_to_array(%(reason)s::text, ','), '')))
    AND (%(waits_for)s::text = '' OR job.waits_for = %(waits_for)s::text)
    AND (%(key)s::text = '' OR job.key = %(key)s::text)
    AND (%(batch)s::bigint IS NULL OR job.batch_id = %(batch)s::bigint)
    AND (%(event)s::uuid IS NULL OR job.event_id = %(event)s::uuid)
    AND (%(kind)s::text <> 'events' OR job.event_id IS NOT NULL)
    AND (%(kind)s::text <> 'workflows'
         OR (SELECT true FROM pgbus_steps WHERE job_id = job.id ORDER BY job_id LIMIT 1))
"""

# When the job was enqueued or, if `or_when` is 'failed', when it first failed. A retried dead letter keeps its errors and
# its `enqueued_at`, so it always counts from its first failure after that retry. `earlier` is the number of errors from
# before the retry, and therefore also the index of that failure.
_ENQUEUED_OR_FIRST_FAILED_AT = """
    SELECT CASE WHEN %(or_when)s::text = 'enqueued' AND earlier = 0 THEN job.enqueued_at
                ELSE (jsonb_path_query_first(job.errors -> earlier, '$.failed_at.datetime()', '{}', true)
                      #>> '{}')::timestamptz END
    FROM greatest(jsonb_path_query_first(job.errors, '$.size()')::int - job.failures, 0) AS earlier
"""
# The job entered its state in the period. If `or_when` is 'enqueued' or 'failed', a job that entered its state later matches
# too, provided that it was enqueued, or first failed, in the period.
# An action thereby still finds a job that has run and failed again since the operator saw the list.
_MATCHES_PERIOD = f"""
    (%(since)s::timestamptz IS NULL OR job.since >= %(since)s::timestamptz)
    AND (%(until)s::timestamptz IS NULL OR job.since < %(until)s::timestamptz
         OR (%(or_when)s::text <> '' AND job.enqueued_at < %(until)s::timestamptz
             AND tstzrange(%(since)s::timestamptz, %(until)s::timestamptz) @> ({_ENQUEUED_OR_FIRST_FAILED_AT})))
"""

# The last of the job's errors (`errors -> -1`) has this class, given as a dotted path or as the part after the last dot.
_MATCHES_EXCEPTION = """(
    %(exception)s::text = '' OR %(exception)s::text IN (
        job.errors -> -1 ->> 'exception', reverse(split_part(reverse(job.errors -> -1 ->> 'exception'), '.', 1)))
)"""
# `named` has the handlers whose path contains `name`, but whose jobs are stored under a name of their own.
_MATCHES_NAME = """(
    %(name)s::text = '' OR strpos(lower(job.task), lower(%(name)s::text)) > 0
    OR strpos(lower(job.topic), lower(%(name)s::text)) > 0 OR job.task = ANY (%(named)s::text[])
)"""

# `share` is a hash. With `unmasked_share`, a job whose stored share name has a mask (********) is left out. Python would do
# that too, but the steps that it spent on such jobs could tell that a guess was right.
_MATCHES_SHARE = rf"""(
    %(share)s::text = '' OR ({SHARE} = %(share)s::text AND NOT (
        %(unmasked_share)s::bool AND job.constraints::text ~ E'"share_name": "([^"\\\\]|\\\\.)*[*]{{8}}'))
)"""

# --- Preselecting a `job` for a text search -----------------------------------------------------------------
# Python decides whether a job contains the text, on masked values. The regular expressions in `patterns` only rule out jobs
# that cannot contain it, and are never applied to a value that may be secret. The caller therefore lists the code (tasks and
# handlers) that it knows:
#
#   plain        the keys of the code that declares nothing sensitive
#   parameters   for each key in `plain`, that code's parameter names, as in "order_id= user= ", or a handler's path
#   hidden       the keys of the code that cannot be imported

# The key of the job's code, as `masking.Codes` computes it: "PATH" for a task, " PATH" for an event handler, and
# "STREAM/GROUP PATH" for a stream handler.
_CODE_KEY = """
    concat(CASE WHEN job.topic LIKE '%%/%%' THEN job.topic || ' '
                WHEN job.topic IS NOT NULL OR job.event_id IS NOT NULL THEN ' ' END, job.task)
"""

# Of a task's payload, only the arguments are searched, and of an event's its data, headers and id. That leaves out the
# middleware context, which may be secret.
_SEARCHED_PAYLOAD = """
    CASE WHEN job.topic IS NULL AND job.event_id IS NULL
         THEN concat(job.payload -> 'args', job.payload -> 'kwargs')
         ELSE concat(job.payload -> 'payload', job.payload -> 'headers', job.payload -> 'external_id') END
"""
# The keys of the messages that a workflow receives. PostgreSQL computes `min(job_id)`, the first workflow from `low` on,
# only once. A job with a lower id has no steps, so the CASE spares it the lookup.
_SEARCHED_MESSAGE_KEYS = """
    CASE WHEN (SELECT min(job_id) FROM pgbus_steps WHERE job_id >= %(low)s::bigint) <= job.id
         THEN (SELECT string_agg(key, ' ') FROM pgbus_steps WHERE job_id = job.id AND kind = 'receive') END
"""

# For a job whose code declares nothing sensitive: whether its names, keys, errors and arguments match all `patterns`.
#
# A job passes unchecked, so that Python decides, if:
#   - its JSON has \u escapes, which the patterns would miss and which can make the JSON operators fail,
#   - it was enqueued with a `sensitive` option of its own,
#   - it has one of the `debounce_keys`, which are the hashes of the text for the debounced tasks, or
#   - its payload has a key that is named like a credential (`QUOTED_NAME_PATTERN`).
#
# A payload does not name its positional arguments, so the code's `parameters` ("order_id= user= ") are searched as well.
_JOB_WITHOUT_SECRETS_MAY_CONTAIN_TEXT = rf"""
    CASE
        WHEN strpos(concat(job.payload, job.constraints), E'\\u') > 0
             OR strpos(job.payload::text, '"sensitive":') > 0
             OR job.constraints::text ~ ANY (%(debounce_keys)s::text[])
             OR job.payload::text ~* '{QUOTED_NAME_PATTERN}' THEN true
        ELSE concat(job.task, job.topic, job.event_id, job.key, job.constraints, job.errors,
                    (%(parameters)s::text[])[array_position(%(plain)s::text[], code.key)],
                    {_SEARCHED_PAYLOAD},
                    {_SEARCHED_MESSAGE_KEYS}
             ) ~ ALL (%(patterns)s::text[])
    END
"""
# Without the code, nothing tells what is secret, so only the job's names and its exception classes are searched.
_JOB_WITHOUT_CODE_MAY_CONTAIN_TEXT = """
    concat(job.task, job.topic, job.event_id, jsonb_path_query_array(job.errors, '$[*].exception'))
    ~ ALL (%(patterns)s::text[])
"""
# A job passes if there is no search text, or if the text is its id, its event's or its encrypted key. A job whose code is
# neither `plain` nor `hidden` may have secrets and always passes, because only Python can mask and then search it.
_MAY_CONTAIN_TEXT = f"""
    CASE
        WHEN %(patterns)s::text[] = '{{}}' OR job.id = %(id)s::bigint THEN true
        WHEN job.event_id = %(named_event)s::uuid THEN true
        WHEN job.key = %(named_key)s::text OR strpos(job.constraints::text, %(named_key)s::text) > 0 THEN true
        WHEN code.key = ANY (%(plain)s::text[]) THEN {_JOB_WITHOUT_SECRETS_MAY_CONTAIN_TEXT}
        WHEN code.key = ANY (%(hidden)s::text[]) THEN {_JOB_WITHOUT_CODE_MAY_CONTAIN_TEXT}
        ELSE true
    END
"""

# The columns in which Python searches for the text. They are NULL if there is no text, which has no `patterns`.
# It also needs the constraints to tell whether a job masks its share.
_CONTENTS = """
    CASE WHEN %(patterns)s::text[] <> '{}' THEN job.payload::text END AS payload,
    CASE WHEN %(patterns)s::text[] <> '{}' OR %(share)s::text <> '' THEN job.constraints::text END AS constraints,
    CASE WHEN %(patterns)s::text[] <> '{}' THEN job.errors::text END AS errors,
    CASE WHEN %(patterns)s::text[] <> '{}'
         THEN (SELECT array_agg(key) FROM pgbus_steps WHERE job_id = job.id AND kind = 'receive' AND key <> '')
    END AS message_keys
"""

# The newest `limit` jobs with `low` <= id < `before` that meet the exact filters and may contain the search text.
# `own` is the size of one job's contents, and `bytes` their running total. The result ends with the row that reaches
# `max_bytes`, so even a job that is larger than that is returned.
CANDIDATES = Statement(
    sql=f"""
    SELECT id, task, topic, event_id, payload, constraints, key, message_keys, errors, bytes
    FROM (
        SELECT chosen.*, size.own, sum(size.own) OVER (ORDER BY chosen.id DESC ROWS UNBOUNDED PRECEDING) AS bytes
        FROM (
            SELECT job.id, job.task, job.topic, job.event_id, job.key, {_CONTENTS}
            FROM ({_ALL_JOBS}) AS job
            CROSS JOIN LATERAL (SELECT {_CODE_KEY} AS key) AS code
            WHERE job.place = ANY (%(places)s::text[])
              AND job.id >= %(low)s::bigint AND job.id < %(before)s::bigint
              AND (job.among IS NULL OR job.id = ANY (job.among))
              AND {_MATCHES_COLUMNS}
              AND {_MATCHES_PERIOD}
              AND {_MATCHES_EXCEPTION}
              AND {_MATCHES_NAME}
              AND {_MATCHES_SHARE}
              AND {_MAY_CONTAIN_TEXT}
            ORDER BY job.id DESC
            LIMIT %(limit)s::int
        ) AS chosen
        CROSS JOIN LATERAL (SELECT octet_length(concat(payload, errors, message_keys)) AS own) AS size
    ) AS sized
    WHERE bytes - own < %(max_bytes)s::bigint
    ORDER BY id DESC
    """
)
