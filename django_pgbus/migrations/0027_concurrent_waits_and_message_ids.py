"""
Let a workflow wait for several keys at once, and let send() ignore duplicates.

The new column has a constant default, so the table is not rewritten. The functions are triggers because workers of 0.2.0
do not know the table of concurrent waits. They disable sequential scans, since a plan that is cached while that table is
empty would otherwise read all of it later.
"""

from django.db import migrations, models

from django_pgbus.migrations._base import OnlineMigration, RepeatableAddField, RepeatableCreateModel

END_CONCURRENT_WAITS = """
CREATE OR REPLACE FUNCTION pgbus_end_concurrent_waits() RETURNS trigger LANGUAGE plpgsql SET enable_seqscan = off AS $$
BEGIN
    DELETE FROM pgbus_concurrent_waits WHERE job_id = OLD.job_id;
    RETURN NULL;
END
$$;

CREATE OR REPLACE TRIGGER pgbus_end_concurrent_waits
AFTER DELETE OR UPDATE OF delivery ON pgbus_workflow_waits
FOR EACH ROW WHEN (OLD.concurrent)
EXECUTE FUNCTION pgbus_end_concurrent_waits();
"""

# The sweep of 0.2.0 would mark a message as checked although a concurrent wait has its key, and no sweep would read it
# again. The message stays unchecked instead, and the job's row in pgbus_workflow_waits gets its key, so the next sweep of
# either release wakes the job. The key that this replaces is also among the job's concurrent waits.
REDIRECT_WAIT = """
CREATE OR REPLACE FUNCTION pgbus_redirect_wait() RETURNS trigger LANGUAGE plpgsql SET enable_seqscan = off AS $$
DECLARE
    oldest record;
BEGIN
    SELECT job_id, delivery INTO oldest
    FROM pgbus_concurrent_waits
    WHERE key BETWEEN NEW.key AND NEW.key
    ORDER BY key, job_id
    LIMIT 1;
    IF NOT FOUND THEN
        RETURN NEW;
    END IF;
    UPDATE pgbus_workflow_waits
    SET key = NEW.key
    WHERE job_id = (
        SELECT job_id
        FROM pgbus_workflow_waits
        WHERE job_id = oldest.job_id AND delivery = oldest.delivery
        FOR UPDATE SKIP LOCKED
    );
    RETURN NULL;
END
$$;

CREATE OR REPLACE TRIGGER pgbus_redirect_wait
BEFORE UPDATE OF checked ON pgbus_workflow_messages
FOR EACH ROW WHEN (NEW.checked AND NEW.expires_at > statement_timestamp())
EXECUTE FUNCTION pgbus_redirect_wait();
"""


class Migration(OnlineMigration):
    atomic = False  # Lock one table at a time.

    dependencies = [
        ("pgbus", "0026_compensations"),
    ]

    operations = [
        RepeatableCreateModel(
            name="ConcurrentWait",
            fields=[
                (
                    "pk",
                    models.CompositePrimaryKey(
                        "job_id", "step", blank=True, editable=False, primary_key=True, serialize=False
                    ),
                ),
                ("job_id", models.BigIntegerField()),
                ("delivery", models.IntegerField()),
                ("step", models.CharField(max_length=255)),
                ("key", models.TextField(null=True)),
                ("checked", models.BooleanField(db_default=False)),
            ],
            options={
                "db_table": "pgbus_concurrent_waits",
                "default_permissions": (),
                "indexes": [
                    models.Index(fields=["key", "job_id"], name="pgbus_concurrent_key"),
                    models.Index(
                        condition=models.Q(("checked", False)), fields=["job_id"], name="pgbus_concurrent_unchecked"
                    ),
                ],
            },
        ),
        RepeatableCreateModel(
            name="WorkflowMessageId",
            fields=[
                (
                    "pk",
                    models.CompositePrimaryKey(
                        "key", "message_id", blank=True, editable=False, primary_key=True, serialize=False
                    ),
                ),
                ("key", models.TextField()),
                ("message_id", models.TextField()),
                ("expires_at", models.DateTimeField()),
            ],
            options={
                "db_table": "pgbus_workflow_message_ids",
                "default_permissions": (),
                "indexes": [models.Index(fields=["expires_at"], name="pgbus_mailbox_ids_expiry")],
            },
        ),
        RepeatableAddField(
            model_name="workflowwait",
            name="concurrent",
            field=models.BooleanField(db_default=False),
        ),
        migrations.RunSQL(
            [END_CONCURRENT_WAITS],
            [
                "DROP TRIGGER IF EXISTS pgbus_end_concurrent_waits ON pgbus_workflow_waits",
                "DROP FUNCTION IF EXISTS pgbus_end_concurrent_waits",
            ],
        ),
        migrations.RunSQL(
            [REDIRECT_WAIT],
            [
                "DROP TRIGGER IF EXISTS pgbus_redirect_wait ON pgbus_workflow_messages",
                "DROP FUNCTION IF EXISTS pgbus_redirect_wait",
            ],
        ),
    ]
