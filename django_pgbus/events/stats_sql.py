"""
The read-only statements behind `stats.py`. Each reads a bounded number of rows.

Each handler gets its own job, or `copy`, of an event. A job's `place` names its table. The place 'line' is pgbus_messages,
which has the ready and running jobs. Lists are ordered by job id, which is the publishing order. An event id has no order
if the publisher chose it.

A search for `text` reads up to `reach` rows of an index, and returns up to `most`. A count reads `limit` + 1 rows, so
that the caller can tell whether there are more. An inner ORDER BY follows an index, which lets the LIMIT end the scan.
A handler with a `name` option is stored under that name instead of its path. So that a search for its path still finds it,
the caller passes the names of the matching handlers in `named`.

An event claim is pending until it has a `completed_at`. A pending claim is `silent` if its own lease and that of its job
(`holder`) have both expired, which means that its worker has stopped sending heartbeats.
"""

from django_pgbus.storage.postgres import Statement
from django_pgbus.storage.queues.fragments import LEASES_CAN_EXPIRE

_PARKED_COLUMNS = """'parked' AS place, 'parked' AS state, parked.id, parked.event_id, parked.topic, parked.task,
                   parked.queue, parked.attempts, parked.suspect, false AS discard_requested, NULL AS leased_until,
                   NULL AS worker, parked.due_at, '' AS reason, parked.waits_for, parked.key, parked.enqueued_at,
                   NULL AS started_at, NULL AS ended_at"""

_MATCHES = """strpos(lower(topic), %(text)s::text) > 0 OR strpos(lower(task), %(text)s::text) > 0
              OR task = ANY (%(named)s::text[])"""
_TABLES = {
    "line": "pgbus_messages",
    "delayed": "pgbus_delayed",
    "parked": "pgbus_blocked_executions",
    "dead": "pgbus_dead_letters",
    "done": "pgbus_archive",
}


def _first_copies(table: str, direction: str, condition: str = _MATCHES) -> str:
    """
    Return a query for the ids of the first `most` handler jobs of a table that meet the condition.

    No index lists only the handler jobs by id, because it would add work to every event. So `near` searches the first
    `reach` jobs of any kind. These may be mostly jobs of tasks. If `near` finds too few, the query also searches `reach`
    rows of the (event_id, id) index, which has only handler jobs. Generated event ids rise with time, so those are the
    right rows. If publishers chose the ids, they are only a sample.
    """
    jobs = f"SELECT id, event_id, topic, task FROM {table}"
    first = f"ORDER BY id {direction} LIMIT %(most)s::int"
    return f"""
    WITH near AS (
        SELECT id FROM ({jobs} ORDER BY id {direction} LIMIT %(reach)s::int) AS job
        WHERE event_id IS NOT NULL AND ({condition}) {first}
    )
    SELECT id FROM near
    UNION
    SELECT id
    FROM ({jobs} WHERE event_id IS NOT NULL ORDER BY event_id {direction}, id {direction} LIMIT %(reach)s::int) AS job
    WHERE (SELECT count(*) FROM near) < %(most)s::int AND ({condition})
    {first}"""


# Count the event handlers' jobs in each state, up to `limit` + 1 per table. The oldest events are read first, so the
# running jobs are usually counted even if the limit is reached.
COUNTS = Statement(
    sql="""
    SELECT line.number - line.running AS ready,
           line.running,
           line.number AS in_line,
           (
               SELECT count(*)
               FROM (
                   SELECT delayed.id
                   FROM pgbus_delayed AS delayed
                   WHERE delayed.event_id IS NOT NULL
                   ORDER BY delayed.event_id, delayed.id
                   LIMIT %(limit)s::int + 1
               ) AS counted
           ) AS delayed,
           (
               SELECT count(*)
               FROM (
                   SELECT parked.id
                   FROM pgbus_blocked_executions AS parked
                   WHERE parked.event_id IS NOT NULL
                   ORDER BY parked.event_id, parked.id
                   LIMIT %(limit)s::int + 1
               ) AS counted
           ) AS parked,
           (
               SELECT count(*)
               FROM (
                   SELECT letter.id
                   FROM pgbus_dead_letters AS letter
                   WHERE letter.event_id IS NOT NULL
                   ORDER BY letter.event_id, letter.id
                   LIMIT %(limit)s::int + 1
               ) AS counted
           ) AS dead,
           finished.number AS processed,
           finished.succeeded
    FROM (
        SELECT count(*) AS number, count(first.leased_until) AS running
        FROM (
            SELECT message.leased_until
            FROM pgbus_messages AS message
            WHERE message.event_id IS NOT NULL
            ORDER BY message.event_id, message.id
            LIMIT %(limit)s::int + 1
        ) AS first
    ) AS line, (
        SELECT count(*) AS number, count(*) FILTER (WHERE counted.outcome = 'succeeded') AS succeeded
        FROM (
            SELECT archived.outcome
            FROM pgbus_archive AS archived
            WHERE archived.event_id IS NOT NULL
            ORDER BY archived.event_id, archived.id
            LIMIT %(limit)s::int + 1
        ) AS counted
    ) AS finished
    """
)

