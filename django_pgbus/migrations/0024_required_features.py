"""
Let jobs require features of their worker. `django_pgbus.storage.queues.requirements` describes the design.

The new column has a constant default, so the table is not rewritten.
"""

from django.db import migrations, models

from django_pgbus.migrations._base import OnlineMigration, RepeatableAddField

# The notification makes the worker claim again at once. It would otherwise take a claim that returned too few jobs for an
# empty queue, and the jobs behind the parked ones would wait for its next poll.
CHECK_FEATURES = """
CREATE OR REPLACE FUNCTION pgbus_check_features() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    required text[];
BEGIN
    IF json_typeof(OLD.constraints -> 0) IS DISTINCT FROM 'array' OR NEW.worker = '00000000-0000-0000-0000-000000000000' THEN
        RETURN NEW;
    END IF;
    required := ARRAY(SELECT json_array_elements_text(OLD.constraints -> 0));
    IF required <@ coalesce((SELECT string_to_array(features, ',') FROM pgbus_workers WHERE id = NEW.worker), '{}') THEN
        RETURN NEW;
    END IF;
    DELETE FROM pgbus_messages WHERE id = OLD.id;
    INSERT INTO pgbus_blocked_executions (id, queue, priority, task, backend, payload, delivery, attempts, errors,
                                          constraints, batch_id, event_id, topic, enqueued_at, suspect, waits_for, key)
    VALUES (OLD.id, OLD.queue, OLD.priority, OLD.task, OLD.backend, OLD.payload, OLD.delivery, OLD.attempts, OLD.errors,
            OLD.constraints, OLD.batch_id, OLD.event_id, OLD.topic, OLD.enqueued_at, OLD.suspect, 'feature',
            OLD.queue || ': ' || left(array_to_string(required, ',', '?'), 400));
    PERFORM pg_notify('pgbus', json_build_array('ready', OLD.queue, OLD.priority, OLD.suspect, OLD.position)::text);
    RETURN NULL;
END
$$;

CREATE OR REPLACE TRIGGER pgbus_check_features
BEFORE UPDATE OF worker ON pgbus_messages
FOR EACH ROW WHEN (json_typeof(OLD.constraints) = 'array')
EXECUTE FUNCTION pgbus_check_features();
"""


class Migration(OnlineMigration):
    atomic = False  # Lock one table at a time.

    dependencies = [
        ("pgbus", "0023_inboxes"),
    ]

    operations = [
        migrations.AlterField(
            model_name="blockedexecution",
            name="waits_for",
            field=models.CharField(
                choices=[
                    ("semaphore", "a slot"),
                    ("key", "a uniqueness key"),
                    ("rate", "a rate limit"),
                    ("feature", "a newer worker"),
                ],
                max_length=20,
                verbose_name="waits for",
            ),
        ),
        migrations.RunSQL(
            [CHECK_FEATURES],
            [
                "DROP TRIGGER IF EXISTS pgbus_check_features ON pgbus_messages",
                "DROP FUNCTION IF EXISTS pgbus_check_features",
            ],
        ),
        RepeatableAddField(
            model_name="worker",
            name="features",
            field=models.TextField(db_default="", editable=False),
        ),
    ]
