"""
The SQL statements that find and replace the jobs of a `debounce` or `keep_last` key. None of them waits for a lock.

Of the waiting jobs with such a key, only the newest should run. It replaces the older ones, as their successor or `heir`.
A job's `place` is the name of its table without "pgbus_". Its `version` changes whenever its row is changed or moved.

`OFFSET 0`, `(condition) IS TRUE` and `(SELECT parameter)` change no result. They only steer the planner to the right index.
"""

from django_pgbus.storage.formats.document import PLAIN_PREFIX
from django_pgbus.storage.postgres import Statement
from django_pgbus.storage.queues.fragments import JOB, NEWEST_KEY, NEWEST_WINS, job

PLACES = ("messages", "delayed", "blocked_executions")

_HOLDS_KEY = """EXISTS (
    SELECT FROM pgbus_uniqueness_keys AS held WHERE held.message_id = job.id AND held.delivery = job.delivery OFFSET 0
)"""
# An operator has released the key of this running job, so that others can run beside it. A suspect has `started` from its
# claim on, before it has taken its key.
_IS_RELEASED = f"(job.leased_until IS NOT NULL AND job.started AND NOT job.suspect AND NOT {_HOLDS_KEY})"
_STEPS = "SELECT FROM pgbus_steps AS step WHERE step.job_id = job.id"


def _oldest_in(place: str, condition: str, **columns: str) -> str:
    """
    Return the query for the oldest jobs in one table of the key `wanted`, which is a row of the enclosing statement.

    `columns` has the values that depend on the table. `id + 0` makes the planner use the partial index instead of the
    primary key. It cannot see the value of the LIMIT, so it reads in index order even if it expects few rows.
    """
    defaults = {
        "waits_for": "''",
        "awaited_key": "''",
        "claimed_at": "NULL::bigint",
        "ready_at": "NULL::float8",
        "died_at": "NULL::float8",
        "is_leased": "false",
        "is_running": "false",
        "is_suspect": "false",
        "is_cancelled": "false",
    }
    of_table = ", ".join(f"{value} AS {name}" for name, value in (defaults | columns).items())
    # Only a payload's options and chain matter here. A plain payload has neither, so its arguments are not sent.
    return f"""(
        SELECT '{place}' AS place, xmin::text AS version, id, task, queue, priority, delivery, attempts, batch_id,
               enqueued_at, constraints::text, errors::text,
               CASE WHEN NOT starts_with(payload::text, '{PLAIN_PREFIX}') THEN payload::text END AS payload, {of_table}
        FROM pgbus_{place} AS job
        WHERE {NEWEST_KEY} = wanted.hash AND {NEWEST_WINS} AND {condition}
        ORDER BY id + 0
        LIMIT (SELECT %(limit)s::int)
    )"""


_READY_OR_RUNNING = _oldest_in(
    "messages",
    f"NOT {_IS_RELEASED}",
    claimed_at="CASE WHEN leased_until IS NOT NULL THEN (extract(epoch FROM claimed_at) * 1000000)::bigint END",
    ready_at="extract(epoch FROM ready_at)::float8",
    is_leased="leased_until IS NOT NULL",
    is_running=f"leased_until IS NOT NULL AND {_HOLDS_KEY}",
    is_suspect="suspect",
    is_cancelled="discard_requested",
)
# A job that was enqueued for a later time is left out of both tables until that time.
_DELAYED = _oldest_in("delayed", "reason <> 'scheduled'", waits_for="reason")
# If a parked job has a due time although it has never been claimed, it was enqueued for that time.
_PARKED = _oldest_in(
    "blocked_executions",
    "(due_at IS NULL OR delivery > 0) IS TRUE",
    waits_for="waits_for",
    awaited_key="key",
    is_suspect="suspect",
)
_DEAD = _oldest_in("dead_letters", "superseded_by IS NULL", died_at="extract(epoch FROM died_at)::float8")

# The index has a hash of each job's task and key, so this computes the same hash. For that, `keys` must be JSON strings, as
# in the stored rules, and the task must be '' for a debounce key.
_WANTED = """(
    SELECT nth, hashtextextended(key, hashtextextended(task, 0)) AS hash
    FROM unnest((SELECT %(tasks)s::text[]), (SELECT %(keys)s::text[])) WITH ORDINALITY AS given (task, key, nth)
) AS wanted"""

