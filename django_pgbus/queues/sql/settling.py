"""Store the outcome of a claimed job by moving the job out of the messages table."""

from django_pgbus.postgres import Statement

# Archives jobs that succeeded. The arrays are sorted by id and each row is found through the primary key, so rows are
# locked in ascending order. A worker that has lost a job cannot archive it: the delivery number and claim time must
# match, and the job must still be leased. A result's second line, if any, holds its types (payload.RESULT_SEPARATOR).
SUCCEED = Statement(
    sql="""
    WITH done AS (
        DELETE FROM pgbus_messages AS message
        USING unnest(%(ids)s::bigint[], %(deliveries)s::int[], %(claimed_at)s::float8[], %(results)s::text[],
                     %(ran_for)s::float8[], %(ended_ago)s::float8[])
              AS outcome (id, delivery, claimed_at, result, ran_for, ended_ago)
        WHERE message.id = ANY (ARRAY[outcome.id])
          AND (message.delivery, message.claimed_at) = (outcome.delivery, to_timestamp(outcome.claimed_at / 1e6))
          AND message.leased_until IS NOT NULL
        RETURNING message.id, message.queue, message.priority, message.task, message.backend, message.payload,
                  message.delivery, message.attempts, message.errors,
                  message.constraints, message.batch_id, message.event_id, message.topic, message.enqueued_at,
                  message.worker, message.discard_requested, outcome.result, outcome.ran_for, outcome.ended_ago
    )
    INSERT INTO pgbus_archive (id, queue, priority, task, backend, payload, delivery, attempts, errors,
                               constraints, batch_id, event_id, topic, enqueued_at, outcome, result, result_types, note,
                               worker, started_at, finished_at)
    SELECT id, queue, priority, task, backend, payload, delivery, attempts, errors, constraints, batch_id,
           event_id, topic, enqueued_at,
           'succeeded', split_part(result, chr(10), 1)::json, nullif(split_part(result, chr(10), 2), '')::json,
           CASE WHEN discard_requested THEN 'The discard came too late.' ELSE '' END,
           worker,
           statement_timestamp() - make_interval(secs => ended_ago + ran_for),
           statement_timestamp() - make_interval(secs => ended_ago)
    FROM done
    RETURNING id, batch_id
    """,
    locks=("messages",),
)

# Reschedules failed or snoozed jobs. A job with a discard request is archived as discarded instead.
RESCHEDULE = Statement(
    sql="""
    WITH gone AS (
        DELETE FROM pgbus_messages AS message
        USING unnest(%(ids)s::bigint[], %(deliveries)s::int[], %(claimed_at)s::float8[], %(delays)s::float8[],
                     %(reasons)s::text[], %(errors)s::text[], %(ran_for)s::float8[], %(ended_ago)s::float8[])
              AS outcome (id, delivery, claimed_at, delay, reason, error, ran_for, ended_ago)
        WHERE message.id = ANY (ARRAY[outcome.id])
          AND (message.delivery, message.claimed_at) = (outcome.delivery, to_timestamp(outcome.claimed_at / 1e6))
          AND message.leased_until IS NOT NULL
        RETURNING message.id, message.queue, message.priority, message.task, message.backend, message.payload,
                  message.delivery, message.constraints, message.batch_id,
                  message.event_id, message.topic, message.enqueued_at, message.worker, message.discard_requested,
                  message.attempts - CASE WHEN outcome.reason IN ('snoozed', 'owned') THEN 1 ELSE 0 END AS attempts,
                  CASE
                      WHEN outcome.error IS NULL THEN message.errors
                      ELSE jsonb_path_query_array(
                          coalesce(message.errors, '[]'::jsonb) || jsonb_build_array(
                              outcome.error::jsonb || jsonb_build_object(
                                  'started_at',
                                  statement_timestamp() - make_interval(secs => outcome.ended_ago + outcome.ran_for),
                                  'failed_at', statement_timestamp() - make_interval(secs => outcome.ended_ago))),
                          '$[last - 9 to last]')
                  END AS errors,
                  outcome.delay, outcome.reason, outcome.ran_for, outcome.ended_ago
    ), later AS (
        INSERT INTO pgbus_delayed (id, queue, priority, task, backend, payload, delivery, attempts, errors, constraints,
                                   batch_id, event_id, topic, enqueued_at, due_at, reason)
        SELECT id, queue, priority, task, backend, payload, delivery, attempts, errors, constraints, batch_id,
               event_id, topic, enqueued_at,
               statement_timestamp() + make_interval(secs => delay), reason
        FROM gone
        WHERE NOT discard_requested
    ), discarded AS (
        INSERT INTO pgbus_archive (id, queue, priority, task, backend, payload, delivery, attempts, errors, constraints,
                                   batch_id, event_id, topic, enqueued_at, outcome, note, worker, started_at)
        SELECT id, queue, priority, task, backend, payload, delivery, attempts, errors, constraints, batch_id,
               event_id, topic, enqueued_at,
               'discarded', '', worker,
               statement_timestamp() - make_interval(secs => ended_ago + ran_for)
        FROM gone
        WHERE discard_requested
    )
    SELECT id, discard_requested, batch_id
    FROM gone
    """,
    locks=("messages",),
    again=("messages",),
)

