"""The SQL for `stats.py`."""

from django_pgbus.postgres import Statement

# Reads the last report of each named inbox. Ages use the database's clock, which also set the timestamps.
INBOXES = Statement(
    sql="""
    SELECT inbox.name, inbox.error, inbox.accepted, inbox.duplicates, inbox.rejected, inbox.dead_lettered,
           (inbox.status ->> 'pending')::bigint + coalesce((inbox.status ->> 'unacknowledged')::bigint, 0) AS pending,
           coalesce((inbox.status ->> 'dropped_unread')::bigint, 0) AS dropped,
           extract(epoch FROM statement_timestamp() - inbox.updated_at)::float8 AS report_age,
           extract(epoch FROM statement_timestamp() - inbox.contacted_at)::float8 AS contact_age,
           extract(epoch FROM statement_timestamp() - inbox.received_at)::float8 AS message_age,
           extract(epoch FROM statement_timestamp() - inbox.failing_since)::float8 AS failing_for
    FROM pgbus_inboxes AS inbox
    WHERE inbox.name = ANY(%(names)s::text[])
    """
)
