"""
The SQL statements that find and replace `keep_last` jobs. None of them waits for a lock. See `keep_last.py`.

A job's *duplicates* are the waiting jobs with the same task and uniqueness key. Its `constraints` column has JSON such as
`{"unique": {"key": "a", "name": "", ..., "unstarted_delivery": 0}}`. Only a `keep_last` job has that last field.
"""

from django_pgbus.formats.document import PLAIN_PREFIX
from django_pgbus.postgres import Statement
from django_pgbus.queues.fragments import JOB, job

# Only a payload's options and chain matter here. A plain payload has neither, so its arguments are not sent.
_COLUMNS = f"""id, delivery, task, queue, priority, batch_id, enqueued_at, constraints::text,
    CASE WHEN NOT starts_with(payload::text, '{PLAIN_PREFIX}') THEN payload::text END AS payload"""


def _task_and_key(row: str) -> str:
    """Return the hash of a job's task and uniqueness key. It must match `duplicates_index()` in `queues/models.py`."""
    # The key is cut out of the text, because the JSON operators refuse some valid documents, as with an escaped NUL.
    key = f"""split_part(split_part({row}.constraints::text, '"unique": {{"key": ', 2), ', "name": ', 1)"""
    return f"hashtextextended({key}, hashtextextended({row}.task, 0))"


def _duplicates_in(table: str, extra_columns: str, is_waiting: str) -> str:
    """
    Return the query for a page of the duplicates of the job `wanted`, which is a row of the enclosing statement.

    Only `keep_last` jobs outside a batch can be replaced, so the partial index has only those. `id + 0` makes the planner
    use that index instead of the primary key.
    """
    return f"""
        SELECT {_COLUMNS}, {extra_columns}
        FROM {table} AS duplicate
        WHERE {_task_and_key("duplicate")} = {_task_and_key("wanted")}
          AND strpos(duplicate.constraints::text, '"unstarted_delivery": ') > 0
          AND duplicate.batch_id IS NULL
          AND duplicate.id + 0 < wanted.below
          AND {is_waiting}
        ORDER BY duplicate.id + 0 DESC
        LIMIT (SELECT %(limit)s::int)
    """


# Read a page of duplicates for each of several jobs: the newest ready ones, and the newest due parked ones. The caller
# pages from the newest to the oldest, by passing the lowest id that it has read as `below`.
#
# `_duplicates_in()` writes its LIMIT as a subquery. The planner cannot see that value, and expects to need a tenth of the
# rows. It therefore reads them in index order, even if it underestimates how many jobs have the key.
DUPLICATES = Statement(
    sql=f"""
    SELECT wanted.nth, found.*
    FROM unnest(%(tasks)s::text[], %(rules)s::text[], %(below)s::bigint[])
         WITH ORDINALITY AS wanted (task, constraints, below, nth)
    CROSS JOIN LATERAL (
        ({_duplicates_in("pgbus_messages", "'' AS waits_for, '' AS key", "duplicate.leased_until IS NULL")})
        UNION ALL
        ({_duplicates_in("pgbus_blocked_executions", "waits_for, key", "duplicate.due_at IS NULL")})
    ) AS found
    """
)

# Read the last due jobs that are parked for each key (lowest priority first, then newest), without locking. The caller
# looks among them for jobs that a newer one replaces.
NEWEST_WAITERS = Statement(
    sql=f"""
    SELECT newest.*
    FROM unnest((SELECT %(keys)s::text[])) AS wanted (key)
    CROSS JOIN LATERAL (
        SELECT {_COLUMNS}, blocked.waits_for, blocked.key
        FROM pgbus_blocked_executions AS blocked
        WHERE blocked.waits_for = 'key'
          AND blocked.key = wanted.key
          AND blocked.due_at IS NULL
        ORDER BY blocked.due_at DESC, blocked.priority, blocked.id DESC
        LIMIT %(limit)s::int
    ) AS newest
    """
)

# An override of 0 pauses a concurrency key or a rate key.
PAUSED_LIMITS = Statement(
    sql="""
    SELECT pause.kind, pause.key
    FROM pgbus_limit_overrides AS pause
    WHERE pause.kind IN ('semaphore', 'rate')
      AND pause.key = ANY (%(keys)s::text[])
      AND pause.value = 0
    """
)

# A job that a worker has claimed since it was found has a lease, and is left out.
LOCK_READY_DUPLICATES = Statement(
    sql="""
    SELECT message.id, message.delivery
    FROM pgbus_messages AS message
    WHERE message.id = ANY (%(ids)s::bigint[])
      AND message.leased_until IS NULL
    ORDER BY message.id
    FOR UPDATE OF message SKIP LOCKED
    """,
    locks=("messages",),
)

# Lock the slots of these jobs, and return the jobs whose slots another transaction has locked. Those jobs are left alone,
# because freeing such a slot would wait for the lock.
LOCK_SLOTS_OF_DUPLICATES = Statement(
    sql="""
    WITH locked AS MATERIALIZED (
        SELECT slot.message_id
        FROM pgbus_semaphore_slots AS slot
        WHERE slot.message_id = ANY (%(ids)s::bigint[])
        FOR UPDATE OF slot SKIP LOCKED
    )
    SELECT slot.message_id
    FROM pgbus_semaphore_slots AS slot
    WHERE slot.message_id = ANY (%(ids)s::bigint[])
      AND slot.message_id <> ALL (ARRAY(SELECT message_id FROM locked))
    """,
    locks=("semaphore_slots",),
)

# The caller compares `delivery` and `waits_for` with what it has read before, because the job may have moved since.
LOCK_WAITERS = Statement(
    sql="""
    SELECT blocked.id, blocked.delivery, blocked.waits_for
    FROM pgbus_blocked_executions AS blocked
    WHERE blocked.id = ANY (%(ids)s::bigint[])
    ORDER BY blocked.id
    FOR UPDATE OF blocked SKIP LOCKED
    """,
    locks=("blocked_executions",),
)


def _archive_from(table: str) -> Statement:
    """Return the statement that archives jobs that its transaction has locked. Each note names the job's successor."""
    return Statement(
        sql=f"""
        WITH removed AS (
            DELETE FROM pgbus_{table} AS replaced
            WHERE replaced.id = ANY (%(ids)s::bigint[])
            RETURNING {job("replaced")}
        )
        INSERT INTO pgbus_archive ({JOB}, outcome, note)
        SELECT {JOB}, 'discarded', (%(notes)s::text[])[array_position(%(ids)s::bigint[], id)]
        FROM removed
        """,
        locks=(table,),
        again=(table,),
    )


ARCHIVE_REPLACED_READY = _archive_from("messages")
ARCHIVE_REPLACED_PARKED = _archive_from("blocked_executions")
