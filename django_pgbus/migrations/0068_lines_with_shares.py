"""
Let the functions that give slots to shares obey a share's own cap and weight, and add the one that lists a key's jobs.

`limits/admission_sql.py` and the modules that it imports explain them. The previous release goes on calling the two that
are replaced. They keep their parameters and results, so its workers obey the overrides too.
"""

from importlib import import_module

from django.db import migrations

from django_pgbus.migrations._base import OnlineMigration

PREVIOUS_NEXT_IN_TURN = import_module("django_pgbus.migrations.0065_shares").NEXT_IN_TURN
PREVIOUS_OFFER_SHARE_SLOT = import_module("django_pgbus.migrations.0066_enqueue_in_share").OFFER_SHARE_SLOT

NEXT_IN_TURN = """
CREATE OR REPLACE FUNCTION pgbus_next_in_turn(limit_key text, wanted int, most int, leaving bigint[])
RETURNS TABLE (job_id bigint, job_priority smallint, job_share text) ROWS 10
LANGUAGE plpgsql SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
    slots_held jsonb := (
        SELECT coalesce(jsonb_object_agg(share, jobs), '{}')
        FROM (
            SELECT coalesce(
                       (SELECT (coalesce(left(split_part(constraints::text, '"share": "', 2), 16), '') COLLATE "C") FROM pgbus_messages WHERE id = slot.message_id),
                       (SELECT (coalesce(left(split_part(constraints::text, '"share": "', 2), 16), '') COLLATE "C") FROM pgbus_delayed WHERE id = slot.message_id),
                       (SELECT (coalesce(left(split_part(constraints::text, '"share": "', 2), 16), '') COLLATE "C") FROM pgbus_blocked_executions WHERE id = slot.message_id),
                       ''
                   ) AS share,
                   count(*) AS jobs
            FROM pgbus_semaphore_slots AS slot
            WHERE slot.key = limit_key AND slot.message_id <> ALL (leaving)
            GROUP BY 1
        ) AS holders
    );
    open_queues text[] := ARRAY(
        WITH RECURSIVE queues (name) AS (
            SELECT ''::text
            UNION ALL
            SELECT (
                SELECT queue::text FROM pgbus_blocked_executions
                WHERE key = limit_key AND queue > queues.name AND ((waits_for = 'semaphore' AND due_at IS NULL) IS TRUE)
                ORDER BY queue LIMIT 1
            )
            FROM queues WHERE name IS NOT NULL
        )
        SELECT name FROM queues WHERE name > '' AND NOT coalesce(queues.name = ANY (ARRAY(SELECT state.queue FROM pgbus_queue_states AS state WHERE (state.paused_at IS NOT NULL OR state.paused_until > statement_timestamp()) ORDER BY 1)), false)
    );
    served_by_priority jsonb := (SELECT turns FROM pgbus_semaphores WHERE key = limit_key);
    has_overrides boolean := EXISTS (SELECT FROM pgbus_limit_overrides AS override WHERE override.kind = 'shares:' || limit_key);
    picked bigint[] := '{}';
    at_most_priority int := 32767;
    served_last text;
    lap_ends_at text COLLATE "C";
    from_share text;
    has_wrapped boolean;
    this_share text COLLATE "C";
    owed jsonb;
    owed_shares text[];
    is_owed boolean;
    starts_left int;
    cap int := most;
    weight int := 1;
    slots int;
    fewest int;
    fewest_in_next_lap int;
BEGIN
    LOOP  -- for each priority
        job_priority := (
            SELECT max(job.priority) FROM unnest(open_queues) AS open_queue, LATERAL (
                SELECT priority FROM pgbus_blocked_executions WHERE key = limit_key AND queue = open_queue AND ((waits_for = 'semaphore' AND due_at IS NULL) IS TRUE)
                AND priority <= at_most_priority ORDER BY priority DESC LIMIT 1
            ) AS job
        );
        EXIT WHEN job_priority IS NULL;
        at_most_priority := job_priority - 1;
        served_last := coalesce(served_by_priority ->> job_priority::text, '');
        owed := coalesce(substring(served_last FROM '[{].*'), '{}');
        served_last := split_part(served_last, '{', 1);
        fewest := 0;

        WHILE fewest IS NOT NULL LOOP  -- for each lap
            lap_ends_at := served_last;
            from_share := served_last || chr(1);
            has_wrapped := false;
            fewest_in_next_lap := NULL;
            IF wanted > 0 AND owed <> '{}' THEN
                owed_shares := ARRAY(SELECT jsonb_object_keys(owed));
            END IF;

            LOOP  -- for each share
                this_share := owed_shares[1];
                owed_shares := owed_shares[2:];
                is_owed := this_share IS NOT NULL;
                IF NOT is_owed THEN
                    this_share := (
                    SELECT min(job.share) FROM unnest(open_queues) AS open_queue, LATERAL (
                        SELECT (coalesce(left(split_part(constraints::text, '"share": "', 2), 16), '') COLLATE "C") AS share
                        FROM pgbus_blocked_executions WHERE key = limit_key AND queue = open_queue AND ((waits_for = 'semaphore' AND due_at IS NULL) IS TRUE)
                        AND priority = job_priority AND (coalesce(left(split_part(constraints::text, '"share": "', 2), 16), '') COLLATE "C") >= from_share
                        ORDER BY 1 LIMIT 1
                    ) AS job
                );
                    IF this_share IS NULL AND NOT has_wrapped THEN
                        has_wrapped := true;
                        from_share := '';
                        CONTINUE;
                    END IF;
                    EXIT WHEN this_share IS NULL OR (has_wrapped AND this_share > lap_ends_at);
                    from_share := this_share || chr(1);
                END IF;

                slots := coalesce((slots_held ->> this_share)::int, 0);
                IF has_overrides THEN
                    cap := coalesce((SELECT value FROM pgbus_limit_overrides AS override WHERE override.kind = 'shares:' || limit_key AND override.key = 'each:' || this_share COLLATE "default"), most);
                END IF;
                IF cap = 0 THEN
                    owed := owed - this_share;
                END IF;
                CONTINUE WHEN slots >= cap AND this_share <> '';
                IF wanted = 0 THEN
                    RETURN NEXT;
                    RETURN;
                END IF;

                IF has_overrides THEN
                    weight := coalesce((SELECT value FROM pgbus_limit_overrides AS override WHERE override.kind = 'shares:' || limit_key AND override.key = 'weight:' || this_share COLLATE "default"), 1);
                END IF;
                IF slots / weight = fewest THEN
                    job_id := (
                        SELECT min(job.id) FROM unnest(open_queues) AS open_queue, LATERAL (
                            SELECT id FROM pgbus_blocked_executions WHERE key = limit_key AND queue = open_queue AND ((waits_for = 'semaphore' AND due_at IS NULL) IS TRUE)
                            AND priority = job_priority AND (coalesce(left(split_part(constraints::text, '"share": "', 2), 16), '') COLLATE "C") = this_share
                            AND id <> ALL (picked) ORDER BY id + 0 LIMIT 1 FOR UPDATE SKIP LOCKED
                        ) AS job
                    );
                    starts_left := least(weight, CASE WHEN is_owed THEN (owed ->> this_share)::int END) - 1;
                    owed := owed - this_share;
                    CONTINUE WHEN job_id IS NULL;
                    IF starts_left > 0 THEN
                        owed := owed || jsonb_build_object(this_share, starts_left);
                        owed_shares := owed_shares || this_share;
                    END IF;
                    IF NOT is_owed THEN
                        served_last := this_share;
                    END IF;
                    job_share := served_last || coalesce(nullif(owed, '{}')::text, '');
                    RETURN NEXT;
                    picked := picked || job_id;
                    IF cardinality(picked) = wanted THEN
                        RETURN;
                    END IF;
                    slots := slots + 1;
                    slots_held := slots_held || jsonb_build_object(this_share, slots);
                END IF;
                IF slots / weight >= fewest THEN
                    fewest_in_next_lap := least(fewest_in_next_lap, slots / weight);
                END IF;
            END LOOP;
            fewest := fewest_in_next_lap;
        END LOOP;
    END LOOP;
END
$$;
"""

OFFER_SHARE_SLOT = """
CREATE OR REPLACE FUNCTION pgbus_offer_share_slot(
    parked_id bigint, job_queue text, limit_key text, limit_name text, declared int, highest int, job_share text, most int,
    OUT free_slot int, OUT slots int, OUT was_full boolean
) LANGUAGE plpgsql SET enable_seqscan = off SET plan_cache_mode = force_generic_plan AS $$
BEGIN
    most := coalesce((SELECT value FROM pgbus_limit_overrides AS override WHERE override.kind = 'shares:' || limit_key AND override.key = 'each:' || job_share COLLATE "default"), most);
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
        migrations.RunSQL([NEXT_IN_TURN], [PREVIOUS_NEXT_IN_TURN]),
        migrations.RunSQL([OFFER_SHARE_SLOT], [PREVIOUS_OFFER_SHARE_SLOT]),
        migrations.RunSQL([LIST_PARKED], "DROP FUNCTION pgbus_list_parked"),
    ]