# Read the oldest unfinished jobs of each key, and its dead letters that no job has superseded yet. Reading all tables in
# one statement ensures that a job which is moving between them is found exactly once.
#
# A job that `has_steps` is never replaced, because its work would stay half done. One that `has_children` may be waiting for
# a newer job of its own key, which then must not wait for it in turn.
JOBS_OF_KEYS = Statement(
    sql=f"""
    SELECT wanted.nth, job.*, extract(epoch FROM statement_timestamp())::float8 AS now,
           EXISTS ({_STEPS} OFFSET 0) AS has_steps,
           EXISTS ({_STEPS} AND (step.batch_id IS NOT NULL) IS TRUE OFFSET 0) AS has_children
    FROM {_WANTED}
    CROSS JOIN LATERAL (
        (SELECT * FROM ({_READY_OR_RUNNING} UNION ALL {_DELAYED} UNION ALL {_PARKED}) AS unfinished
         ORDER BY id LIMIT (SELECT %(limit)s::int))
        UNION ALL {_DEAD}
    ) AS job
    """
)

_ENDED = "SELECT id, task, constraints, outcome, attempts, started_at, finished_at FROM pgbus_archive"

# Find the jobs of these keys that have run, and have ended after `since`. The archive has no index on the key, so this reads
# only the `limit` jobs on either side of a claim. The jobs that the claim has replaced thus hide no earlier run.
#
# `began_at` is 0 unless the job has succeeded at its first attempt, because `started_at` is that of the last.
ENDED_RUNS = Statement(
    sql=f"""
    SELECT id, task, constraints::text, extract(epoch FROM finished_at)::float8 AS ended_at,
           CASE WHEN outcome = 'succeeded' AND attempts <= 1 THEN extract(epoch FROM started_at)::float8
                ELSE 0 END AS began_at
    FROM (
        ({_ENDED}
         WHERE finished_at > to_timestamp(%(since)s::float8) AND finished_at <= to_timestamp(%(claimed_at)s::float8)
         ORDER BY finished_at DESC LIMIT (SELECT %(limit)s::int))
        UNION ALL
        ({_ENDED}
         WHERE finished_at > to_timestamp(%(claimed_at)s::float8)
         ORDER BY finished_at LIMIT (SELECT %(limit)s::int))
    ) AS job
    WHERE started_at IS NOT NULL
      AND (outcome = 'succeeded' OR attempts > 0)
      AND {NEWEST_WINS}
      AND {NEWEST_KEY} = ANY (ARRAY(SELECT hash FROM {_WANTED}))
    """
)

# For each key, one job of each task that is parked behind an older job. Several tasks may share a uniqueness key.
PARKED_TASKS = Statement(
    sql="""
    SELECT DISTINCT ON (wanted.key, parked.task) parked.task, parked.constraints::text
    FROM unnest((SELECT %(keys)s::text[])) AS wanted (key)
    CROSS JOIN LATERAL (
        SELECT task, constraints
        FROM pgbus_blocked_executions AS blocked
        WHERE blocked.waits_for = %(waits_for)s::text AND blocked.key = wanted.key AND blocked.due_at IS NULL
        ORDER BY blocked.due_at, blocked.priority DESC, blocked.id
        LIMIT %(limit)s::int
    ) AS parked
    """
)

# Count the delayed `jobs` of each key, and how many of them are debounced `calls`. This reads one page of jobs, in the order
# of their keys' hashes, starting after the hash `after`.
WAITING_CALLS = Statement(
    sql=f"""
    SELECT hash, count(*) AS jobs, count(*) FILTER (WHERE reason = 'debounced') AS calls,
           min(constraints::text) AS constraints
    FROM (
        SELECT {NEWEST_KEY} AS hash, reason, constraints
        FROM pgbus_delayed
        WHERE {NEWEST_KEY} > %(after)s::bigint AND {NEWEST_WINS} AND reason <> 'scheduled'
        ORDER BY {NEWEST_KEY}
        LIMIT (SELECT %(limit)s::int)
    ) AS page
    GROUP BY hash
    ORDER BY hash
    """
)
# Whether the sweep that runs WAITING_CALLS may have work. ORDER BY makes the planner use the partial index.
HAS_WAITING_CALLS = f"""(
    SELECT true FROM pgbus_delayed WHERE {NEWEST_WINS} AND reason <> 'scheduled' ORDER BY {NEWEST_KEY} LIMIT 1
) IS TRUE"""

