"""Let the shares of a concurrency key take turns. No table is rewritten, and the previous release uses none of this."""

from django.db import migrations, models

from django_pgbus.migrations._base import OnlineMigration, RepeatableAddField

SHARE = """(coalesce(left(split_part(constraints::text, '"share": "', 2), 16), '') COLLATE "C")"""
AWAITS_TURN = "((waits_for = 'semaphore' AND due_at IS NULL) IS TRUE)"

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
    picked bigint[] := '{}';
    at_most_priority int := 32767;
    served_last text;
    lap_ends_at text COLLATE "C";
    from_share text;
    has_wrapped boolean;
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
        fewest := 0;

        WHILE fewest IS NOT NULL LOOP  -- for each lap
            lap_ends_at := served_last;
            from_share := served_last || chr(1);
            has_wrapped := false;
            fewest_in_next_lap := NULL;

            LOOP  -- for each share
                job_share := (
                    SELECT min(job.share) FROM unnest(open_queues) AS open_queue, LATERAL (
                        SELECT (coalesce(left(split_part(constraints::text, '"share": "', 2), 16), '') COLLATE "C") AS share
                        FROM pgbus_blocked_executions WHERE key = limit_key AND queue = open_queue AND ((waits_for = 'semaphore' AND due_at IS NULL) IS TRUE)
                        AND priority = job_priority AND (coalesce(left(split_part(constraints::text, '"share": "', 2), 16), '') COLLATE "C") >= from_share
                        ORDER BY 1 LIMIT 1
                    ) AS job
                );
                IF job_share IS NULL AND NOT has_wrapped THEN
                    has_wrapped := true;
                    from_share := '';
                    CONTINUE;
                END IF;
                EXIT WHEN job_share IS NULL OR (has_wrapped AND job_share > lap_ends_at);
                from_share := job_share || chr(1);

                slots := coalesce((slots_held ->> job_share)::int, 0);
                CONTINUE WHEN slots >= most AND job_share <> '';
                IF wanted = 0 THEN
                    RETURN NEXT;
                    RETURN;
                END IF;

                IF slots = fewest THEN
                    job_id := (
                        SELECT min(job.id) FROM unnest(open_queues) AS open_queue, LATERAL (
                            SELECT id FROM pgbus_blocked_executions WHERE key = limit_key AND queue = open_queue AND ((waits_for = 'semaphore' AND due_at IS NULL) IS TRUE)
                            AND priority = job_priority AND (coalesce(left(split_part(constraints::text, '"share": "', 2), 16), '') COLLATE "C") = job_share
                            AND id <> ALL (picked) ORDER BY id + 0 LIMIT 1 FOR UPDATE SKIP LOCKED
                        ) AS job
                    );
                    CONTINUE WHEN job_id IS NULL;
                    RETURN NEXT;
                    picked := picked || job_id;
                    IF cardinality(picked) = wanted THEN
                        RETURN;
                    END IF;
                    served_last := job_share;
                    slots := slots + 1;
                    slots_held := slots_held || jsonb_build_object(job_share, slots);
                END IF;
                IF slots > fewest THEN
                    fewest_in_next_lap := least(fewest_in_next_lap, slots);
                END IF;
            END LOOP;
            fewest := fewest_in_next_lap;
        END LOOP;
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
                    f"(key, queue, priority, {SHARE}, (id + 0)) WHERE {AWAITS_TURN}"
                ),
            ],
            reverse_sql=["DROP INDEX IF EXISTS pgbus_blocked_shares"],
            state_operations=[
                migrations.AddIndex(
                    model_name="blockedexecution",
                    index=models.Index(
                        models.F("key"),
                        models.F("queue"),
                        models.F("priority"),
                        models.Func(template=SHARE, output_field=models.TextField()),
                        models.F("id") + 0,
                        name="pgbus_blocked_shares",
                        condition=models.Q(models.Func(template=AWAITS_TURN, output_field=models.BooleanField())),
                    ),
                ),
            ],
        ),
        migrations.RunSQL([NEXT_IN_TURN], ["DROP FUNCTION IF EXISTS pgbus_next_in_turn"]),
    ]
