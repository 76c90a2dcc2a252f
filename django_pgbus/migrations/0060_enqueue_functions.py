"""
Add the functions that enqueue one job with a uniqueness key or a concurrency limit.

`limits/admission_sql.py` explains them. The previous release sends statements of its own, and never calls them.
"""

from django.db import migrations

from django_pgbus.migrations._base import OnlineMigration

OFFER_SLOT = """
CREATE OR REPLACE FUNCTION pgbus_offer_slot(
    parked_id bigint, job_queue text, limit_key text, limit_name text, declared int, highest int,
    OUT free_slot int, OUT slots int, OUT was_full boolean
) LANGUAGE plpgsql SET enable_seqscan = off SET plan_cache_mode = force_generic_plan AS $$
DECLARE
    held int[];
BEGIN
    SELECT coalesce((SELECT least(value, highest) FROM pgbus_limit_overrides AS override WHERE override.kind = 'semaphore' AND override.key = limit_key), declared),
           ARRAY(SELECT ordinal FROM pgbus_semaphore_slots WHERE key = limit_key ORDER BY ordinal)
    INTO slots, held;
    was_full := cardinality(held) >= slots;
    IF was_full OR slots < ANY (held) THEN
        RETURN;
    END IF;
    IF (SELECT id FROM pgbus_blocked_executions WHERE waits_for = 'semaphore' AND key = limit_key AND due_at IS NULL ORDER BY due_at, priority DESC, id LIMIT 1) IS DISTINCT FROM parked_id
       OR (SELECT (state.paused_at IS NOT NULL OR state.paused_until > statement_timestamp()) FROM pgbus_queue_states AS state WHERE state.queue = job_queue) IS TRUE THEN
        RETURN;
    END IF;

    PERFORM FROM pgbus_semaphores WHERE key = limit_key AND capacity = declared FOR UPDATE SKIP LOCKED;
    IF NOT FOUND THEN
        INSERT INTO pgbus_semaphores (key, name, capacity)
        SELECT limit_key, limit_name, declared
        WHERE CASE
            WHEN EXISTS (SELECT FROM pgbus_semaphores WHERE key = limit_key) THEN false
            WHEN set_config('pgbus.announced', (coalesce(nullif(current_setting('pgbus.announced', true), ''), '0')::int + 1)::text, true)::int > 100 THEN true
            ELSE pg_try_advisory_xact_lock(hashtextextended(limit_key, 20618))
        END
        ON CONFLICT DO NOTHING;
    END IF;
    IF FOUND THEN
        free_slot := 1;
        WHILE held[free_slot] = free_slot LOOP
            free_slot := free_slot + 1;
        END LOOP;
    END IF;
END
$$;
"""

SEND_UNIQUE = """
CREATE OR REPLACE FUNCTION pgbus_send_unique(
    job_queue text, job_priority smallint, job_task text, job_backend text, job_payload json,
    job_rules json, job_batch bigint, unique_key text, unique_name text
) RETURNS bigint[] LANGUAGE plpgsql SET enable_seqscan = off SET plan_cache_mode = force_generic_plan AS $$
DECLARE
    job_id bigint;
    job_position bigint;
    holder bigint;
BEGIN
    PERFORM FROM pgbus_uniqueness_keys WHERE key = unique_key;
    IF FOUND THEN
        SELECT message_id
        FROM pgbus_uniqueness_keys AS held
        WHERE key = unique_key
          AND xmax IN ('0', xmin)
          AND (SELECT discard_requested FROM pgbus_messages WHERE id = held.message_id) IS NOT TRUE
        INTO holder;
    END IF;
    IF NOT FOUND THEN
        INSERT INTO pgbus_uniqueness_keys (key, name, message_id, strategy, queue)
        SELECT unique_key, unique_name, nextval('pgbus_task_id'), 'until_executed', job_queue
        WHERE NOT EXISTS (SELECT FROM pgbus_uniqueness_keys AS held WHERE held.key = 'pgbus-stopping:' || left(encode(sha256(convert_to(unique_key, 'UTF8')), 'hex'), 32) AND held.strategy = 'until_executed' OFFSET 0)
        ON CONFLICT (key) DO NOTHING
        RETURNING message_id INTO job_id;
    END IF;
    IF job_id IS NULL THEN
        RETURN ARRAY[holder];
    END IF;
    INSERT INTO pgbus_messages (id, queue, priority, task, backend, payload, constraints, batch_id, enqueued_at)
    VALUES (job_id, job_queue, job_priority, job_task, job_backend, job_payload, job_rules, job_batch, statement_timestamp())
    RETURNING position INTO job_position;
    RETURN ARRAY[job_id, job_position];
END
$$;
"""

