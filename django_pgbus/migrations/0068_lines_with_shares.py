"""
Spare an enqueue on a full key the lookup of its holders, and add the function that lists the parked jobs of a key.

`limits/admission_sql.py` and `concurrency/lookup_sql.py` explain them. The previous release goes on calling
`pgbus_offer_share_slot()`, whose parameters and meaning stay the same.
"""

from importlib import import_module

from django.db import migrations

from django_pgbus.migrations._base import OnlineMigration

PREVIOUS_OFFER_SHARE_SLOT = import_module("django_pgbus.migrations.0066_enqueue_in_share").OFFER_SHARE_SLOT

OFFER_SHARE_SLOT = """
CREATE OR REPLACE FUNCTION pgbus_offer_share_slot(
    parked_id bigint, job_queue text, limit_key text, limit_name text, declared int, highest int, job_share text, most int,
    OUT free_slot int, OUT slots int, OUT was_full boolean
) LANGUAGE plpgsql SET enable_seqscan = off SET plan_cache_mode = force_generic_plan AS $$
BEGIN
    IF most IS NOT NULL THEN
        IF (SELECT count(*) FROM pgbus_semaphore_slots WHERE key = limit_key)
           < coalesce((SELECT least(value, highest) FROM pgbus_limit_overrides AS override WHERE override.kind = 'semaphore' AND override.key = limit_key), declared) THEN
            was_full := CASE WHEN most IS NULL THEN false ELSE most <= (
        SELECT count(*) FROM pgbus_semaphore_slots AS slot
        WHERE slot.key = limit_key AND job_share = coalesce(
            (SELECT (coalesce(left(split_part(constraints::text, '"share": "', 2), 16), '') COLLATE "C") FROM pgbus_messages WHERE id = slot.message_id),
            (SELECT (coalesce(left(split_part(constraints::text, '"share": "', 2), 16), '') COLLATE "C") FROM pgbus_delayed WHERE id = slot.message_id),
            (SELECT (coalesce(left(split_part(constraints::text, '"share": "', 2), 16), '') COLLATE "C") FROM pgbus_blocked_executions WHERE id = slot.message_id)
        )
    ) END;
        END IF;
    END IF;
    IF was_full THEN
        RETURN;
    END IF;
    SELECT * FROM pgbus_offer_slot(parked_id, job_queue, limit_key, limit_name, declared, highest)
    INTO free_slot, slots, was_full;
    IF free_slot IS NULL THEN
        RETURN;
    END IF;

    PERFORM FROM pgbus_blocked_executions
    WHERE waits_for = 'semaphore' AND key = limit_key AND due_at IS NULL AND id IS DISTINCT FROM parked_id
    ORDER BY due_at, priority DESC, id LIMIT 1;
    IF FOUND OR current_setting('transaction_isolation') <> 'read committed' OR (CASE WHEN most IS NULL THEN false ELSE most <= (
        SELECT count(*) FROM pgbus_semaphore_slots AS slot
        WHERE slot.key = limit_key AND job_share = coalesce(
            (SELECT (coalesce(left(split_part(constraints::text, '"share": "', 2), 16), '') COLLATE "C") FROM pgbus_messages WHERE id = slot.message_id),
            (SELECT (coalesce(left(split_part(constraints::text, '"share": "', 2), 16), '') COLLATE "C") FROM pgbus_delayed WHERE id = slot.message_id),
            (SELECT (coalesce(left(split_part(constraints::text, '"share": "', 2), 16), '') COLLATE "C") FROM pgbus_blocked_executions WHERE id = slot.message_id)
        )
    ) END) THEN
        free_slot := NULL;
    END IF;
END
$$;
"""

