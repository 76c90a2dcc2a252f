"""
Add the functions that give a free slot to a new job with a share.

`limits/admission_sql.py` explains them. The functions that the previous release calls stay as they are.
"""

from django.db import migrations

from django_pgbus.migrations._base import OnlineMigration

OFFER_SHARE_SLOT = """
CREATE OR REPLACE FUNCTION pgbus_offer_share_slot(
    parked_id bigint, job_queue text, limit_key text, limit_name text, declared int, highest int, job_share text, most int,
    OUT free_slot int, OUT slots int, OUT was_full boolean
) LANGUAGE plpgsql SET enable_seqscan = off SET plan_cache_mode = force_generic_plan AS $$
BEGIN
    was_full := CASE WHEN most IS NULL THEN false ELSE most <= (
        SELECT count(*) FROM pgbus_semaphore_slots AS slot
        WHERE slot.key = limit_key AND job_share = coalesce(
            (SELECT (coalesce(left(split_part(constraints::text, '"share": "', 2), 16), '') COLLATE "C") FROM pgbus_messages WHERE id = slot.message_id),
            (SELECT (coalesce(left(split_part(constraints::text, '"share": "', 2), 16), '') COLLATE "C") FROM pgbus_delayed WHERE id = slot.message_id),
            (SELECT (coalesce(left(split_part(constraints::text, '"share": "', 2), 16), '') COLLATE "C") FROM pgbus_blocked_executions WHERE id = slot.message_id)
        )
    ) END;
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

SEND_WITH_SLOT_IN_SHARE = """
CREATE OR REPLACE FUNCTION pgbus_send_with_slot_in_share(
    job_queue text, job_priority smallint, job_task text, job_backend text, job_payload json,
    job_rules json, job_batch bigint, unique_key text, unique_name text,
    limit_key text, limit_name text, declared int, highest int, slot_duration float8, is_ordered boolean,
    max_wait text, job_share text, most int,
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

    offer := pgbus_offer_share_slot(NULL, job_queue, limit_key, limit_name, declared, highest, job_share, most);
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

PROMOTE_NEW_IN_SHARE = """
CREATE OR REPLACE FUNCTION pgbus_promote_new_in_share(
    job_id bigint, job_queue text,
    limit_key text, limit_name text, declared int, highest int, slot_duration float8, is_ordered boolean,
    max_wait text, job_share text, most int,
    OUT job_priority smallint, OUT is_suspect boolean, OUT job_position bigint, OUT slots int, OUT was_full boolean
) LANGUAGE plpgsql SET enable_seqscan = off SET plan_cache_mode = force_generic_plan AS $$
DECLARE
    offer record;
BEGIN
    PERFORM set_config('lock_timeout', max_wait, true);
    offer := pgbus_offer_share_slot(job_id, job_queue, limit_key, limit_name, declared, highest, job_share, most);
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
        ("pgbus", "0065_shares"),
    ]

    operations = [
        migrations.RunSQL([OFFER_SHARE_SLOT], "DROP FUNCTION pgbus_offer_share_slot"),
        migrations.RunSQL([SEND_WITH_SLOT_IN_SHARE], "DROP FUNCTION pgbus_send_with_slot_in_share"),
        migrations.RunSQL([PROMOTE_NEW_IN_SHARE], "DROP FUNCTION pgbus_promote_new_in_share"),
    ]
