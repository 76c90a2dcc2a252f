"""The read-only statements behind `lookup.py`. Each reads a bounded number of rows."""

from django_pgbus.storage.jobs.tenant_sql import JOB_TENANT, TENANT_NAMES
from django_pgbus.storage.postgres import Statement

# The columns that `results.stored()` needs and that every table of jobs has.
_COLUMNS = "id, queue, priority, task, backend, payload::text AS payload, attempts, enqueued_at, errors::text AS errors"
_NOT_RUNNING = "NULL::timestamptz AS started_at, NULL::timestamptz AS finished_at, NULL::uuid AS worker"

# Whether `job` belongs to the wanted tenant. `middleware` is NULL in a project without tenants.
_OF_TENANT = f"""(
    %(middleware)s::text IS NULL
    OR {JOB_TENANT}
       IN ({TENANT_NAMES})
)"""

# The job that holds `slot`, from whichever table it is in. A job that is parked for a slot is left to `_parked()`.
# With `<>` in place of IS DISTINCT FROM, the planner could scan a whole partial index instead of using the primary key.
# OFFSET 0 keeps the planner from merging this into the outer query, so that it stays one lookup for each slot.
_SLOT_HOLDER = f"""
    SELECT {_COLUMNS},
           CASE WHEN leased_until IS NULL THEN 'ready' ELSE 'running' END AS state,
           CASE WHEN leased_until IS NOT NULL THEN claimed_at END AS started_at,
           NULL::timestamptz AS finished_at,
           CASE WHEN leased_until IS NOT NULL THEN worker END AS worker
    FROM pgbus_messages WHERE id = slot.message_id
    UNION ALL
    SELECT {_COLUMNS}, 'delayed' AS state, {_NOT_RUNNING}
    FROM pgbus_delayed WHERE id = slot.message_id
    UNION ALL
    SELECT {_COLUMNS}, 'parked' AS state, {_NOT_RUNNING}
    FROM pgbus_blocked_executions WHERE id = slot.message_id AND waits_for IS DISTINCT FROM 'semaphore'
    UNION ALL
    SELECT {_COLUMNS}, 'dead' AS state, started_at, died_at AS finished_at, worker
    FROM pgbus_dead_letters WHERE id = slot.message_id
    OFFSET 0
"""


def _parked(*, due: bool) -> str:
    """
    Return a query for the key's parked jobs that are due or, without `due`, scheduled for later.

    The query reads as many jobs as the parameter `reach` allows, and returns up to `limit` that belong to the tenant.
    """
    # A due job has a NULL `due_at`. Testing `due_at IS NOT NULL` before the LIMIT might make the planner scan the scheduled
    # jobs of all keys, so that test comes after the LIMIT. The result is the same, because NULLs sort last.
    before_limit = "due_at IS NULL" if due else "true"
    after_limit = "true" if due else "due_at IS NOT NULL"
    return f"""
    SELECT NULL::int AS ordinal, job.*
    FROM (
        SELECT due_at, {_COLUMNS}, 'parked' AS state, {_NOT_RUNNING}
        FROM pgbus_blocked_executions
        WHERE waits_for = 'semaphore'
          AND key = %(key)s::text
          AND {before_limit}
        ORDER BY due_at, priority DESC, id
        LIMIT %(reach)s::int
    ) AS job
    WHERE {after_limit}
      AND {_OF_TENANT}
    ORDER BY due_at, priority DESC, id
    LIMIT %(limit)s::int
    """


# List a key's holders by slot number, then its due parked jobs, and then the later ones. One statement uses one snapshot,
# so a job that is being promoted is listed exactly once.
JOBS_OF_KEY = Statement(
    sql=f"""
    (
        SELECT slot.ordinal, NULL::timestamptz AS due_at, job.*
        FROM (
            SELECT ordinal, message_id
            FROM pgbus_semaphore_slots
            WHERE key = %(key)s::text
            ORDER BY ordinal
            LIMIT %(reach)s::int
        ) AS slot
        CROSS JOIN LATERAL ({_SLOT_HOLDER}) AS job
        WHERE {_OF_TENANT}
        ORDER BY slot.ordinal
        LIMIT %(limit)s::int
    )
    UNION ALL ({_parked(due=True)})
    UNION ALL ({_parked(due=False)})
    ORDER BY ordinal NULLS LAST, due_at NULLS FIRST, priority DESC, id
    LIMIT %(limit)s::int
    """
)