# List up to `most` unfinished handler jobs of each table. The oldest events come first, as they may be overdue.
PENDING = Statement(
    sql=f"""
    SELECT copy.place, copy.state, copy.id, copy.event_id, copy.topic, copy.task, copy.queue, copy.attempts,
           copy.suspect, copy.discard_requested, copy.leased_until, copy.worker, copy.due_at, copy.reason,
           copy.waits_for, copy.key, copy.enqueued_at, copy.started_at, copy.ended_at
    FROM (
        SELECT 'line' AS place, CASE WHEN line.leased_until IS NULL THEN 'ready' ELSE 'running' END AS state,
               line.id, line.event_id, line.topic, line.task, line.queue, line.attempts, line.suspect,
               line.discard_requested, line.leased_until, line.worker, NULL::timestamptz AS due_at, '' AS reason,
               '' AS waits_for, '' AS key, line.enqueued_at, line.claimed_at AS started_at,
               NULL::timestamptz AS ended_at
        FROM pgbus_messages AS line
        WHERE line.id = ANY (ARRAY({_first_copies("pgbus_messages", "ASC")}))
        UNION ALL
        SELECT 'delayed' AS place, 'delayed' AS state, later.id, later.event_id, later.topic, later.task,
               later.queue, later.attempts, false AS suspect, false AS discard_requested, NULL AS leased_until,
               NULL AS worker, later.due_at, later.reason, '' AS waits_for, '' AS key, later.enqueued_at,
               NULL AS started_at, NULL AS ended_at
        FROM pgbus_delayed AS later
        WHERE later.id = ANY (ARRAY({_first_copies("pgbus_delayed", "ASC")}))
        UNION ALL
        SELECT {_PARKED_COLUMNS}
        FROM pgbus_blocked_executions AS parked
        WHERE parked.id = ANY (ARRAY({_first_copies("pgbus_blocked_executions", "ASC")}))
    ) AS copy
    ORDER BY copy.id
    """
)

# This and the next statement return the same columns as PENDING, which are the fields of `stats.Copy`.
DEAD = Statement(
    sql=f"""
    SELECT 'dead' AS place, 'dead' AS state, dead.id, dead.event_id, dead.topic, dead.task, dead.queue, dead.attempts,
           false AS suspect, false AS discard_requested, NULL::timestamptz AS leased_until, dead.worker,
           NULL::timestamptz AS due_at, dead.reason, '' AS waits_for, '' AS key, dead.enqueued_at, dead.started_at,
           dead.died_at AS ended_at
    FROM pgbus_dead_letters AS dead
    WHERE dead.id = ANY (ARRAY({_first_copies("pgbus_dead_letters", "DESC")}))
    ORDER BY dead.id DESC
    """
)

PROCESSED = Statement(
    sql=f"""
    SELECT 'done' AS place, done.outcome AS state, done.id, done.event_id, done.topic, done.task, done.queue,
           done.attempts, false AS suspect, false AS discard_requested, NULL::timestamptz AS leased_until, done.worker,
           NULL::timestamptz AS due_at, done.note AS reason, '' AS waits_for, '' AS key, done.enqueued_at,
           done.started_at, done.finished_at AS ended_at
    FROM pgbus_archive AS done
    WHERE done.id = ANY (ARRAY({_first_copies("pgbus_archive", "DESC")}))
    ORDER BY done.id DESC
    """
)