# An override of 0 pauses a concurrency key, a rate key or a share.
PAUSED_LIMITS = Statement(
    sql="""
    SELECT pause.kind, pause.key
    FROM pgbus_limit_overrides AS pause
    WHERE pause.kind = ANY (%(kinds)s::text[])
      AND pause.key = ANY (%(keys)s::text[])
      AND pause.value = 0
    """
)

# --- Lock the jobs ----------------------------------------------------------------------------------------------


def _lock_in(place: str) -> Statement:
    return Statement(
        sql=f"""
        SELECT job.id, job.xmin::text AS version
        FROM pgbus_{place} AS job
        WHERE job.id = ANY (%(ids)s::bigint[])
        ORDER BY job.id
        FOR UPDATE OF job SKIP LOCKED
        """,
        locks=(place,),
    )


LOCK = {place: _lock_in(place) for place in PLACES}

# Lock the concurrency slots of these jobs, and return the jobs that must be left alone:
#
# - Another transaction has locked the job's slot.
# - The job has taken its uniqueness key since it was read, and so is running. Its `version` does not show that, because
#   taking a key only locks the job's row. For the same reason, it cannot take the key once the caller has locked that row.
LOCK_SLOTS_UNLESS_BUSY = Statement(
    sql=f"""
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
    UNION ALL
    SELECT job.id FROM pgbus_messages AS job WHERE job.id = ANY (%(ids)s::bigint[]) AND {_HOLDS_KEY}
    """,
    locks=("semaphore_slots",),
)

# --- Change the jobs that the transaction has locked ------------------------------------------------------------


def _without_claim(place: str) -> str:
    """Return SQL for the attempts that `job` has used. A claim counts one in advance, so that one is subtracted."""
    return "job.attempts - (job.leased_until IS NOT NULL)::int" if place == "messages" else "job.attempts"


def _inherit_in(place: str) -> Statement:
    """Return the statement that stores what successors inherit. `attempts` is the number to add, and NULL keeps a value."""
    due_at = ", due_at = least(job.due_at, to_timestamp(heir.due_by))" if place == "delayed" else ""
    return Statement(
        sql=f"""
        UPDATE pgbus_{place} AS job
        SET attempts = job.attempts + heir.attempts,
            errors = coalesce(heir.errors::jsonb, job.errors),
            constraints = heir.constraints::json,
            payload = coalesce(heir.payload::json, job.payload){due_at}
        FROM unnest(%(ids)s::bigint[], %(attempts)s::int[], %(errors)s::text[], %(constraints)s::text[],
                    %(payloads)s::text[], %(due_by)s::float8[]) AS heir (id, attempts, errors, constraints, payload, due_by)
        WHERE job.id = ANY (%(ids)s::bigint[]) AND job.id = heir.id
        """,
        locks=(place,),
        again=(place,),
    )


def _take_claim_from(place: str) -> Statement:
    """
    Return the statement that gives each job in `ids` the lease and queue position of the claimed job in `claimed_ids`.

    The job gets a new delivery number, so that a worker which has claimed it too can no longer start it.
    """
    claim = "position, started, leased_until, ready_at, claimed_at, worker"
    columns = job("moved", delivery="greatest(moved.delivery + 1, claimed.delivery)", attempts="moved.attempts + 1")
    return Statement(
        sql=f"""
        WITH moved AS (
            DELETE FROM pgbus_{place} AS job
            WHERE job.id = ANY (%(ids)s::bigint[])
            RETURNING {job("job", attempts=_without_claim(place))}
        )
        INSERT INTO pgbus_messages ({JOB}, {claim})
        SELECT {columns}, {claim}
        FROM moved
        CROSS JOIN LATERAL (
            SELECT delivery, {claim}
            FROM pgbus_messages
            WHERE id = (%(claimed_ids)s::bigint[])[array_position(%(ids)s::bigint[], moved.id)]
            OFFSET 0
        ) AS claimed
        RETURNING id, priority, task, backend, payload::text, delivery, attempts, errors::text, constraints::text,
                  enqueued_at
        """,
        locks=(place,),
        again=(place,),
    )


