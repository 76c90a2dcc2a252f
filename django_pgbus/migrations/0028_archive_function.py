"""
Add the function that archives a transactional job.

It runs on the job's own connection, where statements are not prepared, and planning the statement took longer than running
it. PostgreSQL keeps a function's plans for the session, even behind a pooler. Sequential scans are disabled, since a plan
that is cached while the queue is empty would otherwise read all of it later.
"""

from django.db import migrations

from django_pgbus.migrations._base import OnlineMigration

ARCHIVE_SUCCESS = """
CREATE OR REPLACE FUNCTION pgbus_archive_success(
    job_id bigint, job_delivery integer, claimed_microseconds float8, job_result text, ran_for float8
) RETURNS boolean LANGUAGE plpgsql SET enable_seqscan = off SET plan_cache_mode = force_generic_plan AS $$
BEGIN
    WITH done AS (
        DELETE FROM pgbus_messages
        WHERE id = job_id
          AND (delivery, claimed_at) = (job_delivery, to_timestamp(claimed_microseconds / 1e6))
          AND leased_until IS NOT NULL
        RETURNING id, queue, priority, task, backend, payload, delivery, attempts, errors, constraints, batch_id,
                  event_id, topic, enqueued_at, worker, discard_requested
    )
    INSERT INTO pgbus_archive (
        id, queue, priority, task, backend, payload, delivery, attempts, errors, constraints, batch_id, event_id, topic,
        enqueued_at, worker, outcome, result, result_types, note, started_at, finished_at
    )
    SELECT id, queue, priority, task, backend, payload, delivery, attempts, errors, constraints, batch_id, event_id, topic,
           enqueued_at, worker, 'succeeded',
           split_part(job_result, chr(10), 1)::json, nullif(split_part(job_result, chr(10), 2), '')::json,
           CASE WHEN discard_requested THEN 'The discard came too late.' ELSE '' END,
           statement_timestamp() - make_interval(secs => ran_for), statement_timestamp()
    FROM done;
    RETURN FOUND;
END
$$;
"""


class Migration(OnlineMigration):
    dependencies = [
        ("pgbus", "0027_concurrent_waits_and_message_ids"),
    ]

    operations = [
        migrations.RunSQL([ARCHIVE_SUCCESS], "DROP FUNCTION pgbus_archive_success"),
    ]
