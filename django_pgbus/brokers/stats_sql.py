"""The SQL for `stats.py`."""

from django_pgbus.postgres import Statement

# Reads the last report of each named inbox. Ages use the database's clock, which also set the timestamps. A loss
# of messages is reported for a day, since nothing records that an operator has repaired it.
INBOXES = Statement(
    sql="""
    SELECT inbox.name, inbox.error, inbox.accepted, inbox.duplicates, inbox.rejected, inbox.dead_lettered,
           (inbox.status ->> 'pending')::bigint + coalesce((inbox.status ->> 'unacknowledged')::bigint, 0) AS pending,
           CASE WHEN inbox.dropped_at > statement_timestamp() - interval '1 day' THEN inbox.dropped ELSE 0 END AS dropped,
           coalesce((inbox.status ->> 'lost_at')::timestamptz > statement_timestamp() - interval '1 day', false) AS lost,
           coalesce((inbox.status ->> 'read_sequence')::bigint, 0) AS read_sequence,
           extract(epoch FROM statement_timestamp() - inbox.updated_at)::float8 AS report_age,
           extract(epoch FROM statement_timestamp() - inbox.contacted_at)::float8 AS contact_age,
           extract(epoch FROM statement_timestamp() - inbox.received_at)::float8 AS message_age,
           extract(epoch FROM statement_timestamp() - inbox.failing_since)::float8 AS failing_for
    FROM pgbus_inboxes AS inbox
    WHERE inbox.name = ANY(%(names)s::text[])
    """
)