def _archive_from(place: str) -> Statement:
    """Return the statement that archives replaced jobs. Each note names the job's successor."""
    return Statement(
        sql=f"""
        WITH removed AS (
            DELETE FROM pgbus_{place} AS job
            WHERE job.id = ANY (%(ids)s::bigint[])
            RETURNING {job("job", attempts=_without_claim(place))}
        )
        INSERT INTO pgbus_archive ({JOB}, outcome, note)
        SELECT {JOB}, 'discarded', (%(notes)s::text[])[array_position(%(ids)s::bigint[], id)]
        FROM removed
        """,
        locks=(place,),
        again=(place,),
    )


INHERIT = {place: _inherit_in(place) for place in PLACES}
TAKE_CLAIM = {place: _take_claim_from(place) for place in PLACES}
ARCHIVE = {place: _archive_from(place) for place in PLACES}

SET_PAYLOADS = Statement(
    sql="""
    UPDATE pgbus_messages AS job
    SET payload = (%(payloads)s::text[])[array_position(%(ids)s::bigint[], job.id)]::json
    WHERE job.id = ANY (ARRAY(
        SELECT id FROM pgbus_messages WHERE id = ANY (%(ids)s::bigint[]) ORDER BY id FOR UPDATE SKIP LOCKED
    ))
    """,
    locks=("messages",),
    again=("messages",),
)

# Give each job in `ids` the slot of the job in `claimed_ids`, if that is a slot of its own concurrency key and it has none.
PASS_SLOTS = Statement(
    sql="""
    UPDATE pgbus_semaphore_slots AS slot
    SET message_id = heir.id
    FROM unnest(%(claimed_ids)s::bigint[], %(ids)s::bigint[], %(keys)s::text[]) AS heir (claimed_id, id, key)
    WHERE slot.message_id = ANY (%(claimed_ids)s::bigint[])
      AND slot.message_id = heir.claimed_id
      AND (slot.key = heir.key) IS TRUE
      AND NOT EXISTS (SELECT FROM pgbus_semaphore_slots AS own WHERE own.message_id = heir.id OFFSET 0)
    """,
    locks=("semaphore_slots",),
    again=("semaphore_slots",),
)

# If a uniqueness key is reserved for a job in `claimed_ids` (its `delivery` is NULL), reserve it for the job in `ids`
# instead. A locked row is skipped, and `end()` frees it along with the replaced job.
PASS_RESERVATIONS = Statement(
    sql="""
    UPDATE pgbus_uniqueness_keys AS held
    SET message_id = (%(ids)s::bigint[])[array_position(%(claimed_ids)s::bigint[], held.message_id)]
    WHERE held.key = ANY (ARRAY(
        SELECT reserved.key
        FROM pgbus_uniqueness_keys AS reserved
        WHERE reserved.message_id = ANY (%(claimed_ids)s::bigint[])
          AND reserved.key = (%(keys)s::text[])[array_position(%(claimed_ids)s::bigint[], reserved.message_id)]
          AND reserved.delivery IS NULL
        FOR UPDATE OF reserved SKIP LOCKED
    ))
    """,
    locks=("uniqueness_keys",),
)

# --- Dead letters -----------------------------------------------------------------------------------------------

# Record that a newer job of its key has gone ahead of each dead letter. This is stored in the dead letter, so that it is
# still known after the newer job has been purged from the archive.
MARK_SUPERSEDED = Statement(
    sql="""
    UPDATE pgbus_dead_letters AS letter
    SET superseded_by = (%(newer_ids)s::bigint[])[array_position(%(ids)s::bigint[], letter.id)]
    WHERE letter.id = ANY (ARRAY(
        SELECT id FROM pgbus_dead_letters WHERE id = ANY (%(ids)s::bigint[]) ORDER BY id FOR UPDATE SKIP LOCKED
    ))
    """,
    locks=("dead_letters",),
)

SUPERSEDED = Statement(
    sql="""
    SELECT id, superseded_by FROM pgbus_dead_letters WHERE id = ANY (%(ids)s::bigint[]) AND superseded_by IS NOT NULL
    """
)