SEND_PARKED = """
CREATE OR REPLACE FUNCTION pgbus_send_parked(
    job_queue text, job_priority smallint, job_task text, job_backend text, job_payload json,
    job_rules json, job_batch bigint, unique_key text, unique_name text, limit_key text, expires float8,
    OUT job_id bigint, OUT holder bigint, OUT is_paused boolean
) LANGUAGE plpgsql SET enable_seqscan = off SET plan_cache_mode = force_generic_plan AS $$
BEGIN
    IF unique_key IS NULL THEN
        job_id := nextval('pgbus_task_id');
    ELSE
        PERFORM FROM pgbus_uniqueness_keys WHERE key = unique_key;
        IF FOUND THEN
            SELECT message_id
            FROM pgbus_uniqueness_keys AS held
            WHERE key = unique_key
              AND xmax IN ('0', xmin)
              AND (SELECT discard_requested FROM pgbus_messages WHERE id = held.message_id) IS NOT TRUE
            INTO holder;
        END IF;
        IF NOT FOUND THEN
            INSERT INTO pgbus_uniqueness_keys (key, name, message_id, strategy, queue)
            SELECT unique_key, unique_name, nextval('pgbus_task_id'), 'until_executed', job_queue
            WHERE NOT EXISTS (SELECT FROM pgbus_uniqueness_keys AS held WHERE held.key = 'pgbus-stopping:' || left(encode(sha256(convert_to(unique_key, 'UTF8')), 'hex'), 32) AND held.strategy = 'until_executed' OFFSET 0)
            ON CONFLICT (key) DO NOTHING
            RETURNING message_id INTO job_id;
        END IF;
        IF job_id IS NULL THEN
            RETURN;
        END IF;
    END IF;
    INSERT INTO pgbus_blocked_executions (
        id, queue, priority, task, backend, payload, constraints, batch_id, enqueued_at, waits_for, key, semaphore, deadline
    ) VALUES (
        job_id, job_queue, job_priority, job_task, job_backend, job_payload, job_rules, job_batch, statement_timestamp(),
        'semaphore', limit_key, limit_key, extract(epoch FROM statement_timestamp())::float8 + expires
    )
    RETURNING (SELECT (state.paused_at IS NOT NULL OR state.paused_until > statement_timestamp()) FROM pgbus_queue_states AS state WHERE state.queue = job_queue) IS TRUE INTO is_paused;
END
$$;
"""

