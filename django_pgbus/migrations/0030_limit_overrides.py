"""Add the table of limits that are set at run time, and keep the jobs of paused keys away from older workers."""

from django.db import migrations, models

import django_pgbus.storage.queues.models
from django_pgbus.migrations._base import OnlineMigration

# Workers of 0.2.0 ignore overrides. If one claims a job of a paused key, the job is parked for a newer worker, as in 0024.
CHECK_PAUSES = """
CREATE OR REPLACE FUNCTION pgbus_check_pauses() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF NOT EXISTS (SELECT FROM pgbus_limit_overrides WHERE value = 0) THEN
        RETURN NEW;
    END IF;
    IF EXISTS (SELECT FROM pgbus_workers WHERE id = NEW.worker AND 'overrides' = ANY (string_to_array(features, ','))) THEN
        RETURN NEW;
    END IF;
    IF NOT EXISTS (
        SELECT FROM pgbus_limit_overrides
        WHERE value = 0
          AND (kind, key) IN (('semaphore', OLD.constraints -> 'limit' ->> 'key'), ('rate', OLD.constraints -> 'rate' ->> 'key'))
    ) THEN
        RETURN NEW;
    END IF;
    DELETE FROM pgbus_messages WHERE id = OLD.id;
    INSERT INTO pgbus_blocked_executions (id, queue, priority, task, backend, payload, delivery, attempts, errors,
                                          constraints, batch_id, event_id, topic, enqueued_at, suspect, waits_for, key)
    VALUES (OLD.id, OLD.queue, OLD.priority, OLD.task, OLD.backend, OLD.payload, OLD.delivery, OLD.attempts, OLD.errors,
            OLD.constraints, OLD.batch_id, OLD.event_id, OLD.topic, OLD.enqueued_at, OLD.suspect, 'feature',
            OLD.queue || ': overrides');
    PERFORM pg_notify('pgbus', json_build_array('ready', OLD.queue, OLD.priority, OLD.suspect, OLD.position)::text);
    RETURN NULL;
END
$$;

CREATE TRIGGER pgbus_check_pauses
BEFORE UPDATE OF worker ON pgbus_messages
FOR EACH ROW WHEN (
    json_typeof(OLD.constraints) = 'object' AND OLD.event_id IS NULL
    AND NEW.worker <> '00000000-0000-0000-0000-000000000000'
)
EXECUTE FUNCTION pgbus_check_pauses();
"""


class Migration(OnlineMigration):
    dependencies = [
        ("pgbus", "0029_index_of_rate_limited_jobs"),
    ]

    operations = [
        migrations.CreateModel(
            name="LimitOverride",
            fields=[
                ("id", models.BigAutoField(primary_key=True, serialize=False)),
                ("kind", models.TextField()),
                ("key", models.TextField(verbose_name="key")),
                ("name", models.TextField(db_default="", verbose_name="original key")),
                ("value", models.IntegerField(verbose_name="limit")),
                ("period", models.FloatField(null=True)),
                ("changed_at", models.DateTimeField(db_default=django_pgbus.storage.queues.models.ClockTimestamp())),
            ],
            options={
                "db_table": "pgbus_limit_overrides",
                "permissions": [("override_limit", "Can override concurrency and rate limits")],
                "default_permissions": (),
                "indexes": [
                    models.Index(
                        condition=models.Q(("value", 0)), fields=["kind", "key"], name="pgbus_overrides_paused"
                    )
                ],
                "constraints": [models.UniqueConstraint(fields=("kind", "key"), name="pgbus_overrides_once")],
            },
        ),
        migrations.RunSQL(
            [CHECK_PAUSES],
            ["DROP TRIGGER pgbus_check_pauses ON pgbus_messages", "DROP FUNCTION pgbus_check_pauses"],
        ),
    ]