_NEWEST_COPIES = " UNION ALL ".join(
    f"""
    SELECT id, event_id, topic, enqueued_at FROM {table}
    WHERE '{place}' = ANY (%(places)s::text[]) AND id = ANY (ARRAY({_first_copies(table, "DESC", "true")}))"""
    for place, table in _TABLES.items()
)

# List the latest `events` events, each with its newest job, among the newest `most` handler jobs in each of the `places`.
RECENT = Statement(
    sql=f"""
    SELECT newest.event_id, newest.topic, newest.enqueued_at AS published_at
    FROM (
        SELECT DISTINCT ON (event_id, topic) id, event_id, topic, enqueued_at
        FROM ({_NEWEST_COPIES}) AS copy
        ORDER BY event_id, topic, id DESC
    ) AS newest
    ORDER BY newest.enqueued_at DESC, newest.id DESC
    LIMIT %(events)s::int
    """
)

# List up to `most` handler jobs of each event. The statement uses a single snapshot, so a job that is moving between
# tables appears exactly once.
# BETWEEN is used instead of `=` so that only the (event_id, id) index can provide the sort order.
COPIES = Statement(
    sql=f"""
    SELECT copy.place, copy.state, copy.id, copy.event_id, copy.topic, copy.task, copy.queue, copy.attempts,
           copy.suspect, copy.discard_requested, copy.leased_until, copy.worker, copy.due_at, copy.reason,
           copy.waits_for, copy.key, copy.enqueued_at, copy.started_at, copy.ended_at
    FROM unnest(%(events)s::uuid[]) AS event (id)
    CROSS JOIN LATERAL (
        (
            SELECT 'line' AS place, CASE WHEN message.leased_until IS NULL THEN 'ready' ELSE 'running' END AS state,
                   message.id, message.event_id, message.topic, message.task, message.queue, message.attempts,
                   message.suspect, message.discard_requested, message.leased_until, message.worker,
                   NULL::timestamptz AS due_at, '' AS reason, '' AS waits_for, '' AS key, message.enqueued_at,
                   message.claimed_at AS started_at, NULL::timestamptz AS ended_at
            FROM pgbus_messages AS message
            WHERE message.event_id BETWEEN event.id AND event.id
            ORDER BY message.event_id, message.id
            LIMIT %(most)s::int
        )
        UNION ALL
        (
            SELECT 'delayed' AS place, 'delayed' AS state, delayed.id, delayed.event_id, delayed.topic, delayed.task,
                   delayed.queue, delayed.attempts, false AS suspect, false AS discard_requested, NULL AS leased_until,
                   NULL AS worker, delayed.due_at, delayed.reason, '' AS waits_for, '' AS key, delayed.enqueued_at,
                   NULL AS started_at, NULL AS ended_at
            FROM pgbus_delayed AS delayed
            WHERE delayed.event_id BETWEEN event.id AND event.id
            ORDER BY delayed.event_id, delayed.id
            LIMIT %(most)s::int
        )
        UNION ALL
        (
            SELECT {_PARKED_COLUMNS}
            FROM pgbus_blocked_executions AS parked
            WHERE parked.event_id BETWEEN event.id AND event.id
            ORDER BY parked.event_id, parked.id
            LIMIT %(most)s::int
        )
        UNION ALL
        (
            SELECT 'dead' AS place, 'dead' AS state, letter.id, letter.event_id, letter.topic, letter.task,
                   letter.queue, letter.attempts, false AS suspect, false AS discard_requested, NULL AS leased_until,
                   letter.worker, NULL AS due_at, letter.reason, '' AS waits_for, '' AS key, letter.enqueued_at,
                   letter.started_at, letter.died_at AS ended_at
            FROM pgbus_dead_letters AS letter
            WHERE letter.event_id BETWEEN event.id AND event.id
            ORDER BY letter.event_id, letter.id
            LIMIT %(most)s::int
        )
        UNION ALL
        (
            SELECT 'done' AS place, archived.outcome AS state, archived.id, archived.event_id, archived.topic,
                   archived.task, archived.queue, archived.attempts, false AS suspect, false AS discard_requested,
                   NULL AS leased_until, archived.worker, NULL AS due_at, archived.note AS reason, '' AS waits_for,
                   '' AS key, archived.enqueued_at, archived.started_at, archived.finished_at AS ended_at
            FROM pgbus_archive AS archived
            WHERE archived.event_id BETWEEN event.id AND event.id
            ORDER BY archived.event_id, archived.id
            LIMIT %(most)s::int
        )
        ORDER BY id
        LIMIT %(most)s::int
    ) AS copy
    ORDER BY copy.id
    """
)