LIST_PARKED = """
CREATE OR REPLACE FUNCTION pgbus_list_parked(limit_key text, wanted int) RETURNS SETOF bigint ROWS 10 STABLE
LANGUAGE plpgsql SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
    queues text[] := ARRAY(
        WITH RECURSIVE found (name) AS (
            SELECT ''::text
            UNION ALL
            SELECT (
                SELECT queue::text FROM pgbus_blocked_executions
                WHERE key = limit_key AND queue > found.name AND ((waits_for = 'semaphore' AND due_at IS NULL) IS TRUE)
                ORDER BY queue LIMIT 1
            )
            FROM found WHERE name IS NOT NULL
        )
        SELECT name FROM found WHERE name > ''
    );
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
        job_priority := (SELECT max(value) FROM unnest(queues) AS job_queue, LATERAL (
                SELECT priority AS value FROM pgbus_blocked_executions
                WHERE key = limit_key AND queue = job_queue AND ((waits_for = 'semaphore' AND due_at IS NULL) IS TRUE)
                  AND priority < job_priority
                ORDER BY 1 DESC LIMIT 1
            ) AS job);
        EXIT WHEN job_priority IS NULL;

        shares := '{}';
        job_share := coalesce(served_by_priority ->> job_priority::text, '');
        WHILE cardinality(shares) < wanted LOOP  -- for each share
            job_share := coalesce(
                (SELECT min(value) FROM unnest(queues) AS job_queue, LATERAL (
                SELECT (coalesce(left(split_part(constraints::text, '"share": "', 2), 16), '') COLLATE "C") AS value FROM pgbus_blocked_executions
                WHERE key = limit_key AND queue = job_queue AND ((waits_for = 'semaphore' AND due_at IS NULL) IS TRUE)
                  AND priority = job_priority AND (coalesce(left(split_part(constraints::text, '"share": "', 2), 16), '') COLLATE "C") > job_share
                ORDER BY 1 LIMIT 1
            ) AS job),
                (SELECT min(value) FROM unnest(queues) AS job_queue, LATERAL (
                SELECT (coalesce(left(split_part(constraints::text, '"share": "', 2), 16), '') COLLATE "C") AS value FROM pgbus_blocked_executions
                WHERE key = limit_key AND queue = job_queue AND ((waits_for = 'semaphore' AND due_at IS NULL) IS TRUE)
                  AND priority = job_priority AND (coalesce(left(split_part(constraints::text, '"share": "', 2), 16), '') COLLATE "C") >= ''
                ORDER BY 1 LIMIT 1
            ) AS job)
            );
            EXIT WHEN job_share = shares[1];
            shares := shares || job_share;
        END LOOP;
        last_ids := array_fill(0, ARRAY[cardinality(shares)]);

        WHILE cardinality(shares) > 0 LOOP  -- for each round
            depth := ceil(wanted::numeric / cardinality(shares));
            next_shares := '{}';
            next_last_ids := '{}';
            FOR listed IN (
            SELECT ring.share, of_share.id, of_share.rank
            FROM unnest(shares, last_ids) WITH ORDINALITY AS ring (share, last_id, nth), LATERAL (
                SELECT value AS id, row_number() OVER (ORDER BY value) AS rank
                FROM unnest(queues) AS job_queue, LATERAL (
                SELECT id + 0 AS value FROM pgbus_blocked_executions
                WHERE key = limit_key AND queue = job_queue AND ((waits_for = 'semaphore' AND due_at IS NULL) IS TRUE)
                  AND priority = job_priority AND (coalesce(left(split_part(constraints::text, '"share": "', 2), 16), '') COLLATE "C") = ring.share AND id + 0 > ring.last_id
                ORDER BY 1 LIMIT depth
            ) AS job
                ORDER BY value LIMIT depth
            ) AS of_share
            ORDER BY of_share.rank, ring.nth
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
$$;
"""


class Migration(OnlineMigration):
    dependencies = [
        ("pgbus", "0067_released_retries"),
    ]

    operations = [
        migrations.RunSQL([OFFER_SHARE_SLOT], [PREVIOUS_OFFER_SHARE_SLOT]),
        migrations.RunSQL([LIST_PARKED], "DROP FUNCTION pgbus_list_parked"),
    ]
