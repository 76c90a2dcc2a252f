"""
Keep the order of ordered jobs, whichever release moves them. No trigger's function is called for other jobs.

The new column has a constant default, so the table is not rewritten.
"""

from django.db import migrations, models

from django_pgbus.migrations._base import OnlineMigration, RepeatableAddField

# An ordered job keeps its slot until it has ended or waits for a slot again. The job is looked up in one statement, which
# cannot miss it while it moves between tables. It is not running, so its slot needs no lease.
KEEP_SLOT = """
CREATE OR REPLACE FUNCTION pgbus_keep_ordered_slot() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF coalesce(
        (SELECT true FROM pgbus_messages WHERE id = OLD.message_id),
        (SELECT true FROM pgbus_delayed WHERE id = OLD.message_id),
        (SELECT waits_for <> 'semaphore' FROM pgbus_blocked_executions WHERE id = OLD.message_id),
        (SELECT strpos(constraints::text, '"on_dead_letter": "halt"') > 0 FROM pgbus_dead_letters WHERE id = OLD.message_id)
    ) THEN
        UPDATE pgbus_semaphore_slots SET leased_until = NULL
        WHERE message_id = OLD.message_id AND OLD.leased_until IS NOT NULL;
        RETURN NULL;
    END IF;
    RETURN OLD;
END
$$;

CREATE OR REPLACE TRIGGER pgbus_keep_ordered_slot
BEFORE DELETE ON pgbus_semaphore_slots
FOR EACH ROW WHEN (OLD.ordered)
EXECUTE FUNCTION pgbus_keep_ordered_slot();
"""

# A promotion of 0.2.0 does not mark the slot, and skips locked and paused jobs. After the error, it logs the key and
# continues with the others.
CHECK_ORDER = """
CREATE OR REPLACE FUNCTION pgbus_check_order() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF (SELECT NOT ordered FROM pgbus_semaphore_slots WHERE message_id = OLD.id) THEN
        IF (SELECT (-priority, id) < (-OLD.priority, OLD.id)
            FROM pgbus_blocked_executions
            WHERE waits_for = 'semaphore' AND key = OLD.key AND due_at IS NULL
            ORDER BY due_at, priority DESC, id
            LIMIT 1)
        THEN
            RAISE EXCEPTION USING
                MESSAGE = 'Ordered job ' || OLD.id || ' must wait for an earlier job. Upgrade this process.';
        END IF;
        UPDATE pgbus_semaphore_slots SET ordered = true WHERE message_id = OLD.id;
    END IF;
    RETURN NULL;
END
$$;

CREATE OR REPLACE TRIGGER pgbus_check_order
AFTER DELETE ON pgbus_blocked_executions
FOR EACH ROW WHEN (OLD.constraints::text ~ '^[[][[][^]]*"ordered"')
EXECUTE FUNCTION pgbus_check_order();
"""

# The retention sweep of 0.2.0 would end a halt. Only its text tells it from a redrive or a discard.
KEEP_LETTER = """
CREATE OR REPLACE FUNCTION pgbus_keep_halting_letter() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF strpos(current_query(), 'WHERE died_at < statement_timestamp() - ') > 0
       AND EXISTS (SELECT FROM pgbus_semaphore_slots WHERE message_id = OLD.id)
    THEN
        RETURN NULL;
    END IF;
    RETURN OLD;
END
$$;

CREATE OR REPLACE TRIGGER pgbus_keep_halting_letter
BEFORE DELETE ON pgbus_dead_letters
FOR EACH ROW WHEN (OLD.constraints::text ~ '^[[][[][^]]*"ordered"')
EXECUTE FUNCTION pgbus_keep_halting_letter();
"""


class Migration(OnlineMigration):
    atomic = False  # Lock one table at a time.

    dependencies = [
        ("pgbus", "0030_limit_overrides"),
    ]

    operations = [
        migrations.RunSQL([KEEP_LETTER], ["DROP FUNCTION IF EXISTS pgbus_keep_halting_letter CASCADE"]),
        RepeatableAddField(
            model_name="slot", name="ordered", field=models.BooleanField(db_default=False, editable=False)
        ),
        migrations.RunSQL([KEEP_SLOT], ["DROP FUNCTION IF EXISTS pgbus_keep_ordered_slot CASCADE"]),
        migrations.RunSQL([CHECK_ORDER], ["DROP FUNCTION IF EXISTS pgbus_check_order CASCADE"]),
    ]
