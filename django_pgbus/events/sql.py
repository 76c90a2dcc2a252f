"""
The SQL statements of the event bus. Each statement declares the tables whose rows it locks.

Publishing locks no rows and never waits for a row lock. Subscriptions are changed in short transactions, when a worker
starts or an operator removes one. Those transactions lock rows in (handler, pattern) order, which prevents deadlocks.
"""

from django_pgbus.postgres import Statement

# Publish any number of events in one statement. An index finds the patterns whose literal prefix and suffix fit the
# topic, and each pattern's regular expression confirms the match. A handler gets one job per event, even if several of
# its patterns match. Compiling a regular expression takes about 30 microseconds and a session caches only a few, so the
# expression is evaluated only if the topic contains all literal words of the pattern. The CASE enforces that order,
# because the planner assumes that the regular expression is the cheaper test.
PUBLISH = Statement(
    sql="""
    WITH published AS MATERIALIZED (
        SELECT event.nth, event.id, event.topic, event.payload,
               string_to_array(event.prefixes, ' ') AS prefixes,
               string_to_array(event.suffixes, ' ') AS suffixes,
               string_to_array(event.topic || '.*.#', '.') AS words
        FROM unnest(%(ids)s::uuid[], %(topics)s::text[], %(payloads)s::text[], %(prefixes)s::text[],
                    %(suffixes)s::text[])
             WITH ORDINALITY AS event (id, topic, payload, prefixes, suffixes, nth)
    ), routed AS MATERIALIZED (
        SELECT published.nth, published.id, published.topic, published.payload,
               subscriber.handler, subscriber.queue, subscriber.idempotent,
               coalesce(%(priority)s::smallint, subscriber.priority) AS priority
        FROM published
        CROSS JOIN LATERAL (
            SELECT DISTINCT ON (subscription.handler)
                   subscription.handler, subscription.queue, subscription.idempotent, subscription.priority
            FROM pgbus_subscriptions AS subscription
            WHERE subscription.prefix = ANY (published.prefixes)
              AND subscription.suffix = ANY (published.suffixes)
              AND CASE
                      WHEN string_to_array(subscription.pattern, '.') <@ published.words
                      THEN '.' || published.topic ~ subscription.regex
                      ELSE false
                  END
            ORDER BY subscription.handler, subscription.id
        ) AS subscriber
    ), sent AS (
        INSERT INTO pgbus_messages (queue, priority, task, payload, constraints, event_id, topic)
        SELECT queue, priority, handler, payload::json,
               CASE WHEN idempotent THEN '{"idempotent": true}'::json END, id, topic
        FROM routed
        WHERE %(delay)s::interval IS NULL
        ORDER BY nth, handler
        RETURNING queue, priority, position
    ), later AS (
        INSERT INTO pgbus_delayed (queue, priority, task, payload, constraints, event_id, topic, due_at, reason)
        SELECT queue, priority, handler, payload::json,
               CASE WHEN idempotent THEN '{"idempotent": true}'::json END, id, topic,
               statement_timestamp() + %(delay)s::interval, 'scheduled'
        FROM routed
        WHERE %(delay)s::interval IS NOT NULL
        ORDER BY nth, handler
    ), unrouted AS (
        INSERT INTO pgbus_event_counts (status, name, amount)
        SELECT 'unrouted', published.topic, count(*)
        FROM published
        WHERE NOT EXISTS (SELECT 1 FROM routed WHERE routed.nth = published.nth)
        GROUP BY published.topic
        ORDER BY published.topic
    )
    SELECT 'event' AS kind, routed.nth AS number, NULL::text AS queue, NULL::smallint AS priority, count(*) AS copies
    FROM routed
    GROUP BY routed.nth
    UNION ALL
    SELECT 'ready', min(sent.position), sent.queue, sent.priority, count(*)
    FROM sent
    GROUP BY sent.queue, sent.priority
    UNION ALL
    SELECT 'later', 0, routed.queue, routed.priority, count(*)
    FROM routed
    WHERE %(delay)s::interval IS NOT NULL
    GROUP BY routed.queue, routed.priority
    """
)

# --- subscriptions ------------------------------------------------------------------------------------

# Lock the subscriptions of these handlers. If `lock_timeout` is given, it applies for the rest of the transaction.
LOCK_SUBSCRIPTIONS = Statement(
    sql="""
    WITH timeout_set AS MATERIALIZED (
        SELECT set_config('lock_timeout', coalesce(%(lock_timeout)s::text, current_setting('lock_timeout')), true)
    )
    SELECT subscription.id
    FROM timeout_set
    CROSS JOIN pgbus_subscriptions AS subscription
    WHERE subscription.handler = ANY (%(handlers)s::text[])
    ORDER BY subscription.handler, subscription.pattern
    FOR UPDATE OF subscription
    """,
    locks=("subscriptions",),
)

# Delete the stored patterns that these handlers no longer declare.
DROP_OTHERS = Statement(
    sql="""
    DELETE FROM pgbus_subscriptions AS subscription
    WHERE subscription.handler = ANY (%(handlers)s::text[])
      AND NOT EXISTS (
          SELECT 1
          FROM unnest(%(handlers)s::text[], %(patterns)s::text[]) AS declared (handler, pattern)
          WHERE declared.handler = subscription.handler
            AND declared.pattern = subscription.pattern
      )
    """,
    locks=("subscriptions",),
)

DECLARE = Statement(
    sql="""
    INSERT INTO pgbus_subscriptions AS known (pattern, handler, queue, priority, idempotent, prefix, suffix, regex)
    SELECT declared.pattern, declared.handler, declared.queue, declared.priority, declared.idempotent,
           declared.prefix, declared.suffix, declared.regex
    FROM unnest(%(patterns)s::text[], %(handlers)s::text[], %(queues)s::text[], %(priorities)s::smallint[],
                %(idempotents)s::boolean[], %(prefixes)s::text[], %(suffixes)s::text[], %(regexes)s::text[])
         AS declared (pattern, handler, queue, priority, idempotent, prefix, suffix, regex)
    ORDER BY declared.handler, declared.pattern
    ON CONFLICT (handler, pattern) DO UPDATE
    SET queue = excluded.queue,
        priority = excluded.priority,
        idempotent = excluded.idempotent,
        prefix = excluded.prefix,
        suffix = excluded.suffix,
        regex = excluded.regex,
        declared_at = statement_timestamp()
    """,
    locks=("subscriptions",),
)

UNBIND = Statement(
    sql="""
    WITH mine AS (
        SELECT subscription.id
        FROM pgbus_subscriptions AS subscription
        WHERE subscription.handler = %(handler)s::text
          AND subscription.pattern = coalesce(%(pattern)s::text, subscription.pattern)
        ORDER BY subscription.handler, subscription.pattern
        FOR UPDATE OF subscription
    )
    DELETE FROM pgbus_subscriptions AS subscription
    USING mine
    WHERE subscription.id = mine.id
    RETURNING subscription.pattern
    """,
    locks=("subscriptions",),
)

SUBSCRIPTIONS = Statement(
    sql="""
    SELECT subscription.pattern, subscription.handler, subscription.queue, subscription.priority,
           subscription.idempotent, subscription.created_at, subscription.declared_at
    FROM pgbus_subscriptions AS subscription
    ORDER BY subscription.handler, subscription.pattern
    LIMIT %(limit)s::int
    """
)