# Find the subscriptions whose pattern or handler path contains `text`, or whose pattern matches `text` as a topic. As in
# `sql.PUBLISH`, the regular expression is evaluated only if the topic contains all literal words of the pattern.
# Appending '.*.#' adds both wildcards to the topic's words, so that a pattern's wildcards pass that test.
SUBSCRIPTIONS = Statement(
    sql="""
    SELECT known.pattern, known.handler, known.queue, known.priority, known.idempotent, known.created_at,
           known.declared_at
    FROM (
        SELECT subscription.pattern, subscription.handler, subscription.queue, subscription.priority,
               subscription.idempotent, subscription.regex, subscription.created_at, subscription.declared_at
        FROM pgbus_subscriptions AS subscription
        ORDER BY subscription.handler, subscription.pattern
        LIMIT %(reach)s::int
    ) AS known
    WHERE strpos(lower(known.pattern), lower(%(text)s::text)) > 0
       OR strpos(lower(known.handler), lower(%(text)s::text)) > 0
       OR known.handler = ANY (%(named)s::text[])
       OR CASE
              WHEN string_to_array(known.pattern, '.') <@ string_to_array(%(text)s::text || '.*.#', '.')
              THEN '.' || %(text)s::text ~ known.regex
              ELSE false
          END
    ORDER BY known.handler, known.pattern
    LIMIT %(most)s::int
    """
)

# Return the given handlers that none of the given workers has. A worker whose release is unknown may have any handler.
# `declarations -> 'handler'` is {name: [module, terms, first name, aliases]}, and a worker also runs the jobs of an alias.
#
# `migrate` and a worker can store the same code as two releases, because they have imported different modules. The two
# have the same `core` hash, and that of `migrate` has no `worked_at`. Its handlers count too, because the worker imports
# a handler when its first job arrives.
MISSING_HANDLERS = Statement(
    sql="""
    WITH running AS (
        SELECT DISTINCT release.fingerprint, release.core
        FROM pgbus_workers AS worker
        LEFT JOIN pgbus_releases AS release ON release.fingerprint = worker.release
        WHERE worker.id = ANY (%(workers)s::uuid[])
    )
    SELECT handler.name
    FROM unnest(%(handlers)s::text[]) AS handler (name)
    WHERE NOT EXISTS (SELECT FROM running WHERE running.fingerprint IS NULL)
    EXCEPT
    SELECT jsonb_array_elements_text((declared.value -> 3) || to_jsonb(declared.key))
    FROM running
    JOIN pgbus_releases AS release
      ON release.fingerprint = running.fingerprint OR (release.core = running.core AND release.worked_at IS NULL)
    CROSS JOIN jsonb_each(release.declarations -> 'handler') AS declared
    """
)

# Return the given topics that currently match a subscription. The matching is the same as in `sql.PUBLISH`.
# `words` has the topic's words and both wildcards. A pattern with any other word cannot match, so its regex is skipped.
HANDLED = Statement(
    sql="""
    SELECT topic.name
    FROM (
        SELECT asked.name,
               string_to_array(asked.prefixes, ' ') AS prefixes,
               string_to_array(asked.suffixes, ' ') AS suffixes,
               string_to_array(asked.name || '.*.#', '.') AS words
        FROM unnest(%(topics)s::text[], %(prefixes)s::text[], %(suffixes)s::text[]) AS asked (name, prefixes, suffixes)
    ) AS topic
    WHERE EXISTS (
        SELECT 1
        FROM pgbus_subscriptions AS subscription
        WHERE subscription.prefix = ANY (topic.prefixes)
          AND subscription.suffix = ANY (topic.suffixes)
          AND CASE
                  WHEN string_to_array(subscription.pattern, '.') <@ topic.words
                  THEN '.' || topic.name ~ subscription.regex
                  ELSE false
              END
    )
    """
)


