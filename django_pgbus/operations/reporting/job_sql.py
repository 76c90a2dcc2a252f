"""
The read-only statements that read the payloads of listed jobs.

A job's `errors` is a JSON array of its failed attempts, so `errors -> -1` is its last error.
"""

from django_pgbus.storage.postgres import Statement

# The payloads of the jobs in `ids`, from whichever table holds each. One over `max_bytes` is NULL instead of being cut,
# because a part of a payload cannot be masked.
# A dead letter also has the class of its last error and the end of that traceback.
PAYLOADS = Statement(
    sql="""
    SELECT id, task, topic, event_id,
           CASE WHEN octet_length(payload::text) <= %(max_bytes)s::int THEN payload::text END AS payload,
           errors -> -1 ->> 'exception' AS exception, right(errors -> -1 ->> 'traceback', 2000) AS traceback
    FROM (
        SELECT id, task, topic, event_id, payload, NULL::jsonb AS errors FROM pgbus_messages
        UNION ALL
        SELECT id, task, topic, event_id, payload, NULL::jsonb FROM pgbus_delayed
        UNION ALL
        SELECT id, task, topic, event_id, payload, NULL::jsonb FROM pgbus_blocked_executions
        UNION ALL
        SELECT id, task, topic, event_id, payload, NULL::jsonb FROM pgbus_archive
        UNION ALL
        SELECT id, task, topic, event_id, payload, errors FROM pgbus_dead_letters
    ) AS job
    WHERE id = ANY (%(ids)s::bigint[])
    """
)

# Reads what is needed to tell how many attempts these delayed or parked jobs have left. A job's own options, such as its
# `max_attempts`, stand at the start of its payload, so the rest is not loaded.
ATTEMPTS = Statement(
    sql="""
    SELECT id, task, topic, event_id, attempts, constraints::text, left(payload::text, 2000) AS payload_start
    FROM pgbus_delayed
    WHERE id = ANY (%(ids)s::bigint[])
    UNION ALL
    SELECT id, task, topic, event_id, attempts, constraints::text, left(payload::text, 2000)
    FROM pgbus_blocked_executions
    WHERE id = ANY (%(ids)s::bigint[])
    """
)
