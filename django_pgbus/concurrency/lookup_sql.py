"""The read-only statements behind `lookup.py`. Each reads a bounded number of rows."""

from django_pgbus.storage.jobs.tenant_sql import IS_OF_TENANT
from django_pgbus.storage.postgres import Statement
from django_pgbus.storage.queues.fragments import AWAITS_TURN, SHARE

# The columns that `results.stored()` needs and that every table of jobs has.
_COLUMNS = "id, queue, priority, task, backend, payload::text AS payload, attempts, enqueued_at, errors::text AS errors"
_NOT_RUNNING = "NULL::timestamptz AS started_at, NULL::timestamptz AS finished_at, NULL::uuid AS worker"

# Whether `job` belongs to the wanted tenant. `middleware` is NULL in a project without tenants.
_OF_TENANT = f"(%(middleware)s::text IS NULL OR {IS_OF_TENANT})"

# The job that holds `slot`, from whichever table it is in. A job that is parked for a slot is listed later.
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

# --- The parts of `pgbus_list_parked()`. They read its parameters and variables. ----------------------------

# The queues in which due jobs wait for the key. Each costs one index lookup.
_QUEUES = f"""
        WITH RECURSIVE found (name) AS (
            SELECT ''::text
            UNION ALL
            SELECT (
                SELECT queue::text FROM pgbus_blocked_executions
                WHERE key = limit_key AND queue > found.name AND {AWAITS_TURN}
                ORDER BY queue LIMIT 1
            )
            FROM found WHERE name IS NOT NULL
        )
        SELECT name FROM found WHERE name > ''
    """


def _from_each_queue(value: str, where: str, *, order: str = "1", limit: str = "1") -> str:
    """Return a FROM list with the `value` of the first due jobs in each of the key's queues."""
    return f"""unnest(queues) AS job_queue, LATERAL (
                SELECT {value} AS value FROM pgbus_blocked_executions
                WHERE key = limit_key AND queue = job_queue AND {AWAITS_TURN}
                  AND {where}
                ORDER BY {order} LIMIT {limit}
            ) AS job"""


def _first_share(bound: str) -> str:
    return f"SELECT min(value) FROM {_from_each_queue(SHARE, f'priority = job_priority AND {SHARE} {bound}')}"


_NEXT_PRIORITY = f"SELECT max(value) FROM {_from_each_queue('priority', 'priority < job_priority', order='1 DESC')}"

_LATER_IN_SHARE = f"priority = job_priority AND {SHARE} = ring.share AND id + 0 > ring.last_id"

# The next `depth` jobs of each of the `shares`, in turns.
_NEXT_JOBS = f"""
            SELECT ring.share, of_share.id, of_share.rank
            FROM unnest(shares, last_ids) WITH ORDINALITY AS ring (share, last_id, nth), LATERAL (
                SELECT value AS id, row_number() OVER (ORDER BY value) AS rank
                FROM {_from_each_queue("id + 0", _LATER_IN_SHARE, limit="depth")}
                ORDER BY value LIMIT depth
            ) AS of_share
            ORDER BY of_share.rank, ring.nth"""

# Returns the ids of a key's first `wanted` due jobs: by priority, then by their rank within their share, and then in the
# order of the ring in `pgbus_next_in_turn()`. The jobs without a share count as one share, so they keep their order.
#
# Each round divides the jobs that are still wanted among the shares that may have more. So the work grows with `wanted`, and
# not with the backlog or its number of shares. STABLE makes the function use the snapshot of its caller.
LIST_PARKED = f"""
CREATE OR REPLACE FUNCTION pgbus_list_parked(limit_key text, wanted int) RETURNS SETOF bigint ROWS 10 STABLE
LANGUAGE plpgsql SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
    queues text[] := ARRAY({_QUEUES});
    served_by_priority jsonb := (SELECT turns FROM pgbus_semaphores WHERE key = limit_key);
    job_priority int := 32768;
    job_share text;
    shares text[];
    last_ids bigint[];
    next_shares text[];
    next_last_ids bigint[];
    depth int;
    listed record;
BEGIN
    LOOP  -- for each priority
        job_priority := ({_NEXT_PRIORITY});
        EXIT WHEN job_priority IS NULL;

        shares := '{{}}';
        job_share := coalesce(served_by_priority ->> job_priority::text, '');
        WHILE cardinality(shares) < wanted LOOP  -- for each share
            job_share := coalesce(
                ({_first_share("> job_share")}),
                ({_first_share(">= ''")})
            );
            EXIT WHEN job_share = shares[1];
            shares := shares || job_share;
        END LOOP;
        last_ids := array_fill(0, ARRAY[cardinality(shares)]);

        WHILE cardinality(shares) > 0 LOOP  -- for each round
            depth := ceil(wanted::numeric / cardinality(shares));
            next_shares := '{{}}';
            next_last_ids := '{{}}';
            FOR listed IN ({_NEXT_JOBS}
            ) LOOP
                RETURN NEXT listed.id;
                wanted := wanted - 1;
                IF wanted = 0 THEN
                    RETURN;
                END IF;
                IF listed.rank = depth THEN
                    next_shares := next_shares || listed.share;
                    next_last_ids := next_last_ids || listed.id;
                END IF;
            END LOOP;
            shares := next_shares;
            last_ids := next_last_ids;
        END LOOP;
    END LOOP;
END
$$"""

# --- The jobs of a key ---------------------------------------------------------------------------------------

# Each of these queries reads as many jobs as the parameter `reach` allows, and returns up to `limit` of the tenant's.
_DUE_JOBS = f"""
    SELECT NULL::int AS ordinal, listed.place, job.*
    FROM pgbus_list_parked(%(key)s::text, %(reach)s::int) WITH ORDINALITY AS listed (id, place)
    CROSS JOIN LATERAL (
        SELECT due_at, {_COLUMNS}, 'parked' AS state, {_NOT_RUNNING}
        FROM pgbus_blocked_executions WHERE id = listed.id
        OFFSET 0
    ) AS job
    WHERE {_OF_TENANT}
    ORDER BY listed.place
    LIMIT %(limit)s::int
"""

# A due job has a NULL `due_at`. Testing `due_at IS NOT NULL` before the LIMIT might make the planner scan the scheduled
# jobs of all keys, so that test comes after the LIMIT. The result is the same, because NULLs sort last.
_LATER_JOBS = f"""
    SELECT NULL::int AS ordinal, NULL::bigint AS place, job.*
    FROM (
        SELECT due_at, {_COLUMNS}, 'parked' AS state, {_NOT_RUNNING}
        FROM pgbus_blocked_executions
        WHERE waits_for = 'semaphore' AND key = %(key)s::text
        ORDER BY due_at, priority DESC, id
        LIMIT %(reach)s::int
    ) AS job
    WHERE due_at IS NOT NULL
      AND {_OF_TENANT}
    ORDER BY due_at, priority DESC, id
    LIMIT %(limit)s::int
"""

# List a key's holders by slot number, then its due parked jobs, and then the later ones. One statement uses one snapshot,
# so a job that is being promoted is listed exactly once.
JOBS_OF_KEY = Statement(
    sql=f"""
    (
        SELECT slot.ordinal, NULL::bigint AS place, NULL::timestamptz AS due_at, job.*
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
    UNION ALL ({_DUE_JOBS})
    UNION ALL ({_LATER_JOBS})
    ORDER BY ordinal NULLS LAST, place NULLS LAST, due_at, priority DESC, id
    LIMIT %(limit)s::int
    """
)