# --- Event claims and event counts --------------------------------------------------------------------------

# Count, for each reason, the handler jobs that were skipped as duplicates. Return one row of parallel arrays.
# - 'completed': the handler had already handled the event.
# - 'cached': the same, but the worker knew it without a query.
# - 'owned': another job was handling the event.
# Each count is spread over many rows until a sweep merges them. With more than `limit` rows, the sum is a lower bound.
_SKIPPED = """
    SELECT array_agg(kind.reason) AS skip_reasons,
           array_agg(counted.amount) AS skip_amounts,
           array_agg(counted.rows) AS skip_rows,
           array_agg(counted.last_at) AS skip_last_at
    FROM (VALUES ('completed'), ('cached'), ('owned')) AS kind (reason)
    CROSS JOIN LATERAL (
        SELECT coalesce(sum(first.amount), 0)::bigint AS amount, count(*) AS rows, max(first.last_at) AS last_at
        FROM (
            SELECT one.amount, one.last_at
            FROM pgbus_event_counts AS one
            WHERE one.status = 'skipped'
              AND one.reason = kind.reason
            ORDER BY one.status, one.reason, one.name
            LIMIT %(limit)s::int + 1
        ) AS first
    ) AS counted
"""

# Count the events that matched no handler. `amount` is a lower bound if `rows` exceeds `limit`.
_UNROUTED_TOTAL = """
    SELECT coalesce(sum(first.amount), 0)::bigint AS amount, count(*) AS rows
    FROM (
        SELECT one.amount
        FROM pgbus_event_counts AS one
        WHERE one.status = 'unrouted'
        ORDER BY one.status, one.reason, one.name
        LIMIT %(limit)s::int + 1
    ) AS first
"""

# Count the event claims in each state. The single row also counts the skipped jobs and the events that matched no handler.
COUNTERS = Statement(
    sql=f"""
    SELECT skipped.skip_reasons, skipped.skip_amounts, skipped.skip_rows, skipped.skip_last_at,
           unrouted.amount AS unrouted,
           unrouted.rows AS unrouted_rows,
           pending.number AS pending,
           pending.silent,
           (
               SELECT count(*)
               FROM (
                   SELECT claim.completed_at
                   FROM pgbus_processed_events AS claim
                   WHERE claim.completed_at IS NOT NULL
                   ORDER BY claim.completed_at
                   LIMIT %(limit)s::int + 1
               ) AS counted
           ) AS completed
    FROM (
        SELECT count(*) AS number,
               count(*) FILTER (
                   WHERE greatest(first.leased_until, holder.leased_until) < statement_timestamp()
                     AND {LEASES_CAN_EXPIRE}
               ) AS silent
        FROM (
            SELECT claim.message_id, claim.delivery, claim.leased_until
            FROM pgbus_processed_events AS claim
            WHERE claim.completed_at IS NULL
            ORDER BY claim.message_id
            LIMIT %(limit)s::int + 1
        ) AS first
        LEFT JOIN pgbus_messages AS holder ON holder.id = first.message_id AND holder.delivery = first.delivery
    ) AS pending
    CROSS JOIN ({_SKIPPED}) AS skipped
    CROSS JOIN ({_UNROUTED_TOTAL}) AS unrouted
    """
)