# Dead-letters jobs. A job that has expired or has a discard request is archived as discarded instead.
DEAD_LETTER = Statement(
    sql="""
    WITH gone AS (
        DELETE FROM pgbus_messages AS message
        USING unnest(%(ids)s::bigint[], %(deliveries)s::int[], %(claimed_at)s::float8[], %(reasons)s::text[],
                     %(not_run)s::int[], %(errors)s::text[], %(ran_for)s::float8[], %(ended_ago)s::float8[])
              AS outcome (id, delivery, claimed_at, reason, not_run, error, ran_for, ended_ago)
        WHERE message.id = ANY (ARRAY[outcome.id])
          AND (message.delivery, message.claimed_at) = (outcome.delivery, to_timestamp(outcome.claimed_at / 1e6))
          AND message.leased_until IS NOT NULL
        RETURNING message.id, message.queue, message.priority, message.task, message.backend, message.payload,
                  message.delivery, message.constraints, message.batch_id,
                  message.event_id, message.topic, message.enqueued_at, message.worker,
                  message.discard_requested OR outcome.reason = 'expired' AS discard_requested,
                  outcome.reason = 'expired' AND NOT message.discard_requested AS expired, outcome.not_run,
                  message.attempts - outcome.not_run AS attempts,
                  CASE
                      WHEN outcome.error IS NULL THEN message.errors
                      ELSE jsonb_path_query_array(
                          coalesce(message.errors, '[]'::jsonb) || jsonb_build_array(
                              outcome.error::jsonb || jsonb_build_object(
                                  'started_at',
                                  statement_timestamp() - make_interval(secs => outcome.ended_ago + outcome.ran_for),
                                  'failed_at', statement_timestamp() - make_interval(secs => outcome.ended_ago))),
                          '$[last - 9 to last]')
                  END AS errors,
                  outcome.reason, outcome.ran_for, outcome.ended_ago
    ), dead AS (
        INSERT INTO pgbus_dead_letters (id, queue, priority, task, backend, payload, delivery, attempts, errors,
                                        constraints, batch_id, event_id, topic,
                                        enqueued_at, reason, worker, started_at)
        SELECT id, queue, priority, task, backend, payload, delivery, attempts, errors, constraints, batch_id,
               event_id, topic, enqueued_at,
               reason, worker, statement_timestamp() - make_interval(secs => ended_ago + ran_for)
        FROM gone
        WHERE NOT discard_requested
    ), discarded AS (
        INSERT INTO pgbus_archive (id, queue, priority, task, backend, payload, delivery, attempts, errors, constraints,
                                   batch_id, event_id, topic, enqueued_at, outcome, note, worker, started_at)
        SELECT id, queue, priority, task, backend, payload, delivery, attempts, errors, constraints, batch_id,
               event_id, topic, enqueued_at,
               'discarded', CASE WHEN expired THEN 'expired' ELSE '' END, worker,
               CASE WHEN NOT expired OR not_run = 0
                    THEN statement_timestamp() - make_interval(secs => ended_ago + ran_for) END
        FROM gone
        WHERE discard_requested
    )
    SELECT id, discard_requested, batch_id
    FROM gone
    """,
    locks=("messages",),
)

# Archives claimed jobs without running them, because another job has handled the same event or is handling it. No
# attempt is counted.
SKIP = Statement(
    sql="""
    WITH gone AS (
        DELETE FROM pgbus_messages AS message
        USING unnest(%(ids)s::bigint[], %(deliveries)s::int[], %(notes)s::text[]) AS skipped (id, delivery, note)
        WHERE message.id = ANY (ARRAY[skipped.id])
          AND message.delivery = skipped.delivery
          AND message.leased_until IS NOT NULL
        RETURNING message.id, message.queue, message.priority, message.task, message.backend, message.payload,
                  message.delivery, message.attempts - 1 AS attempts, message.errors, message.constraints,
                  message.batch_id, message.event_id, message.topic, message.enqueued_at, message.worker,
                  message.discard_requested, skipped.note
    )
    INSERT INTO pgbus_archive (id, queue, priority, task, backend, payload, delivery, attempts, errors,
                               constraints, batch_id, event_id, topic, enqueued_at, outcome, note, worker)
    SELECT id, queue, priority, task, backend, payload, delivery, attempts, errors, constraints, batch_id,
           event_id, topic, enqueued_at,
           CASE WHEN discard_requested THEN 'discarded' ELSE 'skipped' END, note, worker
    FROM gone
    RETURNING id
    """,
    locks=("messages",),
    again=("messages",),
)

# Lets a worker that lost the reply to its COMMIT find out whether its outcomes were stored. For each job, this returns
# the delivery number (the claim counter) of the last run that has a stored outcome. A rescheduled job may already be
# ready again, or even claimed again, so the messages table is searched too. A requeued job does not match by mistake,
# because it either has its `suspect` flag set or has a higher delivery number. The caller compares `enqueued_at`, since
# a different job can get the same id after a failover.
SETTLED = Statement(
    sql="""
    SELECT id, delivery, (extract(epoch FROM enqueued_at) * 1000000)::bigint AS enqueued_at
    FROM (
        SELECT id, delivery, enqueued_at FROM pgbus_archive WHERE id = ANY (%(ids)s::bigint[])
        UNION ALL
        SELECT id, delivery, enqueued_at FROM pgbus_delayed WHERE id = ANY (%(ids)s::bigint[])
        UNION ALL
        SELECT id, delivery, enqueued_at FROM pgbus_dead_letters WHERE id = ANY (%(ids)s::bigint[])
        UNION ALL
        SELECT id, delivery, enqueued_at FROM pgbus_blocked_executions WHERE id = ANY (%(ids)s::bigint[])
        UNION ALL
        SELECT id, delivery - CASE WHEN leased_until IS NULL THEN 0 ELSE 1 END, enqueued_at
        FROM pgbus_messages
        WHERE id = ANY (%(ids)s::bigint[])
          AND suspect IS NOT TRUE -- "NOT suspect" could make the planner choose the index pgbus_messages_line
    ) AS stored
    """
)
