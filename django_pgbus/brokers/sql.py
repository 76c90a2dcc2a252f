"""
The statements of inboxes.

`pgbus_inbox_messages` has the id of each received message, so that a duplicate is recognised. `pgbus_inboxes` has one row
for each inbox, to which all its workers report. The JSON in its column `status` has the fields of the broker's last
`BrokerStatus`, and two more: `last_fetched`, the broker's id of the last fetched message, and `lost_at`, the time at which
a worker last found that the broker had lost data.
"""

from django_pgbus.storage.postgres import Statement

# Returns the ids that are new. An insert waits for an open transaction that has inserted the same id, so two batches
# with common ids would deadlock unless both insert in the same order.
RECORD = Statement(
    sql="""
    INSERT INTO pgbus_inbox_messages (inbox, message_id, received_at)
    SELECT %(inbox)s::text, received.id, statement_timestamp()
    FROM unnest(%(ids)s::text[]) AS received (id)
    ORDER BY received.id COLLATE "C"
    ON CONFLICT DO NOTHING
    RETURNING message_id
    """
)

# Stores each refused message like a job that gave up in its first attempt. The reason takes the place of the traceback.
DEAD_LETTER = Statement(
    sql="""
    INSERT INTO pgbus_dead_letters (queue, task, backend, payload, attempts, errors, reason)
    SELECT %(queue)s::text, %(task)s::text, %(backend)s::text, refused.payload::json, 1,
           jsonb_build_array(jsonb_build_object(
               'exception', %(exception)s::text,
               'traceback', %(exception)s::text || ': ' || refused.reason,
               'attempt', 1,
               'started_at', statement_timestamp(),
               'failed_at', statement_timestamp())),
           'gave_up'
    FROM unnest(%(payloads)s::text[], %(reasons)s::text[]) WITH ORDINALITY AS refused (payload, reason, ordinal)
    ORDER BY refused.ordinal
    RETURNING id
    """
)

# Returns the inbox's random identity, which the first call creates, and how far the inbox has read. The identity tells
# this database from another one that has the same ORIGIN setting, and would take the same messages from the broker.
# `is_new` is true until a worker has reported an answer from the broker.
IDENTIFY = Statement(
    sql="""
    INSERT INTO pgbus_inboxes AS state (name, identity, updated_at, status)
    VALUES (%(name)s::text, gen_random_uuid(), NULL, '{}')
    ON CONFLICT (name) DO UPDATE
    SET identity = coalesce(state.identity, excluded.identity)
    RETURNING state.identity::text AS identity, state.contacted_at IS NULL AS is_new,
              coalesce(state.status ->> 'last_broker_id', '') AS last_broker_id,
              coalesce((state.status ->> 'read_sequence')::bigint, 0) AS read_sequence,
              coalesce(state.status ->> 'last_fetched', '') AS last_fetched
    """,
    locks=("inboxes",),
)

# Merges one worker's report into the inbox's row. Times are passed as seconds ago, so that only the database's clock counts.
# The parameter `status` is NULL until the worker has read one. `failing_for` is NULL if the broker is available.
SAVE_STATE = Statement(
    sql="""
    INSERT INTO pgbus_inboxes AS state (name, updated_at, contacted_at, received_at, error, failing_since, accepted,
                                        duplicates, rejected, dead_lettered, dropped, dropped_at, status)
    VALUES (%(name)s::text, statement_timestamp(),
            statement_timestamp() - make_interval(secs => %(contacted_ago)s::float8),
            statement_timestamp() - make_interval(secs => %(received_ago)s::float8),
            %(error)s::text,
            statement_timestamp() - make_interval(secs => %(failing_for)s::float8),
            %(accepted)s::bigint, %(duplicates)s::bigint, %(rejected)s::bigint, %(dead_lettered)s::bigint,
            %(dropped)s::bigint, CASE WHEN %(dropped)s::bigint > 0 THEN statement_timestamp() END,
            coalesce(%(status)s::text::jsonb, '{}')
            || jsonb_strip_nulls(jsonb_build_object(
                'lost_at', statement_timestamp() - make_interval(secs => %(lost_ago)s::float8))))
    ON CONFLICT (name) DO UPDATE
    SET updated_at = excluded.updated_at,
        contacted_at = greatest(state.contacted_at, excluded.contacted_at),
        received_at = greatest(state.received_at, excluded.received_at),
        error = excluded.error,
        -- An outage counts from the earliest failure that any worker has reported.
        failing_since = CASE WHEN excluded.error <> '' THEN least(state.failing_since, excluded.failing_since) END,
        accepted = state.accepted + excluded.accepted,
        duplicates = state.duplicates + excluded.duplicates,
        rejected = state.rejected + excluded.rejected,
        dead_lettered = state.dead_lettered + excluded.dead_lettered,
        -- The next fetch resets the broker's count of dropped messages, so a report of 0 keeps the last loss.
        dropped = coalesce(nullif(excluded.dropped, 0), state.dropped),
        dropped_at = coalesce(excluded.dropped_at, state.dropped_at),
        status = coalesce(%(status)s::text::jsonb, state.status)
                 || jsonb_strip_nulls(jsonb_build_object(
                     'lost_at', greatest((state.status ->> 'lost_at')::timestamptz,
                                         (excluded.status ->> 'lost_at')::timestamptz)))
    """,
    locks=("inboxes",),
)

# Deletes one batch of old ids. `after` is the latest `reached` of the previous batch, so that the scan skips the rows that
# are already deleted. `LIMIT (SELECT ...)` hides the limit from the planner, which without statistics would otherwise read
# and sort all expired rows for each batch.
PURGE = Statement(
    sql="""
    DELETE FROM pgbus_inbox_messages
    WHERE ctid = ANY (ARRAY(
        SELECT old.ctid
        FROM pgbus_inbox_messages AS old
        WHERE old.received_at < statement_timestamp() - make_interval(secs => %(age)s::float8)
          AND old.received_at >= to_timestamp(%(after)s::float8)
        ORDER BY old.received_at
        LIMIT (SELECT %(limit)s::int)
        FOR UPDATE SKIP LOCKED
    ))
    RETURNING extract(epoch FROM received_at)::float8 AS reached
    """,
    locks=("inbox_messages",),
)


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


# The sweep that purges ids is skipped while this condition is false, that is, while the table is empty. `max()` reads the
# newest row, whereas a search for any row could first pass many that were purged.
IN_USE = {"inbox_messages": "(SELECT max(received_at) FROM pgbus_inbox_messages) IS NOT NULL"}