# List the pending claims, then the most recently completed ones. The search for `text` in the handler path covers only
# the first `reach` claims of each kind.
CLAIMS = Statement(
    sql=f"""
    SELECT claim.event_id, claim.handler, claim.message_id, claim.delivery, claim.claimed_at, claim.processed_at,
           claim.completed_at, coalesce(claim.topic, holder.topic) AS topic,
           greatest(claim.leased_until, holder.leased_until) AS leased_until,
           claim.completed_at IS NULL
               AND coalesce(greatest(claim.leased_until, holder.leased_until) < statement_timestamp(), false)
               AND {LEASES_CAN_EXPIRE} AS silent
    FROM (
        (
            SELECT pending.event_id, pending.handler, pending.message_id, pending.delivery, pending.claimed_at,
                   pending.processed_at, pending.completed_at, pending.leased_until, pending.topic
            FROM (
                SELECT open.event_id, open.handler, open.message_id, open.delivery, open.claimed_at, open.processed_at,
                       open.completed_at, open.leased_until, open.topic
                FROM pgbus_processed_events AS open
                WHERE open.completed_at IS NULL
                ORDER BY open.message_id
                LIMIT %(reach)s::int
            ) AS pending
            WHERE strpos(lower(pending.handler), %(text)s::text) > 0 OR pending.handler = ANY (%(named)s::text[])
            ORDER BY pending.message_id
            LIMIT %(most)s::int
        )
        UNION ALL
        (
            SELECT completed.event_id, completed.handler, completed.message_id, completed.delivery,
                   completed.claimed_at, completed.processed_at, completed.completed_at, NULL AS leased_until,
                   completed.topic
            FROM (
                SELECT done.event_id, done.handler, done.message_id, done.delivery, done.claimed_at, done.processed_at,
                       done.completed_at, done.topic
                FROM pgbus_processed_events AS done
                WHERE done.completed_at IS NOT NULL
                ORDER BY done.completed_at DESC
                LIMIT %(reach)s::int
            ) AS completed
            WHERE strpos(lower(completed.handler), %(text)s::text) > 0 OR completed.handler = ANY (%(named)s::text[])
            ORDER BY completed.completed_at DESC
            LIMIT %(most)s::int
        )
    ) AS claim
    LEFT JOIN pgbus_messages AS holder ON claim.completed_at IS NULL
                                      AND holder.id = claim.message_id
                                      AND holder.delivery = claim.delivery
    ORDER BY claim.completed_at DESC NULLS FIRST, claim.message_id
    LIMIT %(most)s::int
    """
)

# List the claims of all handlers on one event.
# BETWEEN is used instead of `=` so that only the (event_id, handler) index can provide the sort order.
OF_EVENT = Statement(
    sql=f"""
    SELECT claim.event_id, claim.handler, claim.message_id, claim.delivery, claim.claimed_at, claim.processed_at,
           claim.completed_at, coalesce(claim.topic, holder.topic) AS topic,
           greatest(claim.leased_until, holder.leased_until) AS leased_until,
           claim.completed_at IS NULL
               AND coalesce(greatest(claim.leased_until, holder.leased_until) < statement_timestamp(), false)
               AND {LEASES_CAN_EXPIRE} AS silent
    FROM (
        SELECT one.event_id, one.handler, one.message_id, one.delivery, one.claimed_at, one.processed_at,
               one.completed_at, one.leased_until, one.topic
        FROM pgbus_processed_events AS one
        WHERE one.event_id BETWEEN %(event)s::uuid AND %(event)s::uuid
        ORDER BY one.event_id, one.handler
        LIMIT %(most)s::int
    ) AS claim
    LEFT JOIN pgbus_messages AS holder ON claim.completed_at IS NULL
                                      AND holder.id = claim.message_id
                                      AND holder.delivery = claim.delivery
    ORDER BY claim.handler
    """
)

# List the topics that matched no handler. `rows` is the number of rows that were summed, over all topics. If it exceeds
# `limit`, some rows may be unread, so each `amount` is a lower bound.
UNROUTED = Statement(
    sql="""
    SELECT first.name AS topic,
           sum(first.amount)::bigint AS amount,
           max(first.last_at) AS last_at,
           (sum(count(*)) OVER ())::bigint AS rows
    FROM (
        SELECT one.name, one.amount, one.last_at
        FROM pgbus_event_counts AS one
        WHERE one.status = 'unrouted'
        ORDER BY one.status, one.reason, one.name
        LIMIT %(limit)s::int + 1
    ) AS first
    WHERE strpos(lower(first.name), %(text)s::text) > 0
    GROUP BY first.name
    ORDER BY max(first.last_at) DESC, first.name
    LIMIT %(most)s::int
    """
)