SEND_WITH_SLOT = """
CREATE OR REPLACE FUNCTION pgbus_send_with_slot(
    job_queue text, job_priority smallint, job_task text, job_backend text, job_payload json,
    job_rules json, job_batch bigint, unique_key text, unique_name text,
    limit_key text, limit_name text, declared int, highest int, slot_duration float8, is_ordered boolean,
    max_wait text,
    expires float8, may_park boolean,
    OUT job_id bigint, OUT job_position bigint, OUT holder bigint, OUT is_paused boolean, OUT slots int,
    OUT is_refused boolean
) LANGUAGE plpgsql SET enable_seqscan = off SET plan_cache_mode = force_generic_plan AS $$
DECLARE
    offer record;
BEGIN
    IF max_wait IS NOT NULL THEN
        PERFORM set_config('lock_timeout', max_wait, true);
    END IF;
    IF unique_key IS NULL THEN
        job_id := nextval('pgbus_task_id');
    ELSE
        PERFORM FROM pgbus_uniqueness_keys WHERE key = unique_key;
        IF FOUND THEN
            SELECT message_id
            FROM pgbus_uniqueness_keys AS held
            WHERE key = unique_key
              AND xmax IN ('0', xmin)
              AND (SELECT discard_requested FROM pgbus_messages WHERE id = held.message_id) IS NOT TRUE
            INTO holder;
        END IF;
        IF NOT FOUND THEN
            INSERT INTO pgbus_uniqueness_keys (key, name, message_id, strategy, queue)
            SELECT unique_key, unique_name, nextval('pgbus_task_id'), 'until_executed', job_queue
            WHERE NOT EXISTS (SELECT FROM pgbus_uniqueness_keys AS held WHERE held.key = 'pgbus-stopping:' || left(encode(sha256(convert_to(unique_key, 'UTF8')), 'hex'), 32) AND held.strategy = 'until_executed' OFFSET 0)
            ON CONFLICT (key) DO NOTHING
            RETURNING message_id INTO job_id;
        END IF;
        IF job_id IS NULL THEN
            RETURN;
        END IF;
    END IF;

    offer := pgbus_offer_slot(NULL, job_queue, limit_key, limit_name, declared, highest);
    slots := offer.slots;
    IF offer.free_slot IS NOT NULL THEN
        INSERT INTO pgbus_semaphore_slots (message_id, key, ordinal, duration, ordered)
        VALUES (job_id, limit_key, offer.free_slot, slot_duration, is_ordered)
        ON CONFLICT DO NOTHING;
    END IF;
    IF offer.free_slot IS NOT NULL AND FOUND THEN
        INSERT INTO pgbus_messages (id, queue, priority, task, backend, payload, constraints, batch_id, enqueued_at)
        VALUES (job_id, job_queue, job_priority, job_task, job_backend, job_payload, job_rules, job_batch, statement_timestamp())
        RETURNING position INTO job_position;
    ELSIF may_park THEN
        INSERT INTO pgbus_blocked_executions (
            id, queue, priority, task, backend, payload, constraints, batch_id, enqueued_at, waits_for, key, semaphore, deadline
        ) VALUES (
            job_id, job_queue, job_priority, job_task, job_backend, job_payload, job_rules, job_batch, statement_timestamp(),
            'semaphore', limit_key, limit_key, extract(epoch FROM statement_timestamp())::float8 + expires
        )
        RETURNING (SELECT (state.paused_at IS NOT NULL OR state.paused_until > statement_timestamp()) FROM pgbus_queue_states AS state WHERE state.queue = job_queue) IS TRUE INTO is_paused;
    ELSIF offer.was_full THEN
        SELECT slots BETWEEN 1 AND count(*) INTO is_refused
        FROM pgbus_semaphore_slots AS held
        WHERE key = limit_key AND (SELECT discard_requested FROM pgbus_messages WHERE id = held.message_id) IS NOT TRUE;
    END IF;
END
$$;
"""

PROMOTE_NEW = """
CREATE OR REPLACE FUNCTION pgbus_promote_new(
    job_id bigint, job_queue text,
    limit_key text, limit_name text, declared int, highest int, slot_duration float8, is_ordered boolean,
    max_wait text,
    OUT job_priority smallint, OUT is_suspect boolean, OUT job_position bigint, OUT slots int, OUT was_full boolean
) LANGUAGE plpgsql SET enable_seqscan = off SET plan_cache_mode = force_generic_plan AS $$
DECLARE
    offer record;
BEGIN
    PERFORM set_config('lock_timeout', max_wait, true);
    offer := pgbus_offer_slot(job_id, job_queue, limit_key, limit_name, declared, highest);
    slots := offer.slots;
    was_full := offer.was_full;
    IF offer.free_slot IS NULL THEN
        RETURN;
    END IF;

    PERFORM FROM pgbus_blocked_executions WHERE id = job_id FOR UPDATE SKIP LOCKED;
    IF FOUND THEN
        INSERT INTO pgbus_semaphore_slots (message_id, key, ordinal, duration, ordered)
        VALUES (job_id, limit_key, offer.free_slot, slot_duration, is_ordered)
        ON CONFLICT DO NOTHING;
    END IF;
    IF FOUND THEN
        WITH removed AS (
            DELETE FROM pgbus_blocked_executions WHERE id = job_id
            RETURNING id, queue, priority, task, backend, payload, delivery, attempts, errors, constraints, batch_id, event_id, topic, enqueued_at, suspect
        )
        INSERT INTO pgbus_messages (id, queue, priority, task, backend, payload, delivery, attempts, errors, constraints, batch_id, event_id, topic, enqueued_at, suspect)
        TABLE removed
        RETURNING priority, suspect, position INTO job_priority, is_suspect, job_position;
    END IF;
END
$$;
"""


class Migration(OnlineMigration):
    dependencies = [
        ("pgbus", "0059_fine_histograms"),
    ]

    operations = [
        migrations.RunSQL([OFFER_SLOT], "DROP FUNCTION pgbus_offer_slot"),
        migrations.RunSQL([SEND_UNIQUE], "DROP FUNCTION pgbus_send_unique"),
        migrations.RunSQL([SEND_PARKED], "DROP FUNCTION pgbus_send_parked"),
        migrations.RunSQL([SEND_WITH_SLOT], "DROP FUNCTION pgbus_send_with_slot"),
        migrations.RunSQL([PROMOTE_NEW], "DROP FUNCTION pgbus_promote_new"),
    ]
