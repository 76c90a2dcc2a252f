"""Let the shares of a concurrency key take turns. No table is rewritten, and the previous release uses none of this."""

from django.db import migrations, models

from django_pgbus.migrations._base import OnlineMigration, RepeatableAddField

SHARE = """(left(split_part(constraints::text, '"share": "', 2), 16) COLLATE "C")"""
AWAITS_TURN = (
    """((waits_for = 'semaphore' AND due_at IS NULL AND strpos(constraints::text, '"share": "') > 0) IS TRUE)"""
)

NEXT_IN_TURN = """
CREATE OR REPLACE FUNCTION pgbus_next_in_turn(limit_key text, wanted int, most int, leaving bigint[])
RETURNS TABLE (job_id bigint, job_priority smallint, job_share text) ROWS 10
LANGUAGE plpgsql SET enable_seqscan = off SET plan_cache_mode = force_generic_plan AS $$
DECLARE
    held text[];
    paused text[];
    last_shares jsonb;
    level smallint := 32767;
    last text;
    line record;
    at_share text;
    at_queue text;
    has_wrapped boolean;
    shares text[];
    queues text[];
    idle text[];
BEGIN
    SELECT ARRAY(
               SELECT coalesce(
                   (SELECT (left(split_part(constraints::text, '"share": "', 2), 16) COLLATE "C") FROM pgbus_messages WHERE id = slot.message_id),
                   (SELECT (left(split_part(constraints::text, '"share": "', 2), 16) COLLATE "C") FROM pgbus_delayed WHERE id = slot.message_id),
                   (SELECT (left(split_part(constraints::text, '"share": "', 2), 16) COLLATE "C") FROM pgbus_blocked_executions WHERE id = slot.message_id),
                   ''
               )
               FROM pgbus_semaphore_slots AS slot
               WHERE slot.key = limit_key AND slot.message_id <> ALL (leaving)
           ),
           ARRAY(SELECT state.queue FROM pgbus_queue_states AS state WHERE (state.paused_at IS NOT NULL OR state.paused_until > statement_timestamp())),
           (SELECT turns FROM pgbus_semaphores WHERE key = limit_key)
    INTO held, paused, last_shares;

    LOOP
        SELECT priority INTO level FROM pgbus_blocked_executions
        WHERE key = limit_key AND priority < level AND ((waits_for = 'semaphore' AND due_at IS NULL AND strpos(constraints::text, '"share": "') > 0) IS TRUE)
        ORDER BY priority DESC LIMIT 1;
        EXIT WHEN NOT FOUND;

        last := coalesce(last_shares ->> level::text, '~');
        at_share := last || '~';  -- This sorts right after `last`.
        at_queue := '';
        has_wrapped := false;
        shares := '{}';
        queues := '{}';
        idle := '{}';
        LOOP
            SELECT (left(split_part(constraints::text, '"share": "', 2), 16) COLLATE "C") AS share, queue INTO line FROM pgbus_blocked_executions
            WHERE key = limit_key AND priority = level AND ((waits_for = 'semaphore' AND due_at IS NULL AND strpos(constraints::text, '"share": "') > 0) IS TRUE) AND ((left(split_part(constraints::text, '"share": "', 2), 16) COLLATE "C"), queue) > (at_share, at_queue)
            ORDER BY (left(split_part(constraints::text, '"share": "', 2), 16) COLLATE "C"), queue LIMIT 1;
            IF NOT FOUND THEN
                EXIT WHEN has_wrapped;
                has_wrapped := true;
                at_share := '';
                CONTINUE;
            END IF;
            EXIT WHEN has_wrapped AND line.share > last COLLATE "C";
            EXIT WHEN wanted > 0 AND cardinality(idle) >= wanted AND line.share <> at_share;
            at_share := line.share;
            at_queue := line.queue;
            CONTINUE WHEN at_queue = ANY (paused) OR cardinality(array_positions(held, at_share)) >= most;
            IF wanted = 0 THEN
                RETURN NEXT;
                RETURN;
            END IF;
            IF at_share <> ALL (held || idle) THEN
                -- A share whose jobs are all locked must not hold up the ring.
                PERFORM FROM pgbus_blocked_executions WHERE key = limit_key AND priority = level AND ((waits_for = 'semaphore' AND due_at IS NULL AND strpos(constraints::text, '"share": "') > 0) IS TRUE) AND (left(split_part(constraints::text, '"share": "', 2), 16) COLLATE "C") = at_share AND queue = at_queue
                ORDER BY id + 0 LIMIT 1 FOR UPDATE SKIP LOCKED;
                CONTINUE WHEN NOT FOUND;
                idle := idle || at_share;
            END IF;
            shares := shares || at_share;
            queues := queues || at_queue;
        END LOOP;
        CONTINUE WHEN cardinality(shares) = 0;

        -- `nth_slot` is how many slots a job's share would hold with it.
        FOR job_id, job_share IN
            SELECT id, share
            FROM (
                SELECT job.id, lines.share, array_position(shares, lines.share) AS place,
                       cardinality(array_positions(held, lines.share))
                       + row_number() OVER (PARTITION BY lines.share ORDER BY job.id) AS nth_slot
                FROM unnest(shares, queues) AS lines (share, of_queue)
                CROSS JOIN LATERAL (
                    SELECT id FROM pgbus_blocked_executions
                    WHERE key = limit_key AND priority = level AND ((waits_for = 'semaphore' AND due_at IS NULL AND strpos(constraints::text, '"share": "') > 0) IS TRUE) AND (left(split_part(constraints::text, '"share": "', 2), 16) COLLATE "C") = lines.share AND queue = lines.of_queue
                    ORDER BY id + 0 LIMIT least(most, wanted - cardinality(idle) + 1) FOR UPDATE SKIP LOCKED
                ) AS job
                WHERE cardinality(idle) < wanted OR lines.share = ANY (idle)
            ) AS ranked
            WHERE nth_slot <= most
            ORDER BY nth_slot, place
            LIMIT wanted
        LOOP
            job_priority := level;
            RETURN NEXT;
            held := held || job_share;
            wanted := wanted - 1;
        END LOOP;
        EXIT WHEN wanted = 0;
    END LOOP;
END
$$;
"""


class Migration(OnlineMigration):
    atomic = False  # The index is built concurrently. Each step can be repeated after a failure.

    dependencies = [
        ("pgbus", "0064_tenant_of_batch"),
    ]

    operations = [
        RepeatableAddField(model_name="semaphore", name="turns", field=models.JSONField(editable=False, null=True)),
        migrations.RunSQL(
            sql=[
                "DROP INDEX CONCURRENTLY IF EXISTS pgbus_blocked_shares",
                (
                    "CREATE INDEX CONCURRENTLY pgbus_blocked_shares ON pgbus_blocked_executions "
                    f"(key, priority, {SHARE}, queue, (id + 0)) WHERE {AWAITS_TURN}"
                ),
            ],
            reverse_sql=["DROP INDEX IF EXISTS pgbus_blocked_shares"],
            state_operations=[
                migrations.AddIndex(
                    model_name="blockedexecution",
                    index=models.Index(
                        models.F("key"),
                        models.F("priority"),
                        models.Func(template=SHARE, output_field=models.TextField()),
                        models.F("queue"),
                        models.F("id") + 0,
                        name="pgbus_blocked_shares",
                        condition=models.Q(models.Func(template=AWAITS_TURN, output_field=models.BooleanField())),
                    ),
                ),
            ],
        ),
        migrations.RunSQL([NEXT_IN_TURN], ["DROP FUNCTION IF EXISTS pgbus_next_in_turn"]),
    ]
